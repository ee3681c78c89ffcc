"""DINSPECT, and the key names that the console's API reveals to a restricted user."""

import unittest

from harness.browser import console_cluster
from harness.cluster import redis_cli
from harness.console_api import ConsoleApi


class InspectTest(unittest.TestCase):
    def start(self, size):
        self.cluster = self.enterContext(console_cluster(size, {"ring-partitions": 16, "request-timeout-ms": 10000}))
        return [ConsoleApi(node.admin_port) for node in self.cluster.nodes]

    def test_the_writer_is_named_while_it_is_down_and_after_it_restarts(self):
        first, second, third = self.start(3)
        second.run("DPUT", "cart", "", "apples", "W", 3)
        third.run("DPUT", "cart", "", "pears", "W", 3)
        first.run("INCR", "counter")
        self.assertIsNotNone(first.run("DINSPECT", "counter")["versions"][0]["node"])

        def assert_writers():
            reply = first.run("DINSPECT", "cart", "RANGE", 1, 3)
            self.assertEqual([(one["node"], one["value"], one["size"]) for one in reply["versions"]],
                             [("node-2", "ppl", 6), ("node-3", "ear", 5)])
            self.assertRegex(" ".join(reply["explanation"]), "through node-2 up to .* UTC and through node-3")

        self.cluster.nodes[2].kill()
        assert_writers()
        self.cluster.nodes[2].start()
        self.cluster.nodes[2].wait_ready()
        assert_writers()

    def test_conflicting_fields_are_found_unless_the_hash_is_too_large(self):
        [api] = self.start(1)
        api.batch([("DPUT", "h", "", value, "FIELD", field) for field, value in ("a1", "a2", "b1", "b1")])
        for size in (1, 2000):
            api.run("HSET", "h", *range(2 * size))
            reply = api.run("DINSPECT", "h")
            self.assertEqual((reply["elements"], reply["conflicts"]), (size + 2, [{"field": "a", "versions": 2}]))
            inside, _ = api.batch([["MULTI"], ["DINSPECT", "h"], ["INCR", "n"], ["EXEC"]])[-1]
            self.assertEqual(inside["conflicts"], reply["conflicts"])
        api.run("HSET", "h", *range(12000))
        self.assertIn("too large to search", api.run("DINSPECT", "h")["explanation"][0])
        self.assertEqual([one["value"] for one in api.run("DINSPECT", "h", "FIELD", "a")["versions"]], ["1", "2"])
        self.assertEqual(api.run("DINSPECT", "missing")["summary"], "This key does not exist.")
        for options in (["FIELD", "a"], ["FIELD"], ["RANGE", 0], ["RANGE", -1, 1], ["RANGE", 0, 2 ** 40]):
            self.assertIn("$error", api.run("DINSPECT", "n", *options))

    def test_the_console_does_not_fill_the_slow_log(self):
        [api] = self.start(1)
        api.batch([["CONFIG", "SET", "slowlog-log-slower-than", 0], ["SLOWLOG", "RESET"], ["TYPE", "k"], ["RING", "HOTKEYS"]])
        self.assertEqual(api.run("SLOWLOG", "LEN"), 0)

    def test_the_console_hides_the_names_of_unreadable_keys(self):
        [api] = self.start(1)
        api.batch([("SET", key, 1) for key in ["app:1", "inbox:1", *(f"secret:{number}" for number in range(40))]])
        api.run("ACL", "SETUSER", "app", "on", ">pw", "+@all", "~app:*", "%W~inbox:*")
        self.assertEqual(api.login("app", "pw"), 200)
        self.assertEqual(api.batch([["CLIENT", "SETNAME", "other"], ["SCAN", 0, "COUNT", 1000], ["KEYS", "*"], ["RANDOMKEY"]]),
                         ["OK", ["0", ["app:1"]], ["app:1"], "app:1"])
        for command in ("EVAL return(redis.call('KEYS','*')) 0", "FCALL_RO f 0", "SLOWLOG GET", "ACL LOG", "KEYSPACE LIST",
                        "CLUSTER GETKEYSINSLOT 1 1", "DINSPECT inbox:1", "DEXPLAIN secret:1", "DPUT secret:1  v"):
            self.assertIn("NOPERM", api.run(*command.split(" "))["$error"], command)
        self.assertIn("EXECABORT", api.batch([["MULTI"], ["GET", "app:1"], ["KEYS", "*"], ["EXEC"]])[-1]["$error"])
        # The client port behaves like Redis.
        self.assertIn("secret:1", redis_cli(self.cluster.ports[0], stdin="AUTH app pw\nKEYS *\n"))
