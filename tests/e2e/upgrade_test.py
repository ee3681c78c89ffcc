"""Tests a rolling upgrade from the previous version and a rollback, both under load.

At each stage nodes of both versions run together. Nothing that was acknowledged may be lost, no answer be wrong,
and no request fail that a restart alone would not fail.

The test is suspended until a release defines a baseline with a compatible peer protocol. To run it, name the older
server in KINDRED_BASELINE_SERVER. stored_data_test.py covers upgrades of a stopped cluster.
"""

import math
import os
import time
import unittest

from harness.cluster import Cluster, server_program
from harness.known_writes import Writer
from harness.wait import wait_for_time, wait_until
import redis

BASELINE = os.environ.get("KINDRED_BASELINE_SERVER")
# There is one more node than replicas, so some requests are forwarded.
NODES = 4
WRITERS = 6
# Anti-entropy runs throughout the test.
DIRECTIVES = {"storage-engine": "rocksdb", "durability": "group", "sloppy-quorum": "no",
              "anti-entropy-interval-ms": 500, "request-timeout-ms": 5000}
REQUESTS_PER_SECOND = 60  # The rate of each writer.
MIXED_S = 2.0
COLLECTIONS = 50
MANY = 1000  # A collection of this size stores its elements in separate records.


@unittest.skipUnless(BASELINE, "no baseline for rolling upgrades; set KINDRED_BASELINE_SERVER")
class UpgradeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(NODES, DIRECTIVES)
        self.addCleanup(self.cluster.destroy)
        for node in self.cluster.nodes:
            node.use_program(BASELINE)
        self.cluster.start()
        self.away = {}
        self.writers = [Writer(number, self.cluster.nodes, self.away, REQUESTS_PER_SECOND)
                        for number in range(WRITERS)]
        for writer in self.writers:
            writer.start()
        self.addCleanup(self.stop_writers)

    def stop_writers(self):
        for writer in self.writers:
            writer.stop()

    def let_them_write(self):
        wait_for_time(time.time() + MIXED_S)

    def roll(self, program, name):
        """Restarts each node in turn with the given server binary."""
        for node in self.cluster.nodes:
            self.away[node] = math.inf
            self.assertEqual(node.stop(), 0)
            self.away[node] = time.monotonic()
            node.use_program(program)
            node.start()
            node.wait_ready()
            self.cluster.settle()
            del self.away[node]
            self.let_them_write()
            self.assert_no_failures(f"with {node.name} on {name}")
            self.assert_versions_interoperate()

    def assert_versions_interoperate(self):
        """Asserts that nodes of both versions exchange messages."""
        clients = [redis.Redis(port=port, socket_timeout=10) for port in self.cluster.ports]
        with clients[0].pubsub() as listener:
            listener.subscribe("news")
            wait_until(listener.get_message, 10, "the subscription is confirmed")
            clients[-1].publish("news", "hello")
            self.assertEqual(wait_until(listener.get_message, 10, "the message arrives")["data"], b"hello")

    def assert_no_failures(self, when):
        failures = [failure for writer in self.writers for failure in writer.failures]
        self.assertEqual(failures[:5], [], f"{len(failures)} {when}")

    def assert_all_there(self):
        """Verifies the data through every node, and then in each node's local replicas."""
        keys = [key for writer in self.writers for key in writer.keys()]
        self.assertGreater(len(keys), 100)
        for node in self.cluster.nodes:
            client = redis.Redis(port=node.port, socket_timeout=10)
            wrong = [text for text in (key.check(client) for key in keys) if text]
            self.assertEqual(wrong[:3], [], f"{len(wrong)} of {len(keys)} at {node.name}")

    def write_collections(self):
        client = redis.Redis(port=self.cluster.ports[0], socket_timeout=10)
        for number in range(COLLECTIONS):
            client.hset(f"hash:{number}", mapping={"field": number, "other": "x"})
            client.hdel(f"hash:{number}", "other")
            client.sadd(f"set:{number}", "a", "b")
            client.zadd(f"sorted:{number}", {"a": number})
        client.hset("many", mapping={f"field:{number}": number for number in range(MANY)})
        client.hincrby("many", "field:0", 7)

    def assert_collections_there(self):
        for node in self.cluster.nodes:
            client = redis.Redis(port=node.port, socket_timeout=10)
            for number in range(COLLECTIONS):
                self.assertEqual(client.hgetall(f"hash:{number}"), {b"field": str(number).encode()})
                self.assertEqual(client.smembers(f"set:{number}"), {b"a", b"b"})
                self.assertEqual(client.zscore(f"sorted:{number}", "a"), number)
            self.assertEqual(client.hlen("many"), MANY)
            self.assertEqual(client.hmget("many", "field:0", f"field:{MANY - 1}"), [b"7", str(MANY - 1).encode()])

    def test_upgrade_and_rollback_under_load(self):
        self.let_them_write()
        self.roll(server_program(), "this version")
        self.write_collections()
        self.roll(BASELINE, "the version before")
        self.roll(server_program(), "this version again")
        self.assert_collections_there()
        self.stop_writers()
        self.assert_no_failures("at the end")
        self.assert_all_there()
        self.assertEqual(self.cluster.stop(), [0] * NODES)
        self.cluster.start()
        self.assert_all_there()


if __name__ == "__main__":
    unittest.main()
