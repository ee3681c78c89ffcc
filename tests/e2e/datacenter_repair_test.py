"""Repair after a WAN outage, and how the backlog is reported (docs/design/datacenters.md)."""

import json
import subprocess
import urllib.request

from harness.browser import BrowserTest, enable_console
from harness.clients import connect
from harness.cluster import ctl_program, redis_cli
from harness.wait import wait_until
from harness.wan import WanCluster

TIMEOUT_S = 60


def remote_site(node):
    return connect(node).info("datacenters")["datacenter1"]


def status(node, *options):
    return subprocess.run([ctl_program(), "status", "-p", str(node.port), *options], text=True,
                          capture_output=True, timeout=TIMEOUT_S).stdout


class DatacenterRepairTest(BrowserTest):
    def start_sites(self, size):
        self.cluster = WanCluster({"east": size, "west": size}, 60, {"ring-partitions": 16})
        self.addCleanup(self.cluster.destroy)
        self.east = enable_console(self.cluster.site("east")[0])
        self.cluster.start()
        self.await_repair()

    def await_repair(self):
        def is_caught_up(site):
            return site["lag_ms"] == site["backlog_writes"] == site["repair_pending"] == 0

        wait_until(lambda: all(is_caught_up(remote_site(node)) for node in self.cluster.nodes), TIMEOUT_S,
                   "the sites have caught up")

    def write_during_outage(self):
        self.cluster.isolate(self.cluster.site("west"))
        client = connect(self.east)
        client.set("small", "value")
        client.set("large", "v" * 100_000)
        client.hset("hash", "field", "value")
        wait_until(lambda: remote_site(self.east)["nodes_up"] == 0 and remote_site(self.east)["lag_ms"] > 3000,
                   TIMEOUT_S, "the outage is reported")

    def heal_and_compare(self):
        self.cluster.heal()
        self.await_repair()
        for key in ("small", "large", "hash"):
            wait_until(lambda key=key: redis_cli(self.east.port, "DEXPLAIN", key).endswith("agree\n1"), TIMEOUT_S,
                       "all replicas agree")

    def test_every_tool_shows_the_backlog(self):
        self.start_sites(2)
        self.assertGreater(remote_site(self.east)["round_trip_ms"], 50)
        self.assertGreater(remote_site(self.east)["bytes_sent"], 0)
        self.write_during_outage()

        with urllib.request.urlopen(f"http://127.0.0.1:{self.east.admin_port}/metrics", timeout=TIMEOUT_S) as page:
            self.assertRegex(page.read().decode(), r'kindred_datacenter_lag_seconds{peer_datacenter="west"} [1-9]')
        report = json.loads(status(self.east, "--json"))
        east, west = report["datacenters"]
        self.assertIsNone(east["lag_ms"])
        self.assertEqual((west["nodes_up"], west["backlog_writes"]), (0, 3))
        self.assertLess(west["backlog_bytes"], 1000)
        self.assertEqual([problem["code"] for problem in report["problems"]], ["datacenter-unreachable"])
        self.assertRegex(status(self.east), r"^\w+: [^.]*west")
        self.assertRegex(status(self.east), r"west +0/2")
        self.browser.open(self.east)
        self.browser.wait_for_text("unreachable", ".datacenter-table")
        self.heal_and_compare()

    def test_the_lag_survives_a_crash(self):
        self.start_sites(1)
        self.write_during_outage()
        lag_ms = remote_site(self.east)["lag_ms"]
        wait_until(lambda: remote_site(self.east)["lag_ms"] > lag_ms + 500, TIMEOUT_S, "the lag grows")
        self.east.kill()
        self.east.start()
        self.east.wait_ready()
        wait_until(lambda: "lag_ms=" in redis_cli(self.east.port, "INFO", "datacenters")
                   and remote_site(self.east)["lag_ms"] > lag_ms, TIMEOUT_S, "the lag is reported again")
        self.heal_and_compare()
