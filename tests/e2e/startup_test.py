"""Tests the startup of nodes with much data (docs/design/storage.md) or many peers."""

import unittest

from endure.restart import RestartTrial
from harness.clients import connect, race
from harness.cluster import Cluster
from harness.wait import wait_until

KEYS = 12_000
VALUE_BYTES = 3000  # Together, the values are twice as much as a node reads before it serves.


def stored_trial(cluster):
    """Loads the keys. The clean stop moves them from the logs into the engine, where a crash leaves them uncounted."""
    trial = RestartTrial(cluster, KEYS, VALUE_BYTES)
    cluster.stop()
    cluster.start()
    return trial


class Startup(unittest.TestCase):
    def test_a_node_serves_before_it_has_counted_and_reports_no_partial_count(self):
        # The count takes at least 5 ms for each unread partition, which makes five seconds.
        with Cluster(1, {"ring-partitions": 2048, "workers": 1}) as cluster:
            trial = stored_trial(cluster)
            trial.crash(cluster.nodes)
            client = connect(cluster.nodes[0])
            info = client.info()
            self.assertGreater(info["copies_counting"], 0)
            self.assertNotIn("db0", info)
            self.assertEqual(race(client.dbsize, lambda: client.info("keyspace")["db0"]["keys"]), [KEYS + 1] * 2)

    def test_a_flush_during_the_count(self):
        with Cluster(1, {"storage-engine": "lmdb"}) as cluster:
            stored_trial(cluster).crash(cluster.nodes)
            client = connect(cluster.nodes[0])
            client.flushall()
            client.mset({f"key:{number}": 1 for number in range(100)})
            wait_until(lambda: client.dbsize() >= 100, 30, "the writes are applied")
            self.assertEqual(client.dbsize(), 100)

    def test_counts_include_the_writes_made_meanwhile(self):
        with Cluster(3, {"workers": 2, "request-timeout-ms": 20_000}) as cluster:
            trial = stored_trial(cluster)
            for nodes in (cluster.nodes[:1], cluster.nodes):
                trial.crash(nodes)
                trial.write_until_counted()
                trial.check_counts()

    def test_a_waiting_node_sends_few_frames_to_each_peer(self):
        cluster = Cluster(12, {"storage-engine": "memory", "workers": 1})
        self.addCleanup(cluster.destroy)
        for node in cluster.nodes[:-1]:
            node.start()
        cluster.nodes[0].wait_for_log("Waiting for a cluster", 30)
        client = connect(cluster.nodes[0])
        wait_until(lambda: client.info()["peer_frames_sent"] > 120 and client.info()["uptime_in_seconds"] >= 3, 60,
                   "the nodes have greeted each other several times")
        info = client.info()
        # Each second brings two greetings and two answers for each peer.
        self.assertLess(info["peer_frames_sent"], 6 * len(cluster.nodes) * (info["uptime_in_seconds"] + 2))
