"""Tests errors and automatic recovery with full, read-only, failing and corrupt disks.
anti_entropy_test.py covers lost disks.
"""

import random
import threading
import time
import unittest

import redis
from harness.cluster import Cluster
from harness.disk import ShimmedDisk, SmallDisk, may_mount
from harness.known_collections import KnownCollections
from harness.wait import wait_until

GROUP = {"storage-engine": "rocksdb", "durability": "group", "anti-entropy-interval-ms": 500,
         "request-timeout-ms": 10000}
BATCH = 500


def client_of(node):
    return redis.Redis(port=node.port, socket_timeout=30, retry_on_timeout=False)


def info(node, section):
    return client_of(node).info(section)


def in_batches(node, commands):
    client, replies = client_of(node), []
    for begin in range(0, len(commands), BATCH):
        pipeline = client.pipeline(transaction=False)
        for command in commands[begin:begin + BATCH]:
            pipeline.execute_command(*command)
        replies += pipeline.execute(raise_on_error=False)
    return replies


def storage_status(node):
    return info(node, "persistence")["storage_status"]


def sets(node, key, value):
    try:
        return client_of(node).set(key, value)
    except redis.RedisError:
        return False


class DisksTest(unittest.TestCase):
    def make(self, size, directives=None):
        self.cluster = Cluster(size, {**GROUP, **(directives or {})})
        self.addCleanup(self.cluster.destroy)
        return self.cluster.nodes

    def assert_values(self, node, wanted):
        keys = list(wanted)
        found = in_batches(node, [("GET", key) for key in keys])
        wrong = [(key, value) for key, value in zip(keys, found) if value != wanted[key]]
        self.assertEqual(wrong[:3], [], f"{len(wrong)} of {len(keys)} at {node.name}")

    def wait_equal(self, node, wanted, timeout_s):
        """Waits until the node's local replicas hold the expected data."""
        keys = list(wanted)

        def is_equal():
            replies = in_batches(node, [("DGET", key, "LOCAL") for key in keys])
            return all(isinstance(reply, list) and reply[1] == [wanted[key]]
                       for key, reply in zip(keys, replies))
        wait_until(is_equal, timeout_s, f"{node.name} holds everything")

    def write_until(self, node, prefix, size, is_over):
        """Sends SETs to the node and returns the acknowledged writes and the errors."""
        client, acknowledged, errors = client_of(node), {}, []
        for number in range(4000):
            key, value = f"{prefix}-{number}", random.randbytes(size)
            try:
                client.set(key, value)
                acknowledged[key] = value
            except redis.ResponseError as error:
                errors.append(str(error))
            if is_over(errors, number):
                break
        return acknowledged, errors


class StorageErrorTest(DisksTest):
    @unittest.skipUnless(may_mount(), "mounting a small file system takes root")
    def test_a_full_disk_of_64_mib(self):
        nodes = self.make(3)
        disk = SmallDisk(nodes[2].data, 64)
        self.addCleanup(disk.unmount)
        self.cluster.start()
        disk.fill(leave_mib=6)
        reported = []

        def is_over(errors, number):
            if not reported and storage_status(nodes[2]) == "full":
                reported.append(number)
            return bool(reported) and number > reported[0] + 50
        acknowledged, errors = self.write_until(nodes[0], "a", 50_000, is_over)
        self.assertTrue(reported, "the disk was never full")
        self.assertEqual(errors, [], "two others keep the writes")
        more, errors = self.write_until(nodes[2], "b", 50_000, lambda _, number: number > 20)
        self.assertEqual(errors, [], "a node whose disk is full passes writes on")
        acknowledged.update(more)
        self.assert_values(nodes[2], acknowledged)
        with self.assertRaisesRegex(redis.ResponseError, "UNSAFE .*node-3 cannot write to its disk"):
            client_of(nodes[0]).execute_command("RING", "CANSTOP", "node-2")
        self.assertEqual(info(nodes[2], "kindred")["not_ready_reason"], "storage refuses writes")
        self.assertIn("Node node-3 has run out of disk space, but", str(client_of(nodes[0]).execute_command("RING", "REPORT")))
        disk.empty()
        wait_until(lambda: storage_status(nodes[2]) == "ok", 30, "the disk takes writes again")
        self.wait_equal(nodes[2], acknowledged, 30)
        self.assertEqual(self.cluster.stop(), [0, 0, 0])

    @unittest.skipUnless(may_mount(), "mounting a small file system takes root")
    def test_only_the_value_that_fits_no_disk_is_rejected(self):
        nodes = self.make(4)
        for node in nodes:
            self.addCleanup(SmallDisk(node.data, 64).unmount)
        self.cluster.start()
        for node in nodes:  # One of the nodes forwards the write.
            with self.assertRaisesRegex(redis.ResponseError, "no space left for a value this large.*'disk-reserve'"):
                client_of(node).set("k", b"v" * (80 << 20))
            self.assertTrue(sets(node, "small", "v"))
        self.assertIsNone(client_of(nodes[0]).get("k"))
        self.assertEqual([node for node in nodes if "is rejecting writes" in node.log()], [])
        self.assertTrue(sets(nodes[0], "k", b"v" * (8 << 20)))
        self.assertEqual(self.cluster.stop(), [0] * 4)

    def check_lone_node(self, state, text):
        """Checks a single node, which cannot forward writes."""
        node = self.make(1)[0]
        disk = ShimmedDisk(node)
        self.cluster.start()
        acknowledged, errors = self.write_until(node, "a", 100, lambda _, number: number > 100)
        self.assertEqual(errors, [])
        disk.turn(state)
        more, errors = self.write_until(node, "b", 100, lambda errors, _: len(errors) > 20)
        acknowledged.update(more)
        self.assertIn(text, errors[-1])
        self.assertTrue(errors[-1].startswith("MISCONF "), errors[-1])
        self.assert_values(node, acknowledged)
        disk.turn("sound")
        wait_until(lambda: storage_status(node) == "ok", 30, "the disk takes writes again")
        self.assert_values(node, acknowledged)
        more, errors = self.write_until(node, "c", 100, lambda _, number: number > 100)
        self.assertEqual(errors, [])
        acknowledged.update(more)
        node.kill()
        node.start()
        node.wait_ready()
        self.assert_values(node, acknowledged)

    def test_a_disk_that_turns_read_only(self):
        self.check_lone_node("read-only", "read-only")

    def test_a_disk_that_fails(self):
        self.check_lone_node("failing", "failed")

    def test_one_of_three_turns_read_only_under_load(self):
        nodes = self.make(3)
        disk = ShimmedDisk(nodes[2])
        self.cluster.start()
        results = [None] * 3

        def write(index):
            results[index] = self.write_until(nodes[index], f"n{index}", 100,
                                              lambda _, number: time.monotonic() > until)
        until = time.monotonic() + 4
        writers = [threading.Thread(target=write, args=(index,)) for index in range(3)]
        for writer in writers:
            writer.start()
        disk.turn("read-only")
        wait_until(lambda: storage_status(nodes[2]) == "read-only", 10, "the node notices")
        disk.turn("sound")
        wait_until(lambda: storage_status(nodes[2]) == "ok", 30, "the disk takes writes again")
        acknowledged = {}
        for writer in writers:
            writer.join()
        for written, errors in results:
            acknowledged.update(written)
            self.assertLess(len(errors), 10, errors[:3])
        for node in nodes:
            self.assert_values(node, acknowledged)
        self.wait_equal(nodes[2], acknowledged, 30)


    def test_lowering_durability_at_runtime_is_recorded(self):
        node, = self.make(1)
        disk = ShimmedDisk(node)
        self.cluster.start()

        def durability_now_and_after_a_crash():
            boot = (node.data / "boot").read_text()
            return info(node, "persistence")["storage_durability"], boot.split("durability ")[1].strip()
        self.assertEqual(durability_now_and_after_a_crash(), ("group", "group"))
        client_of(node).config_set("durability", "async")
        self.assertEqual(durability_now_and_after_a_crash(), ("async", "async"))
        client_of(node).config_set("durability", "group")
        self.assertEqual(durability_now_and_after_a_crash(), ("group", "async"))
        disk.turn("read-only")
        self.write_until(node, "a", 100, lambda errors, _: len(errors) > 5)
        disk.turn("sound")
        wait_until(lambda: "restarting the node" in node.log(), 30, "the node starts anew")
        node.wait_ready()
        wait_until(lambda: sets(node, "b", "1"), 30, "it takes writes again")
        self.assertEqual(node.stop(), 0)
        node.start()
        node.wait_ready()
        self.assertEqual(durability_now_and_after_a_crash(), ("group", "group"))


@unittest.skipUnless(may_mount(), "mounting a small file system takes root")
class StartTest(DisksTest):
    """Tests startup on a disk that rejects writes."""

    def make_with_disk(self, size, directives=None):
        """The last node's disk is a small one, and all nodes hold 2,000 keys."""
        nodes = self.make(size, directives)
        disk = SmallDisk(nodes[-1].data, 64)
        self.addCleanup(disk.unmount)
        self.cluster.start()
        wanted = {f"k{number}": random.randbytes(100) for number in range(2000)}
        self.assertEqual(set(in_batches(nodes[0], [("SET", *item) for item in wanted.items()])), {True})
        self.wait_equal(nodes[-1], wanted, 30)
        return nodes[-1], disk, wanted

    def check_serves_reads(self, node, wanted, status):
        node.start()
        node.wait_ready()
        self.assert_values(node, wanted)
        wait_until(lambda: storage_status(node) == status, 10, f"the node says that its disk is {status}")

    def check_one_of_three(self, stop, directives=None):
        node, disk, wanted = self.make_with_disk(3, directives)
        stop(node)
        disk.fill(leave_mib=0)
        self.check_serves_reads(node, wanted, "full")
        self.wait_equal(node, wanted, 10)
        more, errors = self.write_until(node, "more", 100, lambda _, number: number > 100)
        self.assertEqual(errors, [], "others take the writes")
        disk.empty()
        wait_until(lambda: storage_status(node) == "ok", 30, "the disk takes writes again")
        self.wait_equal(node, {**wanted, **more}, 30)
        node.kill()
        node.start()
        node.wait_ready()
        self.assertEqual(self.cluster.stop(), [0, 0, 0])

    def test_a_full_disk_after_a_clean_stop(self):
        self.check_one_of_three(lambda node: self.assertEqual(node.stop(), 0))

    def test_a_full_disk_after_a_kill_without_syncs(self):
        self.check_one_of_three(lambda node: node.kill(), {"durability": "async"})

    def test_a_lone_node_on_a_read_only_disk(self):
        node, disk, wanted = self.make_with_disk(1)
        self.assertEqual(node.stop(), 0)
        disk.turn_read_only(True)
        self.check_serves_reads(node, wanted, "read-only")
        with self.assertRaisesRegex(redis.ResponseError, "MISCONF .*read-only"):
            client_of(node).set("a", "1")
        self.assertEqual(node.stop(), 0, "there is nothing to write at its end")
        self.check_serves_reads(node, wanted, "read-only")
        disk.turn_read_only(False)
        wait_until(lambda: sets(node, "a", "1"), 30, "the disk takes writes again")
        node.kill()
        node.start()
        node.wait_ready()
        self.assert_values(node, {**wanted, "a": b"1"})


class SmallFilesTest(DisksTest):
    """Tests corruption of the metadata files. The unit tests cover every byte position."""

    def flip(self, path, place):
        content = bytearray(path.read_bytes())
        content[place * (len(content) - 1) // 3] ^= 1 << place
        path.write_bytes(content)

    def test_flipped_bytes(self):
        node, = self.make(1, {"salvage-only-copies": "yes"})
        self.cluster.start()
        wanted = {f"k{number}": random.randbytes(100) for number in range(200)}
        in_batches(node, [("SET", *item) for item in wanted.items()])
        for name in ("boot", "data-rocksdb/ENGINE", "node"):
            for place in (1, 2):
                with self.subTest(file=name, place=place):
                    self.assertEqual(node.stop(), 0)
                    path = node.data / name
                    sound = path.read_bytes()
                    self.flip(path, place)
                    node.start()
                    if name != "node":
                        node.wait_ready()
                        self.assert_values(node, wanted)
                        continue
                    self.assertEqual(node.wait_for_exit(), 1)
                    reported = [line for line in node.log().splitlines() if str(path) in line]
                    self.assertEqual(len(reported), 1, node.log())
                    self.assertIn("start with an empty one", reported[0])
                    path.write_bytes(sound)
                    node.start()
                    node.wait_ready()

    def test_truncated_script_and_function_files_are_reported_with_advice(self):
        node, = self.make(1)
        self.cluster.start()
        client_of(node).script_load("return 1")
        client_of(node).function_load("#!lua name=one\nredis.register_function('one', function() return 1 end)")
        paths = [node.data / name for name in ("scripts", "functions")]
        wait_until(lambda: all(path.exists() for path in paths), 20, "both are saved")
        for kept_bytes in (20, 0):
            self.assertEqual(node.stop(), 0)
            for path in paths:
                path.write_bytes(path.read_bytes()[:kept_bytes])
            self.cluster.start()
            for path in paths:
                with self.subTest(file=path.name, kept_bytes=kept_bytes):
                    self.assertRegex(node.log(), f"{path.name}' is (empty|damaged).*load the .* again")

    def test_a_lone_node_drops_damaged_files_only_on_request(self):
        node, = self.make(1)
        self.cluster.start()
        self.assertTrue(sets(node, "k", "v"))
        self.assertEqual(node.stop(), 0)
        (node.data / "data-rocksdb" / "CURRENT").write_bytes(b"damaged")
        node.start()
        self.assertNotEqual(node.wait_for_exit(), 0)
        self.assertIn("--salvage-only-copies yes", node.log())
        node.start(["--salvage-only-copies", "yes"])
        node.wait_ready()
        self.assertIn("keep them, as they are the only copy", node.log())
        self.assertNotIn("may be deleted", node.log())


class PowerLossTest(DisksTest):
    def write_and_lose_power(self, node_count, durability, writes, then=None):
        """Kills all nodes under load and discards unsynced data. Returns the acknowledged writes
        and the bytes discarded. `then` is the durability to set when the load starts.
        """
        nodes = self.make(node_count, {"durability": durability})
        disks = [ShimmedDisk(node) for node in nodes]
        self.cluster.start()
        for node in nodes if then else ():
            client_of(node).config_set("durability", then)
        acknowledged = {}

        def write(index):
            client = client_of(nodes[index % node_count])
            for number in range(1_000_000):
                key, value = f"w{index}-{number}", random.randbytes(100)
                try:
                    client.set(key, value)
                except redis.RedisError:
                    return
                acknowledged[key] = value
        writers = [threading.Thread(target=write, args=(index,)) for index in range(8)]
        for writer in writers:
            writer.start()
        wait_until(lambda: len(acknowledged) >= writes, 60, "enough writes")
        self.cluster.kill()
        for writer in writers:
            writer.join()
        lost = sum(disk.lose_unsynced() for disk in disks)
        self.cluster.start()
        return acknowledged, lost

    def test_group_durability_loses_nothing_acknowledged(self):
        acknowledged, _ = self.write_and_lose_power(3, "group", 3000)
        for node in self.cluster.nodes:
            self.assert_values(node, acknowledged)

    def test_group_durability_set_while_running_loses_nothing_acknowledged_since(self):
        acknowledged, _ = self.write_and_lose_power(1, "async", 1000, then="group")
        self.assert_values(self.cluster.nodes[0], acknowledged)

    def test_the_shim_does_lose_what_is_not_synced(self):
        acknowledged, lost = self.write_and_lose_power(1, "async", 3000)
        self.assertGreater(lost, 0)
        found = in_batches(self.cluster.nodes[0], [("GET", key) for key in acknowledged])
        self.assertGreater(found.count(None), 0)


class DamageTest(DisksTest):
    KEYS = 20_000

    def data_files(self, node, *patterns):
        folder = node.data / "data-rocksdb"
        return sorted(path for pattern in patterns for path in folder.glob(pattern))

    def damage_and_restart(self, node, files, flips, share=1):
        """Flips a bit within the leading fraction `share` of a file and restarts the node."""
        self.assertEqual(node.stop(), 0)
        for path in random.choices(files(), k=flips):
            content = bytearray(path.read_bytes())
            content[random.randrange(int(share * len(content)))] ^= 1 << random.randrange(8)
            path.write_bytes(content)
        node.start()
        node.wait_ready()
        wait_until(lambda: self.has_read_all(node), 60, "all that it holds has been read")

    def has_read_all(self, node):
        """Returns whether the node has checked all its data. After a clean stop this takes a while,
        and corruption causes a restart.
        """
        try:
            figures = info(node, "antientropy")
            is_serving = info(node, "persistence")["loading"] == 0
            return is_serving and figures["copies_restored"] == figures["copies_checked"]
        except redis.RedisError:
            return False

    def test_bytes_flipped_in_the_files_of_a_stopped_node(self):
        nodes = self.make(3, {"storage-engine-setting": ("write-buffer-bytes", "262144")})
        self.cluster.start()
        collections = KnownCollections(nodes[0])
        collections.change(nodes[0])
        wanted = {f"k{number}": random.randbytes(200) for number in range(self.KEYS)}
        self.assertEqual(set(in_batches(nodes[0], [("SET", *item) for item in wanted.items()])),
                         {True})
        victim = nodes[1]
        # Corrupt the records. Damage to the filter and padding after them would lose no data.
        self.damage_and_restart(
            victim, lambda: [max(self.data_files(victim, "*.sst"), key=lambda path: path.stat().st_size)],
            flips=1, share=0.5)
        self.assertRegex(victim.log(), "Kept [1-9][0-9]* records")
        self.check_healed(victim, wanted)
        self.damage_and_restart(
            victim, lambda: self.data_files(victim, "*.sst", "*.log", "MANIFEST-*"), flips=20)
        collections.wait_for_replicas([victim])
        collections.assert_read_through(victim)
        self.check_healed(victim, wanted)

    def test_damage_to_the_first_block_of_a_table_file_is_detected(self):
        """The iterators of RocksDB before 8.5.3 skip such a file without an error."""
        nodes = self.make(3, {"storage-engine-setting": ("write-buffer-bytes", "262144")})
        self.cluster.start()
        # The defect needs a scan that crosses from one file into the next, so all keys share one partition.
        wanted = {f"{{tag}}{number}": random.randbytes(200) for number in range(self.KEYS)}
        self.assertEqual(set(in_batches(nodes[0], [("SET", *item) for item in wanted.items()])), {True})
        victim = nodes[1]
        self.damage_and_restart(victim, lambda: sorted(self.data_files(victim, "*.sst"))[5:6], flips=1, share=0.001)
        self.assertRegex(victim.log(), "Kept [1-9][0-9]* records")
        self.check_healed(victim, wanted)

    def test_log_corruption_is_not_mistaken_for_the_end_of_the_log(self):
        nodes = self.make(3, {"anti-entropy-interval-ms": 0})
        self.cluster.start()
        wanted = {f"k{number}": random.randbytes(200) for number in range(1000)}
        in_batches(nodes[0], [("SET", *item) for item in wanted.items()])
        victim = nodes[1]
        self.assertEqual(victim.stop(), 0)
        log = max(self.data_files(victim, "*.log"), key=lambda path: path.stat().st_size)
        content = bytearray(log.read_bytes())
        content[len(content) // 2] ^= 1
        log.write_bytes(content)
        victim.start()
        victim.wait_ready()
        self.assertIn("Damaged files", victim.log())
        self.assertIn("may be deleted once this node's replicas are bootstrapped", victim.log())
        self.wait_equal(victim, wanted, 60)

    def test_a_replica_that_lost_a_record_bootstraps_despite_a_stale_node_record(self):
        """As after a crash between the two writes. LMDB has no checksums, so only the record is damaged."""
        *others, victim = self.make(3, {"storage-engine": "lmdb"})
        self.cluster.start()
        self.cluster.settle()
        wanted = {"k": b"the value that rots"}
        client_of(victim).execute_command("DPUT", "k", "", wanted["k"])  # The log would hold a second copy of a SET.
        for node in self.cluster.nodes:
            self.wait_equal(node, wanted, 30)
        for node in [victim, *others]:
            self.assertEqual(node.stop(), 0)
        stale_node_record = (victim.data / "node").read_bytes()
        data = victim.data / "data-lmdb" / "data.mdb"
        data.write_bytes(data.read_bytes().replace(b"that rots", b"that rats"))
        victim.start()
        victim.wait_ready()
        wait_until(lambda: info(victim, "integrity")["quarantined_records"] == 1, 60, "the damage is found")
        self.assertEqual(victim.stop(), 0)
        (victim.data / "node").write_bytes(stale_node_record)
        victim.start()
        victim.wait_ready()
        self.assertEqual(info(victim, "everything")["filling_copies"], 1)
        for node in others:
            node.start()
        self.wait_equal(victim, wanted, 60)
        wait_until(lambda: info(victim, "everything")["filling_copies"] == 0, 60, "its replica is bootstrapped")

    def test_corrupt_collections_are_restored(self):
        *others, victim = self.make(3, {"storage-engine": "lmdb"})
        self.cluster.start()
        collections = KnownCollections(victim)
        collections.change(victim)
        collections.wait_for_replicas(self.cluster.nodes)
        self.assertEqual(victim.stop(), 0)
        data = victim.data / "data-lmdb" / "data.mdb"
        data.write_bytes(data.read_bytes().replace(b"old:4", b"rot:4"))
        self.cluster.start()
        client_of(others[0]).execute_command("RING", "REPAIR")
        wait_until(lambda: info(victim, "integrity")["damage_repairs"] >= len(collections.keys), 60,
                   "the damage is repaired")
        collections.wait_for_replicas([victim])
        wait_until(lambda: info(victim, "everything")["filling_copies"] == 0, 60, "its replicas are bootstrapped")
        others[0].kill()
        collections.assert_read_through(victim)

    def check_healed(self, victim, wanted):
        for node in self.cluster.nodes:
            self.assert_values(node, wanted)
        self.wait_equal(victim, wanted, 120)
        self.assertGreater(info(victim, "integrity")["checksum_failures_disk"], 0)


class ScrubTest(DisksTest):
    """LMDB has no checksums of its own, so changing a value in its file damages one record or page."""
    FIELDS = {b"f%d" % number: b"value-%04d" % number for number in range(5000)}

    def start(self, size, directives=None):
        nodes = self.make(size, {"storage-engine": "lmdb", "ring-partitions": 16, **(directives or {})})
        self.cluster.start()
        client_of(nodes[0]).hset("h", mapping=self.FIELDS)
        return nodes

    def repair(self, node):
        """Returns the numbers of repaired and of damaged keys."""
        rows = [dict(zip(row[::2], row[1::2])) for row in client_of(node).execute_command("RING", "REPAIR")]
        return tuple(sum(row[name] for row in rows) for name in (b"keys_repaired", b"keys_damaged"))

    def rot(self, *texts_by_node):
        self.repair(self.cluster.nodes[0])
        for node in self.cluster.nodes:
            self.assertEqual(node.stop(), 0)
        for node, texts in zip(self.cluster.nodes, texts_by_node):
            data = node.data / "data-lmdb" / "data.mdb"
            content = data.read_bytes()
            for text in texts:
                self.assertTrue(text in content, text)
                content = content.replace(text, text.upper())
            data.write_bytes(content)
        self.cluster.start()

    def trim_log(self, node):
        """Makes the partition's log drop the entries that hold the values, which rot() would damage too."""
        for _ in range(3):
            client_of(node).incr("{h}n")
            self.repair(node)

    def test_a_different_page_on_each_replica_and_then_one_that_nobody_reads(self):
        nodes = self.start(3)
        self.trim_log(nodes[0])
        self.rot([b"value-0100"], [b"value-2500"], [b"value-4900"])
        for node in nodes:
            self.assertEqual(client_of(node).hgetall("h"), self.FIELDS)
        self.rot([], [b"value-3000"], [])
        self.assertEqual(self.repair(nodes[0]), (1, 0))
        self.assertEqual(info(nodes[1], "integrity")["damaged_pages"], 1)
        self.assertEqual(self.repair(nodes[1]), (0, 0))

    def test_data_without_a_good_copy_is_an_error_until_it_is_overwritten(self):
        for size in (1, 3):
            with self.subTest(nodes=size):
                nodes = self.start(size)
                client = client_of(nodes[0])
                client.mset({"{h}a": "first plain value", "{h}b": "second plain value"})
                client.append("{h}split", b"x" * 20_000 + b"middle of the string" + b"x" * 20_000)
                self.trim_log(nodes[0])
                self.rot(*[[b"value-2500", b"plain value", b"middle of the string"]] * size)
                self.assertEqual(self.repair(nodes[0])[1], 4 * size)
                for command in ("HGETALL h", "HSET h f2500 v", "GET {h}a", "MGET {h}a", "APPEND {h}b x",
                                "GET {h}split"):
                    with self.assertRaisesRegex(redis.ResponseError, "^DAMAGED .* SET", msg=command):
                        client.execute_command(*command.split())
                self.assertEqual(client.hget("h", "f1"), self.FIELDS[b"f1"])
                self.assertEqual(len(client.keys()), 5)
                self.assertIn("data-lost", str(client.execute_command("RING", "REPORT")))
                self.assertTrue(client.set("{h}a", "new"))
                self.assertEqual(client.delete("h", "{h}b", "{h}split"), 3)
                self.assertEqual(client.mget("{h}a", "{h}b", "h"), [b"new", None, None])
                self.assertEqual(self.repair(nodes[0])[1], 0)

    def test_the_scrubber_finds_a_value_file_and_a_cached_block_that_rot_while_the_node_runs(self):
        victim = self.start(3, {"storage-engine": "rocksdb", "storage-engine-setting": ("buffer-bytes", "0")})[1]
        value = random.randbytes(1_100_000)
        client_of(victim).set("large", value)
        self.assertEqual(victim.stop(), 0)
        self.cluster.start()

        def flip(pattern):
            path = max((victim.data / "data-rocksdb").glob(pattern), key=lambda one: one.stat().st_size)
            with path.open("r+b") as file:
                file.seek(path.stat().st_size // 3)
                byte = file.read(1)[0]
                file.seek(-1, 1)
                file.write(bytes([byte ^ 1]))
        flip("large-values/*")
        client_of(victim).config_set("scrub-period-ms", 500)
        wait_until(lambda: info(victim, "integrity")["damage_repairs"] == 1, 60, "the value is repaired")
        self.wait_equal(victim, {"large": value}, 60)
        client_of(victim).config_set("scrub-period-ms", 0)
        self.assertEqual(client_of(victim).hgetall("h"), self.FIELDS)
        flip("*.sst")
        client_of(victim).config_set("scrub-period-ms", 500)
        wait_until(lambda: "Kept " in victim.log(), 60, "the files are salvaged")
        self.cluster.settle()
        self.assertEqual(self.repair(victim)[1], 0)
        self.assertEqual(client_of(victim).hgetall("h"), self.FIELDS)


if __name__ == "__main__":
    unittest.main()
