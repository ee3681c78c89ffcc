"""Tests that anti-entropy reconciles replicas without hints or read repair."""

import shutil
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.known_collections import HUGE, LARGE, SMALL, KnownCollections
from harness.wait import wait_until

NODES = 3
KEYS = 10_000
BATCH = 500
NEVER = 0
# A sloppy SET bypasses the log, hints are disabled and nothing is read, so only anti-entropy can repair the replicas.
DIRECTIVES = {"storage-engine": "rocksdb", "durability": "async", "sloppy-quorum": "yes", "hint-store-max": 0}


def info(node, section):
    lines = redis_cli(node.port, "INFO", section).splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


class AntiEntropyTest(unittest.TestCase):
    def start(self, interval_ms, directives=None):
        self.cluster = Cluster(NODES, {**DIRECTIVES, "anti-entropy-interval-ms": interval_ms,
                                       **(directives or {})})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()

    def in_batches(self, node, commands):
        client = redis.Redis(port=node.port, socket_timeout=60)
        replies = []
        for begin in range(0, len(commands), BATCH):
            pipeline = client.pipeline(transaction=False)
            for command in commands[begin:begin + BATCH]:
                pipeline.execute_command(*command)
            replies += pipeline.execute(raise_on_error=True)
        return replies

    def write(self, node, value, keys):
        """Sends one SET at a time. A pipeline would elect leaders, which also repair their followers."""
        client = redis.Redis(port=node.port, socket_timeout=60)
        for key in keys:
            client.set(key, value)

    def count_held(self, node, value, keys):
        """Returns how many of the keys have this value in the node's local replicas."""
        replies = self.in_batches(node, [("DGET", key, "LOCAL") for key in keys])
        return sum(reply[1] == [value] for reply in replies)

    def sees(self, node, up):
        return f"members_up:{up}" in redis_cli(node.port, "INFO", "kindred").splitlines()

    def repair(self, node, *partition):
        reply = redis.Redis(port=node.port).execute_command("RING", "REPAIR", *partition)
        rows = [dict(zip(row[::2], row[1::2])) for row in reply]
        self.assertEqual({row[b"result"] for row in rows}, {b"complete"})
        return rows

    def repaired(self):
        return [int(info(node, "antientropy")["keys_repaired"]) for node in self.cluster.nodes]

    def exchanges(self):
        return [int(info(node, "antientropy")["exchanges"]) for node in self.cluster.nodes]

    def assert_nothing_else_repaired(self):
        for node in self.cluster.nodes:
            figures = info(node, "replication")
            self.assertEqual(figures["read_repairs"], "0")
            self.assertEqual(figures["hints_delivered"], "0")

    def assert_quiet(self, cycles):
        """Asserts that full anti-entropy cycles on an idle cluster find nothing to repair."""
        before = self.repaired()
        # One replica of each pair starts the exchange.
        begun_by_each = self.partition_count() * (NODES - 1) // 2
        for _ in range(cycles):
            begun = self.exchanges()
            wait_until(lambda: all(now >= then + begun_by_each
                                   for now, then in zip(self.exchanges(), begun)), 30, "a cycle")
        self.assertEqual(self.repaired(), before)

    def counts(self, node):
        figures = info(node, "antientropy")
        return [int(figures[name]) for name in ("exchanges", "keys_compared", "keys_repaired",
                                                "bytes")]

    def assert_counted(self, node, before, rows):
        """Asserts that the INFO counters match the result of RING REPAIR."""
        reported = [sum(row[name] for row in rows)
                    for name in (b"exchanges", b"keys_compared", b"keys_repaired", b"bytes")]
        self.assertEqual([now - then for now, then in zip(self.counts(node), before)], reported)

    def partition_count(self):
        return len(redis.Redis(port=self.cluster.ports[0]).execute_command("RING", "OWNERS"))

    def write_while_it_is_down(self, absent, present, keys, collections=None):
        """Writes keys while the node is down, without leaving hints."""
        absent.kill()
        wait_until(lambda: all(self.sees(node, NODES - 1) for node in present), 30,
                   "the others take it for down")
        self.write(present[0], b"new", keys)
        if collections:
            collections.change(present[0])
        absent.start()
        absent.wait_ready()
        self.cluster.settle()

    def test_periodic_anti_entropy_delivers_missed_writes(self):
        self.start(interval_ms=500)
        *present, absent = self.cluster.nodes
        keys = [f"key:{number}" for number in range(KEYS)]
        collections = KnownCollections(absent)
        collections.wait_for_replicas(self.cluster.nodes)
        self.write_while_it_is_down(absent, present, keys, collections)
        wait_until(lambda: self.count_held(absent, b"new", keys) == KEYS, 60, "all is there")
        collections.wait_for_replicas([absent])
        self.assertGreaterEqual(sum(self.repaired()), KEYS)
        self.assert_nothing_else_repaired()
        self.assert_quiet(cycles=2)

    def test_ring_repair_syncs_both_directions_and_reports_differences(self):
        self.start(interval_ms=NEVER)
        *present, absent = self.cluster.nodes
        keys = [f"key:{number}" for number in range(KEYS)]
        self.write(present[0], b"old", keys)
        # Writes wait for only two replicas, so let the third catch up before stopping it.
        wait_until(lambda: self.count_held(absent, b"old", keys) == KEYS, 30, "every copy is there")
        self.write_while_it_is_down(absent, present, keys[:KEYS // 2])
        self.assertEqual(self.count_held(absent, b"new", keys), 0)

        one, = self.repair(absent, 5)
        self.assertEqual(one[b"partition"], 5)
        self.assertEqual(one[b"exchanges"], NODES - 1)
        self.assertGreater(one[b"keys_repaired"], 0)
        self.assertGreaterEqual(one[b"keys_compared"], one[b"keys_repaired"])
        self.assertGreater(one[b"bytes"], 0)
        self.assertEqual(self.count_held(absent, b"new", keys), one[b"keys_repaired"])
        before = self.counts(present[1])
        rest = self.repair(present[1])  # Run the repair on an up-to-date node.
        self.assert_counted(present[1], before, rest)
        moved = info(present[1], "background")
        self.assertGreaterEqual(int(moved["background_bytes_anti_entropy"]),
                                sum(row[b"bytes"] for row in rest))
        self.assertEqual(len(rest), self.partition_count())
        self.assertEqual(sum(row[b"keys_repaired"] for row in rest) + one[b"keys_repaired"],
                         KEYS // 2)
        self.assertEqual(self.count_held(absent, b"new", keys[:KEYS // 2]), KEYS // 2)
        self.assertEqual(self.count_held(absent, b"old", keys), KEYS // 2)
        for node in self.cluster.nodes:
            before = self.counts(node)
            again = self.repair(node)
            self.assert_counted(node, before, again)
            self.assertEqual(sum(row[b"keys_compared"] for row in again), 0)
        self.assert_nothing_else_repaired()

    def test_externally_deleted_records_are_restored(self):
        self.start(interval_ms=NEVER)
        *present, victim = self.cluster.nodes
        keys = [f"key:{number}" for number in range(2000)]
        self.write(present[0], b"v", keys[:1000])
        wait_until(lambda: self.count_held(victim, b"v", keys[:1000]) == 1000, 30, "it has the first ones")
        self.assertEqual(victim.stop(), 0)
        earlier = victim.data.with_name("earlier")
        shutil.copytree(victim.data, earlier)
        victim.start()
        victim.wait_ready()
        self.cluster.settle()
        self.write(present[0], b"v", keys[1000:])
        wait_until(lambda: self.count_held(victim, b"v", keys) == len(keys), 30, "it has all")
        self.assertEqual(victim.stop(), 0)
        shutil.rmtree(victim.data)
        earlier.rename(victim.data)
        victim.start()
        victim.wait_ready()
        self.cluster.settle()
        self.assertEqual(self.count_held(victim, b"v", keys), 1000)
        found = self.repair(victim)
        self.assertEqual(sum(row[b"keys_repaired"] for row in found), 1000)
        self.assertEqual(self.count_held(victim, b"v", keys), len(keys))

    def test_deletes_and_expiries_leave_nothing_to_repair(self):
        self.start(interval_ms=500)
        keys = [f"key:{number}" for number in range(2000)]
        self.write(self.cluster.nodes[0], b"v", keys)
        self.in_batches(self.cluster.nodes[1], [("DEL", key) for key in keys[:500]])
        self.in_batches(self.cluster.nodes[2], [("PEXPIRE", key, 400) for key in keys[500:1500]])
        wait_until(lambda: self.count_held(self.cluster.nodes[0], b"v", keys) == 500, 30,
                   "they have expired")
        self.assert_quiet(cycles=1)  # Let exchanges that overlapped the last write finish.
        compared = [self.counts(node)[1] for node in self.cluster.nodes]
        self.assert_quiet(cycles=2)
        self.assertEqual([self.counts(node)[1] for node in self.cluster.nodes], compared)
        self.assert_nothing_else_repaired()

    def test_background_work_yields_to_requests_and_resumes(self):
        self.start(interval_ms=100, directives={"background-p99-target-us": 1, "workers": 1})
        node = self.cluster.nodes[0]
        keys = [f"key:{number}" for number in range(BATCH)]

        def background(name):
            return int(info(node, "background")[f"background_{name}"])

        def rate_under_load():
            self.write(node, b"v", keys)
            return background("rate")

        floor = 1 << 20
        wait_until(lambda: rate_under_load() == floor, 30, "no request is as fast as that")
        self.assertGreater(background("slowdowns"), 0)
        self.assertGreater(background("p99_us"), background("p99_target_us"))
        self.assertGreater(background("bytes_anti_entropy"), 0)
        redis_cli(node.port, "CONFIG", "SET", "background-p99-target-us", 3_600_000_000)
        wait_until(lambda: rate_under_load() == background("rate_max"), 30, "any is now")
        self.assertGreater(background("speedups"), 0)

    def test_a_wiped_node_bootstraps_automatically(self):
        self.start(interval_ms=500)
        *present, wiped = self.cluster.nodes
        keys = [f"key:{number}" for number in range(KEYS)]
        self.write(present[0], b"v", keys)
        collections = KnownCollections(present[0], (SMALL, LARGE, HUGE))
        collections.change(present[1])
        collections.wait_for_replicas(present)
        wiped.kill()
        shutil.rmtree(wiped.data)
        wiped.data.mkdir()
        wiped.start()
        wiped.wait_ready()
        self.cluster.settle()
        wait_until(lambda: redis_cli(wiped.port, "RING", "TRANSFERS") == "", 60,
                   "all its replicas are bootstrapped")
        self.assertEqual(self.count_held(wiped, b"v", keys), KEYS)
        self.assertEqual(collections.held_by(wiped), collections.keys)
        self.assert_nothing_else_repaired()
        self.assert_quiet(cycles=2)
        collections.assert_read_through(wiped)


if __name__ == "__main__":
    unittest.main()
