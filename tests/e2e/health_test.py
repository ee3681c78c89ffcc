"""Tests the readiness probe, the availability reports, RING CANSTOP and RING DRAIN."""

import binascii
import concurrent.futures
import contextlib
import functools
import http.client
import shutil
import threading
import time
import unittest

from harness.clients import connect, metric, race
from harness.cluster import Cluster, redis_cli
from harness.process import free_port
from harness.wait import wait_until

TIMEOUT_S = 60
SLOW_TRANSFERS = ["--background-rate", "64kb"]


def ring(node, *words):
    return redis_cli(node.port, "RING", *words)


def fill(node, keys, value="v"):
    pipeline = connect(node).pipeline(transaction=False)
    for number in range(keys):
        pipeline.set(f"key:{number}", value)
    pipeline.execute()


class HealthTest(unittest.TestCase):
    def start(self, size, directives=None):
        self.cluster = Cluster(size, {"ring-partitions": 32, "request-timeout-ms": 5000, "workers": 2,
                                      "anti-entropy-interval-ms": 3_600_000, **(directives or {})})
        self.addCleanup(self.cluster.destroy)
        self.admin_ports = {}
        for node in self.cluster.nodes:
            self.add_admin_port(node)
        self.cluster.start()
        for node in self.cluster.nodes:
            self.wait_for_probe(node)
        return self.cluster.nodes

    def add_admin_port(self, node):
        self.admin_ports[node] = free_port()
        node.command += ["--admin-port", str(self.admin_ports[node])]

    def page(self, node, path="/readyz"):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.admin_ports[node], TIMEOUT_S)) as link:
            try:
                link.request("GET", path)
            except ConnectionRefusedError:
                return "refused"
            response = link.getresponse()
            return f"{response.status} {response.read().decode()}"

    def wait_for_probe(self, node, answer="200 ready"):
        wait_until(lambda: self.page(node).startswith(answer), TIMEOUT_S, f"{node.name} answers {answer}")

    def kill(self, *nodes):
        for node in nodes:
            node.kill()
        alive = [node for node in self.cluster.nodes if node.alive()]
        for node in alive:
            self.cluster.wait_for_members(node, len(alive))

    def test_unavailable_partitions_are_reported_and_only_a_lone_survivor_is_unready(self):
        first, *others = self.start(4)
        self.kill(others[0])
        self.assertIn("cluster_state:ok", redis_cli(first.port, "CLUSTER", "INFO"))
        self.assertEqual(ring(first, "CANSTOP", others[0].name), "OK")
        self.assertRegex(ring(first, "CANSTOP", others[1].name), "^UNSAFE .* node-2 is down")
        self.assertRegex(ring(first, "CANSTOP", "nobody"), "^ERR .*RING MEMBERS")

        self.kill(others[1])
        client = connect(first)
        keys = {binascii.crc_hqx(key.encode(), 0) % 16384 // 512: key for key in map(str, range(1000))}
        self.assertEqual(len(keys), 32)
        # In one pipeline, the first failure would also fail the commands behind it.
        failing = sum(client.pipeline(transaction=False).incr(key).execute(raise_on_error=False) != [1]
                      for key in keys.values())
        self.assertEqual(metric([first], "partitions_unavailable"), failing)
        self.assertIn(f"\nkindred_partitions_unavailable {failing}\n", self.page(first, "/metrics"))
        self.assertRegex(redis_cli(first.port, "CLUSTER", "INFO"),
                         f"(?s)cluster_state:ok.*cluster_slots_fail:{failing * 512}")
        self.assertEqual(self.page(first), "200 ready\n")

        self.kill(others[2])
        self.assertRegex(redis_cli(first.port, "CLUSTER", "INFO"),
                         "(?s)cluster_state:fail.*cluster_partitions_unavailable:32")
        self.assertRegex(self.page(first), "^503 no quorum")
        self.assertEqual(self.page(first, "/healthz"), "200 ok\n")
        others[0].start()
        self.wait_for_probe(first)

    def test_wiped_and_joining_nodes_are_not_ready_until_they_have_their_data(self):
        first, second, wiped = self.start(3)
        fill(first, 1000, "v" * 8000)
        self.kill(wiped)
        shutil.rmtree(wiped.data)
        wiped.data.mkdir()
        wiped.start(SLOW_TRANSFERS)
        self.wait_for_probe(wiped, "503 bootstrapping")
        self.cluster.settle()
        refusals = [ring(node, "CANSTOP", second.name) for node in self.cluster.nodes] + [ring(second, "DRAIN")]
        for refusal in refusals:
            self.assertRegex(refusal, r"^UNSAFE without node-2, \d+ of 32 partitions .*node-3 is still bootstrapping")
        self.assertEqual(self.page(second), "200 ready\n")
        connect(wiped).config_set("background-rate", "64mb")
        self.wait_for_probe(wiped)
        self.assertEqual(ring(first, "CANSTOP", second.name), "OK")

        joining = self.cluster.add_node()
        self.add_admin_port(joining)
        joining.start(SLOW_TRANSFERS)
        self.wait_for_probe(joining, "503 bootstrapping")
        connect(joining).config_set("background-rate", "64mb")
        self.wait_for_probe(joining)
        self.assertNotIn("arriving", ring(joining, "TRANSFERS"))

    def test_one_of_several_simultaneous_drains_succeeds(self):
        nodes = self.start(3)
        for _ in range(5):
            replies = race(*(functools.partial(ring, node, "DRAIN") for node in nodes))
            self.assertEqual(sorted(reply.split()[0] for reply in replies), ["OK", "UNSAFE", "UNSAFE"], replies)
            drained = nodes[replies.index("OK")]
            self.assertRegex(self.page(drained), "^503 drained")
            self.assertEqual(ring(drained, "DRAIN"), "OK")
            self.assertEqual(ring(drained, "UNDRAIN"), "OK")
            self.assertEqual(self.page(drained), "200 ready\n")
        nodes[2].pause()
        self.assertRegex(ring(nodes[0], "DRAIN"), "^UNSAFE .*node-3 is down or does not answer")

    def test_keyspaces_with_other_quorums_count(self):
        first, second, _ = self.start(3)
        for settings in (("W", 3), ("R", 3), ("N", 1, "R", 1, "W", 1)):
            self.assertEqual(ring(first, "CANSTOP"), "OK")
            self.assertEqual(redis_cli(first.port, "KEYSPACE", "SET", "key:*", *settings), "OK")
            wait_until(lambda: "need every replica" in ring(second, "CANSTOP", first.name), TIMEOUT_S, "a refusal")
            if "N" not in settings:
                redis_cli(first.port, "KEYSPACE", "DEL", "key:*")
        self.assertEqual(ring(first, "DRAIN", "FORCE"), "OK")
        fill(second, 100)  # The drained node still serves the keys that no other node stores.

    def test_a_drain_hands_over_700_hints_in_seconds(self):
        first, _, third = self.start(3, {"ring-partitions": 256, "workers": 1})
        self.kill(third)
        client = connect(first)
        for number in range(700):
            client.execute_command("DPUT", f"key:{number}", "", "v")
        wait_until(lambda: metric([first], "hints_pending") == 700, TIMEOUT_S, "every write has left a hint")
        first.stop()  # The restart empties the caches.
        first.start()
        self.wait_for_probe(first)
        began = time.monotonic()
        self.assertEqual(ring(first, "DRAIN", "FORCE"), "OK")
        self.assertLess(time.monotonic() - began, 40)
        self.assertEqual(metric([first], "hints_pending"), 0)

    def test_a_ready_node_has_the_writes_that_it_missed(self):
        first, _, third = self.start(3, {"hint-store-max": 0})
        third.stop()
        fill(first, 200, "1")
        client = connect(first)
        for number in range(200, 220):
            client.incr(f"key:{number}")
        third.start()
        self.wait_for_probe(third)
        client = connect(third)
        for number in range(220):
            self.assertEqual(client.execute_command("DGET", f"key:{number}", "LOCAL")[1], ["1"])

    def test_large_pipelined_reads_survive_leader_handovers(self):
        nodes = self.start(3)
        value = "v" * 20_000  # The log does not keep a reply of this size.
        connect(nodes[0]).set("{a}large", value)
        stop = threading.Event()

        def read(client):
            while not stop.is_set():
                pipeline = client.pipeline(transaction=False)
                for _ in range(5):
                    pipeline.incr("{a}n").get("{a}large")
                self.assertEqual(pipeline.execute()[1::2], [value] * 5)

        def drain():
            try:
                for node in nodes * 8:
                    self.assertEqual([ring(node, "DRAIN"), ring(node, "UNDRAIN")], ["OK", "OK"])
            finally:
                stop.set()

        race(drain, *(functools.partial(read, connect(node)) for node in nodes))

    def run_load(self, node, prefix, started, stop):
        client = connect(node)
        rounds = 0
        while not stop.is_set():
            key = f"{prefix}:{node.name}:{rounds % 40}"
            count = rounds // 40 + 1
            client.set(key, rounds)
            self.assertEqual(client.get(key), str(rounds))
            client.execute_command("DPUT", f"{key}:{rounds}", "", "v")
            self.assertEqual(client.incr(key + ":a"), count)
            self.assertEqual(client.pipeline().incr(key + ":b").rpush(key + ":c", "v").execute(), [count, count])
            rounds += 1
            started.set()

    def test_a_rolling_restart_causes_no_errors_on_the_other_nodes(self):
        nodes = self.start(4)
        for drains, node in [(drains, node) for drains in (True, False) for node in nodes]:
            started, stop = threading.Event(), threading.Event()
            with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
                loads = [pool.submit(self.run_load, other, f"{drains}:{node.name}", started, stop)
                         for other in nodes if other is not node]
                try:
                    started.wait(TIMEOUT_S)
                    if drains:
                        self.assertEqual(ring(node, "DRAIN"), "OK")
                        self.assertEqual(metric([node], "led_partitions"), 0)
                    self.assertEqual(node.stop(), 0)
                    node.start()
                    self.wait_for_probe(node)
                finally:
                    stop.set()
                for load in loads:
                    load.result()
