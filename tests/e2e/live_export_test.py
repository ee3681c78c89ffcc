"""kindred-ctl export --follow. KINDRED_REDIS8 and KINDRED_VALKEY9 name further targets."""

import os
import unittest

from harness.cluster import SECRET, Cluster
from harness.following import Export, Source, differences, fill, raw_client, run_all, writing
from harness.wait import wait_until

NEWER_TARGETS = [os.environ[name] for name in ("KINDRED_REDIS8", "KINDRED_VALKEY9") if name in os.environ]


class LiveExportTest(unittest.TestCase):
    def start(self, size, program="redis-server"):
        self.cluster = self.enterContext(Cluster(size, {**SECRET, "ring-partitions": 16, "request-timeout-ms": 10000}))
        self.node = self.cluster.nodes[0]
        self.client = raw_client(self.node.port)
        self.target = Source(self.node.folder.parent, program=program)
        self.addCleanup(self.target.kill)

    def follow(self, *options):
        tool = Export(self.node.folder.parent, self.node.port, self.target.port, *options)
        self.addCleanup(tool.kill)
        return tool

    def wait_for_more_writes(self):
        total = int(self.client.get("total") or 0) + 5
        wait_until(lambda: int(self.target.client.get("total") or 0) >= total, 60, "new writes reach the target")

    def test_both_sides_end_equal_under_load_with_a_node_killed(self):
        for program in ("redis-server", *NEWER_TARGETS):
            self.start(3, program)
            if program == "redis-server":  # Redis 7.0 has no field TTLs.
                self.client.execute_command(*"ACL SETUSER default -hexpire -hpexpire -hsetex -hgetex".split())
            fill(self.node.port, 500)
            with writing(self.cluster.ports[1], 500, 500):
                tool = self.follow()
                tool.expect("Caught up")
                self.wait_for_more_writes()
                self.cluster.nodes[2].kill()
                self.cluster.wait_for_members(self.node, 2)
                self.wait_for_more_writes()
            self.assertGreater(tool.finish()["comparison"]["keys"], 400)
            self.assertEqual(list(differences(self.target.port, self.node.port)), [])
            self.doCleanups()

    def test_changes_that_name_no_key_and_restarts(self):
        self.start(1)
        self.client.set("a", 1)
        self.target.run("SET old 1")
        self.assertIn("not empty", self.follow().result(1)["error"])
        tool = self.follow("--overwrite")

        def wait_for_keys(*keys):
            wait_until(lambda: [raw_client(self.target.port, db).keys() for db in (0, 7)] == list(keys), 30, str(keys))
        wait_for_keys([b"a"], [])
        self.client.swapdb(0, 7)
        wait_for_keys([], [b"a"])
        self.client.flushall()
        wait_for_keys([], [])
        self.node.kill()
        self.cluster.start()
        self.client.set("b", 1)
        self.client.function_load("#!lua name=lib\nredis.register_function('f', function() return 1 end)")
        wait_for_keys([b"b"], [])
        self.target.kill()
        self.target.start()
        self.assertEqual(tool.finish()["comparison"], {"keys": 1, "differences": []})
        self.assertEqual(self.target.run("FCALL f 0", "GET b"), [1, b"1"])

    def test_differences_siblings_and_refused_keys_are_named(self):
        self.start(1)
        run_all(self.client, ["MSET changed 1 missing 1 same 1", ("DPUT", "cart", "", "a"), ("DPUT", "cart", "", "b")])
        tool = self.follow("--drop-siblings")
        tool.expect("Caught up")
        tool.compare()
        self.target.run("MSET changed 2 extra 1", "DEL missing")
        self.assertCountEqual([one["key"] for one in tool.finish(1)["comparison"]["differences"]],
                              ["changed", "extra", "missing"])
        sibling, = self.follow("--overwrite", "--finish").result(1)["comparison"]["differences"]
        self.assertEqual(sibling["key"], "cart")
        self.target.run("ACL SETUSER default -restore")
        self.assertRegex(self.follow("--overwrite").result(1)["error"], r"key '\w+' .* at the target: NOPERM")

    def test_evictions_are_reported_without_a_comparison(self):
        self.start(1)
        run_all(self.client, [("SET", number, os.urandom(100_000)) for number in range(60)])
        options = "--overwrite", "--finish", "--no-compare", "--drop-siblings"
        self.target.run("CONFIG SET maxmemory 4mb maxmemory-policy allkeys-lru")
        self.assertIn("has evicted", self.follow(*options).result(1)["error"])
        self.target.run("CONFIG SET maxmemory 0")
        self.assertIsNone(self.follow(*options).result()["comparison"])
        self.assertEqual(self.target.client.dbsize(), 60)
