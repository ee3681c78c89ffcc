"""A machine's wall clock is wrong, or is set while its node runs."""

import contextlib
import glob
import pathlib
import tempfile
import time
import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_until

HOUR_S = 3600


class ClocksTest(unittest.TestCase):
    def start(self, nodes, ahead_s):
        folder = tempfile.TemporaryDirectory(prefix="kindred-clock-")
        self.addCleanup(folder.cleanup)
        self.setting = pathlib.Path(folder.name) / "offset"
        self.set_clock(ahead_s)
        self.cluster = Cluster(nodes, {"storage-engine": "memory"})
        self.addCleanup(self.cluster.destroy)
        [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        # libfaketime and jemalloc call each other at startup and deadlock, so use the system allocator here.
        self.cluster.nodes[0].command[:0] = ["env", f"LD_PRELOAD={library}:libc.so.6:libstdc++.so.6", "FAKETIME_NO_CACHE=1",
                                             "MALLOC_CONF=background_thread:false",
                                             "FAKETIME_DONT_FAKE_MONOTONIC=1",
                                             f"FAKETIME_TIMESTAMP_FILE={self.setting}"]
        self.cluster.start()
        self.clients = [redis.Redis(port=port) for port in self.cluster.ports]

    def set_clock(self, ahead_s):
        """Sets the first node's wall clock."""
        temporary = self.setting.with_suffix(".new")
        temporary.write_text(f"{ahead_s:+d}\n")
        temporary.replace(self.setting)

    def test_a_lock_keeps_its_ttl_when_two_clocks_disagree(self):
        self.start(2, ahead_s=2)
        fast, slow = self.clients
        wait_until(lambda: all(client.info("kindred")["clock_error_ms"] > 1500 for client in self.clients), 30,
                   "both have measured it")
        locks = [f"lock:{number}" for number in range(10)]  # Each node serves some of these keys.
        began = time.monotonic()
        taken = [lock for lock in locks if slow.set(lock, "mine", nx=True, px=3000)]
        self.assertEqual(taken, locks)
        wait_until(lambda: any(fast.set(lock, "yours", nx=True) for lock in locks), 30, "one is free")
        self.assertGreater(time.monotonic() - began, 3)
        self.assertIn("clocks disagree", self.cluster.nodes[0].log())

    def test_ttls_are_correct_after_starting_with_a_wrong_clock(self):
        self.start(3, ahead_s=0)
        node, keys = self.cluster.nodes[0], [f"key:{number}" for number in range(30)]

        def sets_all():
            """Sends requests continuously for a while, to reach the node as soon as it starts
            serving.
            """
            for _ in range(100):
                with contextlib.suppress(redis.RedisError):
                    pipeline = redis.Redis(port=node.port).pipeline(transaction=False)
                    for key in keys:  # Each node serves some of these keys.
                        pipeline.set(key, "v", ex=600)
                    return pipeline.execute()
            return False

        for ahead_s in (HOUR_S, -HOUR_S):
            self.assertEqual(node.stop(), 0)
            self.set_clock(ahead_s)
            node.start()
            wait_until(sets_all, 30, "it takes writes")
            for key in keys:
                self.assertAlmostEqual(self.clients[1].ttl(key), 600, delta=60)
            self.cluster.settle()

    def test_clock_changes_do_not_affect_locks_or_ttls(self):
        self.start(3, ahead_s=0)
        first = self.clients[0]
        locks = [f"lock:{number}" for number in range(30)]  # Each node serves some of these keys.
        for lock in locks:
            self.assertTrue(self.clients[1].set(lock, "mine", nx=True, ex=600))

        for ahead_s in (HOUR_S, -HOUR_S, 0):
            self.set_clock(ahead_s)

            def has_noticed():
                self.assertEqual([lock for lock in locks if first.set(lock, "yours", nx=True, ex=600)], [])
                self.assertAlmostEqual(first.time()[0], time.time(), delta=30)
                return abs(first.info("kindred")["clock_offset_ms"] + ahead_s * 1000) < 1000

            wait_until(has_noticed, 30, "the node has noticed that its clock was set")
        self.assertEqual(first.mget(locks), [b"mine"] * len(locks))
        self.assertIn("ms off the cluster's time", self.cluster.nodes[0].log())


if __name__ == "__main__":
    unittest.main()
