"""Runs whole-key and multi-key commands on large collections of three nodes, while other clients use other
partitions. Fails on any error or wrong result, and if a node is seen as down."""

import argparse
import concurrent.futures
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from harness.clients import connect  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.memory import peak_resident_bytes  # noqa: E402
from harness.placement import Placement  # noqa: E402

BATCH = 5000
TIMEOUT_S = 900


class LargeRequests:
    """Each public method fills one key with `size` elements and checks the commands of its type."""

    def __init__(self, cluster, size, report=lambda line: None):
        self._nodes = cluster.nodes
        self._size = size
        self._report = report
        self._client = connect(cluster.nodes[0], decode_responses=False, socket_timeout=TIMEOUT_S)
        self._others = [connect(node, decode_responses=False, socket_timeout=TIMEOUT_S) for node in cluster.nodes]
        self._key, self._target, self._small, *self._counters = Placement(cluster).keys("large", 9)
        self._names = [b"%d" % number for number in range(size)]

    def sets(self):
        self._fill("SADD", lambda name: [name])
        self._expect(set(self._names), "SMEMBERS", self._key, view=set)
        self._client.sadd(self._small, 1, "other")
        self._expect([b"1"], "SINTER", self._key, self._small, view=list)
        self._expect(self._size + 1, "SUNIONSTORE", self._target, self._key, self._small)
        self._expect(self._size, "EVAL", "return redis.call('SINTERCARD', 2, KEYS[1], KEYS[2])", 2, self._key, self._target)
        self._expect(True, "RENAME", self._key, self._target)
        self._expect(0, "EXISTS", self._key)
        self._expect(set(self._names), "SMEMBERS", self._target, view=set)

    def hashes(self):
        self._fill("HSET", lambda name: [name, name])
        payload = self._run("DUMP", self._key)
        self._expect(b"OK", "RESTORE", self._target, 0, payload)
        self._expect(dict(zip(self._names, self._names)), "HGETALL", self._target)

    def lists(self):
        self._fill("RPUSH", lambda name: [name])
        self._expect(self._names[::-1], "SORT", self._key, "DESC")
        self._expect(True, "COPY", self._key, self._target)
        self._expect(self._names, "LRANGE", self._target, 0, -1)

    def zsets(self):
        self._fill("ZADD", lambda name: [name, name])
        self._expect(self._size, "ZUNIONSTORE", self._target, 2, self._key, self._key, "WEIGHTS", 1, -2)
        self._expect(self._names[::-1], "ZRANGE", self._target, 0, -1)

    def keys(self):
        for first in range(0, self._size, BATCH):
            self._client.mset({b"{%d}%b" % (first, name): 1 for name in self._names[first:first + BATCH]})
        self._expect(self._size, "KEYS", "{*", view=len)

    def _fill(self, command, words):
        self._client.delete(self._key, self._target)
        for first in range(0, self._size, BATCH):
            self._client.execute_command(
                command, self._key, *(word for name in self._names[first:first + BATCH] for word in words(name)))

    def _expect(self, expected, *command, view=lambda reply: reply):
        if view(self._run(*command)) != expected:
            raise AssertionError(f"{command[0]} returned a wrong result")

    def _run(self, *command):
        started = time.monotonic()
        slowest = 0
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            reply = pool.submit(self._client.execute_command, *command)
            while not concurrent.futures.wait([reply], 0.05).done:
                slowest = max(slowest, *map(self._use_other_partitions, self._others))
        peak = max(peak_resident_bytes(node.pid) for node in self._nodes)
        self._report(f"{command[0]:12}{time.monotonic() - started:6.1f} s; slowest other request {slowest:.2f} s; "
                     f"peak so far {peak >> 20} MB")
        return reply.result()

    def _use_other_partitions(self, client):
        """Returns the latency of one pipeline of writes, in seconds."""
        if client.info()["members_down"] != 0:
            raise AssertionError("a node was marked down")
        started = time.monotonic()
        pipeline = client.pipeline(transaction=False)
        for key in self._counters:
            pipeline.incr(key)
        pipeline.execute()
        return time.monotonic() - started


def main():
    parts = ("sets", "hashes", "lists", "zsets", "keys")
    parser = argparse.ArgumentParser(prog="./kindred endure large-requests", description=__doc__)
    parser.add_argument("--elements", type=int, default=2_000_000)
    parser.add_argument("--only", choices=parts, action="append")
    options = parser.parse_args()
    with Cluster(3) as cluster:
        requests = LargeRequests(cluster, options.elements, lambda line: print(line, flush=True))
        for part in options.only or parts:
            getattr(requests, part)()
    print("passed")


if __name__ == "__main__":
    main()
