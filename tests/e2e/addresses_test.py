"""Tests members that return at other addresses."""

import shutil
import unittest

from harness.clients import connect
from harness.cluster import Cluster, redis_cli
from harness.network_partitions import PartitionableCluster
from harness.process import free_port
from harness.wait import wait_until

KEYS = [f"key:{number}" for number in range(50)]
WAIT_S = 30


def node_id(node):
    return redis_cli(node.port, "CLUSTER", "MYID")


class AddressesTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, {"ring-partitions": "16", "workers": "2", "request-timeout-ms": "10000"})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.nodes = list(self.cluster.nodes)
        self.ids = [node_id(node) for node in self.nodes]
        self.count = 0
        self.increment_keys(self.nodes[0])

    def increment_keys(self, node):
        self.count += 1
        with connect(node) as client:
            pipeline = client.pipeline(transaction=False)
            for key in KEYS:
                pipeline.incr(key)
            self.assertEqual(pipeline.execute(), [self.count] * len(KEYS))

    def start_and_check(self):
        """Checks that the original members kept their ids and data, and show the current addresses."""
        self.cluster.start()
        for node in self.nodes:
            self.increment_keys(node)
            listed = redis_cli(node.port, "CLUSTER", "NODES")
            status = redis_cli(node.port, "RING", "STATUS")
            for member, member_id in zip(self.nodes, self.ids):
                self.assertIn(f"{member_id} 127.0.0.1:{member.port}@{member.peer_port}", listed)
                self.assertIn(f"127.0.0.1:{member.peer_port}", status)
            slots = connect(node).execute_command("CLUSTER SLOTS")
            self.assertLessEqual({first[1] for _, _, first in slots}, set(self.cluster.ports))

    def test_all_move_and_remember_the_addresses(self):
        self.cluster.kill()
        self.cluster.move()
        self.start_and_check()
        self.cluster.stop()
        for node in self.nodes:
            node.set_option("seed", f"127.0.0.1:{free_port()}")
        self.start_and_check()

    def test_all_take_each_others_addresses(self):
        self.cluster.stop()
        ports = [(node.port, node.peer_port) for node in self.nodes]
        for node, taken in zip(self.nodes, ports[1:] + ports[:1]):
            node.move(*taken)
        self.start_and_check()
        for node in self.nodes:
            self.assertNotRegex(node.log(), "# Member .* is down")

    def test_member_at_the_address_of_a_stopped_member_counts_once(self):
        first, second, third = self.nodes
        second.stop()
        third.stop()
        second.move(third.port, third.peer_port)
        second.start()
        second.wait_ready()
        self.cluster.wait_for_members(first, 2)
        self.assertRegex(redis_cli(first.port, "DPUT", "other", "", "v", "PW", 3), "^NOREPLICAS")
        self.increment_keys(first)
        third.move()
        self.start_and_check()

    def test_empty_node_at_a_former_address_is_a_new_member(self):
        moved = self.nodes[2]
        moved.stop()
        added = self.cluster.add_node()
        added.move(moved.port, moved.peer_port)
        added.start()
        added.wait_ready()
        self.assertNotIn(node_id(added), self.ids)
        moved.move()
        self.start_and_check()

    def test_wiped_member_is_rebuilt_at_a_new_address(self):
        wiped = self.nodes[2]
        wiped.kill()
        shutil.rmtree(wiped.data)
        self.cluster.move([wiped])
        self.cluster.start()
        wait_until(lambda: f"keys={len(KEYS)}," in redis_cli(wiped.port, "INFO", "keyspace"), WAIT_S,
                   "the member has its keys again")
        self.start_and_check()

    def test_copy_of_a_running_member_exits(self):
        original = self.nodes[2]
        copy = self.cluster.add_node()
        self.cluster.nodes.remove(copy)
        self.addCleanup(copy.kill)
        original.stop()
        shutil.copytree(original.data, copy.data, dirs_exist_ok=True)
        self.cluster.start()
        copy.set_seeds(self.nodes)
        copy.start()
        self.assertEqual(copy.wait_for_exit(), 1)
        self.assertIn(f"is already running at 127.0.0.1:{original.peer_port}", copy.log())
        self.assertTrue(original.alive())
        self.start_and_check()


class ReplacementTest(unittest.TestCase):
    def test_a_replaced_node_that_still_runs_never_completes_a_majority(self):
        cluster = PartitionableCluster(3, {"ring-partitions": "16"})
        self.addCleanup(cluster.destroy)
        cluster.start()
        first, second, old = cluster.nodes
        self.assertEqual(redis_cli(old.port, "INCR", "count"), "1")
        new = cluster.add_node()
        new.set_option("node-name", old.name)
        cluster.isolate([old])
        new.start()
        new.wait_ready()
        wait_until(lambda: redis_cli(new.port, "RING", "TRANSFERS") == "", WAIT_S, "the new node has the data")
        second.kill()
        cluster.isolate([second, old])
        second.start()

        wait_until(lambda: redis_cli(first.port, "SET", "lock", "first", "NX") in ("OK", ""), WAIT_S,
                   "the new node completes a majority")
        self.assertEqual(old.wait_for_exit(), 1)
        second.wait_ready()
        self.assertRegex(redis_cli(second.port, "SET", "lock", "second", "NX"), "^NOREPLICAS")
        cluster.isolate([old])
        old.start()
        self.assertEqual(old.wait_for_exit(), 1)
        self.assertIn("another data directory has replaced this one", old.log())
        cluster.nodes.remove(old)
        cluster.heal()
        cluster.settle()
        self.assertEqual(redis_cli(second.port, "INCR", "count"), "2")
        self.assertEqual(redis_cli(second.port, "GET", "lock"), "first")
