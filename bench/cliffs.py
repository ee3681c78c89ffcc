"""Measures the shapes of data and load at which a store tends to collapse. Three default nodes run beside Redis with
appendfsync always. Each ratio is a rate divided by the baseline's. The exit status is 1 if any request failed."""

import argparse
import contextlib
import itertools
import random
import statistics
import sys
import time

import servers
from closed_loop import batches, drive
from harness.cluster import Cluster
from harness.failover import TAGS, AtomicClient, PlainClient, run_clients
from harness.memory import peak_resident_bytes
from harness.wait import wait_for_time, wait_until
from redis_benchmark import redis_benchmark

MB = 1 << 20
NOISE = random.Random(1).randbytes(16 * MB)  # Values are cut from this, so that they cannot be compressed.
CLIENTS = 50


def noise(size):
    start = random.randrange(len(NOISE) - size)
    return NOISE[start:start + size]


def peak_mb(running):
    return max(peak_resident_bytes(node.pid) for node in running.nodes) // MB


def show(what, ours, theirs, unit="/s"):
    """Prints two rates, or for the unit "ms" the corresponding latencies."""
    shown = [f"{1000 / rate:,.2f}" if unit == "ms" and rate else f"{rate:,.0f}" for rate in (ours, theirs)]
    print(f"  {what:44}{shown[0]:>10} and {shown[1]:>9} {unit}   ratio {ours / theirs if theirs else 0:.2f}", flush=True)


class Cliffs:
    def __init__(self, options):
        self._options = options
        self._pair = ()
        self.errors = 0

    def hashes(self):
        """Random HGET over hashes of 30,000 fields: Kindred and Redis"""
        fields = self._scaled(30_000)
        with self._beside_redis():
            for keys in (range(20), range(20, 100)):
                self._fill(lambda: itertools.chain.from_iterable(zip(
                    *(batches(["HSET", key], fields, lambda number: [number, noise(32)]) for key in keys))))
                self._compare(f"{keys.stop} hashes", lambda: ["HGET", random.randrange(keys.stop), random.randrange(fields)])

    def hset(self):
        """HSET of one field among 200 of 200 B, by redis-benchmark: Kindred and Redis (target 0.4)"""
        with self._beside_redis():
            self._fill(lambda: (command for key in range(200)
                                for command in batches(["HSET", f"h{key:012}"], 200, lambda n: [f"{n:012}", noise(200)])))
            for what, key in (("one hash", f"h{0:012}"), ("200 hashes", "h__rand_int__")):
                runs = [[redis_benchmark(one.ports[0], "-n", self._scaled(50_000), "-r", 200, "HSET", key, "__rand_int__",
                                         "x" * 200)["HSET"] for one in self._pair] for _ in range(3)]
                show(what, *map(statistics.median, zip(*runs)))

    def points(self):
        """Small commands on 200,000 elements and on a 10 MB string, one client: Kindred and Redis"""
        size = self._scaled(200_000)
        with self._beside_redis():
            self._fill(lambda: itertools.chain(
                batches(["SADD", "big"], size, lambda n: [f"m{n}"]), batches(["RPUSH", "list"], size, lambda n: [n]),
                [["SADD", "small", "m1", "m2", "x"], ["SET", "string", noise(10 * MB)],
                 ["XGROUP", "CREATE", "stream", "g", 0, "MKSTREAM"]],
                [["EVAL", "for i = 1, 1000 do redis.call('XADD', KEYS[1], '*', 'f', i) end", 1, "stream"],
                 "XREADGROUP GROUP g c STREAMS stream >".split()] * (size // 1000)), clients=1)
            for text in ("SINTER small big", "LREM list 1 {}", "XAUTOCLAIM stream g d 0 0 COUNT 1", "MEMORY USAGE big",
                         "SETBIT string {}0000 1", "EXPIRE string {}000"):
                self._fill(lambda: [text.format(4).split()])  # This elects the leader, and splits the string.
                self._time(text.format("N"), [text.format(number).split() for number in range(5, 505)])

    def whole(self):
        """Whole-key commands, including the time to parse the reply: Kindred and Redis"""
        with self._beside_redis():
            for size, texts in ((500_000, ["RENAME big renamed"]), (2_000_000, ["SMEMBERS big", "SUNIONSTORE union big"])):
                self._fill(lambda: batches(["SADD", "big"], self._scaled(size), lambda n: [f"m{n}"], 5000))
                for text in texts:
                    self._time(f"{text} ({self._scaled(size):,})", [text.split()])

    def neighbours(self):
        """The longest wait of requests on other partitions beside one slow request, on three nodes"""
        loop = "local n = 0 for i = 1, ARGV[1] do n = n + 1 end return redis.call('INCR', KEYS[1])"
        members = self._scaled(200_000)
        with Cluster(3) as cluster:
            self._drive(cluster, batches(["SADD", "big"], members, lambda n: [f"m{n}"], 10_000), 1)
            self._drive(cluster, [["EVAL", loop, 1, "slow", 1]], 1)
            loops_per_s = 10**7 * self._drive(cluster, [["EVAL", loop, 1, "slow", 10**7]], 1).rate
            # None of these keys is in a partition that the clients use.
            for what, command in (("nothing", ["PING"]), (f"RENAME of {members:,} members", ["RENAME", "big", "moved"]),
                                  ("a long script", ["EVAL", loop, 1, "slow", self._scaled(5 * loops_per_s)]),
                                  ("SET NX of 20 MB", ["SET", "blob", random.randbytes(20 * MB), "NX"])):
                self._beside_clients(cluster, what, command)

    def _beside_clients(self, cluster, what, command):
        atomic, plain = ([kind(node, "neighbour") for node in cluster.nodes] for kind in (AtomicClient, PlainClient))
        with run_clients(atomic + plain):
            wait_until(lambda: all(client.iterations > TAGS for client in atomic + plain), 60, "every leader is elected")
            for client in atomic + plain:
                client.latencies_s.clear()
            seconds = self._drive(cluster, [command], 1).seconds
            wait_for_time(time.time() + 2)  # The followers apply the change after the reply.
        waits = [1000 * max(max(client.latencies_s) for client in clients) for clients in (atomic, plain)]
        print(f"  {what:28}{seconds:5.1f} s: atomic commands {waits[0]:6,.0f} ms, GET and SET {waits[1]:6,.0f} ms", flush=True)
        for client in atomic + plain:
            self.errors += len(client.problems)
            for problem in client.problems[:1]:
                print(f"  {len(client.problems)} errors: {problem}", flush=True)

    def bitop(self):
        """BITOP that names one 1 MB key 3,000 times: Kindred and Redis"""
        with self._beside_redis():
            self._fill(lambda: [["SET", "string", noise(MB)]])
            self._time("BITOP OR", [["BITOP", "OR", "result", *["string"] * self._scaled(3000)]])

    def overload(self):
        """300 clients that SET 100 KB: Kindred and Redis"""
        with self._beside_redis():
            self._compare("SET", lambda: ["SET", random.randrange(3000), noise(100_000)], clients=300)

    def cold(self):
        """Data of ten times memory-budget: collections and strings (target 0.5)"""
        size = self._options.value_bytes
        elements = self._scaled(10 * self._options.budget * MB // size)
        keys = 100  # The number of keys of each collection type.
        each = elements // (3 * keys)
        words = {"HSET": lambda n: [n, noise(size)], "ZADD": lambda n: [n, noise(size)], "LPUSH": lambda _: [noise(size)]}
        batch = max(100_000 // size, 1)

        def string(number):
            return f"{{{number // batch}}}{number}"

        def write(name):
            return lambda: [name, f"{name}{random.randrange(keys)}", *words[name](random.randrange(each))]

        strings = self._cold_rates("strings", batches(["MSET"], elements, lambda n: [string(n), noise(size)], batch), {
            "GET": lambda: ["GET", string(random.randrange(elements))],
            "SET": lambda: ["SET", string(random.randrange(elements)), noise(size)]})
        fills = (batches([name, f"{name}{key}"], each, words[name], batch) for name in words for key in range(keys))
        rates = self._cold_rates("collections", itertools.chain.from_iterable(fills), {
            "HGET": lambda: ["HGET", f"HSET{random.randrange(keys)}", random.randrange(each)],
            **{name: write(name) for name in words}})
        for name, rate in rates.items():
            baseline = "GET" if name == "HGET" else "SET"
            show(f"{name} and {baseline}", rate, strings[baseline])

    def _cold_rates(self, what, fill, loads):
        with Cluster(self._options.nodes, {"memory-budget": self._options.budget * MB}) as cluster:
            seconds = self._drive(cluster, fill, 8).seconds
            print(f"  {what}: loaded in {seconds:.0f} s, peak {peak_mb(cluster)} MB", flush=True)
            rates = {name: self._rate(cluster, command, CLIENTS) for name, command in loads.items()}
            print(f"  {what}: peak {peak_mb(cluster)} MB of a budget of {self._options.budget} MB", flush=True)
        return rates

    def _scaled(self, count):
        return max(int(count * self._options.scale), 1)

    @contextlib.contextmanager
    def _beside_redis(self):
        self._pair = (Cluster(3), servers.RedisServers(0, syncs=True))
        with contextlib.ExitStack() as stack:
            for running in self._pair:
                stack.callback(running.destroy)
                running.start()
            yield
            print("  peak memory of a node: {} and {} MB".format(*map(peak_mb, self._pair)), flush=True)

    def _drive(self, running, *load):
        result = drive(running.ports, *load)
        self.errors += result.errors.total()
        for text, count in result.errors.most_common(3):
            print(f"  {count} errors: {text}", flush=True)
        return result

    def _fill(self, commands, clients=4):
        for running in self._pair:
            self._drive(running, commands(), clients)

    def _rate(self, running, command, clients):
        self._drive(running, iter(command, None), clients, self._options.seconds / 3)  # This fills the caches.
        return self._drive(running, iter(command, None), clients, self._options.seconds).rate

    def _compare(self, what, command, clients=CLIENTS):
        show(what, *(self._rate(running, command, clients) for running in self._pair))

    def _time(self, what, commands):
        show(what, *(self._drive(running, commands, 1, self._options.seconds).rate for running in self._pair), "ms")


def main():
    parts = ("hashes", "hset", "points", "whole", "neighbours", "bitop", "overload", "cold")
    parser = argparse.ArgumentParser(prog="./kindred bench cliffs", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(parts)} (all)")
    parser.add_argument("--seconds", type=float, default=9, help="duration of each measurement (9)")
    parser.add_argument("--scale", type=float, default=1, help="factor for the amounts of data (1)")
    parser.add_argument("--budget", type=int, default=128, help="cold: memory-budget in MB (128)")
    parser.add_argument("--nodes", type=int, default=3, help="cold: number of nodes (3)")
    parser.add_argument("--value-bytes", type=int, default=1000, help="cold: size of a string or an element (1000)")
    options = parser.parse_args()
    if not set(options.parts) <= set(parts):
        parser.error(f"the parts are {', '.join(parts)}")
    cliffs = Cliffs(options)
    for name in options.parts or parts:
        print(getattr(cliffs, name).__doc__, flush=True)
        getattr(cliffs, name)()
    print(f"{cliffs.errors} errors")
    return 1 if cliffs.errors else 0


if __name__ == "__main__":
    sys.exit(main())
