"""Partitions with the same replicas share one log, and behave like one Redis (docs/design/log-groups.md)."""

import concurrent.futures
import itertools
import unittest

from harness.clients import connect, metric, repeat_during
from harness.cluster import Cluster
from harness.placement import Placement
from harness.wait import wait_until

DIRECTIVES = {"workers": 2, "log-groups": 1, "request-timeout-ms": 10_000}


class OneGroupTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, DIRECTIVES))

    def setUp(self):
        self.clients = [connect(node) for node in self.cluster.nodes]
        self.keys = Placement(self.cluster).keys(self._testMethodName, 8)

    def tearDown(self):
        self.assertEqual(metric(self.cluster.nodes, "cross_partition_commits"), 0)

    def test_pipelined_reads_see_pipelined_writes_in_order(self):
        def write():
            for number in range(1, 300):
                pipeline = self.clients[0].pipeline(transaction=False)
                for key in self.keys:
                    pipeline.set(key, number)
                pipeline.execute()

        def read():
            pipeline = self.clients[1].pipeline(transaction=False)
            for key in reversed(self.keys):
                pipeline.get(key)
            return [int(value or 0) for value in pipeline.execute()]

        for values in repeat_during(write, read):
            self.assertEqual(values, sorted(values))

    def test_a_command_follows_a_script_that_begins_to_compute_its_keys(self):
        script = "if ARGV[1] ~= '' then redis.call('SET', ARGV[1], ARGV[2]) end return redis.call('INCR', KEYS[1])"
        for number, key in enumerate(self.keys[1:]):
            self.clients[1].eval(script, 1, self.keys[0], "", 0)
            pipeline = self.clients[1].pipeline(transaction=False)
            self.assertEqual(pipeline.eval(script, 1, self.keys[0], key, number).get(key).execute()[1], str(number))

    def test_concurrent_msets_are_atomic(self):
        def write(client):
            for number in range(100):
                client.mset(dict.fromkeys(self.keys, f"{id(client)}:{number}"))

        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for values in repeat_during(lambda: list(pool.map(write, self.clients[:2])),
                                        lambda: self.clients[2].mget(self.keys)):
                self.assertEqual(len(set(values)), 1)


class TransferTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, DIRECTIVES))
        self.client = connect(self.cluster.nodes[0])

    def wait_for_groups(self, count):
        def has_settled():
            placement = Placement(self.cluster)
            moves = self.client.execute_command("RING", "TRANSFERS")
            return not moves and len(set(placement.groups)) == count

        wait_until(has_settled, 60, f"there are {count} groups")

    def assert_hidden_from_clients(self, change):
        """Each client counts in a pipeline and in a transaction, and checks every reply."""
        clients = {node.name: (connect(node), itertools.count(1)) for node in self.cluster.nodes}

        def count(name):
            client, numbers = clients[name]
            number = next(numbers)
            keys = [f"{name}:{suffix}" for suffix in "abcdef"]
            pipeline = client.pipeline(transaction=False)
            for key in keys:
                pipeline.incr(key).set(f"{key}:copy", number).get(f"{key}:copy")
            self.assertEqual(pipeline.execute(), [number, True, str(number)] * len(keys))
            sent, length = client.pipeline().incr("sent").lpush("outbox", name).execute()
            self.assertEqual(sent, length)

        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            rounds = repeat_during(change, lambda: list(pool.map(count, clients)))
        self.assertEqual(self.client.llen("outbox"), len(rounds) * len(clients))

    def test_a_node_joins_and_leaves(self):
        def join_and_leave():
            node = self.cluster.add_node()
            node.start()
            self.cluster.settle()
            self.wait_for_groups(4)
            self.client.execute_command("RING", "LEAVE", node.name, "NOW")
            self.wait_for_groups(1)

        self.assert_hidden_from_clients(join_and_leave)

    def test_the_number_of_groups_changes(self):
        def change():
            for count in (4, 3, 1):
                self.client.config_set("log-groups", count)
                self.wait_for_groups(count)

        self.assert_hidden_from_clients(change)
        self.assertEqual(connect(self.cluster.nodes[2]).config_get("log-groups"), {"log-groups": "1"})


if __name__ == "__main__":
    unittest.main()
