"""The DGET and DPUT helpers against real nodes, behind proxies that lose requests and replies.

Each writer increments its own count in a shared value, so both a lost and a repeated change show in the result.
"""

import collections
import contextlib
import json
import logging
import os
import runpy
import select
import socket
import socketserver
import subprocess
import sys
import threading
import unittest
from unittest import mock

from harness.clients import connect
from harness.cluster import ROOT, Cluster
from harness.packages import missing_node_packages
from harness.runbook import sections
from harness.side_by_side import read_reply
from redis.cluster import ClusterNode, RedisCluster
from redis.crc import key_slot

DRIVERS = ROOT / "tests/e2e/helpers"
MAX_SIBLINGS = 6
NOQUORUM = b"-NOQUORUM write W=2 acked=1 within 1000 ms, it may still take effect\r\n"
TIMEOUT_S = 120


def with_ports(text, cluster):
    return text.replace("7001, 7002, 7003", ", ".join(map(str, cluster.ports)))


class Proxy(socketserver.ThreadingTCPServer):
    """Forwards commands to a node, but leaves each DPUT to the running test. Without a reply, it disconnects."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self, node, case):
        super().__init__(("127.0.0.1", 0), None)
        self.node, self.case, self.port = node, case, self.server_address[1]
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def finish_request(self, client, _):
        with (contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", self.node.port)) as server,
              client.makefile("rb") as requests, server.makefile("rb") as replies):
            def forward():
                server.sendall(request)
                return replies.peek(1) and read_reply(replies)

            while requests.peek(1):
                request = read_reply(requests)
                words = request.split(b"\r\n")[2::2]
                reply = self.case.running.on_put(words, forward) if words[0] == b"DPUT" else forward()
                if not reply:
                    return
                if words[0].upper() == b"CLUSTER":
                    for proxy in self.case.proxies:
                        reply = reply.replace(b"\r\n:%d\r\n$" % proxy.node.port, b"\r\n:%d\r\n$" % proxy.port)
                client.sendall(reply)


class HelperCases:
    """A subclass's driver() returns the command and environment of a program from tests/e2e/helpers."""

    @classmethod
    def setUpClass(cls):
        command, environment = cls.driver()
        cls.cluster = cls.enterClassContext(Cluster(3, {"max-siblings": MAX_SIBLINGS}))
        cls.client = connect(cls.cluster.nodes[2], decode_responses=False)
        cls.proxies = [cls.enterClassContext(contextlib.closing(Proxy(node, cls))) for node in cls.cluster.nodes]
        cls.program = cls.enterClassContext(subprocess.Popen(
            [*command, *(str(proxy.port) for proxy in cls.proxies)], env={**os.environ, **environment}, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        cls.addClassCleanup(cls.program.kill)

    def setUp(self):
        type(self).running = self
        self.faults, self.puts = [], collections.Counter()

    def on_put(self, words, forward):
        """Applies the nth fault to the nth DPUT of each key."""
        number = self.puts[words[1]]
        self.puts[words[1]] += 1
        return self.faults[number](words, forward) if number < len(self.faults) else forward()

    def update(self, tag="", **options):
        """Returns the outcome for each kind of client, by the key that it must have used."""
        key = self._testMethodName + tag
        request = {"key": key, "writers": "a", "count": 1, "attempts": 20, "read": [], "write": [], **options}
        print(json.dumps(request), file=self.program.stdin, flush=True)
        self.assertTrue(select.select([self.program.stdout], [], [], TIMEOUT_S)[0], "the driver does not answer")
        outcomes = json.loads(self.program.stdout.readline())
        self.assertGreaterEqual(len(outcomes), 4)
        return {(prefix + key).encode(): outcome for prefix, outcome in outcomes.items()}

    def assert_updates(self, value, resumed=0, **options):
        outcomes = self.update(**options)
        for key, outcome in outcomes.items():
            self.assertEqual(outcome, [value, resumed], key)
            self.assertGreater(self.puts[key], len(self.faults), key)
        return list(outcomes)

    def put_beside(self, words, context, value):
        self.client.execute_command("DPUT", words[1], context, words[3][:1] + json.dumps(value).encode(), "W", 3)

    def test_concurrent_writers(self):
        self.assert_updates(dict.fromkeys("abc", 10), writers="abc", count=10)
        for key in self.assert_updates({"a": 11, "b": 10, "c": 10}, write=["EX", 500]):
            self.assertEqual(len(self.client.execute_command("DGET", key)[1]), 1)
            self.assertIn(self.client.ttl(key), range(400, 502))

    def test_field(self):
        for key in self.assert_updates({"a": 2}, count=2, field="milk"):
            self.assertEqual(self.client.hkeys(key), [b"milk"])

    def test_lost_request_and_refusals(self):
        self.faults = [lambda *_: None, lambda *_: b"-TRYAGAIN overloaded\r\n", lambda *_: b"-NOREPLICAS write\r\n"]
        self.assert_updates({"a": 1})

    def test_lost_reply_of_a_write_that_another_client_builds_on(self):
        def build_on(words, forward):
            forward()
            self.put_beside(words, self.client.execute_command("DGET", words[1])[0], {"a": 1, "other": 1})
        self.faults = [build_on, lambda _, forward: forward() and NOQUORUM]
        self.assert_updates({"a": 1, "other": 1})

    def test_resume_whether_or_not_the_write_was_applied(self):
        self.faults = [lambda _, forward: forward() and NOQUORUM, lambda _, forward: forward(), lambda *_: NOQUORUM]
        self.assert_updates({"a": 2}, resumed=2, count=2, attempts=1)

    def test_retries_that_reach_max_siblings(self):
        self.faults = [lambda _, forward: forward() and NOQUORUM] * MAX_SIBLINGS
        for key in self.assert_updates({"a": 1}, write=["W", 3]):
            self.assertEqual(len(self.client.execute_command("DGET", key)[1]), 1)

    def test_other_writers_that_reach_max_siblings(self):
        others = {str(number): 1 for number in range(MAX_SIBLINGS)}

        def crowd(words, forward):
            for writer in others:
                self.put_beside(words, "", {writer: 1})
            return forward()
        self.faults = [crowd]
        self.assert_updates({"a": 1, **others})

    def test_permanent_errors_are_not_retried(self):
        for outcome in self.update(read=["R", 4]).values():
            self.assertRegex(outcome, "^(ERR )?R=4 is more")
        for key, outcome in self.update(write=["W", 4]).items():
            self.assertRegex(outcome, "unconfirmed .*W=4 is more")
            self.assertEqual(self.puts[key], 2, "update and resume each send one DPUT")

    def test_writers_survive_a_killed_node(self):
        # This test sorts last, so the node need not return. The tag makes cluster clients use that node.
        slots = self.client.execute_command("CLUSTER", "SLOTS")
        owned = {slot for low, high, owner, *_ in slots if owner[1] == self.cluster.ports[0] for slot in range(low, high + 1)}
        tag = next(f"{{{number}}}" for number in range(1000) if key_slot(b"%d" % number) in owned)
        first = threading.Lock()

        def kill(_, forward):
            forward()
            if first.acquire(blocking=False):
                self.cluster.nodes[0].kill()
                self.proxies[0].close()
        self.faults = [lambda _, forward: forward()] * 4 + [kill]
        self.assert_updates(dict.fromkeys("abc", 10), writers="abc", count=10, tag=tag)
        self.assertFalse(self.cluster.nodes[0].alive())


class RedisPyTest(HelperCases, unittest.TestCase):
    @classmethod
    def driver(cls):
        return [sys.executable, DRIVERS / "driver.py"], {"PYTHONPATH": ROOT / "examples/redis-py"}

    def test_tutorial(self):
        for value in ("apples pears", "plums"):
            self.client.execute_command("DPUT", "cart", "", value)
        script = with_ports(sections("tutorial.md")["Merge in your application"][0], self.cluster)
        output = subprocess.check_output(["sh", "-c", script], cwd=ROOT, text=True, timeout=TIMEOUT_S)
        self.assertIn(f"This prints `{output.strip()}`", (ROOT / "docs/tutorial.md").read_text())

    def test_cluster_client_of_one_thread_loses_its_first_seed(self):
        versions = runpy.run_path(ROOT / "examples/redis-py/kindred_versions.py")["Versions"]
        with Cluster(3) as cluster, RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", port) for port in cluster.ports]) as client:
            key = next(key for key in map(str, range(1000)) if client.get_node_from_key(key).port == cluster.ports[0])
            counts = versions(client, lambda siblings: max(siblings, default=0), decode=int, attempts=5)
            cluster.nodes[0].kill()
            with mock.patch("logging.lastResort", logging.NullHandler()):  # redis-py 4.3 logs each failed attempt.
                counts.update(key, lambda count: count + 1)
            self.assertEqual(counts.get(key), 1)


class IoredisTest(HelperCases, unittest.TestCase):
    @classmethod
    def driver(cls):
        packages = ROOT / "build/helper-node-packages"  # Other test files install theirs at the same time.
        if missing := missing_node_packages(ROOT / "tests/e2e/clients", packages):
            raise unittest.SkipTest(missing)
        return ["node", DRIVERS / "driver.cjs"], {"NODE_PATH": packages / "node_modules", "HELPER": ROOT / "examples/ioredis"}
