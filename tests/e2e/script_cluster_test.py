"""Tests how scripts affect other nodes and clients."""

import itertools
import socket
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.side_by_side import encoded
from harness.wait import wait_until

DIRECTIVES = {"workers": 2, "request-timeout-ms": 10000}


def large(number):
    return f"return {number} --" + "x" * 5_000_000


class LoadedScriptsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, DIRECTIVES))
        self.clients = [self.enterContext(redis.Redis(port=port)) for port in self.cluster.ports]

    def known(self, *digests):
        return [client.script_exists(*digests) for client in self.clients]

    def test_all_nodes_are_updated_before_the_reply(self):
        for number in range(30):
            digest = self.clients[number % 3].script_load(large(1) if number < 3 else "return 1")
            self.assertEqual(self.known(digest), [[True]] * 3)
            self.assertEqual(self.clients[0].evalsha(digest, 0), 1)
            self.clients[number % 2].script_flush()
            self.assertEqual(self.known(digest), [[False]] * 3)

    def test_a_returning_node_catches_up_and_resurrects_nothing(self):
        first = self.clients[0]
        flushed, again = first.script_load("return 1"), first.script_load("return 2")
        self.assertEqual(self.cluster.nodes[2].stop(), 0)
        with self.assertRaisesRegex(redis.ResponseError, "NOQUORUM only 2 of the 3"):
            first.script_flush()
        first.script_load("return 2")
        new = first.script_load(large(3))
        self.assertEqual([node.stop() for node in self.cluster.nodes[:2]], [0, 0])
        self.cluster.start()
        wait_until(lambda: self.known(flushed, again, new) == [[False, True, True]] * 3, 30, "all know the same")

    def test_a_flush_disturbs_no_script_under_way(self):
        script = "for i = 1, 1e5 do end return redis.call('INCR', KEYS[1])"
        connection = self.clients[0].connection_pool.get_connection("EVAL")
        self.addCleanup(connection.disconnect)
        connection.send_packed_command(connection.pack_commands([("EVAL", script, 1, "count")] * 100))
        for number in range(1, 101):
            self.clients[1].script_flush()
            self.assertEqual(connection.read_response(), number)


class BusyTest(unittest.TestCase):
    ENDLESS = (  # Endless scripts and the keys that they block.
        (["EVAL_RO", "while true do end", 1, "a"], "a"),
        (["EVAL", "redis.call('GET', 'b') while true do end", 0], "b"),
    )

    def test_a_slow_script_makes_its_keys_busy_until_it_ends(self):
        ports = self.enterContext(Cluster(3, {**DIRECTIVES, "busy-reply-threshold": 50})).ports

        def wait_for_busy(keys):
            wait_until(lambda: all(("BUSY" in redis_cli(port, "INCR", key)) == (key in keys)
                                   for key in "abc" for port in ports), 20, f"just '{keys}' are busy")

        for words, keys in self.ENDLESS:
            for port, is_killed in itertools.product(ports[:2], (True, False)):
                with self.subTest(words=words, is_killed=is_killed):
                    with socket.create_connection(("127.0.0.1", port), 20) as client:
                        client.sendall(encoded(words))
                        wait_for_busy(keys)
                        if is_killed:
                            self.assertEqual(redis_cli(port, "SCRIPT", "KILL"), "OK")
                            self.assertIn(b"killed", client.recv(1000))
                            wait_for_busy("")
                    wait_for_busy("")


class WholeStoreTest(unittest.TestCase):
    def test_commands_on_the_whole_store_follow_the_writes_of_a_script(self):
        for port in self.enterContext(Cluster(3, DIRECTIVES)).ports:
            client = self.enterContext(redis.Redis(port=port))
            for script, reply in (
                    ("call('SET', KEYS[1], 1) return call('DBSIZE')", 1),
                    ("call('RENAME', KEYS[1], KEYS[2]) return call('KEYS', '*')", [b"{t}b"]),
                    ("call('RENAME', KEYS[2], KEYS[1]) return call('SCAN', 0)", [b"0", [b"{t}a"]]),
                    ("return {call('INCR', KEYS[1]), call('RANDOMKEY')}", [2, b"{t}a"]),
                    ("call('DEL', KEYS[1]) return call('DBSIZE')", 0)):
                self.assertEqual(client.eval("local call = redis.call " + script, 2, "{t}a", "{t}b"), reply, script)
            self.assertEqual(client.info("stats")["whole_store_not_isolated"], 5)
