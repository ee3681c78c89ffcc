"""Compares data type commands and scripts with SET, using redis-benchmark with 50 connections on
three default nodes. Each result is the median of the per-repetition ratios.
"""

import argparse
import statistics

import servers
from harness.cluster import redis_cli
from redis_benchmark import redis_benchmark

SCRIPT = "return redis.call('INCR', KEYS[1])"
# Each entry is (command, baseline command, minimum throughput ratio).
RATIOS = [*((name, "SET", 0.7) for name in "LPUSH RPUSH ZADD HSET SADD LPOP RPOP SPOP ZPOPMIN".split()),
          ("LRANGE_100", "redis's", 0.5), ("script, 1 key", "INCR, 1 key", 1 / 1.5),
          ("script, 100000 keys", "INCR, 100000 keys", 1 / 1.5), ("script, 1 pipeline", "INCR, 1 pipeline", 1 / 1.5),
          ("INCR, 1 key", "SET", 1.0), ("INCR, 100000 keys", "SET", 0.7)]
NODES = 3


def measure(port, redis_port, load):
    redis_cli(port, "DEL", "mylist", "myset", "myzset", "myhash")
    rates = redis_benchmark(port, *load, "-r", 1_000_000, "-t", "lpush,rpush,lpop,rpop,sadd,spop,zadd,zpopmin")
    rates |= redis_benchmark(port, *load, "-r", 100_000, "-t", "set,lpush,rpush,sadd,hset,zadd,lrange_100")
    rates["redis's"] = redis_benchmark(redis_port, *load, "-t", "lrange_100")["LRANGE_100"]
    for name, options in (("1 key", ["-r", 1]), ("100000 keys", ["-r", 100_000]),
                          ("1 pipeline", ["-r", 100_000, "-c", 1, "-P", 64])):
        rates[f"INCR, {name}"] = redis_benchmark(port, *load, *options, "INCR", "a:__rand_int__")["INCR"]
        rates[f"script, {name}"] = redis_benchmark(port, *load, *options, "EVAL", SCRIPT, 1, "b:__rand_int__")["EVAL"]
    return rates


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


if __name__ == "__main__":
    main()
