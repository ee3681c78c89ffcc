"""Tests the upgrade from the baseline release, which is one stop of all nodes.

Nothing that was acknowledged may be lost, and nodes of the two releases must refuse each other.

run.py provides the baseline. tests/e2e/stored_data_test.py covers recorded directories and backups.
"""

import itertools
import os
import unittest

from harness.cluster import SECRET, Cluster, server_program
from harness.known_writes import Writer
from harness.wait import wait_until
import redis
from upgrade.command_mix import CommandMix

BASELINE = os.environ["KINDRED_BASELINE_SERVER"]
# There is one more node than replicas, so some requests are forwarded.
NODES = 4
WRITERS = 6
# Anti-entropy runs throughout the test.
DIRECTIVES = {**SECRET, "storage-engine": "rocksdb", "durability": "group", "sloppy-quorum": "no",
              "anti-entropy-interval-ms": 500, "request-timeout-ms": 5000}
REQUESTS_PER_SECOND = 60  # The rate of each writer.
ROUNDS_PER_NODE = 3
ADVICE = "the upgrade to 2.0 is one stop of all nodes"


def info(node):
    return redis.Redis(port=node.port, socket_timeout=10).info("kindred")


class UpgradeTest(unittest.TestCase):
    def start_baseline(self, cluster):
        self.cluster = cluster
        self.addCleanup(cluster.destroy)
        for node in cluster.nodes:
            node.use_program(BASELINE)
        cluster.start()
        self.keys = []
        self.numbers = itertools.count()
        self.mix = CommandMix(cluster.nodes[0])

    def write(self):
        """Runs every kind of command through each node in turn, beside writers of new keys."""
        writers = [Writer(next(self.numbers), self.cluster.nodes, {}, REQUESTS_PER_SECOND) for _ in range(WRITERS)]
        for writer in writers:
            writer.start()
        try:
            for node in self.cluster.nodes * ROUNDS_PER_NODE:
                self.mix.run_round(node)
        finally:
            for writer in writers:
                writer.stop()
        self.assertEqual([failure for writer in writers for failure in writer.failures][:5], [])
        self.keys += [key for writer in writers for key in writer.keys()]

    def assert_all_there(self):
        """Verifies the data through every node."""
        self.assertGreater(len(self.keys), 100)
        for node in self.cluster.nodes:
            client = redis.Redis(port=node.port, socket_timeout=10)
            wrong = [text for text in (key.check(client) for key in self.keys) if text]
            self.assertEqual(wrong[:3], [], f"{len(wrong)} of {len(self.keys)} at {node.name}")
            self.assertEqual(set(self.mix.rounds_stored(client)), {self.mix.rounds})

    def upgrade(self, cluster):
        self.start_baseline(cluster)
        self.write()
        self.assertEqual(cluster.stop(), [0] * NODES)
        for node in cluster.nodes:
            node.use_program(server_program())
        cluster.start()
        for fields in map(info, cluster.nodes):
            self.assertEqual(fields["protocol_version"], fields["protocol_version_max"])
        self.assert_all_there()
        self.write()
        self.assertEqual(cluster.stop(), [0] * NODES)
        cluster.start()
        self.assert_all_there()

    def test_a_node_that_is_upgraded_alone_stays_apart_until_all_have_stopped(self):
        self.start_baseline(Cluster(NODES, DIRECTIVES))
        self.write()
        early, *others = self.cluster.nodes
        self.assertEqual(early.stop(), 0)
        early.use_program(server_program())
        early.start()
        early.wait_for_log(ADVICE, 30)
        self.assertEqual(info(early)["members_up"], 1)
        wait_until(lambda: all(info(node)["members_up"] == NODES - 1 for node in others), 30, "the others miss it")
        for node in others:
            self.assertEqual(node.stop(), 0)
            node.use_program(server_program())
        self.cluster.start()
        self.assert_all_there()

    def test_one_site(self):
        self.upgrade(Cluster(NODES, DIRECTIVES))

    def test_two_sites(self):
        cluster = Cluster(NODES, {**DIRECTIVES, "replicas": NODES})
        for number, node in enumerate(cluster.nodes):
            node.set_option("datacenter", ("east", "west")[number % 2])
        self.upgrade(cluster)
