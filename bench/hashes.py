"""Compares hashes and sets with strings, with redis-server and across sizes, using redis-benchmark
with 50 connections. Each result is the median of the per-repetition ratios.
"""

import argparse
import itertools
import pathlib
import statistics
import subprocess

import servers
from measure import cpu_seconds
from redis_benchmark import redis_benchmark

KEYS = 100_000
UNKNOWN_MAX = 100
NUMBER = "__rand_int__"  # redis-benchmark replaces this with 12 random digits.
FIELDS = [f"f{number}" for number in range(10)]
COMMANDS = {"SET": f"SET key:{NUMBER} xxx", "HSET": f"HSET hash {NUMBER} xxx", "SADD": f"SADD set {NUMBER}",
            "HSET of ten": f"HSET hash:{NUMBER} f3 xxx", "SADD of ten": f"SADD set:{NUMBER} f3",
            "GET": f"GET key:{NUMBER}", "HGET": f"HGET hash {NUMBER}", "SISMEMBER": f"SISMEMBER set {NUMBER}",
            "HGET of ten": f"HGET hash:{NUMBER} f3", "SISMEMBER of ten": f"SISMEMBER set:{NUMBER} f3"}
# Each entry is (command, baseline command, minimum throughput ratio).
RATES = [("HSET", "SET", 0.7), ("SADD", "SET", 0.7), ("HSET of ten", "SET", 0.6), ("SADD of ten", "SET", 0.6),
         ("HGET", "GET", 0.9), ("SISMEMBER", "GET", 0.9), ("HGET of ten", "GET", 0.8), ("SISMEMBER of ten", "GET", 0.8)]
THREE_NODES = servers.Subject("three nodes", (), nodes=3)
MEMORY = servers.Subject("one node", (), nodes=1, directives=servers.engine("memory", "none"))


def send(running, commands):
    """Sends inline commands in one pipeline. If the engine stalls, a few may end with an unknown outcome."""
    done = subprocess.run(["redis-cli", "-p", str(running.ports[0]), "--pipe"], input="\r\n".join(commands) + "\r\n",
                          text=True, capture_output=True, check=False)
    unknown = done.stderr.count("NOQUORUM write")
    if f"errors: {unknown}," not in done.stdout or unknown > UNKNOWN_MAX:
        raise RuntimeError(f"filling failed: {done.stdout[:300]}{done.stderr[:300]}")


def in_thousands(command, count, item):
    return (" ".join([command, *(item % number for number in range(first, min(first + 1000, count)))])
            for first in range(0, count, 1000))


def small_hashes(count):
    return (f"HSET hash:{number:012} {' xxx '.join(FIELDS)} xxx" for number in range(count))


def fill(running):
    send(running, itertools.chain(in_thousands("MSET", KEYS, "key:%012d xxx"), in_thousands("HSET hash", KEYS, "%012d xxx"),
                                  in_thousands("SADD set", KEYS, "%012d"), small_hashes(KEYS),
                                  (f"SADD set:{number:012} {' '.join(FIELDS)}" for number in range(KEYS))))


def cost(running, command, requests, numbers=KEYS):
    """Returns the elapsed and server CPU microseconds per request."""
    before = cpu_seconds(running)
    (rate,) = redis_benchmark(running.ports[0], "-n", requests, "-r", numbers, *command.split()).values()
    return {"time": 1e6 / rate, "CPU": (cpu_seconds(running) - before) * 1e6 / requests}


def report_ratio(what, pairs, least=0.0, most=float("inf")):
    ratios = [ours / theirs for ours, theirs in pairs]
    ratio = statistics.median(ratios)
    ours, theirs = map(statistics.median, zip(*pairs))
    print(f"  {what:46}{ratio:5.2f} ({min(ratios):.2f} to {max(ratios):.2f}); {ours:,.1f} and {theirs:,.1f}"
          + (f"   below {least}" if ratio < least else f"   above {most}" if ratio > most else ""), flush=True)


def rates(options):
    """Requests per second, three nodes with the default engine"""
    with THREE_NODES.servers() as cluster:
        fill(cluster)
        for name, baseline, goal in RATES:
            report_ratio(f"{name} to {baseline}",
                         [[1e6 / cost(cluster, COMMANDS[one], options.requests)["time"] for one in (name, baseline)]
                          for _ in range(options.repetitions)], least=goal)


def cpu(options):
    """Microseconds of CPU, one node with the memory engine"""
    with MEMORY.servers() as node, servers.REDIS.servers() as redis:
        fill(node)
        fill(redis)
        for name, _, _ in RATES:
            report_ratio(f"{name} relative to Redis",
                         [[cost(one, COMMANDS[name], 2 * options.requests)["CPU"] for one in (node, redis)]
                          for _ in range(options.repetitions)], most=1.5)


def memory(_options):
    """Resident bytes, one node with the memory engine"""
    def resident(running):
        return int(pathlib.Path(f"/proc/{running.nodes[0].pid}/status").read_text().split("VmRSS:")[1].split()[0]) * 1024

    def bytes_per_hash(subject, count=1_000_000):
        with subject.servers() as running:
            before = resident(running)
            send(running, small_hashes(count))
            return (resident(running) - before) / count

    report_ratio("a million ten-field hashes relative to Redis",
                 [[bytes_per_hash(MEMORY), bytes_per_hash(servers.REDIS)]], most=2)


def size(options):
    """Microseconds of a write to one hash of --elements fields; takes 9 GB, and ten minutes to fill"""
    huge = (COMMANDS["HSET"], 2 * options.requests, options.elements)
    for subject, name, other, goal in ((MEMORY, "a hash of ten", (f"HSET ten {NUMBER} xxx", huge[1], 10), 1.3),
                                       (THREE_NODES, "SET over as many keys", (COMMANDS["SET"], *huge[1:]), 1.2)):
        with subject.servers() as running:
            send(running, in_thousands("HSET hash", options.elements, "%012d xxx"))
            if subject is THREE_NODES:
                send(running, in_thousands("MSET", options.elements, "key:%012d xxx"))
            runs = [[cost(running, *load) for load in (huge, other)] for _ in range(options.repetitions)]
            for unit in ("time", "CPU"):
                report_ratio(f"{subject.name}, {unit}, to {name}", [[one[unit] for one in run] for run in runs],
                             most=goal)


def main():
    parts = {part.__name__: part for part in (rates, cpu, memory, size)}
    parser = argparse.ArgumentParser(prog="./kindred bench hashes", description=__doc__)
    parser.add_argument("--only", choices=parts, action="append")
    parser.add_argument("--repetitions", type=int, default=5)
    parser.add_argument("--requests", type=int, default=30_000)
    parser.add_argument("--elements", type=int, default=10_000_000)
    options = parser.parse_args()
    for name in options.only or parts:
        print(parts[name].__doc__, flush=True)
        parts[name](options)


if __name__ == "__main__":
    main()
