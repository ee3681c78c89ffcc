"""kindred-ctl export --follow. KINDRED_REDIS8 and KINDRED_VALKEY9 name further targets."""

import os
import subprocess
import unittest

from harness.cluster import SECRET, Cluster, ctl_program
from harness.following import Export, Source, differences, fill, raw_client, run_all, writing
from harness.round_trip import NEWER_SERVERS, RoundTrip
from harness.wait import wait_until
from harness.wan import WanCluster


class LiveExportTest(unittest.TestCase):
    def start(self, size):
        self.cluster = self.enterContext(Cluster(size, {**SECRET, "ring-partitions": 16, "request-timeout-ms": 10000}))
        self.node = self.cluster.nodes[0]
        self.client = raw_client(self.node.port)
        self.target = Source(self.node.folder.parent)
        self.addCleanup(self.target.kill)

    def follow(self, *options):
        tool = Export(self.node.folder.parent, self.node.port, self.target.port, *options)
        self.addCleanup(tool.kill)
        return tool

    def calls(self, command):
        return self.target.client.info("commandstats").get(f"cmdstat_{command}", {"calls": 0})["calls"]

    def test_keys_move_in_and_back_under_load_with_a_node_killed(self):
        for program in ("redis-server", *NEWER_SERVERS):
            with self.subTest(program), RoundTrip(2000, 500, program, {"ring-partitions": 16}) as trip:
                trip.run()

    def test_both_sides_are_compared_under_load_and_finishing_reads_only_recent_changes(self):
        self.start(1)
        self.client.execute_command(*"ACL SETUSER default -hexpire -hpexpire -hsetex -hgetex".split())  # Redis 7.0 lacks them.
        fill(self.node.port, 6000)
        with writing(self.node.port, 100, 500):
            tool = self.follow()
            tool.expect("Caught up")
            self.assertGreater(self.calls("pexpiretime"), 5800)
            tool.compare()
        self.target.run("CONFIG RESETSTAT")
        self.assertGreater(tool.finish()["comparison"]["keys"], 5800)
        self.assertLess(self.calls("pexpiretime"), 3000)  # Up to 1,000 names wait, for each of two databases.
        self.assertEqual(list(differences(self.target.port, self.node.port, (0, 3))), [])

    def test_only_the_keys_that_differ_are_copied_after_lost_invalidations(self):
        self.start(1)
        run_all(self.client, [f"SET {number} 1" for number in range(500)] + [
            line.format(key) for key in "st"
            for line in ("XADD {} 1-1 f v", "XGROUP CREATE {} g 0", "XREADGROUP GROUP g c STREAMS {} >")])
        tool = self.follow("--no-compare", "--drop-siblings")
        tool.expect("Caught up")
        tool.pause()
        self.target.run("CONFIG RESETSTAT")
        run_all(self.client, ["CLIENT KILL TYPE normal", "SET 1 2", "DEL 2", "EXPIRE 3 1000", "MOVE 4 9",
                              "XCLAIM s g c 0 1-1", "XGROUP CREATECONSUMER t g idle"])
        tool.resume()
        tool.finish()
        self.assertEqual(list(differences(self.target.port, self.node.port)), [])
        self.assertEqual(self.calls("restore"), 5)

    def test_no_export_is_complete_without_the_writes_of_a_site_that_is_cut_off(self):
        cluster = self.enterContext(WanCluster({"east": 1, "north": 1, "west": 1}, 5, {"ring-partitions": 16}))
        self.node, north, west = cluster.nodes
        self.target = Source(self.node.folder.parent)
        self.addCleanup(self.target.kill)
        file, target = self.node.folder / "dump.rdb", f"127.0.0.1:{self.target.port}"

        def run(program, *words):
            return subprocess.run([program, "-p", str(self.node.port), *words], text=True, errors="replace", timeout=90,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)

        tool = self.follow()
        tool.expect("Caught up")
        cluster.isolate([west])
        raw_client(west.port).set("stranded", 1)
        for node in self.node, north:
            cluster.wait_for_members(node, 2)
        tool.finish(1)
        self.assertIn("only on nodes that are down", tool.log())
        copy = (ctl_program(), "copy", f"127.0.0.1:{self.node.port}", target)
        for command in (ctl_program(), "export", file), copy, ("redis-cli", "--rdb", file):
            done = run(*command)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn("only on nodes that are down", done.stdout)
        for command in copy, (ctl_program(), "export", "--follow", target, "--finish"):
            self.assertEqual(run(*command, "--partial").returncode, 0)

    def test_a_user_without_the_report_exports_only_while_all_nodes_are_up(self):
        self.start(3)
        run_all(self.client, ["SET key value", "ACL SETUSER default -ring"])
        command = [ctl_program(), "-p", str(self.node.port), "export", self.node.folder / "dump.rdb"]

        def export(*options):
            return subprocess.run([*command, *options], text=True, capture_output=True, timeout=90, check=False)

        self.assertEqual(export().returncode, 0)
        self.cluster.nodes[2].kill()
        wait_until(lambda: self.client.info()["members_down"] == 1, 30, "the node is marked down")
        refused = export()
        self.assertEqual(refused.returncode, 1)
        self.assertIn("+ring|report", refused.stderr)
        self.assertEqual(export("--partial").returncode, 0)
        run_all(self.client, ["ACL SETUSER default -info"])
        self.assertIn("+info", export().stderr)
        self.assertIn("done: 1 keys", export("--partial").stderr)

    def test_a_copy_waits_for_the_writes_that_its_site_has_missed(self):
        without_hints = {"ring-partitions": 16, "hint-store-max": 0, "background-rate": "300kb"}
        cluster = self.enterContext(WanCluster({"east": 3, "west": 3}, 5, without_hints))
        node = cluster.site("east")[0]
        target = Source(node.folder.parent)
        self.addCleanup(target.kill)
        cluster.isolate(cluster.site("west"))
        writer = raw_client(cluster.site("west")[0].port)
        for number in range(200):
            writer.set(f"{{one-partition}}:{number}", os.urandom(5000))
        cluster.wait_for_members(node, 3)
        cluster.heal()
        cluster.wait_for_members(node, 6)
        fetched = node.folder / "fetched.rdb"
        fetch = subprocess.run(["redis-cli", "-p", str(node.port), "--rdb", fetched], capture_output=True, timeout=60,
                               check=False)
        if fetch.returncode == 0:  # Only a slow machine gets here after the site has caught up.
            self.assertEqual(fetched.read_bytes().count(b"{one-partition}"), 200)
        else:
            self.assertRegex(fetch.stderr, b"TRYAGAIN|NOREPLICAS")
        done = subprocess.run([ctl_program(), "copy", f"127.0.0.1:{node.port}", f"127.0.0.1:{target.port}"], timeout=120,
                              text=True, capture_output=True, check=False)
        self.assertEqual((done.returncode, target.client.dbsize()), (0, 200), done.stderr)

    def test_evictions_by_another_node_fail_a_copy(self):
        cluster = Cluster(3, {"ring-partitions": 16, "request-timeout-ms": 10000})
        for setting in ("maxmemory", "1mb"), ("maxmemory-policy", "allkeys-lru"):
            cluster.nodes[2].set_option(*setting)
        node = self.enterContext(cluster).nodes[0]
        source = Source(node.folder.parent)
        self.addCleanup(source.kill)
        source.client.mset({number: os.urandom(10_000) for number in range(300)})
        for words, text in ((["copy", f"127.0.0.1:{source.port}", f"127.0.0.1:{node.port}"], "node-3 has reached its maxmemory"),
                            (["-p", str(node.port), "status"], "disagree on maxmemory and maxmemory-policy")):
            done = subprocess.run([ctl_program(), *words], text=True, capture_output=True, timeout=90, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(text, " ".join((done.stdout + done.stderr).split()))

    def test_the_progress_mentions_no_snapshot(self):
        self.start(1)
        done = subprocess.run([ctl_program(), "-p", str(self.node.port), "export", "--follow", f"127.0.0.1:{self.target.port}",
                               "--finish"], text=True, capture_output=True, timeout=90, check=True)
        self.assertIn("connecting", done.stderr)
        self.assertNotIn("snapshot", done.stderr)

    def test_expiring_keys_do_not_delay_the_finish(self):
        self.start(1)
        run_all(self.client, [f"SET {number} 1 PX {number * 100}" for number in range(1, 1000)])
        run_all(raw_client(self.node.port, 1), [f"SET {number} 1" for number in range(1, 1000)])
        self.assertEqual(self.follow("--finish").result()["comparison"]["differences"], [])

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
        self.target.run("SWAPDB 0 7")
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
