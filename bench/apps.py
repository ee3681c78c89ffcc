"""Runs real programs on three default nodes and on one redis-server with `appendfsync always`, and compares the rates.
The clients are spread over all nodes, and use their default key names. The exit code is 1 if a client saw an error.

  bullmq          three producers and three workers, each with 50 jobs at once
  bullmq-backlog  the same, with 20,000 jobs waiting at the start
  sidekiq         three producers and three workers of 10 threads
  limiter         a sliding-window rate limiter in MULTI: 48 connections, 100 users
  stream          a consumer group: 48 producers and 48 consumers that acknowledge each entry
  scripts         a script on a shared key and a new key, with 3 to 600 clients
  bullmq-tags     BullMQ without a hash tag against BullMQ with one, on one, three and five nodes; five nodes first
                  get ten seconds of the same load, in which they can colocate the queue
"""

import argparse
import contextlib
import dataclasses
import functools
import os
import signal
import statistics
import sys
import tempfile
import time

import redis
import servers
from harness.packages import missing_node_packages
from harness.process import ServerFailed
from harness.wait import wait_for_time, wait_until
from measure import cpu_seconds
from programs.program_case import APPS, NODE_PACKAGES, Program

NODES = 3
RATIO_MIN = 0.5
SCRIPT = "redis.call('SET', KEYS[2], 'value') return redis.call('INCR', KEYS[1])"
SCRIPT_CLIENTS = (3, 48, 600)
SCRIPT_SCALING_MIN = 0.8
WARM_UP_S = {1: 0, 3: 0, 5: 10}  # by number of nodes
TAGGED_RATIO_MIN = 0.9
READY_TIMEOUT_S = 600
NODE = ("node", servers.ROOT / "bench" / "clients" / "workloads.js")
SIDEKIQ = servers.ROOT / "bench" / "clients" / "sidekiq_jobs.rb"


@dataclasses.dataclass(frozen=True)
class Workload:
    """Each program prints 'ready', waits for SIGUSR2, and then reports its total in lines such as 'done 17'."""

    operations: int
    producer: tuple  # One runs for each node. Its last argument is its share of the operations.
    consumer: tuple = ()  # One runs for each node.
    setup_program: tuple = ()
    setup_command: tuple = ()
    warm_up_s: float = 0  # The producers run for this long, until a second SIGUSR2, before they start on their share.


def bullmq(prefix="bull", warm_up_s=0):
    node = ("env", f"BULL_PREFIX={prefix}", *NODE)
    producer = "bullmq-warm-producer" if warm_up_s else "bullmq-producer"
    return Workload(12_000, (*node, producer), (*node, "bullmq-worker", 50), warm_up_s=warm_up_s)


WORKLOADS = {
    "bullmq": bullmq(),
    "bullmq-backlog": dataclasses.replace(bullmq(), setup_program=(*NODE, "bullmq-backlog", 20_000)),
    "sidekiq": Workload(12_000, ("ruby", SIDEKIQ), ("sidekiq", "-r", SIDEKIQ, "-c", 10)),
    "limiter": Workload(48_000, (*NODE, "limiter")),
    "stream": Workload(48_000, (*NODE, "stream-producer"), (*NODE, "stream-consumer"),
                       setup_command=("XGROUP", "CREATE", "events", "group", "$", "MKSTREAM")),
}


class Run(contextlib.ExitStack):
    """The client programs of one measurement, which end with it."""

    def __init__(self, subject):
        super().__init__()
        self.ports = (subject.ports * NODES)[:max(NODES, len(subject.ports))]
        self.client = redis.Redis(port=self.ports[0], socket_timeout=60)
        self.programs = []
        self._subject = subject

    def start(self, port, *command):
        program = Program(command[0], command, self.enter_context(tempfile.TemporaryDirectory(prefix="kindred-apps-")),
                          {"REDIS_URL": f"redis://127.0.0.1:{port}", "NODE_PATH": NODE_PACKAGES / "node_modules"})
        self.callback(program.kill)
        program.start()
        self.programs.append(program)
        return program

    def check_programs(self):
        for program in self.programs:
            if not program.alive() and program.wait_for_exit() != 0:
                raise ServerFailed(f"{program.name} {program.condition()}: {program.log()[-600:].strip()}")

    def measure(self, completed, seconds, operations=float("inf"), start=lambda: None):
        """Returns operations per second and server CPU microseconds per operation. The run ends at
        whichever limit is reached first. `start` is called after the first count has been taken.
        """
        first, cpu, began = completed(), cpu_seconds(self._subject), time.monotonic()
        total = first
        start()
        while total - first < operations and time.monotonic() - began < seconds:
            wait_for_time(time.time() + 0.05)
            self.check_programs()
            total = completed()
        if total == first:
            raise TimeoutError(f"no operation completed in {seconds} s")
        return (total - first) / (time.monotonic() - began), (cpu_seconds(self._subject) - cpu) * 1e6 / (total - first)


def signal_all(programs):
    for program in programs:
        os.kill(program.pid, signal.SIGUSR2)


def run_workload(workload, quick, run):
    operations, seconds = (workload.operations // 6, 10) if quick else (workload.operations, 20)
    share = operations // len(run.ports)
    if workload.setup_command:
        run.client.execute_command(*workload.setup_command)
    if workload.setup_program:
        run.start(run.ports[0], *workload.setup_program)
    producers = [run.start(port, *workload.producer, share) for port in run.ports]
    for port in run.ports if workload.consumer else ():
        run.start(port, *workload.consumer)
    for program in run.programs:
        program.wait_for_log("ready\n", READY_TIMEOUT_S)
    if workload.warm_up_s:
        signal_all(run.programs)
        wait_for_time(time.time() + workload.warm_up_s)
        run.check_programs()
    return run.measure(lambda: sum(max(program.reported("done"), default=0) for program in run.programs), seconds,
                       share * len(run.ports), lambda: signal_all(producers if workload.warm_up_s else run.programs))


def run_scripts(clients, quick, run):
    """redis-benchmark exits at the first error reply, which fails the run."""
    def completed():
        run.check_programs()
        return int(run.client.get("shared") or 0)

    for number, port in enumerate(run.ports):
        run.start(port, "redis-benchmark", "-p", port, "--csv", "-c", clients // NODES, "-n", 10**9, "-r", 2 * 10**9,
                  "EVAL", SCRIPT, 2, "shared", f"new:{number}:__rand_int__")
    wait_until(lambda: completed() > 2 * clients, 60, "the clients are running")
    return run.measure(completed, 1 if quick else 2)


def measure_on(nodes, load):
    """Runs the load on that many default nodes, or on Redis if the number is 0."""
    subject = servers.Subject("apps", (), nodes=nodes).servers() if nodes else servers.RedisServers(0, syncs=True)
    with subject, Run(subject) as run:
        return load(run)


def heading(first, second):
    print(f"{'':26}{first + '/s':>11}{second + '/s':>11}  ratio{first + ' CPU us':>17}{second + ' CPU us':>17}", flush=True)


def compare(name, first, second, repetitions, ratio_min=0):
    """Prints one row for two pairs of arguments of measure_on(). Returns the first's median rate, or None after an error."""
    print(f"{name:26}", end="", flush=True)
    rows = []
    try:
        for _ in range(repetitions):
            (rate, cpu), (other_rate, other_cpu) = measure_on(*first), measure_on(*second)
            rows.append((rate, other_rate, rate / other_rate, cpu, other_cpu))
    except (ServerFailed, TimeoutError, redis.RedisError) as error:
        print(f" failed: {error}", flush=True)
        return None
    rate, other_rate, ratio, cpu, other_cpu = map(statistics.median, zip(*rows))
    print(f"{rate:11,.0f}{other_rate:11,.0f}{ratio:7.2f}{cpu:17,.0f}{other_cpu:17,.0f}"
          + ("" if ratio >= ratio_min else f"   below {ratio_min}"), flush=True)
    return rate


def compare_with_redis(name, load, repetitions, ratio_min=0):
    return compare(name, (NODES, load), (0, load), repetitions, ratio_min)


def compare_scripts(quick, repetitions):
    rates = [compare_with_redis(f"scripts, {clients} clients", functools.partial(run_scripts, clients, quick), repetitions)
             for clients in SCRIPT_CLIENTS]
    if None not in rates:
        scaling = rates[-1] / max(rates)
        print(f"scripts: {SCRIPT_CLIENTS[-1]} clients reach {scaling:.2f} of the best rate"
              + ("" if scaling >= SCRIPT_SCALING_MIN else f"   below {SCRIPT_SCALING_MIN}"))
    return rates


def compare_tags(nodes, quick, repetitions):
    untagged, tagged = ((nodes, functools.partial(run_workload, bullmq(prefix, WARM_UP_S[nodes]), quick))
                        for prefix in ("bull", "{bull}"))
    return compare(f"bullmq, cluster of {nodes}", untagged, tagged, repetitions, TAGGED_RATIO_MIN)


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench apps", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these workloads")
    parser.add_argument("--quick", action="store_true", help="shorter runs")
    parser.add_argument("--repetitions", type=int, default=1, help="pairs of runs, of which the median counts (1)")
    parser.add_argument("--nodes", type=int, choices=WARM_UP_S, action="append", help="bullmq-tags: only this cluster size")
    options = parser.parse_args()
    known = [*WORKLOADS, "scripts", "bullmq-tags"]
    names = options.names or known
    if unknown := set(names) - set(known):
        parser.error(f"unknown workload {unknown.pop()}; choose from {', '.join(known)}")
    if set(names) - {"sidekiq", "scripts"} and (reason := missing_node_packages(APPS, NODE_PACKAGES)):
        parser.error(f"{reason}; only sidekiq and scripts can run")
    rates = []
    if names != ["bullmq-tags"]:
        heading("Kindred", "Redis")
    for name in names:
        if name == "scripts":
            rates += compare_scripts(options.quick, options.repetitions)
        elif name in WORKLOADS:
            load = functools.partial(run_workload, WORKLOADS[name], options.quick)
            rates.append(compare_with_redis(name, load, options.repetitions, RATIO_MIN))
    if "bullmq-tags" in names:
        heading("untagged", "tagged")
        rates += [compare_tags(nodes, options.quick, options.repetitions) for nodes in options.nodes or WARM_UP_S]
    return 1 if None in rates else 0


if __name__ == "__main__":
    sys.exit(main())
