"""kindred-ctl restore, and the runbooks that use it."""

import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from harness.clients import connect
from harness.cluster import ROOT, SECRET, Cluster, redis_cli
from harness.known_collections import HUGE, KnownCollections
from harness.placement import Placement
from harness.restoring import differences, restore, snapshot, wait_for_transfers
from harness.runbook import Runbook
from harness.wait import wait_until

DIRECTIVES = {**SECRET, "storage-engine": "rocksdb", "ring-partitions": 16, "request-timeout-ms": 10_000, "workers": 1}
EVERY_KIND = r"""
SET flushed 1
FLUSHALL
SET cache:permanent 1
KEYSPACE SET cache:* TTL 3600000
SET cache:expiring 1
SET job:1 moved
SET job:2 deleted
KEYSPACE SET job:* TOGETHER 0
DEL job:2
KEYSPACE SET "a b*" REGISTERS OFF RESOLVER max
SET "" ""
SET "\xff\xfeKdb\x01{aa}\x00" "\x00\xff" PXAT 4102444800123
SET expired 1 PX 1
DPUT siblings "" one
DPUT siblings "" two PXAT 4102444800456
HSET hash a 1 b 2
DPUT hash "" concurrent FIELD a
PEXPIREAT hash 4102444800789
ZADD zset 0.1 a -inf b
DPUT zset "" 0.30000000000000004 FIELD a
SADD set a b c
SREM set b
RPUSH list a b a
EXPIRE list 3600
PFADD distinct a b c
GEOADD places 13.36 38.11 Palermo
SETRANGE large 3000000 end
XADD stream 1-1 a 1
XADD stream 2-1 a 2
XADD stream 3-1 a 3
XGROUP CREATE stream group 0
XREADGROUP GROUP group reader COUNT 2 STREAMS stream >
XACK stream group 1-1
XDEL stream 3-1
XGROUP CREATE empty-stream group $ MKSTREAM
SELECT 2
SADD flushed old
FLUSHDB
SADD flushed new
KEYSPACE SET swapped* R 1
SWAPDB 2 15
FUNCTION LOAD "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
ACL SETUSER reader on >password ~* +get
KEYSPACE SET pair:* N 2
SET pair:1 1
"""


class RestoreCase(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-backups-")))
        self.backup = self.folder / "monday"

    def unstarted(self, size, directives=None):
        cluster = Cluster(size, {**DIRECTIVES, **(directives or {})})
        self.addCleanup(cluster.destroy)
        return cluster

    def new_node(self, directives=None):
        return self.enterContext(Cluster(1, {**DIRECTIVES, **(directives or {})})).nodes[0]

    def start_source(self, size=3, directives=None):
        self.source = self.unstarted(size, {"backup-dir": self.folder, **(directives or {})})
        self.source.start()
        wait_for_transfers(self.source)
        self.client = connect(self.source.nodes[0])
        self.client.mset({f"key:{number}": number for number in range(20)})
        return self.source.nodes

    def back_up(self):
        self.client.execute_command("RING", "BACKUP", self.backup.name)
        self.expected = snapshot(self.source.nodes[0])

    def save(self, node):
        """Adds a plain checkpoint of the node to the backup directory."""
        connect(node).save()
        return shutil.copytree(max((node.data / "saves").iterdir()), self.backup / node.name)

    def assert_restored(self, node):
        self.assertEqual(differences(self.expected, node), [])


class TransferTest(RestoreCase):
    def test_every_kind_of_data_is_restored_into_another_size_and_engine(self):
        nodes = self.start_source()
        self.assertNotIn("(error)", redis_cli(nodes[0].port, "--no-raw", stdin=EVERY_KIND))
        wait_for_transfers(self.source)
        KnownCollections(nodes[0], (HUGE,))
        script = self.client.script_load("return 7")
        self.back_up()
        target = self.new_node({"ring-partitions": 32, "storage-engine": "memory"})
        for options in ([], ["--existing", "replace"], ["--existing", "keep"]):
            restore(target, self.backup, *options)
            self.assert_restored(target)
            for key in ("hash", "zset"):
                versions = [connect(node).execute_command("DGET", key, "FIELD", "a")[1] for node in (target, nodes[0])]
                self.assertEqual(*versions)
        self.assertEqual([connect(target).evalsha(script, 0), connect(target).fcall("f", 0)], [7, 1])
        self.assertEqual(connect(target, username="reader", password="password").get("job:1"), "moved")

    def test_evictions_fail_a_restore(self):
        self.start_source(1)
        self.client.mset({number: "x" * 100_000 for number in range(40)})
        self.client.execute_command("ACL", "SETUSER", "shop", "on", ">secret")
        self.back_up()
        target = self.new_node({"maxmemory": "2mb", "maxmemory-policy": "allkeys-lru"})
        self.assertRegex(restore(target, self.backup, exit_code=1), r"has evicted \d+ keys so far; raise maxmemory")
        self.assertIn("shop", str(connect(target).execute_command("ACL", "USERS")))
        wait_until(lambda: connect(target).info()["used_memory"] <= 2 << 20, 30, "the evictions end")
        connect(target).config_set("maxmemory", 0)
        restore(target, self.backup, "--existing", "replace")
        self.assert_restored(target)

    def test_writes_that_exist_only_as_hints_are_restored(self):
        nodes = self.start_source(3, {"replicas": 1, "read-quorum": 1, "write-quorum": 1, "sloppy-quorum": "yes"})
        placement = Placement(self.source)
        keys = [key for node in nodes for key in placement.keys("key", 4, lambda replicas: replicas == [node])]
        self.client.mset(dict.fromkeys(keys[::2], "old"))
        for node in nodes[1:]:
            self.save(node)
            node.kill()
        self.source.wait_for_members(nodes[0], 1)
        for key in keys:
            self.client.set(key, "new")
        self.save(nodes[0])
        target = self.new_node()
        restore(target, self.backup, "--unchecked")  # The checkpoints are from different times.
        self.assertEqual(connect(target).mget(keys), ["new"] * len(keys))

    def test_an_outdated_checkpoint_brings_back_nothing_that_was_deleted(self):
        nodes = self.start_source(3, {"tombstone-grace-ms": 200, "anti-entropy-interval-ms": 200})
        connect(nodes[0], db=1).set("flushed", 1)
        self.client.sadd("set", "kept", "removed")
        connect(nodes[2]).execute_command("RING", "REPAIR")
        self.save(nodes[2])
        connect(nodes[0], db=1).flushdb()
        self.client.srem("set", "removed")
        self.client.delete("key:1")
        wait_until(lambda: all(connect(node).execute_command("DGET", "key:1", "LOCAL")[0] == "" for node in nodes),
                   90, "the tombstone is removed")
        for node in nodes[:2]:
            self.save(node)
        self.expected = snapshot(nodes[0])
        target = self.new_node()
        restore(target, self.backup, "--unchecked")
        self.assert_restored(target)

    def test_a_target_in_use_is_refused_and_a_failed_restore_can_be_repeated(self):
        source, = self.start_source(1)
        self.client.set("large", "x" * 2_000_000)
        self.back_up()
        self.assertIn("--same-cluster", restore(source, self.backup, "--existing", "replace", exit_code=1))
        target = self.new_node({"proto-max-bulk-len": "1mb"})
        connect(target, db=9).set("in use", 1)
        self.assertIn("not empty", restore(target, self.backup, exit_code=1))
        self.assertEqual(connect(target).keys(), [])
        connect(target).flushall()

        self.assertIn("large: exceeds the target's proto-max-bulk-len", restore(target, self.backup, exit_code=1))
        connect(target).config_set("proto-max-bulk-len", "512mb")
        (target.folder / "kindred-unpacked.tmp.killed" / "0").mkdir(parents=True)
        restore(target, self.backup)
        self.assert_restored(target)
        self.assertEqual(list(target.folder.glob("kindred-unpacked*")), [])
        self.assertIn("not empty", restore(target, self.backup, exit_code=1))

        restore(target, self.backup, "--existing", "keep", "--match", "key:7", "--to-database", "3")
        self.assertEqual(connect(target, db=3).keys(), ["key:7"])

    def test_common_mistakes_are_explained(self):
        self.start_source(1)
        self.client.execute_command("ACL", "SETUSER", "default", "-flushall")
        self.back_up()
        target = self.new_node()
        self.assertIn("name one of them", restore(target, self.folder, exit_code=1))
        only_manifests = shutil.copytree(self.backup, target.folder / "copy")
        self.assertIn("copy the whole backup-dir", restore(target, only_manifests, exit_code=1))
        self.assertIn("warning: the user 'default'", restore(target, self.backup))
        connect(target).config_set("requirepass", "password")
        self.assertIn("--password-file", restore(target, self.backup, exit_code=4))

    def test_the_endurance_run_at_a_small_size(self):
        done = subprocess.run([sys.executable, ROOT / "tests/endure/restore.py", "--keys", "1400", "--partitions", "16"],
                              text=True, capture_output=True, timeout=300)
        self.assertEqual(done.stdout.count("equal contents"), 2, done.stdout + done.stderr)


class DamageTest(RestoreCase):
    def assert_refused(self, target):
        self.assertIn("nothing was restored", restore(target, self.backup, exit_code=1))
        self.assertEqual(connect(target).keys(), [])

    def assert_damage_is_refused(self, files):
        target = self.new_node()
        for path in files:
            intact = path.read_bytes()
            path.unlink()
            with self.subTest(missing=path.name):
                self.assert_refused(target)
            path.write_bytes(intact[:len(intact) // 2])
            with self.subTest(truncated=path.name):
                self.assert_refused(target)
            path.write_bytes(intact)
        restore(target, self.backup)

    def test_a_damaged_backup_is_refused(self):
        self.start_source(1)
        self.back_up()
        files = [path for path in (self.folder / "files").rglob("*") if path.is_file()]
        self.assert_damage_is_refused([*self.backup.glob("*.manifest"), max(files, key=lambda path: path.stat().st_size)])

    def test_a_damaged_rocksdb_checkpoint_is_refused(self):
        saved = self.save(self.start_source(1)[0])
        self.assert_damage_is_refused([next(saved.rglob(name)) for name in ("node", "CURRENT", "MANIFEST*", "*.sst")])

    def test_a_damaged_lmdb_checkpoint_is_refused(self):
        saved = self.save(self.start_source(1, {"storage-engine": "lmdb"})[0])
        self.assert_damage_is_refused([next(saved.rglob("data.mdb"))])

    def test_an_incomplete_backup_is_refused(self):
        self.start_source()
        self.back_up()
        next(self.backup.glob("*.manifest")).unlink()
        target = self.new_node()
        self.assert_refused(target)
        self.assertIn("lacks the part of node-", restore(target, self.backup, "--unchecked"))
        self.assert_restored(target)


class DisasterTest(RestoreCase):
    def test_a_mistaken_flushall(self):
        nodes = self.start_source()
        self.back_up()
        self.client.flushall()
        self.client.set("key:1", "written since")
        self.expected[0, b"key:1"] = [b"written since"], -1

        with Runbook("A mistaken FLUSHALL", HOST="127.0.0.1", PORT=nodes[0].port, BACKUP=self.backup,
                     INTERVAL=3600, TMPDIR=nodes[0].folder) as steps:
            every_node = [{"PORT": node.port} for node in nodes]
            steps.run(*every_node)
            self.assertIn("kept: 1 keys", steps.run())
            steps.run(*every_node)
        self.assert_restored(nodes[2])

    def test_everything_lost(self):
        self.start_source()
        self.back_up()
        self.source.destroy()
        cluster = self.unstarted(2)
        nodes = cluster.nodes
        with Runbook("Everything lost", HOST="127.0.0.1", PORT=nodes[0].port, BACKUP=self.backup, NODES=2,
                     TMPDIR=nodes[0].folder) as steps:
            steps.run()
            steps.start(nodes)
            steps.run()
        cluster.settle()
        self.assert_restored(nodes[-1])
        self.assertEqual(connect(nodes[-1]).incr("key:7"), 8)

    def test_a_backup_taken_while_a_member_was_down(self):
        nodes = self.start_source()
        nodes[2].kill()
        for node in nodes[:2]:
            self.source.wait_for_members(node, 2)
        self.client.incr("key:1")
        self.back_up()
        target = self.new_node()
        restore(target, self.backup)
        self.assert_restored(target)


if __name__ == "__main__":
    unittest.main()
