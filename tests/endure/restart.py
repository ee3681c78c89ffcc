"""Loads keys, kills one node and then all nodes, and measures how soon they serve reads, writes and atomic
commands again. Also checks the key counts, which a restarted node rebuilds while clients keep writing."""

import argparse
import itertools
import pathlib
import socket
import sys
import time

import redis

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from harness.clients import connect, race, repeat_during  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.wait import wait_until  # noqa: E402

BATCH = 500
LOADERS = 4
PROGRESS_KEYS = 1_000_000
TARGET_S = 5
WAIT_S = 600


class RestartTrial:
    """A cluster with a known number of keys. Every node must store all of them."""

    def __init__(self, cluster, keys, value_bytes=100):
        self._cluster = cluster
        self._loaded = self._keys = keys
        self._value = "v" * value_bytes
        self._changes = itertools.count()
        race(*(lambda first=first: self._load(range(first, keys, LOADERS)) for first in range(LOADERS)))

    def _load(self, numbers):
        with socket.create_connection(("127.0.0.1", self._cluster.ports[0]), WAIT_S) as connection, \
                connection.makefile("rb") as replies:
            for first in range(0, len(numbers), BATCH):
                batch = numbers[first:first + BATCH]
                connection.sendall("".join(f"SET key:{number} {self._value}\n" for number in batch).encode())
                received = replies.read(5 * len(batch))
                assert received == b"+OK\r\n" * len(batch), received[received.find(b"-"):][:200]
                if batch[0] % PROGRESS_KEYS == 0 and first != 0:
                    print(f"loaded about {batch[0]:,} of {self._loaded:,} keys", flush=True)

    def _change_keys(self, client):
        """Reads and overwrites an old key, and creates two keys of which it deletes one."""
        number = next(self._changes)
        old = f"key:{number % self._loaded}"
        assert client.get(old) == self._value
        assert client.set(old, self._value)
        assert client.incr(f"new:{number}") == 1
        assert client.set(f"brief:{number}", 1) and client.delete(f"brief:{number}") == 1
        self._keys += 1

    def crash(self, nodes):
        """Kills and starts the nodes. Returns the seconds until all had served a read, a write and an INCR."""
        for node in nodes:
            node.kill()
        began = time.monotonic()
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_ready(WAIT_S)
        for node in nodes:
            self._change_keys(connect(node))
        return time.monotonic() - began

    def write_until_counted(self):
        """Changes keys until all nodes have counted theirs."""
        clients = [connect(node) for node in self._cluster.nodes]
        repeat_during(lambda: wait_until(lambda: not any(one.info()["copies_counting"] for one in clients), WAIT_S,
                                         "the nodes have counted their keys"),
                      lambda: self._change_keys(clients[0]))

    def check_counts(self):
        """Repairs the writes that single nodes have missed, and checks every node's key counts."""
        for node in self._cluster.nodes:
            redis.Redis(port=node.port).execute_command("RING", "REPAIR")
        for node in self._cluster.nodes:
            counts = connect(node).dbsize(), connect(node).info("keyspace")["db0"]["keys"]
            assert counts == (self._keys, self._keys), f"{node.name} counts {counts} of {self._keys} keys"


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure restart", description=__doc__)
    parser.add_argument("--keys", type=int, default=10_000_000)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=3)
    parser.add_argument("--engine", default="rocksdb")
    options = parser.parse_args()
    slowest_s = 0
    with Cluster(options.nodes, {"storage-engine": options.engine}) as cluster:
        trial = RestartTrial(cluster, options.keys)
        for killed in sorted({1, options.nodes}):
            began = time.monotonic()
            served_s = trial.crash(cluster.nodes[:killed])
            trial.write_until_counted()
            print(f"{killed} of {options.nodes} nodes killed: serving after {served_s:.1f} s, "
                  f"keys counted after {time.monotonic() - began:.1f} s", flush=True)
            trial.check_counts()
            slowest_s = max(slowest_s, served_s)
    print("passed" if slowest_s <= TARGET_S else f"failed: the target is {TARGET_S} s")
    return 0 if slowest_s <= TARGET_S else 1


if __name__ == "__main__":
    sys.exit(main())
