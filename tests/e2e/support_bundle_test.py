"""kindred-ctl support-bundle."""

import hashlib
import json
import pathlib
import subprocess
import tempfile
import unittest

import redis
from ctl_test import FAILED, WARNING, run
from harness.browser import console_cluster
from harness.clients import connect
from harness.cluster import Cluster
from harness.console_api import ConsoleApi

MARK = "PLANTED"
HASH = hashlib.sha256(MARK.encode()).hexdigest()
SMALL = {"storage-engine": "memory", "ring-partitions": 16, "request-timeout-ms": 10000}


class SupportBundleTest(unittest.TestCase):
    def bundle(self, node, *options, code=0):
        """Returns the text of each file in a new bundle."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-")))
        self.path = folder / "bundle.tar"
        self.done = run(node, "support-bundle", self.path, *options)
        self.assertEqual(self.done.returncode, code, self.done)
        subprocess.run(["tar", "-xf", self.path], cwd=folder, check=True)
        root = folder / "kindred-support"
        return {str(path.relative_to(root)): path.read_text() for path in root.rglob("*") if path.is_file()}

    def test_it_has_every_reachable_node_and_names_the_others(self):
        cluster = Cluster(3, SMALL)
        first, second, third = cluster.nodes
        second.set_option("node-name", "..b")
        second.set_option("maxclients", 123)
        self.addCleanup(cluster.destroy)
        first.start()
        first.wait_for_log("Waiting for a cluster", 30)
        self.assertIn("Waiting for a cluster", self.bundle(first)["nodes/node-1/log.txt"])
        cluster.start()
        third.kill()
        cluster.wait_for_members(first, 2)
        files = self.bundle(first, code=WARNING)
        self.assertCountEqual(files, ["report.json", "events.txt", "missing.txt", *(
            f"nodes/{node}/{name}.txt" for node in ("node-1", "--b") for name in ("log", "settings", "info"))])
        for text in (files["missing.txt"], self.done.stdout, json.loads(files["report.json"])["summary"]):
            self.assertIn("node-3", text)
        self.assertRegex(files["events.txt"], "Member node-3 .* is down")
        self.assertIn(f"connections on port {second.port}", files["nodes/--b/log.txt"])
        self.assertIn("maxclients 123\n", files["nodes/--b/settings.txt"])
        self.assertIn(f"tcp_port:{second.port}\n", files["nodes/--b/info.txt"])
        self.assertEqual(run(first, "support-bundle", self.path).returncode, FAILED)

    def test_it_has_no_secrets_or_values(self):
        cluster = console_cluster(1, {
            **SMALL, "requirepass": MARK, "cluster-secret": MARK * 3, "tls-key-file-pass": MARK, "loglevel": "debug",
            "user": ("viewer", "on", f">{MARK}", "+ring", "+info"), "rename-command": ("FLUSHDB", MARK),
            "slowlog-log-slower-than": 0})
        self.addCleanup(cluster.destroy)
        [node] = cluster.nodes
        node.start()
        node.wait_ready()
        client = connect(node, password=MARK)
        client.execute_command(MARK)
        client.set(MARK, MARK)
        client.execute_command("ACL", "SETUSER", "app", f">{MARK}2", f"#{HASH}")
        client.execute_command("ACL", "SETUSER", f">{MARK}")
        client.execute_command("CONFIG", "SET", "timeout", 77, "requirepass", MARK, "cluster-secret-alternate", MARK * 4)
        client.eval("redis.log(redis.LOG_WARNING, redis.call('GET', KEYS[1]))", 1, MARK)
        client.execute_command("FUNCTION", "LOAD", f"#!lua name=a\nredis.register_function('f', function() return '{MARK}' end)")
        for failing in (["EVAL", "return redis.error_reply(ARGV[1] .. ' is wrong')", 0, MARK], ["EVAL", f"error('{MARK}')", 0],
                        ["CONFIG", "SET", "timeout", "requirepass", MARK, 1], ["CONFIG", "SET", "rename-command", MARK],
                        ["CONFIG", "SET", "timeout", f"requirepass {MARK}"], ["AUTH", MARK, MARK], [MARK * 2]):
            self.assertRaises(redis.RedisError, client.execute_command, *failing)
        self.assertEqual(ConsoleApi(node.admin_port).login(MARK, MARK), 401)
        for source in (node.log(), client.info("errorstats"), client.config_get("*")):
            self.assertIn(MARK, str(source))

        text = "".join(self.bundle(node, "-a", MARK).values())
        self.assertEqual([line for line in text.splitlines() if MARK in line.upper() or HASH in line], [])
        for kept in ("requested FLUSHDB", "requested FUNCTION LOAD", "SET timeout 77", "errorstat_ERR:", "\nrequirepass (redacted)"):
            self.assertIn(kept, text)
        self.assertIn("settings.txt: NOPERM", self.bundle(node, "--user", "viewer", "-a", MARK, code=WARNING)["missing.txt"])
