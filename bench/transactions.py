"""Measures transactions across log groups on five default nodes, in about a minute.
Each row alternates between two variants and reports the medians. The exit code is 1 if a client saw an error.

  latency    an uncontended transaction on two groups, against one on a single partition
  multi      redis-py's default pipeline (MULTI) of 1,000 SETs, against a plain pipeline
  large      the same with 100,000 SETs
  order      plain pipelines on random keys with pipeline-order strict, against partition
  contended  5 to 600 clients run a script on the same two keys, without and with a hash tag
"""

import argparse
import functools
import itertools
import random
import statistics
import time

import redis
import servers
from apps import Run
from closed_loop import repeat, template
from harness.placement import Placement
from harness.wait import wait_until

NODES = 5
RATIO_MAX = 3
SCRIPT = "redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])"
CLIENTS = (5, 15, 50, 150, 600)
KEY_PAIRS = 30
PIPELINES = {  # The command, how often a pipeline has it, and the number of clients.
    "1,000 SETs, one client": ("SET order:%06d value", 1000, 1),
    "16 SETs, 48 clients": ("SET order:%06d value", 16, 48),
    "1,000 INCRs, one client": ("INCR count:%06d", 1000, 1),
    "1,000 GETs, one client": ("GET absent:%06d", 1000, 1),
}
KEY_PATTERNS = {"any groups": "key:{}", "one partition": "{{tag}}key:{}"}


def milliseconds(function):
    began = time.perf_counter()
    function()
    return (time.perf_counter() - began) * 1000


def heading(title, first, second):
    print(f"\n{title:36}{first:>16}{second:>16}{'ratio':>8}")


def row(name, first, second, goal=None):
    verdict = "" if goal is None else f"   {'within' if first / second <= goal else 'ABOVE'} {goal}"
    print(f"  {name:34}{first:16,.2f}{second:16,.2f}{first / second:8.2f}{verdict}", flush=True)


def compare(name, variants, goal=None):
    """`variants` is a list of pairs of functions to time."""
    times = [[milliseconds(function) for function in pair] for pair in variants]
    row(name, *map(statistics.median, zip(*times)), goal)


class Benchmarks:
    def __init__(self, cluster, quick):
        self._cluster, self._quick = cluster, quick
        self._repetitions = 3 if quick else 21
        self._client = redis.Redis(port=cluster.ports[0], socket_timeout=120)
        self._write("key:{}", 3000, True)  # This elects the leaders of all groups.

    def _write(self, pattern, count, transaction):
        pipeline = self._client.pipeline(transaction=transaction)
        for number in range(count):
            pipeline.set(pattern.format(number), "value")
        pipeline.execute()

    def latency(self):
        heading("Latency, ms", "two groups", "one partition")
        placement = Placement(self._cluster)
        pairs = [placement.keys(f"latency{number}", 2, different_groups=True) for number in range(KEY_PAIRS)]
        for name, run in (("script", lambda a, b: self._client.eval(SCRIPT, 2, a, b)),
                          ("MULTI", lambda a, b: self._client.pipeline().incr(a).incr(b).execute())):
            variants = [(functools.partial(run, a, b), functools.partial(run, a, f"{{{a}}}b")) for a, b in pairs]
            compare(name, variants * self._repetitions, RATIO_MAX)

    def _compare_multi(self, count, repetitions, goal=None):
        heading(f"{count:,} SETs, ms", "MULTI", "plain")
        for name, pattern in KEY_PATTERNS.items():
            compare(name, [[functools.partial(self._write, pattern, count, multi) for multi in (True, False)]] * repetitions, goal)

    def multi(self):
        self._compare_multi(1000, self._repetitions, RATIO_MAX)

    def large(self):
        self._compare_multi(100_000, 1)

    def order(self):
        heading("One pipeline, ms", "strict", "partition")
        for name, load in PIPELINES.items():
            times = [[self._pipeline_ms(order, *load) for order in ("strict", "partition")] for _ in range(1 if self._quick else 3)]
            row(name, *map(statistics.median, zip(*times)), RATIO_MAX)
        self._set_order("strict")

    def _set_order(self, order: str) -> None:
        for port in self._cluster.ports:
            redis.Redis(port=port).config_set("pipeline-order", order)

    def _pipeline_ms(self, order, command, length, clients):
        """redis-py would take longer to build a pipeline than the servers to run it."""
        self._set_order(order)
        text = template(command) * length
        requests = (text % tuple(random.choices(range(100_000), k=length)) for _ in itertools.count())
        return 1000 * clients / repeat(self._cluster.ports, requests, length, clients, 0.3 if self._quick else 1).rate

    def contended(self):
        heading("Contended scripts per second", "two groups", "one partition")
        for clients in CLIENTS[::4] if self._quick else CLIENTS:
            a, b = Placement(self._cluster).keys(f"contended{clients}", 2, different_groups=True)
            row(f"{clients} clients", self._script_rate(clients, a, b), self._script_rate(clients, f"{{{a}}}a", f"{{{a}}}b"))

    def _script_rate(self, clients, *keys):
        """redis-benchmark exits at the first error reply, which fails the run."""
        def completed():
            run.check_programs()
            return int(self._client.get(keys[0]) or 0)

        with Run(self._cluster) as run:
            for port in run.ports:
                run.start(port, "redis-benchmark", "-p", port, "--csv", "-c", clients // NODES, "-n", 10**9, "EVAL", SCRIPT, 2, *keys)
            wait_until(lambda: completed() > clients, 60, "the clients are running")
            rate, _ = run.measure(completed, 0.5 if self._quick else 2)
        self._client.eval(SCRIPT, 2, *keys)  # This waits for the scripts that are still queued.
        return rate


def main():
    known = ("latency", "multi", "order", "contended", "large")
    parser = argparse.ArgumentParser(prog="./kindred bench transactions", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these benchmarks")
    parser.add_argument("--quick", action="store_true", help="fewer repetitions")
    options = parser.parse_args()
    if unknown := set(options.names) - set(known):
        parser.error(f"unknown benchmark {unknown.pop()}; choose from {', '.join(known)}")
    with servers.Subject("transactions", (), nodes=NODES).servers() as cluster:
        benchmarks = Benchmarks(cluster, options.quick)
        for name in options.names or known:
            getattr(benchmarks, name)()


if __name__ == "__main__":
    main()
