"""Tests authentication, authorization and limits on unauthenticated connections."""

import contextlib
import os
import pathlib
import resource
import shutil
import socket
import tempfile
import threading
import time
import unittest

import redis
from attacks import client_port, peer_port
from harness.clients import connect
from harness.cluster import SECRET, Cluster, redis_cli
from harness.memory import resident_bytes
from harness.wait import wait_until

MEMORY = {"storage-engine": "memory", "workers": 2, "ring-partitions": 16, "request-timeout-ms": 5000}
NEEDS_SECRET = "password or ACL users needs a cluster-secret"


def started(test, size, directives):
    """Returns a running cluster. Unlike Cluster.start(), this sends no commands, which may need a password."""
    cluster = Cluster(size, {**MEMORY, **directives})
    test.addCleanup(cluster.destroy)
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        node.wait_ready()
    return cluster


class UsersTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="kindred-users-")
        self.addCleanup(folder.cleanup)
        self.acl_file = pathlib.Path(folder.name) / "users.acl"

    def cluster(self, directives, size=1):
        return started(self, size, directives)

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
        self.assertNotRegex(cluster.nodes[0].log(), "(?<!cluster-)secret")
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


class ChangeOfRightsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, {**MEMORY, **SECRET}))
        self.admin = connect(self.cluster.nodes[0])

    def change(self, rules):
        self.admin.execute_command("ACL", "SETUSER", *rules.split())

    def test_deleting_a_user_without_a_name_leaves_the_configuration_changeable(self):
        for node in self.cluster.nodes[1:]:
            self.assertEqual(connect(node).execute_command("ACL", "DELUSER", ""), 0)
        self.change("app on >pw")
        self.assertEqual(connect(self.cluster.nodes[2]).acl_users(), ["app", "default"])

    def test_an_acknowledged_change_holds_at_every_node(self):
        self.change("app on >pw ~* +@all")
        apps = [connect(node, username="app", password="pw") for node in self.cluster.nodes[:0:-1]]
        for _ in range(30):
            self.change("app +get")
            self.assertEqual([app.get("k") for app in apps], [None, None])
            self.change("app -get")
            for app in apps:
                self.assertRaises(redis.exceptions.NoPermissionError, app.get, "k")

        slow, resuming = self.cluster.nodes[2], threading.Event()
        slow.pause()
        threading.Timer(0.2, lambda: (resuming.set(), slow.resume())).start()
        self.change("app +get")
        self.assertTrue(resuming.is_set(), "The change waits for a slow member.")

    def test_a_change_reaches_blocked_clients_and_running_scripts(self):
        self.change("app on >pw ~* +@all")
        login = b"AUTH app pw\r\n"
        replies = []
        for node, request in zip(self.cluster.nodes[1:], (b"BLPOP list 0\r\n", b"""
                EVAL "redis.call('SET', 'k', 1) while true do end" 1 k\r\n""")):
            link = self.enterContext(socket.create_connection(("127.0.0.1", node.port), timeout=60))
            link.sendall(login + request)
            replies.append(self.enterContext(link.makefile("rb")))
            self.assertEqual(replies[-1].readline(), b"+OK\r\n")
        wait_until(lambda: connect(self.cluster.nodes[1]).info("clients")["blocked_clients"], 20, "it waits")
        self.change("app resetkeys")
        self.assertIn(b"permissions of the script's user have changed", replies[1].readline())
        self.admin.rpush("list", "secret")
        self.assertIn(b"NOPERM", replies[0].readline())
        self.assertEqual((self.admin.llen("list"), self.admin.get("k")), (1, None))

    def check_password(self, password, *old_ones):
        for node in self.cluster.nodes:
            self.assertIsNone(connect(node, password=password).get("k"))
            for old in old_ones:
                self.assertRaisesRegex(redis.RedisError, "(?i)authentication required|invalid username-password",
                                       connect(node, password=old).get, "k")

    def test_a_password_set_at_one_node_holds_at_every_node(self):
        first, second, third = self.cluster.nodes
        self.admin.config_set("requirepass", "one", "timeout", 77)
        self.check_password("one", None)
        self.assertEqual(self.admin.config_get("requirepass", "timeout"), {"requirepass": "one", "timeout": "77"})
        connect(second, password="one").config_set("requirepass", "two")
        self.check_password("two", "one", None)

        file = third.folder / "password"
        file.write_text("one")
        third.stop()
        third.set_option("requirepass-file", file)
        third.start()
        third.wait_ready()
        self.assertIn("Ignoring requirepass", third.log())
        third.reload()
        self.check_password("two", "one")
        file.write_text("three")
        third.reload()
        self.check_password("three", "two")
        connect(first, password="three").config_set("requirepass", "")
        self.check_password(None)

    def test_an_edited_password_replaces_one_that_was_set_at_run_time(self):
        first, second, third = self.cluster.nodes

        def restart(node, *password):
            node.stop()
            node.set_option("requirepass", *password)
            node.start()
            node.wait_ready()

        self.admin.config_set("requirepass", "one")
        restart(first, "two")
        first.wait_for_log("now the password of the whole cluster", 30)
        wait_until(lambda: all(redis_cli(node.port, "AUTH", "two") == "OK" for node in (second, third)), 30,
                   "the other nodes have the password")
        self.check_password("two", "one")

        # Neither the unchanged file, nor a removed directive, nor a new or damaged node brings one back.
        admin = connect(first, password="two")
        for number in range(110):
            admin.config_set("requirepass", f"rotated {number}")
        admin.config_set("requirepass", "three")
        restart(first, "two")
        restart(first)
        second.stop()
        (second.data / "password-history").write_text("0" * 64 + " damaged")
        third.stop()
        shutil.rmtree(third.data)
        for node in (second, third):
            node.set_option("requirepass", "unknown")
            node.start()
        for node in (second, third):
            node.wait_ready()
            self.assertIn("Ignoring requirepass", node.log())
        # Two replicas have lost their data, so reads fail until they have been bootstrapped.
        wait_until(lambda: all(connect(node, password="three").info("kindred")["ready"] for node in self.cluster.nodes),
                   30, "all nodes are ready")
        self.check_password("three", "two", "unknown", None)

    def test_a_restarted_node_learns_the_users_before_it_serves(self):
        node = self.cluster.nodes[2]
        for change, password in ((("DELUSER", "app"), "a"), (("SETUSER", "app", "resetpass", ">new"), "b")) * 3:
            self.change(f"app on >{password} ~* +@all")
            node.kill()
            self.admin.execute_command("ACL", *change)
            node.start()
            served = []

            def is_refused(login=password, replies=served):
                with (contextlib.suppress(ConnectionError),
                      socket.create_connection(("127.0.0.1", node.port), timeout=60) as link,
                      link.makefile("rb") as stream):
                    link.sendall(b"AUTH app %s\r\n" % login.encode())
                    if not stream.readline().startswith(b"+OK"):
                        return "Ready to accept" in node.log()
                    while True:
                        link.sendall(b"GET k\r\nACL SETUSER intruder\r\nCONFIG SET timeout 1\r\n")
                        lines = [stream.readline() for _ in range(3)]
                        replies.extend(line for line in lines if line and not line.startswith(b"-LOADING"))
                        if replies or not all(lines):
                            break
                return False

            wait_until(is_refused, 60, "the old login is refused")
            self.assertEqual(served, [])
            self.cluster.settle()

    def refuses_login(self, node, user, password):
        return "WRONGPASS" in redis_cli(node.port, "AUTH", user, password)

    def block_node_file(self, node):
        """Keeps the node from storing any cluster configuration. Returns the obstacle, an empty directory."""
        obstacle = node.data / "node.new"

        def is_placed():
            with contextlib.suppress(FileExistsError):  # The node is writing the file.
                obstacle.mkdir()
            return obstacle.is_dir()

        wait_until(is_placed, 60, "the node file cannot be replaced")
        return obstacle

    def test_a_restarted_node_that_cannot_store_the_users_does_not_keep_the_old_ones(self):
        # With the memory engine, the node would have to write the file in order to start at all.
        cluster = self.enterContext(Cluster(3, {**MEMORY, **SECRET, "storage-engine": "rocksdb"}))
        admin, node = connect(cluster.nodes[0]), cluster.nodes[2]
        admin.execute_command(*"ACL SETUSER app on >pw ~* +@all".split())
        wait_until(lambda: "app" in connect(node).acl_users(), 60, "the node has the user")
        node.stop()
        admin.execute_command("ACL", "DELUSER", "app")
        obstacle = self.block_node_file(node)
        node.start()
        node.wait_for_log("trying again", 60)
        wait_until(lambda: self.refuses_login(node, "app", "pw"), 60, "the deleted user is refused")
        obstacle.rmdir()
        cluster.start()
        self.assertTrue(self.refuses_login(node, "app", "pw"))

    def test_a_running_node_that_cannot_store_the_users_does_not_keep_the_old_ones(self):
        node = self.cluster.nodes[2]
        self.change("app on >pw ~* +@all")
        app = connect(node, username="app", password="pw")
        self.assertIsNone(app.get("k"))
        self.block_node_file(node)
        self.admin.execute_command("ACL", "DELUSER", "app")
        wait_until(lambda: self.refuses_login(node, "app", "pw"), 60, "the deleted user is refused")
        self.assertRaisesRegex(redis.RedisError, "(?i)connection|invalid username-password", app.get, "k")

    def test_a_refused_config_set_changes_no_password(self):
        self.assertRaisesRegex(redis.ResponseError, "TLS", self.admin.config_set,
                               "requirepass", "one", "tls-peers", "optional")
        self.check_password(None)

    def test_access_from_before_the_join_ends_with_it(self):
        self.change("default >password")
        new = self.cluster.add_node({"auto-join": "no"})
        new.start()
        wait_until(lambda: redis_cli(new.port, "PING") == "PONG", 20, "it listens")
        for command in ("CONFIG SET cluster-secret-alternate " + "a" * 16, "SCRIPT FLUSH", "SCRIPT LOAD return", "FUNCTION FLUSH",
                        "CLIENT PAUSE 99999999 WRITE"):
            self.assertRegex(redis_cli(new.port, *command.split()), "^LOADING")
        with socket.create_connection(("127.0.0.1", new.port), timeout=60) as early:
            early.sendall(b"PING\r\n")
            self.assertEqual(early.recv(100), b"+PONG\r\n")
            self.admin.execute_command("RING", "JOIN", f"127.0.0.1:{new.peer_port}")
            self.admin.execute_command("RING", "COMMIT")
            new.wait_ready()
            early.sendall(b"GET k\r\n")
            self.assertRegex(early.recv(100), b"^-NOAUTH")


class FilesTest(unittest.TestCase):
    def test_new_and_existing_data_is_private(self):
        self.addCleanup(os.umask, os.umask(0))
        node = started(self, 1, {"storage-engine": "rocksdb"}).nodes[0]

        def exposed():
            return [path for path in (node.data, *node.data.rglob("*")) if path.stat().st_mode & 0o077]

        for command in ("SET k v", "SAVE", "RING BACKUP one"):
            connect(node).execute_command(*command.split())
        node.stop()
        self.assertEqual(exposed(), [])
        foreign = node.data / "notes.txt"
        foreign.touch()
        for path in (node.data, *node.data.rglob("*")):
            path.chmod(0o755)
        node.start()
        node.wait_ready()
        node.stop()
        self.assertCountEqual(exposed(), [node.data, foreign], "A shared directory keeps its permissions.")


class ClusterSecretTest(unittest.TestCase):
    def test_a_node_with_a_password_or_users_and_no_secret_accepts_no_peer(self):
        for directives, command in (({"requirepass": "pw"}, "PING"), ({}, "CONFIG SET requirepass pw"),
                                    ({}, "ACL SETUSER app")):
            cluster = started(self, 1, directives)
            client = connect(cluster.nodes[0], password=directives.get("requirepass"))
            client.execute_command(*command.split())
            stranger = cluster.add_node()
            stranger.set_option("requirepass")
            stranger.start()
            stranger.wait_for_log("requires a cluster-secret", 20)
            cluster.nodes[0].wait_for_log("Closed the link from", 20)
            self.assertRegex(cluster.nodes[0].log(), "Closed the link from .*" + NEEDS_SECRET)
            self.assertEqual(client.info("kindred")["members_up"], 1)
            cluster.kill()

    def test_several_nodes_need_a_secret_for_a_password_or_users(self):
        cluster = started(self, 2, {})
        for command in ("CONFIG SET requirepass pw", "ACL SETUSER app", "ACL SETUSER default -flushall"):
            self.assertIn(NEEDS_SECRET, redis_cli(cluster.ports[0], *command.split()))

        def restart(*secret):
            cluster.stop()
            for node in cluster.nodes:
                node.set_option("cluster-secret", *secret)
                node.start()

        configured = cluster.add_node({"requirepass": "pw"})
        configured.start()
        cluster.nodes.pop()
        restart(*SECRET.values())
        cluster.start()
        self.assertEqual(redis_cli(cluster.ports[0], "ACL", "SETUSER", "app"), "OK")
        restart()
        for node in (configured, *cluster.nodes):
            self.assertEqual(node.wait_for_exit(), 1)
            self.assertIn(NEEDS_SECRET, node.log())
        restart(*SECRET.values())
        cluster.start()
        self.assertEqual(connect(cluster.nodes[1]).acl_users(), ["app", "default"])

    def test_only_nodes_with_the_shared_secret_can_join(self):
        with Cluster(3, {"storage-engine": "memory", **SECRET}) as cluster:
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
            errors = [line for line in cluster.nodes[0].log().splitlines() if "cluster-secret" in line]
            self.assertLessEqual(len(errors), 2, "each of the two errors is logged once")
            for node in cluster.nodes:
                self.assertNotIn(SECRET["cluster-secret"], node.log())
            self.assertNotIn(SECRET["cluster-secret"], redis_cli(cluster.ports[0], "CONFIG", "GET", "*"))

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

    def test_unauthenticated_clients_lose_their_memory_first_and_have_a_deadline(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        node = started(self, 1, {"requirepass": "secret", "memory-budget": "1536mb"}).nodes[0]
        clients = [connect(node, password="secret") for _ in range(4)]
        before, value = resident_bytes(node.pid), "x" * 300_000
        for number in range(4000):
            attacker = self.enterContext(socket.create_connection(("127.0.0.1", node.port)))
            with contextlib.suppress(ConnectionError):
                attacker.sendall(b"*10\r\n" + (b"$16384\r\n" + b"x" * 16384 + b"\r\n") * 9)
            if number % 50 == 0:
                for client in clients:
                    client.set("k", value)
                    self.assertEqual(client.get("k"), value)
        self.assertTrue(connect(node, password="secret").ping())
        self.assertLess(resident_bytes(node.pid) - before, 200 << 20, "of 590 MB")
        self.assertEqual(clients[0].info("stats")["evicted_clients"], 0)
        wait_until(lambda: clients[0].info("clients")["connected_clients"] == len(clients), 30, "all are closed")
        self.assertIn("did not log in within 10 s", node.log())

    def test_unauthenticated_clients_lose_their_connections_first(self):
        node = started(self, 1, {"requirepass": "secret", "maxclients": 4}).nodes[0]
        for _ in range(4):
            attacker = self.enterContext(socket.create_connection(("127.0.0.1", node.port)))
            attacker.sendall(b"PING\r\n")
            self.assertRegex(attacker.recv(100), b"^-NOAUTH")
        clients = [connect(node, password="secret") for _ in range(5)]
        for client in clients[:4] * 2:
            self.assertTrue(client.ping())
        self.assertRaises(redis.ConnectionError, clients[4].ping)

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
