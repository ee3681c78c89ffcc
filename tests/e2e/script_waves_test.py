"""Among busy readers, and nowhere else, scripts that write go in waves and the thread that syncs gives way."""

import json
import os
import subprocess
import tempfile
import unittest

import redis
from harness.cluster import ROOT, Cluster
from harness.process import Process
from harness.wait import wait_until

LOADGEN = ROOT / "build" / "release" / "kindred-loadgen"
TIMEOUT_S = 60


def gives_way(thread):
    try:
        return os.sched_getscheduler(thread) == os.SCHED_BATCH
    except ProcessLookupError:  # it has ended
        return False


class ScriptWavesTest(unittest.TestCase):
    def test_there_are_waves_among_busy_readers_alone(self):
        with Cluster(3, {"workers": 1, "durability": "group", "request-timeout-ms": 10000}) as cluster, \
                redis.Redis(port=cluster.ports[0]) as client, tempfile.TemporaryDirectory() as folder:
            load = [LOADGEN, "--ports", str(cluster.ports[0]), "--command"]

            def in_waves_after_scripts():
                sent = subprocess.run([*load, *"script --keys 1000 --rate 500 --seconds 0.5".split()],
                                      check=True, capture_output=True, timeout=TIMEOUT_S)
                self.assertEqual(json.loads(sent.stdout)["errors"], 0)
                return client.info("everything")["scripts_in_waves"]

            def gives_way_after_scripts():
                in_waves_after_scripts()
                threads = os.listdir(f"/proc/{cluster.nodes[0].pid}/task")
                return any(gives_way(int(thread)) for thread in threads)

            self.assertEqual(in_waves_after_scripts(), 0)
            readers = Process("readers", [*load, "get", "--pipeline", 4, "--seconds", 3 * TIMEOUT_S], folder)
            self.addCleanup(readers.kill)
            readers.start()
            wait_until(in_waves_after_scripts, TIMEOUT_S, "scripts go in waves")
            if os.sched_getscheduler(0) != os.SCHED_OTHER:
                self.skipTest("the server keeps the scheduling policy that these tests were started with")
            wait_until(gives_way_after_scripts, TIMEOUT_S, "the writer gives way")
            readers.kill()
            wait_until(lambda: not gives_way_after_scripts(), TIMEOUT_S, "the writer is as before")
