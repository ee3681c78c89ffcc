"""A cluster of the version before becomes one of this version, node by node under load, and goes back.

At each stage nodes of both versions run together. Nothing that was acknowledged may be lost, no answer be wrong,
and no request fail that a restart alone would not fail.
"""

import math
import time
import unittest

from harness import version_before
from harness.cluster import Cluster, server_program
from harness.known_writes import Writer
from harness.wait import wait_for_time, wait_until
import redis

# One more than copies of a key, so that nodes also pass requests on.
NODES = 4
WRITERS = 6
# Each node's own copies are compared with the others' all the while.
DIRECTIVES = {"storage-engine": "rocksdb", "durability": "group", "sloppy-quorum": "no",
              "anti-entropy-interval-ms": 500, "request-timeout-ms": 5000}
REQUESTS_A_SECOND = 60  # a writer
MIXED_S = 2.0
COLLECTIONS = 50
MANY = 1000  # so many elements lie in records of their own, which the version before can't read


class UpgradeTest(unittest.TestCase):
    def setUp(self):
        self.before = str(version_before.server())
        self.cluster = Cluster(NODES, DIRECTIVES)
        self.addCleanup(self.cluster.destroy)
        for node in self.cluster.nodes:
            node.use_program(self.before)
        self.cluster.start()
        self.away = {}
        self.has_collections = False
        self.writers = [Writer(number, self.cluster.nodes, self.away, REQUESTS_A_SECOND, self.is_excused)
                        for number in range(WRITERS)]
        for writer in self.writers:
            writer.start()
        self.addCleanup(self.stop_writers)

    def is_excused(self, node):
        """A node of the version before fails requests whenever another one restarts."""
        return node.program == self.before and bool(self.away)

    def stop_writers(self):
        for writer in self.writers:
            writer.stop()

    def let_them_write(self):
        wait_for_time(time.time() + MIXED_S)

    def roll(self, program, name):
        """Each node in turn goes on with that program."""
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
            self.assert_versions_get_along()

    def assert_versions_get_along(self):
        """Messages pass between them. What the version before could not follow is refused while it runs."""
        clients = [redis.Redis(port=port, socket_timeout=10) for port in self.cluster.ports]
        with clients[0].pubsub() as listener:
            listener.subscribe("news")
            wait_until(listener.get_message, 10, "the subscription is confirmed")
            clients[-1].publish("news", "hello")
            self.assertEqual(wait_until(listener.get_message, 10, "the message arrives")["data"], b"hello")
        newer = [client for client, node in zip(clients, self.cluster.nodes) if node.program != self.before]
        if 0 < len(newer) < NODES:
            for words in (["SELECT", 1], ["FLUSHDB"], ["SWAPDB", 0, 1], ["KEYSPACE", "SET", "*", "TOGETHER", 0]):
                with self.assertRaisesRegex(redis.ResponseError, "upgrade all nodes"):
                    newer[0].execute_command(*words)
            self.assert_collections_harm_nobody(clients)

    def assert_collections_harm_nobody(self, clients):
        """Where an owner is of the version before, each node refuses them, keeps nothing of them and goes on."""
        older = {node.name.encode() for node in self.cluster.nodes if node.program == self.before}
        key = next(key for key in map("mixed:{}".format, range(1000))
                   if any(b"primary" in row and older & set(row) for row in clients[0].execute_command("RING", "PREFLIST", key)))
        many = [word for number in range(MANY) for word in (f"field:{number}", number)]
        for client, node in zip(clients, self.cluster.nodes):
            why = "unknown command" if node.program == self.before else "once all members run this version"
            for words in (["HSET", key, "field", 1], ["HSET", key, *many], ["SADD", key, "a"]):
                with self.assertRaisesRegex(redis.ResponseError, why):
                    client.execute_command(*words)
        for client, node in zip(clients, self.cluster.nodes):
            self.assertEqual(client.exists(key), 0, node.name)
            self.assertTrue(client.set(key, node.name))
            self.assertEqual(client.getdel(key), node.name.encode())
            if not self.has_collections:  # who goes back sets large ones aside, and fetches them again
                self.assertEqual(client.info("integrity")["quarantined_records"], 0, node.name)

    def assert_no_failures(self, when):
        failures = [failure for writer in self.writers for failure in writer.failures]
        self.assertEqual(failures[:5], [], f"{len(failures)} {when}")

    def assert_all_there(self):
        """Through every node, and then also on each node's own copies."""
        keys = [key for writer in self.writers for key in writer.keys()]
        self.assertGreater(len(keys), 100)
        for node in self.cluster.nodes:
            client = redis.Redis(port=node.port, socket_timeout=10)
            wrong = [text for text in (key.check(client) for key in keys) if text]
            self.assertEqual(wrong[:3], [], f"{len(wrong)} of {len(keys)} at {node.name}")

    def write_collections(self):
        """The version before may not know them: its nodes carry them, and are not harmed."""
        self.has_collections = True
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

    def test_up_and_back_under_load(self):
        self.let_them_write()
        self.roll(server_program(), "this version")
        self.write_collections()
        self.roll(self.before, "the version before")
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
