"""Tests authentication, authorization and limits on unauthenticated connections."""

import contextlib
import pathlib
import socket
import tempfile
import time
import unittest

import redis
from attacks import client_port, peer_port
from harness.cluster import Cluster, redis_cli
from harness.memory import resident_bytes
from harness.wait import wait_until


class UsersTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="kindred-users-")
        self.addCleanup(folder.cleanup)
        self.acl_file = pathlib.Path(folder.name) / "users.acl"

    def cluster(self, directives, size=1):
        cluster = Cluster(size, {"storage-engine": "memory", "workers": "2", **directives})
        self.addCleanup(cluster.destroy)
        for node in cluster.nodes:
            node.start()
            node.wait_ready()
        return cluster

    def test_a_password_set_at_run_time_gates_every_worker(self):
        port = self.cluster({}).ports[0]
        early = [redis.Redis(port=port) for _ in range(4)]
        for client in early:
            client.ping()
        self.assertEqual(redis_cli(port, "CONFIG", "SET", "requirepass", "secret"), "OK")
        for client in early:
            client.ping()  # Existing connections stay authenticated.
        for _ in range(4):
            self.assertIn("NOAUTH", redis_cli(port, "PING"))
            self.assertTrue(redis.Redis(port=port, password="secret").ping())

    def test_wrong_passwords_are_answered_late(self):
        port = self.cluster({"requirepass": "secret"}).ports[0]
        began = time.monotonic()
        self.assertIn("WRONGPASS", redis_cli(port, "AUTH", "wrong"))
        self.assertGreater(time.monotonic() - began, 0.1)

    def test_a_client_that_pipelines_many_wrong_passwords_is_disconnected(self):
        node = self.cluster({"requirepass": "secret"}).nodes[0]
        with socket.create_connection(("127.0.0.1", node.port)) as attacker:
            attacker.sendall(b"AUTH x\r\n" * 1000)
        client = redis.Redis(port=node.port, password="secret")
        wait_until(lambda: client.execute_command("ACL", "LOG"), 20, "its first one was refused")
        wait_until(lambda: client.info("clients")["connected_clients"] == 1, 20, "it is gone")

    def test_users_of_an_acl_file_are_loaded_changed_and_saved(self):
        self.acl_file.write_text("user default on >operator ~* &* +@all\n"
                                 "user app on >secret ~app:* +@all -@dangerous\n")
        cluster = self.cluster({"aclfile": self.acl_file})
        port = cluster.ports[0]
        apps = [redis.Redis(port=port, username="app", password="secret") for _ in range(4)]
        for number, app in enumerate(apps):
            self.assertTrue(app.set(f"app:{number}", number))
            with self.assertRaises(redis.exceptions.NoPermissionError):
                app.get("other")
            with self.assertRaises(redis.exceptions.NoPermissionError):
                app.execute_command("RING", "STATUS")
        operator = redis.Redis(port=port, password="operator")
        self.assertTrue(operator.execute_command("ACL", "SETUSER", "app", "~more:*"))
        for app in apps:
            self.assertTrue(app.set("more:1", "1"), "a change reaches connections of all workers")
        self.assertTrue(operator.execute_command("ACL", "SAVE"))
        self.assertIn("~app:* ~more:*", self.acl_file.read_text())
        self.assertNotIn("secret", self.acl_file.read_text())
        self.assertEqual(cluster.nodes[0].stop(), 0)
        cluster.nodes[0].start()
        cluster.nodes[0].wait_ready()
        self.assertTrue(redis.Redis(port=port, username="app", password="secret").set("more:2", 2))
        self.acl_file.write_text("user app on +nocmd\n")
        with self.assertRaisesRegex(redis.ResponseError, "no change to the previously active"):
            operator.execute_command("ACL", "LOAD")
        self.assertTrue(redis.Redis(port=port, username="app", password="secret").set("more:2", 2))
        self.assertNotIn("secret", cluster.nodes[0].log())
        self.assertNotIn("operator", cluster.nodes[0].log())

    def test_an_acl_file_that_is_wrong_or_missing_stops_the_start(self):
        for text, expected_message in (("user app on +nocmd\n", "users.acl:1"), ("", "is empty: restore its users"),
                                       (None, "opening file")):
            if text is None:
                self.acl_file.unlink()
            else:
                self.acl_file.write_text(text)
            cluster = Cluster(1, {"storage-engine": "memory", "aclfile": self.acl_file})
            self.addCleanup(cluster.destroy)
            cluster.nodes[0].start()
            self.assertEqual(cluster.nodes[0].wait_for_exit(), 1)
            self.assertIn(expected_message, cluster.nodes[0].log())


SECRET = "a secret of the cluster's nodes"


class ClusterSecretTest(unittest.TestCase):
    def test_only_nodes_with_the_shared_secret_can_join(self):
        with Cluster(3, {"storage-engine": "memory", "cluster-secret": SECRET}) as cluster:
            self.assertEqual(redis_cli(cluster.ports[0], "SET", "k", "v"), "OK")
            self.assertEqual(redis_cli(cluster.ports[2], "GET", "k"), "v")
            members = redis_cli(cluster.ports[0], "RING", "MEMBERS")
            for secret in ("another secret altogether", None):
                attacker = cluster.add_node()
                if secret is None:
                    at = attacker.command.index("--cluster-secret")
                    del attacker.command[at:at + 2]
                else:
                    attacker.command += ["--cluster-secret", secret]
                attacker.start()
                attacker.wait_for_log("cluster-secret", 20)
                self.assertNotIn("Ready to accept", attacker.log())
                attacker.kill()
                cluster.nodes.remove(attacker)
            names = [line for line in members.splitlines() if line.startswith("node-")]
            now = redis_cli(cluster.ports[0], "RING", "MEMBERS").splitlines()
            self.assertEqual([line for line in now if line.startswith("node-")], names)
            self.assertLess(cluster.nodes[0].log().count("cluster-secret"), 4, "the error is logged once")
            for node in cluster.nodes:
                self.assertNotIn(SECRET, node.log())
            self.assertNotIn(SECRET, redis_cli(cluster.ports[0], "CONFIG", "GET", "*"))

    def test_attackers_and_tampered_links_change_nothing(self):
        found = peer_port.attack(seconds=5)
        self.assertGreater(found.outsiders, 100)
        self.assertGreater(found.tampered, 5)
        self.assertEqual(found.links_ended, found.tampered)
        self.assertGreater(found.rejected, found.outsiders)
        self.assertTrue(found.ring_unchanged)
        self.assertLess(found.grown_bytes, peer_port.GROWTH_BYTES_MAX)


class AttackTest(unittest.TestCase):
    def test_unauthenticated_connections_do_not_starve_clients(self):
        connections = 400
        found = client_port.attack(connections, seconds=4, rounds=1)
        self.assertLess(found.slowest_ms, 2000)
        self.assertLess(found.grown_bytes,
                        connections * client_port.BYTES_PER_ATTACKER + client_port.SLACK_BYTES)

    def test_unauthenticated_clients_that_never_read_are_disconnected(self):
        count = 300
        cluster = Cluster(1, {"storage-engine": "memory", "requirepass": "secret"})
        self.addCleanup(cluster.destroy)
        node = cluster.nodes[0]
        node.start()
        node.wait_ready()
        client = redis.Redis(port=node.port, password="secret")
        client.ping()
        before = resident_bytes(node.pid)
        attackers = [socket.create_connection(("127.0.0.1", node.port)) for _ in range(count)]
        for _ in range(20):
            for attacker in attackers:
                with contextlib.suppress(OSError):
                    attacker.send(b"PING\r\n" * 10_000, socket.MSG_DONTWAIT)
        wait_until(lambda: client.info("clients")["connected_clients"] == 1, 20,
                   "all of them are gone")
        self.assertLess(resident_bytes(node.pid) - before, count * (64 << 10) + (8 << 20))
        self.assertRegex(node.log(), r"Client closed: 127.0.0.1:\d+ \(id \d+, user default\): \d+ "
                                     r"bytes of replies unread; a client that has not logged in")
        for attacker in attackers:
            attacker.close()

    def test_a_client_that_never_reads_is_throttled_and_can_be_disconnected(self):
        with Cluster(1, {"storage-engine": "memory"}) as cluster:
            node = cluster.nodes[0]
            client = redis.Redis(port=node.port)
            client.set("large", b"x" * (64 << 10))
            before = resident_bytes(node.pid)
            with socket.create_connection(("127.0.0.1", node.port)) as reader:
                reader.sendall(b"GET large\r\n" * 10_000)
                wait_until(lambda: client.info("stats")["total_commands_processed"] > 20, 20,
                           "what may be under way is")
                self.assertLess(resident_bytes(node.pid) - before, 30 << 20, "of 640 MB")
                self.assertEqual(client.info("clients")["connected_clients"], 2)
            client.config_set("client-output-buffer-limit", "normal 256kb 0 0")
            with socket.create_connection(("127.0.0.1", node.port)) as reader:
                reader.sendall(b"GET large\r\n" * 10_000)
                wait_until(lambda: client.info("clients")["connected_clients"] == 1, 20,
                           "the slow reader is gone")

    def test_large_values_are_fetched_as_the_client_reads_them(self):
        size, count, requests = 8 << 20, 10, 60
        with Cluster(3, {"storage-engine": "memory", "workers": 1}) as cluster:
            client = redis.Redis(port=cluster.ports[0])
            for number in range(count):
                client.set(f"large:{number}", bytes([number]) * size)
            before = [resident_bytes(node.pid) for node in cluster.nodes]
            with socket.create_connection(("127.0.0.1", cluster.ports[0])) as reader:
                reader.sendall(b"".join(b"GET large:%d\r\n" % (number % count) for number in range(requests)))
                wait_until(lambda: unsent_of(client) > size, 20, "replies wait")
                wait_until(lambda: reader_is_stalled(client), 20,
                           "no more is asked for")
                grown = [resident_bytes(node.pid) - begin
                         for node, begin in zip(cluster.nodes, before)]
                self.assertLess(max(grown), 25 * size, f"of {requests * size}: {grown}")
                stream = reader.makefile("rb")
                for number in range(requests):
                    self.assertEqual(stream.readline(), b"$%d\r\n" % size)
                    value = stream.read(size + 2)
                    self.assertEqual((len(value), value[0]), (size + 2, number % count))


def unsent_of(client):
    """Returns the unsent reply bytes of the connection whose last command was GET."""
    return sum(int(found["obl"]) for found in client.client_list() if found["cmd"] == "get")


def reader_is_stalled(client):
    """Returns whether the unsent byte count stays constant over several checks."""
    return len({unsent_of(client) for _ in range(20)}) == 1
