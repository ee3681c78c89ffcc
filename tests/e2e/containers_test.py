"""Runs the nodes of the Helm chart and of the Compose file in network namespaces. This needs root, but not helm."""

import signal
import socket
import time
import unittest

import redis
import yaml
from deploy import manifest
from deploy.containers import HEALTHCHECK, Container, Network, isolated, volume
from deploy.load import Load, connect
from deploy.pods import READY_TIMEOUT_S, SECRET, StatefulSet
from harness.clients import connect_to
from harness.cluster import READY, ROOT
from harness.wait import wait_until

MOVE_DEADLINE_S = 30


class ChartTest(unittest.TestCase):
    def test_the_manifest_matches_the_chart(self):
        self.assertTrue(manifest.is_current(), "run tests/deploy/manifest.py to regenerate conf/kubernetes.yaml")

    @isolated
    def test_pods_move_under_load_one_by_one_and_then_all_at_once(self):
        cluster = StatefulSet(manifest.PATH.read_text())
        load = Load(cluster.pods.values())
        load.visit_all_counters()
        load.replace_one_by_one(cluster)
        self.move_all(cluster, load, [None] * 3)
        self.move_all(cluster, load, [cluster.pods[ordinal].address for ordinal in (1, 2, 0)])
        print(f"All {load.verify(cluster.pods[0])} acknowledged writes were kept.")

    def move_all(self, cluster, load, addresses):
        began = time.monotonic()
        for pod in cluster.pods.values():
            pod.send_signal(signal.SIGKILL)
        for ordinal, pod in list(cluster.pods.items()):
            load.remove(pod, killed=True)
            cluster.remove(ordinal)
        for ordinal, address in enumerate(addresses):
            cluster.create(ordinal, address)
        for pod in cluster.pods.values():
            pod.wait_ready()
            load.add(pod)
        load.visit_all_counters()
        elapsed_s = time.monotonic() - began
        print(f"All pods moved, and served again within {elapsed_s:.1f} s.")
        self.assertLess(elapsed_s, MOVE_DEADLINE_S)


class ImageTest(unittest.TestCase):
    @isolated
    def test_without_settings_a_node_serves_only_its_own_container(self):
        node = Container("bare", Network("kindred").attach(), [], {}, [(volume("data"), "/var/lib/kindred", False)])
        node.start()
        wait_until(lambda: node.execute(*HEALTHCHECK).returncode == 0, READY_TIMEOUT_S, "the node is healthy")
        self.assertEqual(node.execute("kindred-cli", "SET", "key", "value").stdout, "OK\n")
        with socket.create_connection((node.address, 6379), READY_TIMEOUT_S) as outside:
            self.assertRegex(outside.recv(100), b"^-DENIED")
        self.assertRaises(ConnectionRefusedError, socket.create_connection, (node.address, 16379))

    @isolated
    def test_a_password_is_enough_for_a_single_node_but_not_for_a_cluster(self):
        network = Network("kindred")

        def start(name, arguments, environment):
            mounts = [(volume(f"data-{name}"), "/var/lib/kindred", False)]
            container = Container(name, network.attach(), arguments, environment, mounts)
            container.start()
            return container

        for node in (start("variable", [], {"KINDRED_REQUIREPASS": "-v"}), start("flag", ["--requirepass", "-v"], {})):
            node.wait_for_log(READY, READY_TIMEOUT_S)
            self.assertTrue(connect_to(node.address, 6379, password="-v").set("key", "value"))
            self.assertRaises(redis.AuthenticationError, connect_to(node.address, 6379).get, "key")
            self.assertRaises(ConnectionRefusedError, socket.create_connection, (node.address, 16379))
            wait_until(lambda: node.execute(*HEALTHCHECK).returncode == 0, READY_TIMEOUT_S, f"{node.name} is healthy")
        member = start("member", ["--requirepass", "-h", "--seed", "kindred:16379"], {})
        self.assertEqual(member.wait_for_exit(), 1)
        self.assertIn("needs a cluster-secret", member.log())


class ComposeTest(unittest.TestCase):
    def start(self, network, name, service):
        secrets = volume(f"secrets-{name}", {key: SECRET[key] for key in service["secrets"]})
        mounts = [(volume(source), target, False) for source, target in (text.split(":") for text in service["volumes"])]
        container = Container(name, network.attach(), service["command"].split(), service["environment"],
                              [*mounts, (secrets, "/run/secrets", True)])
        container.start()
        return container

    @isolated
    def test_the_services_form_one_cluster_that_can_spare_one_node(self):
        services = yaml.safe_load((ROOT / "conf/compose.yaml").read_text())["services"]
        network = Network(*services["node-1"]["networks"]["default"]["aliases"])
        nodes = [self.start(network, name, service) for name, service in services.items()]
        for node in nodes:
            wait_until(lambda: node.execute(*HEALTHCHECK).returncode == 0, READY_TIMEOUT_S, f"{node.name} is healthy")
        self.assertEqual([connect(node).incr("visits") for node in nodes], [1, 2, 3])

        drained = nodes[0].execute("kindred-drain", "60")
        self.assertEqual(drained.returncode, 0, drained.stdout)
        self.assertEqual(nodes[0].execute(*HEALTHCHECK).returncode, 1)
        refused = nodes[1].execute("kindred-drain", "1")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("UNSAFE", refused.stdout)
