"""Tests that a node notices every loss of acknowledged data, and takes no ordinary crash for one."""

import os
import random
import shutil
import subprocess
import unittest

import redis
from disks_test import DisksTest, client_of, in_batches, info, sets
from endure.log_damage import HEADER_BYTES, logs_of, synced_bytes
from harness.cluster import ctl_program
from harness.disk import ShimmedDisk
from harness.redis_backend import RedisBackend
from harness.wait import wait_until

SETTING = "storage-engine-setting"


def overwrite(path, begin, size):
    with path.open("r+b") as file:
        file.seek(begin)
        file.write(bytes(size))


def zero_end(path, size):
    overwrite(path, len(path.read_bytes().rstrip(b"\0")) - size, size)


def largest(node, pattern):
    return max(node.data.glob(pattern), key=lambda path: path.stat().st_size)


class LostDataTest(DisksTest):
    def write(self, node, count, prefix="k", size=100):
        wanted = {f"{prefix}{number}": random.randbytes(size) for number in range(count)}
        self.assertEqual(set(in_batches(node, [("SET", *item) for item in wanted.items()])), {True})
        return wanted

    def ctl(self, command):
        return subprocess.run([ctl_program(), "-p", str(self.cluster.ports[0]), command], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120, check=False)

    def wait_until_repaired(self, node, wanted):
        """The node may restart meanwhile, to salvage its files."""
        def is_repaired():
            self.assertTrue(node.alive(), node.log())
            try:
                self.wait_equal(node, wanted, 60)
                return info(node, "everything")["filling_copies"] == 0
            except redis.ConnectionError:
                return False
        wait_until(is_repaired, 60, f"{node.name} is repaired")


class LostFilesTest(LostDataTest):
    def check(self, damage, directives=None):
        """Only two nodes hold the writes. One of them is damaged, and starts while the other is down."""
        intact, damaged, behind = self.make(3, {"request-timeout-ms": 2000, **(directives or {})})
        self.cluster.start()
        behind.kill()
        wait_until(lambda: sets(intact, "first", "v"), 30, "two nodes accept writes")
        wanted = self.write(intact, 200)
        self.cluster.kill()
        damage(damaged)
        for node in damaged, behind:
            node.start()
        for node in damaged, behind:
            node.wait_ready()
        replies = in_batches(damaged, [("GET", key) for key in list(wanted)[-20:]])
        self.assertEqual([reply for reply in replies if not isinstance(reply, redis.ResponseError)], [])
        self.assertIn("Damaged files", damaged.log())
        intact.start()
        intact.wait_ready()
        self.wait_until_repaired(damaged, wanted)
        self.cluster.settle()
        self.assert_values(behind, wanted)

    def test_a_removed_write_log(self):
        self.check(lambda node: shutil.rmtree(logs_of(node)[-1].parent))

    def test_an_emptied_write_log(self):
        self.check(lambda node: os.truncate(logs_of(node)[-1], 0))

    def test_a_write_log_that_starts_with_zeros(self):
        self.check(lambda node: overwrite(logs_of(node)[-1], 0, HEADER_BYTES))

    def test_a_write_log_that_ends_with_zeros(self):
        self.check(lambda node: zero_end(logs_of(node)[-1], 8192))

    def test_a_removed_write_log_and_boot_file(self):
        def remove(node):
            (node.data / "boot").unlink()
            logs_of(node)[-1].unlink()
        self.check(remove)

    def test_an_emptied_log_of_rocksdb(self):
        self.check(lambda node: os.truncate(largest(node, "data-rocksdb/*.log"), 0), {SETTING: ("buffer-bytes", 0)})

    def test_a_manifest_that_ends_with_zeros(self):
        self.check(lambda node: zero_end(largest(node, "data-rocksdb/MANIFEST-*"), 10))

    def test_an_emptied_engine_directory(self):
        def empty(node):
            shutil.rmtree(node.data / "data-rocksdb")
            (node.data / "data-rocksdb").mkdir()
        self.check(empty)

    def test_a_removed_file_of_lmdb(self):
        self.check(lambda node: (node.data / "data-lmdb/data.mdb").unlink(), {"storage-engine": "lmdb"})

    def test_a_truncated_file_of_lmdb(self):
        self.check(lambda node: os.truncate(node.data / "data-lmdb/data.mdb", 3 * 4096), {"storage-engine": "lmdb"})

    def test_zeroed_pages_of_lmdb(self):
        def zero_pages(node):
            path = node.data / "data-lmdb/data.mdb"
            for begin in range(2 * 4096, path.stat().st_size, 4096):
                overwrite(path, begin + 3584, 512)  # The page headers stay intact.
        self.check(zero_pages, {"storage-engine": "lmdb"})

    def test_a_file_of_lmdb_that_is_truncated_while_the_node_runs(self):
        victim = self.make(3, {"storage-engine": "lmdb"})[1]
        self.cluster.start()
        wanted = self.write(victim, 2000)
        os.truncate(victim.data / "data-lmdb/data.mdb", 3 * 4096)
        wanted |= self.write(self.cluster.nodes[0], 200, "later")
        wait_until(lambda: "Damaged files" in victim.log() or not victim.alive(), 60, "the node notices")
        self.wait_until_repaired(victim, wanted)

    def test_a_table_that_is_removed_while_the_node_runs(self):
        victim = self.make(3, {"ring-partitions": 16})[0]
        self.cluster.start()
        wanted = self.write(victim, 200)
        self.assertEqual(self.ctl("compact").returncode, 0)
        largest(victim, "data-rocksdb/*.sst").unlink()
        self.ctl("repair")  # It ends, but may fail because the node restarts.
        wait_until(lambda: "Damaged files" in victim.log(), 30, "the node notices")
        self.wait_until_repaired(victim, wanted)

    def test_a_hole_in_a_write_log_does_not_revive_a_deleted_key(self):
        """The hole covers a deletion and the removal of its tombstone, but not the next round mark."""
        victim = self.make(3, {"tombstone-grace-ms": 0, "anti-entropy-interval-ms": 100, "ring-partitions": 16})[0]
        self.cluster.start()
        client = client_of(victim)
        values = {"{tag}first": b"1", "{tag}second": b"2", "{tag}kept": b"3"}
        client.mset(values)
        self.assertEqual(self.ctl("compact").returncode, 0)  # The values are now in RocksDB.
        ends = []
        for count, key in enumerate(("{tag}first", "{tag}second"), 1):
            client.delete(key)
            wait_until(lambda count=count: all(info(node, "everything")["reaped_keys"] == count
                                               for node in self.cluster.nodes), 60, "the tombstone is removed")
            client.execute_command("DPUT", f"{{tag}}synced{count}", "", "v", "W", 3)
            ends.append(synced_bytes(logs_of(victim)[-1].read_bytes()))
        victim.kill()
        overwrite(logs_of(victim)[-1], HEADER_BYTES, ends[0] - HEADER_BYTES)
        self.cluster.start()
        self.wait_until_repaired(victim, {"{tag}kept": b"3"})
        self.assertEqual(client_of(victim).execute_command("DGET", "{tag}first", "LOCAL")[1], [])


class OnlyReplicaTest(LostDataTest):
    def setUp(self):
        self.node, = self.make(1)
        self.cluster.start()
        self.wanted = self.write(self.node, 100)
        self.node.kill()

    def assert_refuses_to_start(self, why):
        self.node.start()
        self.assertEqual(self.node.wait_for_exit(), 1)
        self.assertIn(why, self.node.log())

    def test_a_removed_engine_directory(self):
        shutil.rmtree(self.node.data / "data-rocksdb")
        self.assert_refuses_to_start("data-rocksdb' is missing")
        self.node.start(["--salvage-only-copies", "yes"])
        self.node.wait_ready()

    def test_a_removed_identity_file(self):
        aside = (self.node.data / "node").rename(self.node.folder / "aside")
        self.assert_refuses_to_start("the node's identity file, is missing")
        aside.rename(self.node.data / "node")
        self.cluster.start()
        self.assert_values(self.node, self.wanted)

    def test_a_salvage_reads_a_damaged_write_log_and_keeps_it(self):
        log = logs_of(self.node)[-1]
        overwrite(log, HEADER_BYTES, 10)
        damaged = log.read_bytes()
        self.node.start(["--salvage-only-copies", "yes"])
        self.node.wait_ready()
        self.assertRegex(self.node.log(), "Kept [1-9]")
        kept = self.node.data.glob("*.damaged-*/write-log/*.log")
        self.assertEqual([path.read_bytes() == damaged for path in kept], [True])


class PowerFailureTest(LostDataTest):
    def make_with_redis(self, size):
        """The nodes share one server, and a prefix."""
        nodes = self.make(size, {"storage-engine": "redis", SETTING: ("prefix", "shared:")})
        backend = RedisBackend(nodes[0].folder / "redis")
        self.addCleanup(backend.kill)
        self.assertTrue(backend.try_start(), backend.log())
        for node in nodes:
            node.command += ["--" + SETTING, "url", backend.url]
        return nodes, backend

    def test_all_nodes_keep_the_snapshot_from_which_their_redis_restarts(self):
        nodes, backend = self.make_with_redis(3)
        self.cluster.start()
        wanted = self.write(nodes[0], 100)
        for node in nodes:
            self.wait_equal(node, wanted, 30)
        backend.client().save()
        for node in nodes:
            self.wait_equal(node, self.write(node, 1, node.name), 30)
        self.cluster.kill()
        backend.kill()
        self.assertTrue(backend.try_start(), backend.log())
        self.cluster.start()
        for node in nodes:
            self.assertIn("Damaged files", node.log())
            self.wait_until_repaired(node, wanted)
        self.assert_values(nodes[0], wanted)

    def test_a_clean_shutdown_syncs_the_ledger_of_the_redis_engine(self):
        (node,), _ = self.make_with_redis(1)
        disk = ShimmedDisk(node)
        self.cluster.start()
        self.write(node, 1)
        self.assertEqual(node.stop(), 0)
        self.assertFalse(disk.has_unsynced_bytes(node.data / "data-redis/LEDGER", 0, 1))

    def test_zeros_at_the_end_of_unsynced_files_are_not_damage(self):
        node, = self.make(1, {SETTING: ("buffer-bytes", 0)})
        disk = ShimmedDisk(node)
        self.cluster.start()
        wanted = self.write(node, 100)
        for seed in range(3):
            client_of(node).config_set("durability", "async")
            self.write(node, 50, "unsynced", 3000)
            node.kill()
            self.assertGreater(disk.lose_unsynced(random.Random(seed)), 0)
            with largest(node, "data-rocksdb/MANIFEST-*").open("ab") as manifest:
                manifest.write(b"\1\2\3\4\x40\0\1torn" + bytes(4096))  # A record of 64 bytes begins.
            self.cluster.start()
            self.assertNotIn("amaged", node.log())
            self.assert_values(node, wanted)

    def test_the_mark_of_an_idle_log_catches_up(self):
        node, = self.make(1)
        disk = ShimmedDisk(node)
        self.cluster.start()
        self.write(node, 1, "the last key")
        log = logs_of(node)[-1]
        end = log.read_bytes().index(b"the last key")
        wait_until(lambda: not disk.has_unsynced_bytes(log, 0, HEADER_BYTES), 30, "the mark is synced")
        node.kill()
        disk.lose_unsynced()
        self.assertGreater(synced_bytes(log.read_bytes()), end)


class DiskErrorTest(LostDataTest):
    def start_with_shim(self, size, directives=None):
        node = self.make(size, directives)[-1]
        disk = ShimmedDisk(node)
        self.cluster.start()
        return node, disk

    def test_a_write_error_that_is_reported_only_once_fails_the_write(self):
        node, disk = self.start_with_shim(1)
        old, new = random.randbytes(1_100_000), random.randbytes(1_100_000)
        self.assertTrue(sets(node, "large", old))
        disk.turn("drops unfinished")
        self.assertFalse(sets(node, "large", new))
        wait_until(lambda: sets(node, "small", "v"), 30, "the disk takes writes again")
        self.assertEqual(node.stop(), 0)
        self.cluster.start()
        self.assertEqual(client_of(node).get("large"), old)

    def test_damage_to_the_log_is_noticed_when_rocksdb_is_reopened_after_a_failed_write(self):
        node, disk = self.start_with_shim(1, {SETTING: ("buffer-bytes", 0)})
        self.assertEqual(node.stop(), 0)
        self.cluster.start()
        self.write(node, 100)
        disk.turn("failing")
        self.assertFalse(sets(node, "refused", "v"))
        overwrite(largest(node, "data-rocksdb/*.log"), 1000, 100)
        disk.turn("sound")
        node.wait_for_log("is damaged or cut short", 30)

    def start_with_tables(self, size):
        node, disk = self.start_with_shim(size, {"ring-partitions": 16})
        wanted = self.write(node, 5000)
        self.wait_equal(node, wanted, 30)
        self.assertEqual(self.ctl("compact").returncode, 0)
        return node, disk, wanted

    def test_unreadable_bytes_of_a_table_are_repaired(self):
        node, disk, wanted = self.start_with_tables(3)
        table = largest(node, "data-rocksdb/*.sst")
        disk.make_unreadable(table, table.stat().st_size // 2, 300)
        self.ctl("repair")  # It ends, but may fail because the node restarts.
        wait_until(lambda: "is unreadable near byte" in node.log(), 30, "the node notices")
        self.wait_until_repaired(node, wanted)
        self.cluster.settle()
        for command in "repair", "backup":
            done = self.ctl(command)
            self.assertEqual(done.returncode, 0, done.stdout)

    def check_a_backup_starts_the_repair(self, pattern, large_values=0):
        node, disk, wanted = self.start_with_tables(3)
        wanted |= self.write(node, large_values, "large", 1_100_000) if large_values else {}
        self.wait_equal(node, wanted, 30)
        file = largest(node, pattern)
        disk.make_unreadable(file, file.stat().st_size // 2, 300)
        self.assertNotEqual(self.ctl("backup").returncode, 0)
        wait_until(lambda: "Damaged files" in node.log(), 60, "the node salvages its files")
        self.wait_until_repaired(node, wanted)
        self.cluster.settle()
        done = self.ctl("backup")
        self.assertEqual((done.returncode, "skipped" in done.stdout), (0, False), done.stdout)

    def test_a_backup_starts_the_repair_of_a_table(self):
        self.check_a_backup_starts_the_repair("data-rocksdb/*.sst")

    def test_a_backup_starts_the_repair_of_a_manifest(self):
        self.check_a_backup_starts_the_repair("data-rocksdb/MANIFEST-*")

    def test_a_backup_starts_the_repair_of_a_large_value(self):
        self.check_a_backup_starts_the_repair("data-rocksdb/large-values/*", large_values=1)

    def test_unreadable_bytes_of_a_write_log_are_repaired(self):
        node, disk = self.start_with_shim(3)
        wanted = self.write(node, 1000)
        self.wait_equal(node, wanted, 30)
        node.kill()
        disk.make_unreadable(logs_of(node)[-1], 50_000, 300)
        self.cluster.start()
        self.assertRegex(node.log(), "is unreadable near byte(.|\n)*Kept [1-9]")
        self.wait_until_repaired(node, wanted)

    def test_a_disk_that_is_unreachable_for_a_while_is_not_damaged(self):
        node, disk, wanted = self.start_with_tables(1)
        self.assertEqual(node.stop(), 0)
        self.cluster.start()
        disk.turn("unreachable")
        replies = in_batches(node, [("GET", key) for key in list(wanted)[:100]])
        self.assertTrue(any(isinstance(reply, redis.ResponseError) for reply in replies))
        self.assertNotEqual(self.ctl("repair").returncode, 0)
        disk.turn("sound")
        self.assert_values(node, wanted)
        self.assertNotIn("amaged", node.log())


if __name__ == "__main__":
    unittest.main()
