"""node-redis keeps 10,000 keys in its own cache, while they are written at other nodes and links
between the nodes are cut and healed. A value's age counts from when the next one was acknowledged."""

import os
import pathlib
import subprocess
import time

from chaos.firewall import Firewall
from chaos.nodes import Nodes
from harness.packages import succeeds
from harness.wait import wait_for_time, wait_until
from program_case import TIMEOUT_S, ProgramCase

AGE_MAX_S = 2  # During a network partition, the failure detection time is added to this limit.
# A network partition outlasts the age limit by this much, so stale values can be detected.
BEYOND_THE_BOUND_S = 2


class ClientCacheTest(ProgramCase):
    def start_cache(self, urls):
        self.cache = self.start_app("client_cache.js", *urls)
        self.reports_seen = 0
        self.wait_until_warm()

    def wait_for_more(self, word, count):
        goal = len(self.cache.reported(word)) + count
        with self.logs_on_timeout(self.cache):
            wait_until(lambda: len(self.cache.reported(word)) >= goal or not self.cache.alive(),
                       TIMEOUT_S, f"the cache says '{word}'")
        self.assertTrue(self.cache.alive(), self.cache.log()[-3000:])

    def wait_until_warm(self):
        self.wait_for_more("warm", 2)

    def assert_ages(self, phase, bound_s):
        """Checks the age of the values served since the last call."""
        ages_ms = self.cache.reported("oldest_ms")[self.reports_seen:]
        hits = sum(self.cache.reported("hits")[self.reports_seen:])
        self.reports_seen += len(ages_ms)
        print(f"{phase}: {hits} hits, the oldest value {max(ages_ms)} ms, "
              f"allowed {bound_s * 1000:.0f} ms", flush=True)
        with self.subTest(phase):
            self.assertGreater(hits, 0)
            self.assertLessEqual(max(ages_ms), bound_s * 1000)

    def test_client_cache_follows_writers_at_other_nodes(self):
        self.need_npm()
        self.start_cache(self.start_nodes())
        self.wait_for_more("written", 20)
        self.assert_ages("no cut", AGE_MAX_S)

    def test_current_redis_py_caches(self):
        if self.on_redis or "KINDRED_REDIS_PY" not in os.environ:
            self.skipTest("needs Kindred, and in KINDRED_REDIS_PY a Python with redis-py 5.1 or later")
        app = pathlib.Path(__file__).parent / "apps" / "redis_py_cache.py"
        subprocess.run([os.environ["KINDRED_REDIS_PY"], app, *self.start_nodes()], check=True, timeout=TIMEOUT_S)

    def test_client_cache_during_network_partitions(self):
        self.need_npm()
        if self.on_redis:
            self.skipTest("one redis-server has no links to cut")
        if not succeeds("nft", "list", "tables"):
            self.skipTest("network partitions need nftables, and root")
        nodes = self.enterContext(Nodes(3, {"workers": 2}))
        reader, second, third = nodes.all.values()
        firewall = self.enterContext(Firewall(f"kindred_programs_{os.getpid()}", reader.peer_port))
        self.start_cache([f"redis://{host}:{port}" for host, port in nodes.addresses()])
        bound_s = None
        for phase, others in (("cut from both", (second, third)), ("cut from one", (second,))):
            for other in others:
                firewall.drop(other.host, reader.host)
                firewall.drop(reader.host, other.host)
            began = time.time()
            if bound_s is None:
                wait_until(lambda: reader.kindred()["members_up"] == 1, 30, "the network partition is detected")
                bound_s = AGE_MAX_S + time.time() - began
            self.wait_for_more("written", 2)
            wait_for_time(time.time() + bound_s + BEYOND_THE_BOUND_S)
            firewall.heal()
            nodes.settle(3, TIMEOUT_S)
            self.wait_until_warm()
            self.assert_ages(phase, bound_s)
        self.wait_for_more("written", 12)
        self.assert_ages("healed", AGE_MAX_S)
