"""Tests that deleting keys rescues full disks, and that deleted keys cost nothing later."""

import concurrent.futures
import functools
import hashlib
import itertools
import os
import subprocess
import tempfile
import threading
import unittest

import redis
from harness.cluster import Cluster, ctl_program
from harness.disk import MIB, SmallDisk, may_mount
from harness.wait import wait_until

DIRECTIVES = {"durability": "group", "anti-entropy-interval-ms": 1000, "request-timeout-ms": 10000,
              "ring-partitions": 32}
FULL = "command not allowed when free disk space < 'disk-reserve'"


def value_of(key):
    """Returns an incompressible value. Every tenth is larger than a page."""
    return hashlib.shake_128(key.encode()).digest(20_000 if key.endswith("0") else 900)


def send(client, commands, raises=True):
    replies = []
    for begin in range(0, len(commands), 200):
        pipeline = client.pipeline(transaction=False)
        for command in commands[begin:begin + 200]:
            pipeline.execute_command(*command)
        replies += pipeline.execute(raise_on_error=raises)
    return replies


def used_mib(node):
    return int(subprocess.run(["du", "-sm", node.data], capture_output=True, check=False).stdout.split()[0])


def leave_free(node, mib):
    disk = os.statvfs(node.data)
    with open(node.data / "ballast", "wb") as file:
        os.posix_fallocate(file.fileno(), 0, disk.f_bavail * disk.f_frsize - mib * MIB)


class DiskSpaceTest(unittest.TestCase):
    def start(self, engine, disks_mib, **directives):
        """Starts a node for each size, where None stands for the machine's own disk."""
        if any(disks_mib) and not may_mount():
            self.skipTest("mounting a small file system takes root")
        self.cluster = Cluster(len(disks_mib), {**DIRECTIVES, **directives, "storage-engine": engine,
                                                "backup-dir": self.enterContext(tempfile.TemporaryDirectory())})
        self.addCleanup(self.cluster.destroy)
        for node, size in zip(self.cluster.nodes, disks_mib):
            if size:
                self.addCleanup(SmallDisk(node.data, size).unmount)
        self.cluster.start()
        self.clients = [redis.Redis(port=port, socket_timeout=60) for port in self.cluster.ports]
        self.names = itertools.count()
        return self.clients[0]

    def fill(self, keys_max=float("inf")):
        """Writes through all nodes until the disks are full, and returns the acknowledged keys."""
        written = []

        def write(client):
            counter = f"counter:{next(self.names)}"
            for count in itertools.count(1):
                keys = [f"key:{next(self.names)}" for _ in range(30)]
                replies = send(client, [("SET", key, value_of(key)) for key in keys] + [("INCR", counter)], False)
                written.extend(key for key, reply in zip(keys, replies) if reply is True)
                errors = [str(reply) for reply in replies if isinstance(reply, Exception)]
                self.assertEqual([error for error in errors if FULL not in error], [])
                if errors or len(written) >= keys_max:
                    return
                self.assertEqual(replies[-1], count)
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(write, self.clients * 2))
        return written

    def fill_for_good(self):
        written = []
        while self.statuses().count("ok") > 1:
            written += self.fill()
            self.ctl("compact")
        return written

    def run_ctl(self, command):
        return subprocess.run([ctl_program(), "-p", str(self.cluster.ports[0]), command], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120, check=False)

    def ctl(self, command, code=0):
        done = self.run_ctl(command)
        self.assertEqual(done.returncode != 0, code != 0, done.stdout)
        return " ".join(done.stdout.split())

    def statuses(self):
        return [client.info("persistence")["storage_status"] for client in self.clients]

    def wait_for_room(self):
        try:
            wait_until(lambda: set(self.statuses()) == {"ok"} and
                       all(send(client, [("SET", "k", "v")], False) == [True] for client in self.clients),
                       90, "all disks have room")
        except TimeoutError as error:
            for node in self.cluster.nodes:
                error.add_note(f"{node.name} uses {used_mib(node)} MB:\n{node.log()[-2500:]}")
            raise

    def check(self, keys):
        found = send(self.clients[-1], [("GET", key) for key in keys])
        self.assertEqual([key for key, value in zip(keys, found) if value != value_of(key)], [])

    def check_rescue(self, engine):
        client = self.start(engine, [96] * 3)
        written = self.fill_for_good()
        self.assertGreater(sum(map(len, map(value_of, written))), 48 * MIB)
        self.assertRegex(self.ctl("status", 1), "have run out of disk space, and commands that add data fail")
        for command in ("SET", "k", "v"), ("DPUT", "k", "", "v"), ("EVAL", "redis.call('incr', 'n')", 0):
            self.assertRaisesRegex(redis.ResponseError, FULL, client.execute_command, *command)
        self.cluster.kill()
        self.cluster.start()
        self.check(written)
        self.assertEqual(client.pipeline().delete(written.pop()).execute(), [1])
        deleted, kept = written[:len(written) // 2], written[len(written) // 2:]
        self.assertEqual(set(send(client, [("DEL", key) for key in deleted])), {1})
        self.wait_for_room()
        self.check(kept + self.fill())
        self.assertEqual(client.exists(*deleted[::10]), 0)
        client.flushall()
        wait_until(lambda: max(map(used_mib, self.cluster.nodes)) < 24, 60, "the flush frees the space")
        self.wait_for_room()
        self.assertEqual(self.cluster.stop(), [0] * 3)

    def test_deleting_rescues_three_full_disks(self):
        self.check_rescue("rocksdb")

    def test_deleting_rescues_three_full_disks_with_lmdb(self):
        self.check_rescue("lmdb")

    def test_expiry_rescues_a_single_node(self):
        client = self.start("rocksdb", [64])
        send(client, [("PEXPIRE", key, 500) for key in self.fill()])
        wait_until(lambda: used_mib(self.cluster.nodes[0]) < 24, 60, "expiry frees the space")
        self.wait_for_room()

    def test_scripts_cannot_use_up_the_reserve(self):
        client = self.start("rocksdb", [64])
        written = self.fill()
        script = "redis.call('del', KEYS[1]) redis.call('set', KEYS[1], ARGV[1])"
        with self.assertRaisesRegex(redis.ResponseError, "the disks are full"):
            for key in written:
                client.eval(script, 1, key, value_of(key + "0"))
        self.check([key])
        self.cluster.kill()
        self.cluster.start()
        wait_until(lambda: send(client, [("DEL", key)], False) == [1], 10, "the node returns")
        send(client, [("DEL", key) for key in written[::2]])
        self.wait_for_room()

    def test_deletions_that_rewrite_many_pages_may_use_the_whole_reserve(self):
        for engine in "rocksdb", "lmdb":
            with self.subTest(engine):
                client, node = self.start(engine, [64]), self.cluster.nodes[0]
                send(client, [("HSET", "hash", number, value_of(str(number))[:200]) for number in range(10_000)])
                send(client, [("XADD", "jobs", "1-1", "f", "v"), ("XGROUP", "CREATE", "jobs", "workers", 0)])
                self.ctl("compact")
                leave_free(node, 3)
                # The status is already "full" while the ballast grows, before half of the reserve is gone.
                read = [("XREADGROUP", "GROUP", "workers", "one", "STREAMS", "jobs", ">")]
                wait_until(lambda: FULL in str(send(client, read, False)[0]), 30, "the node notices")
                self.assertEqual(self.statuses(), ["full"])
                self.assertEqual(client.hdel("hash", *range(0, 10_000, 50)), 200)
                self.assertEqual(client.hlen("hash"), 9800)
                self.assertRaisesRegex(redis.ResponseError, FULL, client.xreadgroup, "workers", "one", {"jobs": ">"})
                self.assertEqual(client.delete("hash", "jobs"), 2)

    def test_a_larger_node_rescues_three_full_disks(self):
        self.start("rocksdb", [64] * 3)
        written = self.fill_for_good()
        self.cluster.add_node().start()
        self.wait_for_room()
        self.check(written)

    def test_one_full_disk_fails_no_write_and_recovers_by_deletions(self):
        client = self.start("rocksdb", [64, None, None])
        send(client, [("HSET", "large", number, value_of(str(number))) for number in range(12_000)])
        written = self.fill(14_000)
        self.assertGreaterEqual(len(written), 14_000)
        self.assertIn("stores only deletions", self.cluster.nodes[0].log())
        # The node's first compaction can free some space, until the hints have filled it again.
        message = "node-1 has run out of disk space, but all keys"
        status = wait_until(lambda: message in (done := self.run_ctl("status")).stdout and done,
                            30, "the status names the full node")
        self.assertNotEqual(status.returncode, 0)
        self.ctl("backup")
        wait_until(lambda: {one.dbsize() for one in self.clients} == {len(written) + 7}, 30, "DBSIZE skips the full node")
        send(client, [("DEL", key) for key in ["large", *written[:2000]]])
        self.wait_for_room()
        kept = written[2000::50]
        wait_until(lambda: [reply[1] for reply in send(client, [("DGET", key, "LOCAL") for key in kept])]
                   == [[value_of(key)] for key in kept], 60, "the node catches up")
        self.assertNotIn("rejecting writes", self.cluster.nodes[0].log())

    def test_a_node_that_returns_under_load_does_not_overrun_its_reserve(self):
        self.start("rocksdb", [56, None, None], workers=1)
        node = self.cluster.nodes[0]
        ballasts = [node.data / f"ballast-{number}" for number in range(2)]
        for ballast in ballasts:
            ballast.write_bytes(bytes(14 * MIB))

        def write():
            value = value_of("0")
            while not is_done.is_set():  # Without a pause, the leaders keep many entries in their logs.
                send(self.clients[1], [("SET", f"key:{next(self.names)}", value, "EX", 600) for _ in range(200)])

        def is_full(times):
            has_stopped = node.log().count("stores only deletions") >= times
            queued = self.clients[0].info("memory")["mem_storage_queue"]
            self.assertLess(queued, 16 * MIB, "the queued writes and their copies cannot fit on the disk")
            return has_stopped and queued < MIB
        is_done = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                for times in range(1, len(ballasts) + 2):
                    wait_until(functools.partial(is_full, times), 60, "the node runs out of room")
                    if ballasts:
                        ballasts.pop().unlink()
            finally:
                is_done.set()
            writer.result()
        self.clients[1].flushall()
        self.wait_for_room()
        self.assertNotIn("rejecting writes", node.log())

    def test_keys_that_a_full_node_has_missed_are_reaped(self):
        self.start("rocksdb", [48, None, None])
        send(self.clients[1], [("SET", f"key:{number}", value_of(f"{number}0")) for number in range(2500)])
        wait_until(lambda: "stores only deletions" in self.cluster.nodes[0].log(), 60, "the node runs out of room")
        # Erasing its logs and compacting can give the node room again, but never this much.
        self.clients[0].config_set("disk-reserve", "64mb")
        self.check_reaping_beside_a_full_node()

    def test_keys_are_reaped_while_other_files_fill_a_disk(self):
        self.start("rocksdb", [48, None, None])
        leave_free(self.cluster.nodes[0], 3)
        self.check_reaping_beside_a_full_node()

    def check_reaping_beside_a_full_node(self):
        client, log = self.clients[1], self.cluster.nodes[0].log

        def stores_only_deletions():
            text = log()
            return text.rfind("stores only deletions") > text.rfind("stores writes again")
        wait_until(stores_only_deletions, 60, "the node runs out of room")
        returns = log().count("stores writes again")
        send(client, [("SET", f"brief:{number}", value_of(f"{number}0"), "PX", 500) for number in range(2000)])
        for one in self.clients:
            one.config_set("tombstone-grace-ms", 2000)
        send(client, [(command, f"job:{number}", *value) for number in range(2000)
                      for command, *value in (("SET", "v"), ("DEL",))])
        wait_until(lambda: all(one.info("all")["reaped_keys"] >= 4000 for one in self.clients[1:]), 90,
                   "the expired keys and the tombstones are reaped")
        self.assertEqual(self.statuses(), ["full", "ok", "ok"])
        self.assertEqual(log().count("stores writes again"), returns, "the node was full all the time")

    def test_an_idle_node_returns_the_space_of_deleted_keys(self):
        for engine in "rocksdb", "lmdb":
            with self.subTest(engine):
                client, node = self.start(engine, [None]), self.cluster.nodes[0]
                lists = [f"large:{number}" for number in range(10)]
                send(client, [("RPUSH", lists[number % 10], value_of(f"{number}0")) for number in range(16_000)])
                written = self.fill(4000)
                self.assertGreater(used_mib(node), 300)
                client.delete(*lists)
                wait_until(lambda: used_mib(node) < 20, 30, "the space is returned")
                send(client, [("DEL", key) for key in written[100:]])  # This is too little for that.
                self.assertIn("Compacted node-1.", self.ctl("compact"))
                self.assertLess(used_mib(node), 4)
                self.check(written[:100])

    def test_a_compaction_does_not_fill_the_disk_with_copies_of_a_checkpoint(self):
        client = self.start("rocksdb", [64])
        self.fill(13_000)
        self.ctl("compact")
        client.save()
        self.assertIn("delete them or move them", self.ctl("compact", 1))

    def test_the_cost_of_a_scan_follows_the_live_keys(self):
        client = self.start("rocksdb", [None] * 3)
        live = {b"live:%d" % number for number in range(10)}
        client.mset(dict.fromkeys(live, "v"))
        for batch in range(600):
            jobs = {f"job:{batch}:{number}": "v" for number in range(500)}
            client.mset(jobs)
            client.delete(*jobs)
        before = client.info("all")["peer_frames_sent"]
        self.assertEqual(set(client.scan_iter()), live)
        self.assertLess(client.info("all")["peer_frames_sent"] - before, 1500)
        wait_until(lambda: all(one.info("versions")["tombstones"] < 1100 for one in self.clients), 60,
                   "the tombstones are reaped")
        self.assertEqual(set(client.keys()), live)


if __name__ == "__main__":
    unittest.main()
