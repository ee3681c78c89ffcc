"""What types and scripts cost beside SET, by redis-benchmark: three nodes with the default engine, 50
connections. Each figure is the median of the ratios within one repetition."""

import argparse
import contextlib
import socket
import statistics
import threading
import time

import servers
from differential.replies import command
from harness.cluster import redis_cli
from measure import loadgen
from redis_benchmark import redis_benchmark

SCRIPT = "return redis.call('INCR', KEYS[1])"
# What is measured, what beside, and the least ratio that is wanted.
RATIOS = [*((name, "SET", 0.7) for name in "LPUSH RPUSH ZADD HSET SADD LPOP RPOP SPOP ZPOPMIN".split()),
          ("LRANGE_100", "redis's", 0.5), ("script, 1 key", "INCR, 1 key", 1 / 1.5),
          ("script, 100000 keys", "INCR, 100000 keys", 1 / 1.5)]
SCRIPTS_A_SECOND = 1000
P99_GROWTH_MAX = 1.5


@contextlib.contextmanager
def scripts_running(port):
    """One connection sends them on time, whether the earlier ones are answered or not."""
    is_over = threading.Event()

    def send(connection):
        began, sent = time.monotonic(), 0
        while not is_over.wait(max(0, began + sent / SCRIPTS_A_SECOND - time.monotonic())):
            connection.sendall(command([b"EVAL", SCRIPT.encode(), b"1", b"paced:%d" % (sent % 1000)]))
            sent += 1
        connection.shutdown(socket.SHUT_WR)

    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        sender = threading.Thread(target=send, args=[connection])
        sender.start()
        try:
            yield
        finally:
            is_over.set()
            sender.join()
        if errors := [line for line in connection.makefile("rb") if not line.startswith(b":")]:
            raise RuntimeError(f"{len(errors)} scripts failed, the first with {errors[0]}")


def p99_growth(port, name):
    """By how much a thousand scripts a second raise the p99 of other clients at the same node."""
    def p99_us():
        return loadgen([port], "--command", name, "--keys", 100_000, "--connections", 50, "--seconds", 3)["p99_us"]

    quiet = p99_us()
    with scripts_running(port):
        return p99_us() / quiet


def measure(port, redis_port, load):
    redis_cli(port, "DEL", "mylist", "myset", "myzset", "myhash")
    rates = redis_benchmark(port, *load, "-r", 1_000_000, "-t", "lpush,rpush,lpop,rpop,sadd,spop,zadd,zpopmin")
    rates |= redis_benchmark(port, *load, "-r", 100_000, "-t", "set,lpush,rpush,sadd,hset,zadd,lrange_100")
    rates["redis's"] = redis_benchmark(redis_port, *load, "-t", "lrange_100")["LRANGE_100"]
    for keys, name in ((1, "1 key"), (100_000, "100000 keys")):
        rates[f"INCR, {name}"] = redis_benchmark(port, *load, "-r", keys, "INCR", "a:__rand_int__")["INCR"]
        rates[f"script, {name}"] = redis_benchmark(port, *load, "-r", keys, "EVAL", SCRIPT, 1, "b:__rand_int__")["EVAL"]
    return rates | {f"p99 of {name}": p99_growth(port, name) for name in ("set", "get")}


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench commands", description=__doc__)
    parser.add_argument("--repetitions", type=int, default=3)
    parser.add_argument("--requests", type=int, default=20_000)
    parser.add_argument("--pipeline", type=int, default=1)
    options = parser.parse_args()
    runs, redis = [], servers.RedisServers(replicas=0)
    with servers.Subject("commands", (), nodes=3).servers() as cluster:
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
    for name in ("p99 of set", "p99 of get"):
        growth = statistics.median(run[name] for run in runs)
        print(f"{name:20}{growth:5.2f} x beside {SCRIPTS_A_SECOND:,} scripts a second"
              + ("" if growth <= P99_GROWTH_MAX else f"   above {P99_GROWTH_MAX}"))


if __name__ == "__main__":
    main()
