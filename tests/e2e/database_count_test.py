"""The `databases` directive."""

import subprocess
import tempfile
import unittest

import redis
from harness.clients import connect
from harness.cluster import Cluster, ctl_program
from harness.restoring import restore
from harness.wait import wait_until

DIRECTIVES = {"databases": 256, "workers": 2, "ring-partitions": 16, "request-timeout-ms": 10000}
NUMBERS = (0, 1, 16, 17, ord("*"), ord("{"), ord("}"), 255)


def contents(node):
    clients = {number: connect(node, db=number) for number in NUMBERS}
    return {number: client.get("k") for number, client in clients.items() if client.keys() == ["k"]}


class DatabaseCountTest(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.cluster = Cluster(3, {**DIRECTIVES, "backup-dir": self.folder})
        self.first, self.second, self.small = self.cluster.nodes
        self.small.set_option("databases", 2)
        self.enterContext(self.cluster)

    def test_high_databases_survive_swaps_flushes_restarts_and_backups(self):
        expected = {number: str(number) for number in NUMBERS}
        for number, value in expected.items():
            connect(self.first, db=number).set("k", value)
        connect(self.small, db=1).flushdb()
        connect(self.first, db=16).flushdb()
        connect(self.first).swapdb(0, 255)
        del expected[1], expected[16]
        expected[0], expected[255] = expected[255], expected[0]
        self.second.stop()
        self.small.kill()
        self.cluster.start()
        self.assertEqual(contents(self.second), expected)
        self.assertEqual(connect(self.small).get("k"), "255")
        wait_until(lambda: set(connect(self.second).info("keyspace")) == {f"db{n}" for n in expected},
                   30, "INFO lists the databases")

        connect(self.first).execute_command("RING", "BACKUP", "all")
        with Cluster(1, DIRECTIVES) as target:
            restore(target.nodes[0], f"{self.folder}/all")
            self.assertEqual(contents(target.nodes[0]), expected)
        connect(self.small).flushall()
        self.assertEqual(contents(self.first), {})

    def test_the_limit_of_the_clients_node_applies_at_every_leader(self):
        large, small = connect(self.first), connect(self.small)
        large.config_set("notify-keyspace-events", "EA")
        events = large.pubsub()
        events.subscribe("__keyevent@200__:move_to")
        events.get_message(timeout=30)
        script = "redis.call('SELECT', ARGV[1]) return redis.call('INCR', KEYS[1])"
        for key in map(str, range(20)):
            large.set(key, 1)
            self.assertTrue(large.copy(key, key, destination_db=201))
            self.assertTrue(large.move(key, 200))
            self.assertEqual(large.eval(script, 1, key, 200), 2)
            self.assertEqual(large.pipeline().select(201).incr(key).select(0).execute()[1], 2)
            with self.assertRaisesRegex(redis.ResponseError, "out of range"):
                small.eval(script, 1, key, 2)
        self.assertEqual(events.get_message(timeout=30)["data"], "0")
        for client, number in ((large, 256), (small, 2)):
            self.assertEqual(client.config_get("databases"), {"databases": str(number)})
            with self.assertRaisesRegex(redis.ResponseError, "out of range"):
                client.select(number)

        wait_until(lambda: "db200" in small.info("keyspace"), 30, "the node counts its keys")
        export = subprocess.run([ctl_program(), "-p", str(self.small.port), "export", f"{self.folder}/keys"],
                                capture_output=True, text=True, timeout=60)
        self.assertNotEqual(export.returncode, 0)
        self.assertIn("database 200", export.stderr)
