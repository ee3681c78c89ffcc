"""Tests a rolling upgrade from the baseline release and the rollback of one node, both under load.

At each stage nodes of both versions run together. Nothing that was acknowledged may be lost, no answer be wrong,
and no request fail that a restart alone would not fail.

run.py provides the baseline. tests/e2e/stored_data_test.py covers upgrades of a stopped cluster.
"""

import math
import os
import time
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
ROUNDS_PER_STAGE = 3


def as_map(fields):
    return dict(zip(fields[::2], fields[1::2]))


def uses_newest_protocol(node):
    info = redis.Redis(port=node.port, socket_timeout=10).info("kindred")
    return info["protocol_version"] == info["protocol_version_max"]


class UpgradeTest(unittest.TestCase):
    def start_baseline(self, cluster):
        self.cluster = cluster
        self.addCleanup(self.cluster.destroy)
        for node in self.cluster.nodes:
            node.use_program(BASELINE)
        self.cluster.start()
        self.away = {}
        self.writers = [Writer(number, self.cluster.nodes, self.away, REQUESTS_PER_SECOND)
                        for number in range(WRITERS)]
        self.mix = CommandMix(self.cluster.nodes[0])
        for writer in [*self.writers, self.mix]:
            writer.start()
        self.addCleanup(self.stop_writers)

    def stop_writers(self):
        for writer in [*self.writers, self.mix]:
            writer.stop()

    def let_them_write(self):
        goal = self.mix.rounds + ROUNDS_PER_STAGE
        wait_until(lambda: self.mix.rounds >= goal or self.mix.failures, 120, "the clients make progress")

    def roll(self, nodes, program, name):
        """Restarts each node in turn with the given server binary."""
        for node in nodes:
            self.mix.move_to(self.cluster.nodes[self.cluster.nodes.index(node) - 1])
            self.away[node] = math.inf
            self.drain(node)
            self.assertEqual(node.stop(), 0)
            self.away[node] = time.monotonic()
            node.use_program(program)
            node.start()
            node.wait_ready()
            self.cluster.settle()
            del self.away[node]
            self.let_them_write()
            self.mix.move_to(node)
            self.let_them_write()
            self.assert_no_failures(f"with {node.name} on {name}")
            self.assert_versions_interoperate()

    def drain(self, node):
        def is_drained():
            try:
                return redis.Redis(port=node.port, socket_timeout=60).execute_command("RING", "DRAIN")
            except redis.ResponseError:
                return False
        wait_until(is_drained, 60, f"the cluster can spare {node.name}")

    def assert_versions_interoperate(self):
        """Asserts that nodes of both versions exchange messages."""
        clients = [redis.Redis(port=port, socket_timeout=10) for port in self.cluster.ports]
        with clients[0].pubsub() as listener:
            listener.subscribe("news")
            wait_until(listener.get_message, 10, "the subscription is confirmed")
            clients[-1].publish("news", "hello")
            self.assertEqual(wait_until(listener.get_message, 10, "the message arrives")["data"], b"hello")
        for client in clients:
            report = as_map(client.execute_command("RING", "REPORT"))
            self.assertNotIn(None, [as_map(node)[b"version"] for node in report[b"nodes"]])

    def assert_no_failures(self, when):
        failures = [failure for writer in [*self.writers, self.mix] for failure in writer.failures]
        self.assertEqual(failures[:5], [], f"{len(failures)} {when}")

    def assert_all_there(self):
        """Verifies the data through every node."""
        keys = [key for writer in self.writers for key in writer.keys()]
        self.assertGreater(len(keys), 100)
        for node in self.cluster.nodes:
            client = redis.Redis(port=node.port, socket_timeout=10)
            wrong = [text for text in (key.check(client) for key in keys) if text]
            self.assertEqual(wrong[:3], [], f"{len(wrong)} of {len(keys)} at {node.name}")
            self.assertEqual(set(self.mix.rounds_stored(client)), {self.mix.rounds})

    def upgrade(self, cluster):
        self.start_baseline(cluster)
        self.let_them_write()
        nodes = cluster.nodes
        self.roll(nodes[:-1], server_program(), "this version")
        self.roll(nodes[:1], BASELINE, "the baseline again")
        self.roll([nodes[-1], nodes[0]], server_program(), "this version")
        wait_until(lambda: all(map(uses_newest_protocol, nodes)), 60, "the protocol version is raised")
        self.let_them_write()
        self.stop_writers()
        self.assert_no_failures("at the end")
        self.assert_all_there()
        self.assertEqual(self.cluster.stop(), [0] * NODES)
        self.cluster.start()
        self.assert_all_there()

    def test_both_releases_form_a_cluster(self):
        cluster = Cluster(NODES, DIRECTIVES)
        self.addCleanup(cluster.destroy)
        cluster.nodes[0].use_program(BASELINE)
        cluster.start()
        for key in range(32):  # Both releases lead some of these keys.
            for port in cluster.ports[:2]:
                self.assertEqual(redis.Redis(port=port).eval("return redis.call('STRLEN', KEYS[1])", 1, key), 0)

    def test_one_site(self):
        self.upgrade(Cluster(NODES, DIRECTIVES))

    def test_two_sites(self):
        cluster = Cluster(NODES, {**DIRECTIVES, "replicas": NODES})
        for number, node in enumerate(cluster.nodes):
            node.set_option("datacenter", ("east", "west")[number % 2])
        self.upgrade(cluster)
