"""Tests that no script crashes or hangs a node. tests/fuzz/lua.py searches for more such scripts."""

import concurrent.futures
import unittest

import redis

from harness.clients import connect
from harness.cluster import Cluster, redis_cli
from harness.wait import wait_until

# Each would run for hours inside one call of Lua's library.
ENDLESS = [
    "local s, t = ('a'):rep(1e7), {} for i = 1, 2e5 do t[i] = s end table.sort(t)",
    "table.insert({}, -2^31, 1)",
    "local a return a" + " and a" * 500_000,
]


class HostileScripts(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, {"workers": 1, "busy-reply-threshold": 300}))
        self.clients = [connect(node) for node in self.cluster.nodes]

    def start_endless(self, function, *arguments):
        """Returns the call's future, once it has kept the key {k} for longer than the threshold."""
        pool = concurrent.futures.ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown, wait=False)
        running = pool.submit(function, *arguments)
        wait_until(lambda: "BUSY" in redis_cli(self.cluster.ports[1], "INCR", "{k}"), 30, "the key is busy")
        return running

    def test_extreme_arguments_get_a_reply(self):
        self.assertIsNone(self.clients[0].eval_ro("return unpack({},1/0)", 1, "k"))

    def test_large_scripts_share_a_transaction(self):
        text = f"local s = '{'x' * 10_000_000}' "
        functions = "local t = {" + "function() end," * 100_000 + "} "
        transaction = self.clients[0].pipeline()
        for script in (text + "return 1", functions + "collectgarbage() return 2", text + functions + "return 3"):
            transaction.eval(script, 1, "k")
        self.assertEqual(transaction.execute(), [1, 2, 3])

    def test_an_endless_library_call_blocks_only_its_key_and_can_be_killed(self):
        for script in ENDLESS:
            with self.subTest(script[:80]):
                running = self.start_endless(self.clients[0].eval, script, 1, "{k}")
                for client in self.clients:
                    client.eval("return redis.call('INCR', KEYS[1])", 1, "{k}beside")
                self.assertTrue(self.clients[2].script_kill())
                self.assertRaisesRegex(redis.ResponseError, "killed", running.result)
        self.assertEqual(self.clients[0].get("{k}beside"), str(3 * len(ENDLESS)))

    def test_a_transaction_of_many_short_scripts_can_be_killed(self):
        transaction = self.clients[0].pipeline()
        for _ in range(10_000):
            transaction.eval("for i = 1, 2e6 do end", 1, "{k}")
        running = self.start_endless(transaction.execute)
        wait_until(lambda: redis_cli(self.cluster.ports[2], "SCRIPT", "KILL") == "OK", 30, "a script is killed")
        self.assertRaisesRegex(redis.ResponseError, "killed", running.result)

    def test_nodes_stop_during_an_endless_library_call(self):
        running = self.start_endless(self.clients[0].eval, ENDLESS[0], 1, "{k}")
        self.assertEqual(self.cluster.stop(), [0, 0, 0])
        self.assertRaises(redis.RedisError, running.result)


if __name__ == "__main__":
    unittest.main()
