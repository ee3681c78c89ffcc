"""Locks and limits behind haproxy. The node that they are connected to is killed midway."""

from harness.clients import merge_counters
from harness.wan import WanCluster
from program_case import ProgramCase


class LocksTest(ProgramCase):
    def test_redis_py_lock(self):
        self.assert_outlives_its_node("redis_py_lock.py", "lock")

    def test_redlock(self):
        self.need_npm()
        self.assert_outlives_its_node("redlock_holders.js", "lock")

    def test_rate_limiter_flexible(self):
        self.need_npm()
        self.assert_outlives_its_node("rate_limiter.js", "wide:ada")

    def test_limiters_in_two_sites(self):
        if self.on_redis:
            self.skipTest("a single Redis has no sites")
        self.need_npm()
        cluster = self.enterContext(WanCluster({"east": 3, "west": 3}))
        merge_counters(cluster.nodes, "limit:*")
        self.environment["SITE_URLS"] = ",".join(f"redis://127.0.0.1:{cluster.site(site)[0].port}" for site in ("east", "west"))
        self.assert_exits_cleanly(self.start_app("site_limiters.js", "connected"))
        cluster.isolate(cluster.site("west"))
        self.assert_exits_cleanly(self.start_app("site_limiters.js", "apart"))
        cluster.heal()
        cluster.settle()
        self.assert_exits_cleanly(self.start_app("site_limiters.js", "healed"))
