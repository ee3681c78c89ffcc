"""Tests that a busy cluster with the default timeout slows its clients down instead of failing their requests."""

import random
import time
import unittest

import redis

from harness.clients import metric, race
from harness.cluster import Cluster

VALUE = random.Random(1).randbytes(100_000)


def run_clients(nodes, count, work):
    """Calls work(client, key) on `count` connections at once."""
    def run(number):
        with redis.Redis(port=nodes[number % len(nodes)].port, socket_timeout=120) as client:
            work(client, f"key:{number}")
    race(*(lambda number=number: run(number) for number in range(count)))


class OverloadTest(unittest.TestCase):
    def test_300_clients_set_100_kb_repeatedly(self):
        def work(client, key):
            for turn in range(10):
                client.set(f"{key}:{turn}", VALUE)
            self.assertTrue(client.get(f"{key}:0") == VALUE)

        with Cluster(3) as cluster:
            run_clients(cluster.nodes[:1], 300, work)
            self.assertEqual(metric(cluster.nodes, "members_down"), 0)

    def test_pipelines_of_atomic_commands_with_a_small_budget(self):
        def work(client, key):
            pipeline = client.pipeline(transaction=False)
            for _ in range(4):
                pipeline.getset(key, VALUE).incr("counter")
            self.assertTrue(pipeline.execute()[::2] == [None, VALUE, VALUE, VALUE])
            client.pipeline().set(key, VALUE).incr(f"{key}:count").execute()

        with Cluster(3, {"memory-budget": "256mb"}) as cluster, redis.Redis(port=cluster.ports[0]) as client:
            run_clients(cluster.nodes, 200, work)
            self.assertEqual(client.get("counter"), b"800")

    def test_requests_do_not_wait_for_hung_nodes(self):
        def work(client, key):
            with self.assertRaisesRegex(redis.ResponseError, "NOQUORUM|NOREPLICAS"):
                client.set(key, VALUE)

        with Cluster(3) as cluster:
            for node in cluster.nodes[1:]:
                node.pause()
            started = time.monotonic()
            run_clients(cluster.nodes[:1], 300, work)
            self.assertLess(time.monotonic() - started, 30)
