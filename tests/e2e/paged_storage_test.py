"""Tests that paged collections survive crashes and disk faults, and that their space is reclaimed."""

import concurrent.futures
import itertools
import unittest

import redis
from harness.clients import connect
from harness.cluster import Cluster
from harness.disk import ShimmedDisk
from harness.wait import wait_until

FIELDS = {f"field-{number}": f"{number:0500}" for number in range(300)}


class PagedStorageTest(unittest.TestCase):
    def make_node(self, engine, directives=None):
        self.cluster = Cluster(1, {"storage-engine": engine, "workers": 2, "request-timeout-ms": 10000,
                                   **(directives or {})})
        self.addCleanup(self.cluster.destroy)
        return self.cluster.nodes[0]

    def start(self):
        self.cluster.start()
        return connect(self.cluster.nodes[0])

    @staticmethod
    def wait_for_reclaimed(client, count):
        wait_until(lambda: client.info("persistence")["reclaimed_collections"] >= count, 60,
                   f"the pages of {count} collections are erased")

    def test_every_way_to_remove_a_collection_frees_its_pages(self):
        removals = [("DEL", "key"), ("SET", "key", "string"), ("HDEL", "key", *list(FIELDS)[1:]),
                    ("SUNIONSTORE", "key", "missing"), ("PEXPIRE", "key", 1), ("RENAME", "key", "other")]
        for engine in ("rocksdb", "lmdb", "memory"):
            self.make_node(engine, {"tombstone-grace-ms": 200, "anti-entropy-interval-ms": 200,
                                    "request-timeout-ms": 2000})
            client = self.start()
            for number, (command, key, *arguments) in enumerate(removals):
                written = client.info("persistence")["pages_written"]
                client.hset(f"{key}{number}", mapping=FIELDS)
                wait_until(lambda: client.info("persistence")["pages_written"] > written, 30,
                           "the hash is stored in pages")
                client.execute_command(command, f"{key}{number}", *arguments)
            self.wait_for_reclaimed(client, len(removals))
            self.assertEqual(client.hgetall("other"), FIELDS)
            client.flushall()
            self.wait_for_reclaimed(client, len(removals) + 1)
            self.cluster.kill()

    def test_a_node_frees_the_pages_that_it_hands_off(self):
        alone = {"replicas": 1, "read-quorum": 1, "write-quorum": 1}
        self.make_node("rocksdb", alone)
        client = self.start()
        self.cluster.allow_growth()
        keys = [f"key{number}" for number in range(30)]
        for key in keys:
            client.hset(key, mapping=FIELDS)
        added = self.cluster.add_node(alone)
        added.start()
        added.wait_ready()
        self.wait_for_reclaimed(client, 5)
        for key in keys:
            self.assertEqual(connect(added).hgetall(key), FIELDS)

    def test_a_full_memory_engine_reuses_the_space_of_deleted_collections(self):
        self.make_node("memory", {"storage-engine-setting": ("memory-bytes-max", 8 << 20), "workers": 1})
        client = self.start()
        for _ in range(100):
            self.assertEqual(client.hset("key", mapping=FIELDS), len(FIELDS))
            client.delete("key")
        self.assertEqual(client.info("persistence")["storage_failed_writes"], 0)

    def test_a_crash_never_separates_a_head_from_its_pages(self):
        for durability in ("group", "async", "none"):
            node = self.make_node("rocksdb", {"durability": durability,
                                              "storage-engine-setting": ("buffer-bytes", 1 << 18)})
            disk = ShimmedDisk(node)
            client = self.start()
            client.rpush("list", *range(1000))
            self.assertEqual(self.cluster.stop(), [0])  # This makes the list durable in every mode.
            client = self.start()
            for _ in range(2):
                acknowledged = self.write_until_killed(node, client)
                if durability == "group":
                    disk.lose_unsynced()
                client = self.start()
                found = client.lrange("list", 0, -1)
                self.assertEqual(found, [str(number) for number in range(len(found))], durability)
                self.assertGreaterEqual(len(found), 1000 if durability == "none" else acknowledged)
                self.assertIn(client.hgetall("hash"), ({}, FIELDS))
                self.assertEqual(client.info("integrity")["quarantined_records"], 0)
            self.cluster.kill()

    def write_until_killed(self, node, client):
        """Extends a list and recreates a hash. Returns the last acknowledged length of the list."""
        lengths = []

        def write():
            for number in itertools.count(client.llen("list")):
                lengths.append(client.rpush("list", number))
                client.delete("hash")
                client.hset("hash", mapping=FIELDS)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                wait_until(lambda: len(lengths) > 15 or writer.done(), 60, "some writes are acknowledged")
            finally:
                node.kill()
            self.assertRaises(redis.ConnectionError, writer.result)
        return lengths[-1]

    def test_a_collection_stays_intact_while_the_disk_fails(self):
        node = self.make_node("rocksdb", {"durability": "group", "request-timeout-ms": 2000})
        disk = ShimmedDisk(node)
        client = self.start()
        expected = dict(FIELDS)
        client.hset("key", mapping=FIELDS)

        def writes(field):
            try:
                client.hset("key", field, "value")
            except redis.ResponseError:
                return False
            expected[field] = "value"
            return True
        for fault in ("full", "failing", "read-only"):
            self.assertTrue(writes(f"before {fault}"))
            disk.turn(fault)
            self.assertFalse(writes(fault))
            disk.turn("sound")
            wait_until(lambda: writes(fault), 60, "the node accepts writes again")
            self.assertEqual(client.hgetall("key"), expected)
        node.kill()
        client = self.start()
        self.assertEqual(client.hgetall("key"), expected)
        self.assertEqual(client.info("integrity")["quarantined_records"], 0)


if __name__ == "__main__":
    unittest.main()
