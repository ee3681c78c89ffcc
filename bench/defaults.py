"""Compares three default nodes, which sync every write, with one redis-server using `appendfsync
always`. The load uses 50 connections and 100-byte values. The CPU cost of SET is the servers' total
from startup to clean shutdown, minus the cost of the GETs. The results are medians of paired
ratios.
"""

import argparse
import os

import servers
from hashes import THREE_NODES, report_ratio
from measure import cpu_seconds
from redis_benchmark import redis_benchmark

KEYS = 100_000
NEW_KEYS = 2_000_000_000  # Large enough that keys are rarely written twice.
CPU_MAX = {("SET", 1): 2.5, ("SET", 16): 3, ("GET", 1): 2, ("GET", 16): 2}
RATE_MIN = {("SET", KEYS, 1): 0.5, ("SET", NEW_KEYS, 16): 0.35}


def children_seconds():
    """Returns the CPU seconds used by child processes that have exited."""
    return os.times().children_user + os.times().children_system


def measure_lifecycle(running, requests, keys, pipeline):
    """Returns the rate and the CPU microseconds per request for each command in `requests`."""
    rates, seconds = {}, {}
    try:
        running.start()
        for name, count in requests.items():
            before = cpu_seconds(running)
            rates |= redis_benchmark(running.ports[0], "-t", name.lower(), "-n", count, "-r", keys, "-d", 100, "-P", pipeline)
            seconds[name] = cpu_seconds(running) - before
        before = children_seconds()
        running.stop()
        seconds["SET"] = children_seconds() - before - seconds.get("GET", 0)
    finally:
        running.destroy()
    return {name: {"rate": rates[name], "CPU": seconds[name] * 1e6 / count} for name, count in requests.items()}


def compare(requests, keys, pipeline, repetitions):
    print(f"{requests['SET']:,} SETs over {keys:,} keys, pipelines of {pipeline}", flush=True)
    runs = [[measure_lifecycle(one, requests, keys, pipeline)
             for one in (THREE_NODES.servers(), servers.RedisServers(0, syncs=True))]
            for _ in range(repetitions)]
    for name in requests:
        cpu, rate = ([[one[name][figure] for one in run] for run in runs] for figure in ("CPU", "rate"))
        report_ratio(f"{name}, CPU relative to Redis", cpu,
                     most=CPU_MAX[name, pipeline] if keys == KEYS else float("inf"))
        report_ratio(f"{name}, rate relative to Redis", rate,
                     least=RATE_MIN.get((name, keys, pipeline), 0))


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench defaults", description=__doc__)
    parser.add_argument("--repetitions", type=int, default=3)
    parser.add_argument("--requests", type=int, default=1_000_000)
    parser.add_argument("--new-keys", type=int, metavar="N", help="write this many new keys instead of the default workloads")
    parser.add_argument("--pipeline", type=int, choices=(1, 16), default=16, help="applies only with --new-keys")
    options = parser.parse_args()
    if options.new_keys:
        compare({"SET": options.new_keys}, NEW_KEYS, options.pipeline, options.repetitions)
        return
    for pipeline, gets in ((1, options.requests // 5), (16, options.requests)):
        compare({"SET": options.requests, "GET": gets}, KEYS, pipeline, options.repetitions)
    compare({"SET": 3 * options.requests}, NEW_KEYS, 16, options.repetitions)


if __name__ == "__main__":
    main()
