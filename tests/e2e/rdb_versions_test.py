"""RDB files and DUMP payloads of Redis 7.4 and later and of Valkey, which can have hash field TTLs."""

import os
import pathlib
import subprocess
import tempfile
import unittest

import redis
from differential.run import start_redis
from harness.cluster import Cluster, ctl_program
from harness.wait import wait_until

FILES = pathlib.Path(__file__).parent / "rdb_files"
READS = ("GET string", "PEXPIRETIME string", "LRANGE list 0 -1", "SSCAN words 0", "SSCAN integers 0",
         "ZRANGE zset 0 -1 WITHSCORES", "HKEYS hash", "HGETALL small", "PEXPIRETIME small", "HGETALL table",
         "HPEXPIRETIME small FIELDS 3 a b c", "HPEXPIRETIME table FIELDS 3 a b c", "HGETALL partly-expired",
         "EXISTS expired", "XRANGE stream - +", "XPENDING stream group")


def contents(client):
    return {read: client.execute_command(*read.split()) for read in READS}


class RdbVersionsTest(unittest.TestCase):
    def setUp(self):
        self.backups = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster = Cluster(1, {"backup-dir": self.backups})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.node = redis.Redis(port=self.cluster.ports[0])
        for line in (FILES / "commands.txt").read_text().splitlines():
            self.node.execute_command(*line.split())
        wait_until(lambda: not self.node.exists("expired"), 10, "the last field to expire")
        self.expected = contents(self.node)

    def ctl(self, *arguments):
        done = subprocess.run([ctl_program(), "-p", *map(str, (self.cluster.ports[0], *arguments))],
                              capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_import_has_the_effect_of_the_original_commands(self):
        exported = self.cluster.nodes[0].folder / "dump.rdb"
        for_valkey = exported.with_name("valkey.rdb")
        self.ctl("export", exported)
        self.ctl("export", for_valkey, "--valkey")
        self.assertEqual([file.read_bytes()[:9] for file in (exported, for_valkey)], [b"REDIS0012", b"VALKEY080"])
        for file in (exported, for_valkey, FILES / "redis-7.4.rdb", FILES / "redis-8.8.rdb", FILES / "valkey-9.1.rdb"):
            with self.subTest(file.name):
                self.node.flushall()
                self.ctl("import", file)
                self.assertEqual(contents(self.node), self.expected)

    def test_restoring_a_backup_keeps_field_ttls_and_order(self):
        self.ctl("backup", "all")
        self.node.flushall()
        self.ctl("restore", self.backups / "all", "--same-cluster", "--work-dir", self.cluster.nodes[0].folder)
        self.assertEqual(contents(self.node), self.expected)

    def test_keys_move_to_a_newer_redis_and_back(self):
        programs = {name: os.environ[name] for name in ("KINDRED_REDIS74", "KINDRED_REDIS8") if name in os.environ}
        if not programs:
            self.skipTest("neither KINDRED_REDIS74 nor KINDRED_REDIS8 is set")
        for name, program in programs.items():
            process, port = start_redis(self.cluster.nodes[0].folder / name, program)
            self.addCleanup(process.kill)
            other = redis.Redis(port=port)
            for key in self.node.keys():
                other.restore(key, max(self.node.pexpiretime(key), 0), self.node.dump(key), absttl=True)
            self.assertEqual(contents(other), self.expected)
            self.node.flushall()
            other.migrate("127.0.0.1", self.cluster.ports[0], other.keys(), 0, 10_000)
            for key in ("string", "small"):  # MIGRATE sends a key's TTL as a relative time.
                self.node.pexpireat(key, self.expected[f"PEXPIRETIME {key}"], xx=True)
            self.assertEqual(contents(self.node), self.expected)
