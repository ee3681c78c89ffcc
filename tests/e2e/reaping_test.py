"""Tests that tombstones and expired keys are removed from all nodes once all nodes agree."""

import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.known_collections import KnownCollections
from harness.wait import wait_until

NODES = 3
KEYS = 600
EXPIRING = 200
DIRECTIVES = {"storage-engine": "rocksdb", "durability": "group", "ring-partitions": 16,
              "anti-entropy-interval-ms": 300, "tombstone-grace-ms": 200}


def versions(node):
    lines = redis_cli(node.port, "INFO", "versions").splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


class ReapingTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(NODES, DIRECTIVES)
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.client = redis.Redis(port=self.cluster.ports[0], socket_timeout=30)

    def count(self, name):
        return [int(versions(node)[name]) for node in self.cluster.nodes]

    def in_pipeline(self, commands):
        pipeline = self.client.pipeline(transaction=False)
        for command in commands:
            pipeline.execute_command(*command)
        return pipeline.execute()

    def blocking_members(self, nodes):
        """Returns the members that are reported to block reaping rounds."""
        figures = [versions(node) for node in nodes]
        return {one["reap_held_up_by"] for one in figures if one["reap_waiting_partitions"] != "0"}

    def sees(self, node, up):
        return f"members_up:{up}" in redis_cli(node.port, "INFO", "kindred").splitlines()

    def test_deleted_and_expired_keys_are_reaped_on_every_node(self):
        self.in_pipeline([("SET", f"key:{n}", "v") for n in range(KEYS)])
        self.in_pipeline([("SET", f"soon:{n}", "v", "PX", 100) for n in range(EXPIRING)])
        self.client.set("stays", "v")
        self.in_pipeline([("DEL", f"key:{n}") for n in range(KEYS)])
        wait_until(lambda: self.count("reaped_keys") == [KEYS + EXPIRING] * NODES, 30,
                   "every node let all of them go")
        self.assertEqual(self.count("tombstones"), [0] * NODES)
        self.assertGreater(sum(self.count("reap_rounds")), 0)
        self.assertEqual(self.client.dbsize(), 1)
        self.assertEqual(self.client.get("stays"), b"v")
        # A reaped key has no context, like a key that was never written.
        self.assertEqual(self.client.execute_command("DGET", "key:0"), [b"", []])
        for node in self.cluster.nodes:
            self.assertEqual(node.stop(), 0)
            node.start()
            node.wait_ready()
        self.cluster.settle()
        self.assertEqual(self.count("tombstones"), [0] * NODES)
        self.assertEqual(self.client.dbsize(), 1)

    def test_rounds_continue_without_anti_entropy(self):
        for node in self.cluster.nodes:
            redis_cli(node.port, "CONFIG", "SET", "anti-entropy-interval-ms", "0")
        self.in_pipeline([("SET", f"key:{n}", "v") for n in range(KEYS)])
        self.in_pipeline([("DEL", f"key:{n}") for n in range(KEYS)])
        wait_until(lambda: self.count("reaped_keys") == [KEYS] * NODES, 30,
                   "every node let all of them go")

    def test_a_down_node_blocks_reaping_and_resurrects_nothing(self):
        self.in_pipeline([("SET", f"key:{n}", "v") for n in range(KEYS)])
        *others, absent = self.cluster.nodes
        deleted, changed = KnownCollections(absent, prefix="deleted:"), KnownCollections(absent)
        for collections in (deleted, changed):
            collections.wait_for_replicas(self.cluster.nodes)
        absent.kill()
        wait_until(lambda: all(self.sees(node, NODES - 1) for node in others), 30,
                   "the others take it for down")
        self.in_pipeline([("DEL", f"key:{n}") for n in range(KEYS)])
        self.client.delete(*deleted.keys)
        changed.change(others[0])
        wait_until(lambda: self.blocking_members(others) == {absent.name}, 30, "rounds wait for it")
        self.assertEqual([versions(node)["reaped_keys"] for node in others], ["0", "0"])
        self.assertEqual([versions(node)["tombstones"] for node in others], [str(KEYS + len(deleted.keys))] * 2)

        absent.start()
        absent.wait_ready()
        wait_until(lambda: self.count("tombstones") == [0] * NODES, 30, "all tombstones went")
        wait_until(lambda: self.count("reap_waiting_partitions") == [0] * NODES, 30, "nobody waits")
        self.assertEqual(self.client.dbsize(), len(changed.keys))
        self.assertEqual(set(self.in_pipeline([("GET", f"key:{n}") for n in range(KEYS)])), {None})
        changed.assert_read_through(absent)
        # Elements of a deleted collection must not reappear when the key is recreated.
        self.assertEqual(self.client.exists(*deleted.keys), 0)
        for key in deleted.keys:
            self.client.hset(key, "only", "this")
            self.assertEqual(redis_cli(absent.port, "HGETALL", key), "only\nthis")


if __name__ == "__main__":
    unittest.main()
