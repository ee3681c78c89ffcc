"""Tests that a node reuses saved Merkle trees and key counts after a clean stop, and rebuilds them
otherwise.
"""

import shutil
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.wait import wait_until

KEYS = 3000
BATCH = 500
DIRECTIVES = {"durability": "async", "anti-entropy-interval-ms": 0}


def info(node, section):
    lines = redis_cli(node.port, "INFO", section).splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


class SavedTreesTest(unittest.TestCase):
    def start(self, size=1, **directives):
        self.cluster = Cluster(size, {**DIRECTIVES, **directives})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.node = self.cluster.nodes[0]
        self.partitions = len(self.client().execute_command("RING", "OWNERS"))

    def client(self):
        return redis.Redis(port=self.node.port, socket_timeout=60)

    def write(self, begin=0, end=KEYS):
        client = self.client()
        for first in range(begin, end, BATCH):
            pipeline = client.pipeline(transaction=False)
            for number in range(first, first + BATCH):
                pipeline.set(f"key:{number}", "v", ex=1000 if number % 3 == 0 else None)
            pipeline.execute()

    def metrics(self):
        """Returns the metrics that must be the same whether the trees were loaded or rebuilt."""
        keys = redis_cli(self.node.port, "INFO", "keyspace")
        versions = redis_cli(self.node.port, "INFO", "versions")
        keys = keys.split(",avg_ttl")[0]
        return self.client().dbsize(), keys, [line for line in versions.splitlines()
                                              if line.startswith(("tombstones", "siblings",
                                                                  "clock"))]

    def restored(self):
        return int(info(self.node, "antientropy")["copies_restored"])

    def start_again(self, *extra):
        self.node.start(extra)
        self.node.wait_ready()
        self.cluster.settle()

    def checked(self):
        metrics = info(self.node, "antientropy")
        self.assertEqual(metrics["copies_mended"], "0")
        return int(metrics["copies_checked"])

    def take_over(self):
        self.write()
        self.client().delete(*[f"key:{number}" for number in range(100)])
        before = self.metrics()
        self.assertEqual(self.node.stop(), 0)
        # Trees are saved per replica, so the number of workers may change.
        self.start_again("--workers", "3")
        self.assertEqual(self.restored(), self.partitions)
        self.assertEqual(self.metrics(), before)
        wait_until(lambda: self.checked() == self.partitions, 30, "all are compared with records")
        self.assertEqual(self.metrics(), before)

    def test_rocksdb(self):
        self.start(**{"storage-engine": "rocksdb"})
        self.take_over()
        # These writes are not covered by any saved tree.
        self.write(KEYS, 2 * KEYS)
        before = self.metrics()
        self.node.kill()
        self.start_again()
        self.assertEqual(self.restored(), 0)
        self.assertEqual(self.metrics(), before)

    def test_lmdb(self):
        self.start(**{"storage-engine": "lmdb"})
        self.take_over()

    def test_a_directory_copied_from_a_running_node_is_rescanned(self):
        self.start(**{"storage-engine": "rocksdb"})
        self.write()
        self.assertEqual(self.node.stop(), 0)
        self.start_again()
        self.assertEqual(self.restored(), self.partitions)
        self.write(KEYS, 2 * KEYS)
        self.node.kill()
        earlier = self.node.data.with_name("earlier")
        shutil.copytree(self.node.data / "data-rocksdb", earlier)
        self.start_again()
        self.write(2 * KEYS, 3 * KEYS)
        self.assertEqual(self.node.stop(), 0)
        shutil.rmtree(self.node.data / "data-rocksdb")
        earlier.rename(self.node.data / "data-rocksdb")  # The clean-shutdown marker stays in place.
        self.start_again()
        self.assertEqual(self.restored(), 0)
        self.assertEqual(self.client().dbsize(), 2 * KEYS)

    def test_replicas_with_loaded_trees_need_no_repair(self):
        self.start(3, **{"storage-engine": "rocksdb"})
        self.write()
        self.assertEqual(self.node.stop(), 0)
        self.start_again()
        self.assertGreater(self.restored(), 0)
        wait_until(lambda: info(self.node, "kindred")["members_up"] == "3", 30, "all are up")
        rows = self.client().execute_command("RING", "REPAIR")
        found = [dict(zip(row[::2], row[1::2])) for row in rows]
        self.assertEqual({row[b"result"] for row in found}, {b"complete"})
        self.assertEqual(sum(row[b"keys_compared"] for row in found), 0)


if __name__ == "__main__":
    unittest.main()
