"""A transaction across all log groups that keeps the nodes computing for seconds."""

import unittest

import cross_partition_test


class LargeTransactions(cross_partition_test.ClusterCase):
    def test_a_multi_of_100000_commands(self):
        keys = [f"bulk:{number}" for number in range(100_000)]
        pipeline = self.client.pipeline()
        for key in keys:
            pipeline.set(key, key)
        self.assertEqual(pipeline.execute().count(True), len(keys))
        self.assertEqual(self.clients[1].mget(keys[::99]), keys[::99])


if __name__ == "__main__":
    unittest.main()
