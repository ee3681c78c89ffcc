"""Clients stay in their own data centre, and the default timeouts work across a slow WAN."""

import subprocess
import unittest

from harness.clients import connect, metric, race
from harness.cluster import redis_cli
from harness.wait import wait_until
from harness.wan import WanCluster
from redis.cluster import ClusterNode, RedisCluster

PARTITIONS = 16


def start(test, sites, round_trip_ms, directives=None):
    cluster = WanCluster(sites, round_trip_ms, {"ring-partitions": PARTITIONS, **(directives or {})})
    test.addCleanup(cluster.destroy)
    cluster.start()
    return cluster


def subscribe(node, channel):
    subscriber = connect(node).pubsub()
    subscriber.subscribe(channel)
    subscriber.get_message(timeout=30)
    return subscriber


class OwnSiteTest(unittest.TestCase):
    def check_cluster_clients(self, site):
        port = site[0].port
        self.assertIn("cluster_state:ok", redis_cli(port, "CLUSTER", "INFO"))
        self.assertEqual(len(redis_cli(port, "CLUSTER", "NODES").strip().splitlines()), len(site))
        wait_until(lambda: "All nodes agree" in redis_cli(port, "--cluster", "check", f"127.0.0.1:{port}"),
                   30, "the site's nodes agree on the slot map")
        with RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", port)], require_full_coverage=True) as client:
            self.assertEqual({node.port for node in client.get_nodes()}, {node.port for node in site})
            for i in range(20):
                client.set(f"{port}:{i}", i)
                self.assertEqual(int(client.get(f"{port}:{i}")), i)
        subprocess.run(["redis-benchmark", "-p", str(port), "--cluster", "-t", "set", "-n", "100", "-c", "4"],
                       check=True, capture_output=True, timeout=60)

    def test_cluster_clients_see_only_their_site(self):
        cluster = start(self, {"east": 2, "west": 2}, 60)
        wait_until(lambda: metric(cluster.nodes, "led_partitions") == PARTITIONS, 30, "leaders are elected")
        self.check_cluster_clients(cluster.site("east"))
        cluster.isolate(cluster.site("west"))
        cluster.wait_for_members(cluster.site("west")[0], 2)
        self.check_cluster_clients(cluster.site("west"))

    def test_publish_reaches_all_sites_and_counts_its_own(self):
        cluster = start(self, {"east": 2, "west": 1}, 60)
        subscribers = [subscribe(node, "news") for node in cluster.nodes]
        client = connect(cluster.site("east")[0])
        self.assertEqual(client.publish("news", "hello"), 2)
        self.assertEqual(client.pubsub_numsub("news"), [("news", 3)])
        for subscriber in subscribers:
            self.assertEqual(subscriber.get_message(timeout=30)["data"], "hello")

    def test_each_site_publishes_events_with_node_scope(self):
        cluster = start(self, {"east": 1, "west": 1}, 60, {"pubsub-scope": "node"})
        east, west = cluster.nodes
        connect(west).config_set("notify-keyspace-events", "E$")
        subscriber = subscribe(west, "__keyevent@0__:set")
        connect(east).set("key", "value")
        self.assertEqual(subscriber.get_message(timeout=30)["data"], "key")


class SlowWanTest(unittest.TestCase):
    def test_default_timeouts_survive_the_loss_of_a_site(self):
        cluster = start(self, {"east": 1, "west": 1, "north": 1}, 300)
        self.assertTrue(connect(cluster.nodes[0]).flushall())

        def increment_at(nodes):
            return race(*(lambda node=node, i=i: connect(node).incr(f"counter:{i}")
                          for node in nodes for i in range(8)))

        results = increment_at(cluster.nodes)
        cluster.isolate(cluster.site("north"))
        results += increment_at(cluster.nodes[:2])
        cluster.wait_for_members(cluster.nodes[2], 1)
        cluster.heal()
        cluster.settle()
        results += increment_at(cluster.nodes)
        self.assertEqual(sorted(results), sorted(list(range(1, 9)) * 8))


if __name__ == "__main__":
    unittest.main()
