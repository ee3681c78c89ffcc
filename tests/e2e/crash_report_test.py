"""A node that dies on a signal logs the command and the user that it was executing."""

import concurrent.futures
import hashlib
import json
import os
import resource
import signal
import unittest

from harness.clients import connect, metric
from harness.cluster import Cluster
from harness.placement import Placement
from harness.wait import wait_until

USER = 'al"ice'
ENDLESS = "redis.log(redis.LOG_WARNING, 'begun') while true do end"


class CrashReportTest(unittest.TestCase):
    def start(self, size, directives):
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.cluster = Cluster(size, {"cluster-secret": "s" * 32, "request-timeout-ms": 10_000, **directives})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        connect(self.cluster.nodes[0]).execute_command("ACL", "SETUSER", USER, "on", ">hunter2", "~*", "+@all")
        for node in self.cluster.nodes:
            wait_until(lambda: USER in connect(node).acl_users(), 30, f"{node.name} knows the user")

    def crash(self, node, number):
        """Returns the lines that the node logs as it dies."""
        before = len(node.log())
        resource.prlimit(node.pid, resource.RLIMIT_CORE, (0, 0))
        os.kill(node.pid, number)
        self.assertEqual(node.wait_for_exit(), -number)
        report = node.log()[before:]
        self.assertIn(f"Kindred crashed on {number.name}", report)
        self.assertNotIn("hunter2", report)
        return report

    def test_the_leader_and_the_clients_node_name_the_request(self):
        self.start(3, {"workers": 2})
        leader, entry, _ = self.cluster.nodes
        key, = Placement(self.cluster).keys("k", 1, lambda replicas: replicas[0] == leader)
        client = connect(entry, username=USER, password="hunter2")
        client.incr(key)
        self.assertEqual(metric([leader], "leader_requests"), 1)
        self.pool.submit(client.eval, ENDLESS, 1, key, "hunter2")
        leader.wait_for_log("begun", 30)
        sha = hashlib.sha1(ENDLESS.encode()).hexdigest()
        self.assertIn(f"command=eval user=al%22ice script={sha}", self.crash(leader, signal.SIGBUS))
        self.assertIn("command=eval user=al%22ice", self.crash(entry, signal.SIGILL))

    def test_the_report_is_json_and_has_no_arguments(self):
        self.start(1, {"log-format": "json"})
        node = self.cluster.nodes[0]
        connect(node, username=USER, password="hunter2").config_set("requirepass", "hunter2")
        messages = [json.loads(line)["message"] for line in self.crash(node, signal.SIGFPE).splitlines()]
        self.assertTrue(any(text.endswith("command=config|set user=al%22ice") for text in messages), messages)


if __name__ == "__main__":
    unittest.main()
