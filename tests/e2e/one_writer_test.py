"""Strict SETs go through the log, and commands at the leader see the DPUTs that bypass it."""

import itertools
import unittest

from harness.clients import connect, race
from harness.network_partitions import PartitionableCluster
from harness.placement import Placement

ROUNDS = 150
COPY = "redis.call('SET', KEYS[2], redis.call('GET', KEYS[1])); return redis.call('GET', KEYS[2])"


class OneWriterTests:
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(PartitionableCluster(cls.NODES, {"request-timeout-ms": 5000}))
        cls.placement = Placement(cls.cluster)

    def test_get_never_returns_a_value_again_after_a_newer_one(self):
        key, writers = "register", 2
        finished = []

        def write(number):
            client = connect(self.cluster.nodes[number])
            try:
                for count in range(ROUNDS):
                    client.set(key, f"{number}:{count}")
            finally:
                finished.append(number)

        def read():
            clients, seen = itertools.cycle([connect(node) for node in self.cluster.nodes]), []
            while len(finished) < writers:
                seen.append(next(clients).get(key))
            return [value for value, _ in itertools.groupby(seen)]

        *_, first, second = race(lambda: write(0), lambda: write(1), read, read)
        for values in (first, second):
            self.assertEqual(len(values), len(set(values)), values)
        self.assertGreater(len(first) + len(second), 2)
        common = set(first) & set(second)
        self.assertEqual([value for value in first if value in common], [value for value in second if value in common])

    def test_the_leader_sees_a_dput_that_could_not_reach_it(self):
        key, other = "{cut}:key", "{cut}:other"
        leader, cut_off, _ = self.placement.replicas(key)
        at_leader, writer = connect(leader), connect(cut_off)
        at_leader.set(other, 0)
        context = writer.execute_command("DPUT", key, "", "old")
        reads = {
            "MGET": lambda: at_leader.mget(other, key)[1],
            "script": lambda: at_leader.eval("return redis.call('GET', KEYS[1])", 1, key),
            "GET behind INCR": lambda: at_leader.pipeline(transaction=False).incr(other).get(key).execute()[1],
            "script that writes": lambda: at_leader.eval(COPY, 2, key, "{cut}:copy"),
        }
        self.addCleanup(self.cluster.heal)
        self.cluster.isolate([cut_off], spared=[node for node in self.cluster.nodes if node not in (leader, cut_off)])
        for name, read in reads.items():
            context = writer.execute_command("DPUT", key, context, name)
            self.assertEqual(read(), name)
        writer.execute_command("DPUT", key, context, 10)
        self.assertEqual(at_leader.incr(key), 11)


class ThreeNodes(OneWriterTests, unittest.TestCase):
    NODES = 3


class FiveNodes(OneWriterTests, unittest.TestCase):
    NODES = 5
