"""Tests point reads and writes on collections that are not in memory."""

import concurrent.futures
import random
import unittest

from harness.clients import connect, metric
from harness.cluster import Cluster
from harness.memory import peak_resident_bytes

BUDGET = 128 << 20
HASHES = 100
CLIENTS = 8
REQUESTS = 250  # for each client
COUNT_AND_GET = "redis.call('HINCRBY', KEYS[1], 'count', 1) return redis.call('HGET', KEYS[2], ARGV[1])"


class ColdCollectionsTest(unittest.TestCase):
    def load(self, nodes, fields, value_bytes):
        """Stores the hashes and restarts the cluster, so that no page is cached."""
        self.fields, self.value_bytes = fields, value_bytes
        self.cluster = self.enterContext(
            Cluster(nodes, {"memory-budget": BUDGET, "ring-partitions": 16, "request-timeout-ms": 10000}))
        client = connect(self.cluster.nodes[0])
        for key in range(HASHES):
            for first in range(0, fields, 100):
                client.hset(key, mapping={field: self.value(key, field) for field in range(first, first + 100)})
        self.assert_within_budget()
        self.assertEqual(self.cluster.stop(), [0] * nodes)
        self.cluster.start()

    def value(self, key, field):
        return f"{key}:{field}".ljust(self.value_bytes, "x")

    def run_clients(self, get):
        """Checks the result of `get(client, key, field)` for random fields, at all nodes."""
        def run(number):
            client = connect(self.cluster.nodes[number % len(self.cluster.nodes)])
            chance = random.Random(number)
            for _ in range(REQUESTS):
                key, field = chance.randrange(HASHES), chance.randrange(self.fields)
                self.assertEqual(get(client, key, field), self.value(key, field))

        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(run, range(CLIENTS)))

    def assert_within_budget(self):
        for node in self.cluster.nodes:
            self.assertLess(peak_resident_bytes(node.pid), BUDGET)

    def test_random_reads_of_three_times_the_memory_budget(self):
        self.load(nodes=1, fields=1000, value_bytes=4096)
        self.run_clients(lambda client, key, field: client.hget(key, field))
        pages_per_read = metric(self.cluster.nodes, "page_cache_misses") / (CLIENTS * REQUESTS)
        self.assertGreater(pages_per_read, 0.5)
        self.assertLess(pages_per_read, 5)
        self.assert_within_budget()

    def test_writes_scripts_and_transactions_lose_no_update(self):
        def count_and_get(client, key, field):
            counter = field % HASHES
            if field % 3 == 0:
                return client.eval(COUNT_AND_GET, 2, counter, key, field)
            return client.pipeline(transaction=field % 3 == 1).hincrby(counter, "count").hget(key, field).execute()[1]

        self.load(nodes=3, fields=200, value_bytes=200)
        self.run_clients(count_and_get)
        for client in map(connect, self.cluster.nodes):
            self.assertEqual(sum(int(client.hget(key, "count") or 0) for key in range(HASHES)), CLIENTS * REQUESTS)
        self.assert_within_budget()


if __name__ == "__main__":
    unittest.main()
