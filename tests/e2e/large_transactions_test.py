"""A transaction on one partition is all or nothing, also with a thousand keys or large values."""

import concurrent.futures
import unittest

import redis
from harness.clients import metric
from harness.cluster import Cluster
from harness.wait import wait_until

TIMEOUT_S = 120


def set_atomically(client, values):
    pipeline = client.pipeline()
    for key, value in values.items():
        pipeline.set(key, value)
    return pipeline.execute()


class LargeTransactionsTest(unittest.TestCase):
    def start(self, size, directives):
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.cluster = self.enterContext(Cluster(size, {"ring-partitions": 16, **directives}))
        self.clients = [redis.Redis(port=port, socket_timeout=TIMEOUT_S) for port in self.cluster.ports]

    def test_a_transaction_with_too_many_keys_applies_nothing(self):
        self.start(1, {})
        with self.assertRaisesRegex(redis.ResponseError, "too large to run atomically.*nothing was applied"):
            self.clients[0].pipeline().set("a", 1).delete(*["b"] * (1 << 20)).execute()
        self.assertIsNone(self.clients[0].get("a"))

    def test_nobody_sees_a_part_of_a_thousand_writes(self):
        self.start(3, {"request-timeout-ms": 10000})
        keys = [f"{{t}}{number}" for number in range(1000)]
        writing = self.pool.submit(
            lambda: [set_atomically(self.clients[turn % 3], dict.fromkeys(keys, turn)) for turn in range(20)])
        while not writing.done():
            first, last = self.clients[0].pipeline().get(keys[0]).get(keys[-1]).execute()
            self.assertEqual(first, last)
        self.assertEqual(writing.result(), [[True] * 1000] * 20)

    def test_scripts_on_150_000_undeclared_keys_run_once(self):
        self.start(3, {"cluster-secret": "s" * 32})
        for command in ("'SET', '{t}' .. i, i", "'DEL', '{t}' .. i"):
            script = f"redis.log(redis.LOG_WARNING, 'begun') for i = 1, 150000 do redis.call({command}) end return 1"
            self.assertEqual(self.clients[0].eval(script, 1, "{t}"), 1)
        self.assertEqual(sum(node.log().count("begun") for node in self.cluster.nodes), 2)
        self.assertEqual(metric(self.cluster.nodes, "leader_reexecutions"), 0)
        self.assertEqual(self.clients[1].exists("{t}1", "{t}150000"), 0)

    def test_100_mb_beside_small_transactions_of_the_same_partition(self):
        self.start(4, {"large-value-rate": "64mb"})
        values = {"{t}a": b"a" * (50 << 20), "{t}b": b"b" * (50 << 20), "{t}small": b"s"}
        writing = self.pool.submit(set_atomically, self.clients[0], values)
        while not concurrent.futures.wait([writing], 0.02).done:
            for client in self.clients:
                self.assertEqual(set_atomically(client, {"{t}x": 1, "{t}y": 2}), [True, True])
        self.assertEqual(writing.result(), [True] * 3)
        self.assertTrue(self.clients[1].mget(values) == list(values.values()))
        self.assertEqual([node.name for node in self.cluster.nodes if " is down" in node.log()], [])
        sent = sum(client.info("stats")["total_net_repl_output_bytes"] for client in self.clients)
        self.assertLess(sent, 700 << 20, "the entry was sent again and again")

    def test_a_large_value_beside_a_large_collection(self):
        self.start(1, {})
        client, value = self.clients[0], b"v" * (70 << 20)
        client.rpush("{t}long", *range(1000))
        with client.pipeline() as pipeline:
            pipeline.watch("{t}long")
            pipeline.multi()
            self.assertEqual(pipeline.set("{t}a", value).rpush("{t}long", "e").execute(), [True, 1001])
        self.assertEqual(client.strlen("{t}a"), len(value))

    def test_large_replies_among_small_ones(self):
        self.start(3, {})
        for size, client in zip((300_000, 2_000_000, 5_000_000), self.clients):
            a, b = b"a" * size, b"b" * size
            pipeline = client.pipeline().mset({"{t}a": a, "{t}empty": ""}).rpush("{t}l", b, "s", a)
            pipeline.mget("{t}empty", "{t}a", "{t}none").lpop("{t}l", 3)
            pipeline.eval("return redis.call('APPEND', KEYS[1], '!')", 1, "{t}a")
            self.assertTrue(pipeline.execute() == [True, 3, [b"", a, None], [b, b"s", a], size + 1])

    def test_a_lone_node_dies_between_two_large_values(self):
        self.start(1, {})
        client, size = self.clients[0], 20 << 20
        self.pool.submit(set_atomically, client, {"{t}small": "s", "{t}a": b"a" * size, "{t}b": b"b" * size})
        wait_until(lambda: client.get("{t}small"), TIMEOUT_S, "the first write shows")
        client.set("{t}synced", "with it")
        self.cluster.kill()
        self.cluster.start()
        wait_until(lambda: [client.strlen("{t}" + key) for key in ("small", "a", "b")] == [1, size, size], 20,
                   "the rest is there too")


if __name__ == "__main__":
    unittest.main()
