"""twemproxy and haproxy in front of three nodes, as docs/proxies.md describes them. Only the ports differ."""

import pathlib
import re
import tempfile
import threading
import time
import unittest

import redis
from harness.clients import connect
from harness.cluster import ROOT, SECRET, Cluster, redis_cli
from harness.network_partitions import PartitionableCluster
from harness.process import Process, free_port
from harness.runbook import run_block, sections
from harness.wait import wait_until
from redis_tools_test import LONG_TIMEOUT_DIRECTIVES, benchmark

STEPS = sections("proxies.md")
CLIENTS = 6  # Enough that some connect to the node that is killed.
WRITES_BEFORE = 100
WATCHED_S = 4
WINDOW_MAX_MS = 3000  # measured: docs/proxies.md
LOAD = ("-t", "get,set,mset", "-P", "4")  # answered well within the proxy's own timeout


def answers(client):
    try:
        return client.get("nothing") is None
    except redis.RedisError:
        return False


class Load(threading.Thread):
    """Writes through one client without a pause until stopped. A write that fails isn't repeated."""

    def __init__(self, client):
        super().__init__()
        self._client = client
        self.stopped = False
        self.written = 0
        self.failed_at = []

    def run(self):
        while not self.stopped:
            try:
                # twemproxy hashes keys that differ only in their last digit to the same node.
                self._client.set(f"{self.written % 100}-probe", self.written)
                self.written += 1
            except redis.RedisError:
                self.failed_at.append(time.monotonic())


def error_window(clients, kill):
    """What fails when kill() ends a node under load: how many writes, and the milliseconds from the
    kill to the last of them."""
    loads = [Load(client) for client in clients]
    for load in loads:
        load.start()

    def write_more(number):
        goals = [load.written + number for load in loads]
        wait_until(lambda: all(load.written > goal for load, goal in zip(loads, goals)), 60,
                   "every client writes")

    try:
        write_more(WRITES_BEFORE)
        killed = time.monotonic()
        kill()
        wait_until(lambda: time.monotonic() > killed + WATCHED_S, 60, "the time is over")
        write_more(WRITES_BEFORE)
    finally:
        for load in loads:
            load.stopped = True
        for load in loads:
            load.join()
    failures = [moment for load in loads for moment in load.failed_at]
    return len(failures), (max(failures, default=killed) - killed) * 1000


class ProxyMixin:
    """Tests shared by all proxies. TITLE is the guide's heading, and FILE in conf/ listens on PORT."""

    def start(self, kind=Cluster):
        self.cluster = kind(3, {**LONG_TIMEOUT_DIRECTIVES, **SECRET, "log-groups": 1})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        for node in self.cluster.nodes:
            wait_until(lambda: "ready:1" in redis_cli(node.port, "INFO", "kindred"), 30, f"{node.name} is ready")
        self.start_proxy(self.cluster.ports)

    def start_proxy(self, nodes, password=None):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-proxy-")))
        self.port = free_port()
        (folder / "conf").mkdir()
        (folder / "conf" / self.FILE).write_text(self.configuration(self.FILE, self.PORT, nodes))
        command = STEPS[self.TITLE][0].replace("22222", str(free_port()))
        variables = [f"KINDRED_REQUIREPASS={password}"] if password else []
        self.proxy = Process("proxy", ["env", *variables, "bash", "-c", f"exec {command}"], folder)
        self.addCleanup(self.proxy.kill)
        self.proxy.start()
        self.clients = [redis.Redis(port=self.port, password=password, socket_timeout=10) for _ in range(CLIENTS)]
        for client in self.clients:
            self.addCleanup(client.close)
            wait_until(lambda: answers(client), 10, "the proxy answers")

    def configuration(self, name, port, nodes):
        """Adapts the file from conf/ to this proxy's port and these nodes."""
        text, replaced = re.subn(rf"127\.0\.0\.1:{port}\b", f"127.0.0.1:{self.port}",
                                 (ROOT / "conf" / name).read_text())
        self.assertEqual(replaced, 1)
        for number, node in enumerate(nodes, 1):
            text, replaced = re.subn(rf"127\.0\.0\.1:700{number}\b", f"127.0.0.1:{node}", text)
            self.assertEqual(replaced, 1)
        return text

    def test_serves_and_keeps_serving_when_a_node_is_killed(self):
        self.start()
        code, output = benchmark(self.port, *LOAD, requests=5000)
        self.assertEqual(code, 0, output)
        failures, window_ms = error_window(self.clients, self.cluster.nodes[1].kill)
        print(f"{type(self).__name__}: {failures} writes failed within {window_ms:.0f} ms",
              flush=True)
        self.assertLess(window_ms, WINDOW_MAX_MS)
        code, output = benchmark(self.port, *LOAD, requests=5000)
        self.assertEqual(code, 0, output)
        self.assertIsNotNone(self.clients[0].get("7-probe"))


class TwemproxyTest(ProxyMixin, unittest.TestCase):
    TITLE, FILE, PORT = "twemproxy", "nutcracker.yml", 22121

    def test_versioned_commands_pass_inside_a_script(self):
        self.start()
        self.assertRaises(redis.ConnectionError, connect(self).execute_command, "DGET", "cart")
        steps = STEPS["DGET and DPUT through any proxy"][0].replace(str(self.PORT), str(self.port))
        self.assertIn("\napples\npears\n", run_block(steps))
        direct = connect(self.cluster.nodes[0])
        context, versions = direct.execute_command("DGET", "cart")
        self.assertEqual(versions, ["apples pears"])
        function = steps[:steps.index("versioned DPUT")]
        run_block(f"{function}versioned DDEL cart '{context}'")
        self.assertEqual(direct.execute_command("DGET", "cart")[1], [])


class HaproxyTest(ProxyMixin, unittest.TestCase):
    TITLE, FILE, PORT = "haproxy", "haproxy.cfg", 22122

    def new_clients(self, **options):
        """Opens connections through the proxy, and returns one for each node that got any, by its name."""
        clients = [self.enterContext(connect(self, single_connection_client=True, **options)) for _ in range(30)]
        return {client.info("kindred")["node_name"]: client for client in clients}

    def test_a_drained_node_keeps_its_clients_and_gets_no_new_ones(self):
        self.start()
        password = "two $words"
        connect(self).acl_setuser("default", enabled=True, passwords=[f"+{password}"])
        wait_until(lambda: all("NOAUTH" in redis_cli(port, "PING") for port in self.cluster.ports), 30,
                   "every node needs the password")
        self.start_proxy(self.cluster.ports, password)
        kept = self.new_clients(password=password)["node-2"]
        kept.execute_command("RING", "DRAIN")
        self.proxy.wait_for_log("kindred/node-2 is stopping", 30)
        self.assertCountEqual(self.new_clients(password=password), ["node-1", "node-3"])
        self.assertEqual(kept.incr("visits"), 1)
        kept.execute_command("RING", "UNDRAIN")
        self.proxy.wait_for_log("kindred/node-2 is UP", 30)
        self.assertIn("node-2", self.new_clients(password=password))

    def test_a_node_that_is_cut_off_loses_its_clients_until_it_returns(self):
        self.start(PartitionableCluster)
        stranded = self.new_clients()["node-2"]
        self.cluster.isolate([self.cluster.nodes[1]])
        self.proxy.wait_for_log("kindred/node-2 is DOWN", 30)
        clients = self.new_clients()
        self.assertCountEqual(clients, ["node-1", "node-3"])
        self.assertEqual([client.incr("visits") for client in clients.values()], [1, 2])
        self.assertRaises(redis.ConnectionError, stranded.ping)
        self.cluster.heal()
        self.proxy.wait_for_log("kindred/node-2 is UP", 30)
        self.assertEqual(self.new_clients()["node-2"].get("visits"), "2")

    def test_forwards_kindred_commands(self):
        self.start()
        context, versions = self.clients[0].execute_command("DGET", "cart")
        self.assertEqual((context, versions), (b"", []))
        self.assertIn("role:master", redis_cli(self.port, "INFO", "replication"))

    def test_leaves_out_a_node_that_waits_for_its_cluster(self):
        self.start()
        waiting = self.cluster.add_node({"auto-join": "no"})
        waiting.start()
        wait_until(lambda: "loading:1" in redis_cli(waiting.port, "INFO", "persistence"), 10,
                   "the node that waits says so")
        self.start_proxy([waiting.port, waiting.port, self.cluster.ports[0]])
        self.assertEqual([answers(client) for client in self.clients], [True] * CLIENTS)
