"""What types and scripts cost beside SET, by redis-benchmark: three nodes with the default engine, 50
connections. Each figure is the median of the ratios within one repetition."""

import argparse
import concurrent.futures
import os
import statistics
import tempfile
import time

import servers
from harness.cluster import redis_cli
from harness.wait import wait_for_time
from measure import loadgen
from redis_benchmark import redis_benchmark

SCRIPT = "return redis.call('INCR', KEYS[1])"
# What is measured, what beside, and the least ratio that is wanted.
RATIOS = [*((name, "SET", 0.7) for name in "LPUSH RPUSH ZADD HSET SADD LPOP RPOP SPOP ZPOPMIN".split()),
          ("LRANGE_100", "redis's", 0.5), ("script, 1 key", "INCR, 1 key", 1 / 1.5),
          ("script, 100000 keys", "INCR, 100000 keys", 1 / 1.5), ("script, 1 pipeline", "INCR, 1 pipeline", 1 / 1.5),
          ("INCR, 1 key", "SET", 1.0), ("INCR, 100000 keys", "SET", 0.7)]
SCRIPTS_A_SECOND = 1000
P99_GROWTH_MAX = 1.5
P99_SECONDS = 1
NODES = 3
# The other clients: their name, and the options of their load generators. The first one's p99 counts.
OTHERS = {"SET": ["--command set"],
          "GET among SETs": ["--command get --connections 40", "--command set --connections 10"],
          "GET": ["--command get"],
          "10,000 GETs/s": ["--command get --rate 10000"]}


def stay_quiet(_port):
    return 0


def send_scripts(port):
    """They come on time, each over a connection that is free. Returns how many a second."""
    scripts = loadgen([port], "--command", "script", "--keys", 1000, "--rate", SCRIPTS_A_SECOND,
                      "--seconds", P99_SECONDS)
    if scripts["errors"]:
        raise RuntimeError(f"{scripts['errors']} scripts failed, the first with {scripts['first_error']}")
    return scripts["ops_per_s"]


def sync_a_file(_port):
    """As often as the nodes sync for those scripts, and asks no node: what the machine's disk does to others."""
    with tempfile.TemporaryFile(buffering=0) as file:
        began, syncs = time.time(), 0
        while time.time() < began + P99_SECONDS:
            for _ in range(NODES):
                os.pwrite(file.fileno(), bytes(100), 0)
                os.fdatasync(file.fileno())
            syncs += NODES
            wait_for_time(began + syncs / NODES / SCRIPTS_A_SECOND)
    return syncs / P99_SECONDS


def p99_growth(port, others):
    """Three times: by how much scripts raise the p99 of others at the same node, and their rate; the same of syncs."""
    with concurrent.futures.ThreadPoolExecutor(len(others) + 1) as pool:
        def p99_us():
            results = pool.map(lambda options: loadgen([port], *options.split(), "--seconds", P99_SECONDS), others)
            return list(results)[0]["p99_us"]

        # Each has each place once: a write buffer is flushed every few seconds, whatever runs beside.
        loads, figures = [stay_quiet, send_scripts, sync_a_file], []
        for first in range(len(loads)):
            p99, rate = {}, {}
            for load in loads[first:] + loads[:first]:
                running = pool.submit(load, port)
                p99[load], rate[load] = p99_us(), running.result()
            figures.append([figure for load in loads[1:] for figure in (p99[load] / p99[stay_quiet], rate[load])])
    return figures


def measure(port, redis_port, load):
    redis_cli(port, "DEL", "mylist", "myset", "myzset", "myhash")
    rates = redis_benchmark(port, *load, "-r", 1_000_000, "-t", "lpush,rpush,lpop,rpop,sadd,spop,zadd,zpopmin")
    rates |= redis_benchmark(port, *load, "-r", 100_000, "-t", "set,lpush,rpush,sadd,hset,zadd,lrange_100")
    rates["redis's"] = redis_benchmark(redis_port, *load, "-t", "lrange_100")["LRANGE_100"]
    for name, options in (("1 key", ["-r", 1]), ("100000 keys", ["-r", 100_000]),
                          ("1 pipeline", ["-r", 100_000, "-c", 1, "-P", 64])):
        rates[f"INCR, {name}"] = redis_benchmark(port, *load, *options, "INCR", "a:__rand_int__")["INCR"]
        rates[f"script, {name}"] = redis_benchmark(port, *load, *options, "EVAL", SCRIPT, 1, "b:__rand_int__")["EVAL"]
    return rates | {f"p99 of {name}": p99_growth(port, options) for name, options in OTHERS.items()}


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench commands", description=__doc__)
    parser.add_argument("--repetitions", type=int, default=3)
    parser.add_argument("--requests", type=int, default=20_480, help="a multiple of 64, or redis-benchmark may fail at its end")
    parser.add_argument("--pipeline", type=int, default=1)
    options = parser.parse_args()
    runs, redis = [], servers.RedisServers(replicas=0)
    with servers.Subject("commands", (), nodes=NODES).servers() as cluster:
        try:
            redis.start()
            for number in range(options.repetitions):
                print(f"repetition {number + 1} of {options.repetitions}", flush=True)
                runs.append(measure(cluster.ports[0], redis.ports[0], ["-n", options.requests, "-P", options.pipeline]))
        finally:
            redis.destroy()
    for name, beside, goal in RATIOS:
        ratio = statistics.median(run[name] / run[beside] for run in runs)
        print(f"{name:20}{statistics.median(run[name] for run in runs):8,.0f} a second, {ratio:5.2f} x {beside}"
              + ("" if ratio >= goal else f"   below {goal:.2f}"))
    for name in (f"p99 of {others}" for others in OTHERS):
        growth, rate, by_syncs, syncs = map(statistics.median, zip(*(row for run in runs for row in run[name])))
        print(f"{name:21}{growth:7.2f} x beside {rate:,.0f} scripts a second,"
              f"{by_syncs:6.2f} x beside {syncs:,.0f} syncs of another process"
              + ("" if growth <= P99_GROWTH_MAX else f"   above {P99_GROWTH_MAX}"))


if __name__ == "__main__":
    main()
