"""Runs a few rounds of tests/endure/crashes.py: kills, power failures and log corruption."""

import collections
import unittest
from unittest import mock

from endure.crashes import FAULTS_OF_ENGINE, play
from endure.ledger import String, ask
from endure.log_damage import logs_of
from harness.cluster import Cluster
from harness.disk import ShimmedDisk
from harness.wait import wait_until

SEED = 1
# This buffer is never flushed within a round, so a log remains to be corrupted.
LARGE_BUFFER = (64 << 20,)


def findings(rounds, fault, **options):
    tally = collections.Counter()
    return [finding for found in play(SEED, rounds, tally, [fault], **options) for finding in found], tally


class CrashRoundsTest(unittest.TestCase):
    def check(self, rounds, fault, **options):
        found, tally = findings(rounds, fault, **options)
        self.assertEqual(found, [])
        self.assertEqual(tally[fault], rounds)

    def test_kills(self):
        self.check(1, "kill-one")
        self.check(1, "kill-all")

    def test_power_failures(self):
        self.check(1, "power-one")
        self.check(2, "power-all")

    def test_losses_with_async_durability_are_detected(self):
        # Erasing the pages of a deleted hash syncs the log, which could leave nothing to lose.
        with mock.patch("endure.ledger.WholeHash", String):
            found, _ = findings(1, "power-all", durability="async", buffer_bytes=LARGE_BUFFER)
        self.assertIn("copies", [finding.guarantee for finding in found])

    def test_a_bit_flipped_within_a_log(self):
        self.check(1, "flip", buffer_bytes=LARGE_BUFFER)

    def test_zeros_in_the_head_of_a_log(self):
        self.check(1, "zero-head", buffer_bytes=LARGE_BUFFER)

    def test_zeros_in_the_last_records_of_a_log(self):
        self.check(1, "zero-end", buffer_bytes=LARGE_BUFFER)

    def test_a_truncated_log(self):
        self.check(1, "cut", buffer_bytes=LARGE_BUFFER)

    def test_damaged_files_with_each_engine(self):
        for engine in FAULTS_OF_ENGINE:
            with self.subTest(engine=engine):
                self.check(1, "files", engine=engine)

    def test_a_write_spanning_two_logs_survives_a_power_failure(self):
        """The elements of the hash fill the buffer, and its head goes into the next log."""
        fields = 40_000
        cluster = Cluster(1, {"workers": 1, "request-timeout-ms": 10000,
                              "storage-engine-setting": ("buffer-bytes", 4 << 20)})
        self.addCleanup(cluster.destroy)
        node, = cluster.nodes
        disk = ShimmedDisk(node)
        cluster.start()
        self.assertEqual(ask(node, ("HSET", "h", *(word for field in range(fields) for word in (field, "v" * 100)))),
                         [fields])
        node.kill()
        disk.lose_unsynced()
        cluster.start()
        self.assertEqual(ask(node, ("HLEN", "h")), [fields])

    def test_an_async_log_is_synced_when_its_buffer_is_flushed(self):
        """Without the sync, recovery could replay the start of the log over newer data in the
        engine.
        """
        cluster = Cluster(1, {"workers": 1, "durability": "async", "request-timeout-ms": 10000,
                              "storage-engine-setting": ("buffer-bytes", 4096)})
        self.addCleanup(cluster.destroy)
        node, = cluster.nodes
        disk = ShimmedDisk(node)
        cluster.start()
        for number in range(10):  # Each write fills the buffer, so the next starts a new log.
            ask(node, ("SET", number, "v" * 5000))
        log = logs_of(node)[-1]
        ask(node, ("SET", "next", "v"))
        wait_until(lambda: not log.exists(), 30, "it is handed over")
        self.assertTrue(disk.was_synced(log))

    def test_the_log_is_recovered_with_the_buffer_disabled(self):
        with Cluster(1, {"request-timeout-ms": 10000}) as cluster:
            node, = cluster.nodes
            for number, settings in enumerate((["--storage-engine-setting", "buffer-bytes", "0"], [])):
                ask(node, ("SET", number, "v"))
                node.kill()
                self.assertEqual(len(logs_of(node)), 1 if settings else 0)
                node.start(settings)
                node.wait_ready()
            self.assertEqual(ask(node, ("EXISTS", 0, 1)), [2])


if __name__ == "__main__":
    unittest.main()
