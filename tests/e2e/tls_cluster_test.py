"""TLS in a cluster."""

import contextlib
import json
import os
import pathlib
import socket
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

import redis
import tls_test
from harness.clients import connect, connect_to, metric, repeat_during
from harness.cluster import SECRET, Cluster, ctl_program, redis_cli
from harness.process import free_port
from harness.wait import wait_until

TIMEOUT_S = 60
UNREACHABLE = 3
DAY_S = 86400
FRAME_MAGIC = b"KINDREDP"
OP_NO_EMS = 1  # OpenSSL's option that turns off the extension of RFC 7627.


def as_map(fields):
    return dict(zip(fields[::2], fields[1::2], strict=True))


def ask(client, *command):
    """Returns the reply as the server sent it."""
    client.response_callbacks.clear()
    return client.execute_command(*command)


def problems(node):
    report = as_map(connect(node).execute_command("RING", "REPORT"))
    return {problem["code"]: problem for problem in map(as_map, report["problems"])}


class TlsClusterTestCase(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-tls-")))
        self.authority = tls_test.Authority(self.folder, "authority", days=400)

    def create(self, size, directives=None):
        cluster = Cluster(size, {"storage-engine": "memory", "ring-partitions": 16, "workers": 1,
                                 "request-timeout-ms": 10000, **(directives or {})})
        self.addCleanup(cluster.destroy)
        return cluster

    def give_certificate(self, node, hosts="IP:127.0.0.1"):
        certificate, key = self.authority.sign(node.name, hosts, days=100)
        for name, path in (("cert", certificate), ("key", key), ("ca-cert", self.authority.certificate)):
            node.set_option(f"tls-{name}-file", path)

    def give_tls_port(self, node, hosts="IP:127.0.0.1"):
        self.give_certificate(node, hosts)
        node.tls_port = free_port()
        node.set_option("tls-port", node.tls_port)
        node.set_option("tls-auth-clients", "no")

    def connect_securely(self, node):
        return connect_to("127.0.0.1", node.tls_port, ssl=True, ssl_ca_certs=self.authority.certificate,
                          ssl_check_hostname=False)

    def ctl(self, node, *arguments):
        command = [ctl_program(), "-p", node.tls_port, "--tls", "--cacert", self.authority.certificate, *arguments]
        return subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=TIMEOUT_S, check=False)


class NamesTest(TlsClusterTestCase):
    def test_the_tool_sends_no_password_to_a_server_with_another_name(self):
        node, = self.create(1, {"requirepass": "secret"}).nodes
        self.give_tls_port(node, "DNS:elsewhere.invalid")
        node.start()
        node.wait_ready()
        for host in ([], ["-h", "127.0.0.1"], ["-h", "localhost"], ["--sni", "other.invalid"]):
            done = self.ctl(node, *host, "-a", "wrong", "ring")
            self.assertEqual(done.returncode, UNREACHABLE)
            self.assertIn("certificate is not for", done.stderr)
        self.assertEqual(connect(node, password="secret").acl_log(), [])
        self.assertEqual(self.ctl(node, "--sni", "elsewhere.invalid", "-a", "secret", "ring").returncode, 0)

        for name, target in (("tls.crt", "node-1.crt"), ("tls.key", "node-1.key"), ("ca.crt", "authority.crt")):
            (self.folder / name).symlink_to(target)
        subprocess.run([ctl_program(), "-p", str(node.tls_port), "-a", "secret", "ring"], check=True, timeout=TIMEOUT_S,
                       env={**os.environ, "KINDRED_CLI_TLS_DIR": str(self.folder)}, capture_output=True)

    def test_sentinel_clients_get_the_address_that_fits_their_connection(self):
        cluster = self.create(3, {"announce-host": "localhost"})
        for node in cluster.nodes:
            self.give_tls_port(node, "DNS:localhost")
        cluster.start()
        question = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        by_port = {str(node.port): node for node in cluster.nodes}

        def entry_of(node):
            """Returns the node that both kinds of client are sent to, if there is one."""
            plain, secure = ask(connect(node), *question), ask(self.connect_securely(node), *question)
            entry = plain and by_port[plain[1]]
            return entry if entry and secure == ["localhost", str(entry.tls_port)] else None

        def common_entry():
            entries = set(map(entry_of, cluster.nodes))
            return len(entries) == 1 and entries.pop()

        entry = wait_until(common_entry, TIMEOUT_S, "all answers match")
        observer = next(node for node in cluster.nodes if node is not entry)
        clients = (connect(observer), self.connect_securely(observer))
        listeners = [self.enterContext(client.pubsub()) for client in clients]
        for listener in listeners:
            listener.subscribe("+switch-master")
            self.assertEqual(listener.get_message(timeout=TIMEOUT_S)["type"], "subscribe")
        entry.stop()
        for listener, old in zip(listeners, (f"127.0.0.1 {entry.port}", f"localhost {entry.tls_port}"), strict=True):
            wait_until(lambda source=listener, address=old: f" {address} " in str(source.get_message()),
                       TIMEOUT_S, f"the switch from {old} is published")

    def test_clients_get_the_names_and_ports_that_fit_their_connection(self):
        cluster = self.create(3, {**SECRET, "announce-host": "localhost"})
        named, numeric, plain = cluster.nodes
        self.give_tls_port(named, "DNS:localhost")
        self.give_tls_port(numeric)
        cluster.start()
        expected = {("localhost", named.tls_port), ("127.0.0.1", numeric.tls_port)}

        def addresses(client):
            slots = ask(client, "CLUSTER", "SLOTS")
            self.assertEqual(sum(last - first + 1 for first, last, _ in slots), 16384)
            return {tuple(holder[:2]) for _, _, holder in slots}

        for node in (named, numeric):
            secure = self.connect_securely(node)
            wait_until(lambda client=secure: addresses(client) == expected, TIMEOUT_S, "TLS clients get the TLS ports")
            shards = [as_map(as_map(shard)["nodes"][0]) for shard in ask(secure, "CLUSTER", "SHARDS")]
            self.assertEqual({(shard["endpoint"], shard["tls-port"]) for shard in shards}, expected)
            self.assertCountEqual([line.split()[1] for line in ask(secure, "CLUSTER", "NODES").splitlines()],
                                  [f"127.0.0.1:{named.tls_port}@{named.peer_port},localhost",
                                   f"127.0.0.1:{numeric.tls_port}@{numeric.peer_port}"])
        for node in (named, plain):
            self.assertEqual(addresses(connect(node)), {("127.0.0.1", port) for port in cluster.ports})

        report = json.loads(self.ctl(numeric, "-h", "127.0.0.1", "--json", "ring").stdout)
        self.assertEqual([member["tls_address"] for member in report["nodes"]],
                         [f"localhost:{named.tls_port}", f"127.0.0.1:{numeric.tls_port}", None])
        done = self.ctl(numeric, "-h", "127.0.0.1", "drain", named.name, "--undo")
        self.assertEqual(done.returncode, 0, done.stderr)


class CertificatesTest(TlsClusterTestCase):
    def days_left(self, node):
        return round((connect(node).info("server")["tls_certificate_expiry_time"] - time.time()) / DAY_S)

    def await_problems(self, node, *codes):
        wait_until(lambda: {code for code in problems(node) if code.startswith(("cert", "tls"))} == set(codes),
                   TIMEOUT_S, f"the report has {codes}")

    def test_changed_files_are_loaded_unless_they_are_unusable(self):
        cluster = self.create(3, {**SECRET, "tls-peers": "yes"})
        for node in cluster.nodes:
            self.give_tls_port(node)
        cluster.start()
        observer, node, _ = cluster.nodes
        self.assertEqual(self.days_left(node), 100)
        self.await_problems(observer)

        def replace(source):
            source.replace(self.folder / f"{node.name}{source.suffix}")

        def served():
            return ssl.get_server_certificate(("127.0.0.1", node.tls_port))

        before = served()
        certificate, key = self.authority.sign("renewed", "IP:127.0.0.1", days=500)
        renewed = certificate.read_text()
        replace(certificate)
        self.await_problems(observer, "tls-files-unusable")
        self.assertEqual(served(), before)
        self.assertEqual(connect(node).info("server")["tls_files_unusable"], 1)
        self.assertRaisesRegex(redis.ResponseError, "UNSAFE.*TLS files", connect(observer).execute_command,
                               "RING", "CANSTOP", node.name)
        self.assertRaisesRegex(redis.ResponseError, "UNSAFE.*TLS files", connect(node).execute_command, "RING", "DRAIN")

        replace(key)
        self.await_problems(observer)
        self.assertEqual(served(), renewed)
        self.assertEqual(self.days_left(node), 400, "The CA expires first.")

        self.authority.sign(node.name, days=-1)
        wait_until(lambda: "the new certificate has expired" in node.log(), TIMEOUT_S, "it notices the files")
        self.assertEqual(served(), renewed)
        self.authority.sign(node.name, days=2)
        self.await_problems(observer, "certificate-expiring")
        self.assertEqual(problems(observer)["certificate-expiring"]["nodes"], [node.name])

    def test_a_certificate_for_servers_only_is_refused_where_peers_would_refuse_it(self):
        cluster = self.create(1, {**SECRET, "tls-peers": "yes"})
        node, = cluster.nodes
        self.give_certificate(node)
        cluster.start()
        self.authority.sign(node.name, days=50, usage="serverAuth")
        wait_until(lambda: "both server and client authentication" in node.log(), TIMEOUT_S, "it notices the files")
        self.assertEqual(self.days_left(node), 100)
        connect(node).config_set("tls-peers", "optional")
        self.assertEqual(self.days_left(node), 50)
        self.assertRaisesRegex(redis.ResponseError, "both server and client",
                               connect(node).config_set, "tls-peers", "yes")

    def test_no_node_may_stop_while_a_peer_certificate_is_expired(self):
        cluster = self.create(3, {**SECRET, "tls-peers": "yes"})
        for node in cluster.nodes:
            self.give_certificate(node)
        cluster.start()
        observer, node, other = cluster.nodes

        def verdict(member):
            return subprocess.run([ctl_program(), "-p", str(observer.port), "can-stop", member.name],
                                  capture_output=True, text=True, timeout=TIMEOUT_S, check=False).stdout

        self.authority.sign(node.name, days=-1)
        node.reload()  # Only SIGHUP gives up a valid certificate for an expired one.
        self.await_problems(observer, "certificate-expired")
        report = as_map(connect(observer).execute_command("RING", "REPORT"))
        self.assertEqual(report["severity"], "critical")
        members = list(map(as_map, report["nodes"]))
        self.assertEqual([member["can_stop"] for member in members], [0, 0, 0])
        self.assertLess(members[1]["certificate_expires_ms"], report["time_ms"])
        for member in (node, other):
            self.assertRegex(" ".join(verdict(member).split()), f"^No.* certificate of {node.name} has expired")
        self.authority.sign(node.name, days=100)
        wait_until(lambda: verdict(node).startswith("Yes"), TIMEOUT_S, "the node may stop again")


class DowngradeTest(TlsClusterTestCase):
    """Each test relays a new node's first connections to a member, and weakens them on the way."""

    def start(self, mode):
        cluster = self.create(1, {**SECRET, "tls-peers": mode})
        self.give_certificate(cluster.nodes[0])
        cluster.start()
        self.member, self.newcomer = cluster.nodes[0], cluster.add_node()
        self.listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.listener.settimeout(TIMEOUT_S)
        self.give_certificate(self.newcomer)
        self.newcomer.set_option("seed", f"127.0.0.1:{self.listener.getsockname()[1]}")
        self.newcomer.start()

    def context(self, protocol):
        """Returns a context with a certificate of the nodes' CA."""
        context = ssl.SSLContext(protocol)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(*self.authority.sign("relay"))
        return context

    def check_no_proof_is_sent(self, message, from_newcomer=lambda link: link, to_member=lambda link: link):
        """Passes on the member's challenge until the newcomer has logged `message`."""
        def relay():
            with (contextlib.suppress(ConnectionError, ssl.SSLError),
                  from_newcomer(self.listener.accept()[0]) as caller,
                  to_member(socket.create_connection(("127.0.0.1", self.member.peer_port), TIMEOUT_S)) as member):
                caller.sendall(member.recv(4096))
                self.assertNotIn(FRAME_MAGIC, caller.recv(4096))
            return message in self.newcomer.log()

        wait_until(relay, TIMEOUT_S, f"the new node logs '{message}'")

    def test_two_nodes_with_tls_do_not_fall_back_to_plain_text(self):
        self.start("optional")
        self.check_no_proof_is_sent("the link was downgraded")

    def test_a_certificate_of_the_same_authority_cannot_relay_the_proofs(self):
        self.start("yes")
        server, client = self.context(ssl.PROTOCOL_TLS_SERVER), self.context(ssl.PROTOCOL_TLS_CLIENT)
        self.check_no_proof_is_sent("the link was downgraded", lambda link: server.wrap_socket(link, server_side=True),
                                    client.wrap_socket)

    def test_tls_1_2_needs_a_session_key_that_covers_the_handshake(self):
        self.start("optional")
        server, client = self.context(ssl.PROTOCOL_TLS_SERVER), self.context(ssl.PROTOCOL_TLS_CLIENT)
        server.maximum_version = ssl.TLSVersion.TLSv1_2
        server.options |= OP_NO_EMS
        for context in (server, client):
            context.set_alpn_protocols(["kindred/2"])

        def after_greeting(link):
            link.recv(4096)
            return client.wrap_socket(link)

        self.check_no_proof_is_sent("has no channel binding", lambda link: server.wrap_socket(link, server_side=True),
                                    after_greeting)


class Tap:
    """Stands in front of a node's peer port, and records what other nodes send to it."""

    def __init__(self, test, node):
        self.recorded = bytearray()
        self._target = ("127.0.0.1", node.peer_port)
        port = free_port()
        self._listener = test.enterContext(socket.create_server(("127.0.0.1", port)))
        test.addCleanup(self._listener.shutdown, socket.SHUT_RDWR)
        node.set_option("announce-peer-port", port)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):  # The test has ended.
            while True:
                threading.Thread(target=self._relay, args=(self._listener.accept()[0],), daemon=True).start()

    def _relay(self, caller):
        with contextlib.suppress(ConnectionError), caller, socket.create_connection(self._target) as node:
            replies = threading.Thread(target=self._copy, args=(node, caller, bytearray()), daemon=True)
            replies.start()
            self._copy(caller, node, self.recorded)
            replies.join()

    @staticmethod
    def _copy(source, target, record):
        with contextlib.suppress(OSError):  # Either end may reset its connection.
            while data := source.recv(65536):
                record += data
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)

    def sees_values(self, clients):
        """Writes through each client to all three nodes."""
        value = os.urandom(16).hex()
        before = len(self.recorded)
        for client in clients:
            client.execute_command("DPUT", os.urandom(8).hex(), "", value, "W", 3)
        assert len(self.recorded) > before
        return value.encode() in self.recorded


class PeerLinksTest(TlsClusterTestCase):
    def roll(self, cluster, options):
        """Restarts one node at a time with the options. All must see each other after each restart."""
        for node in cluster.nodes:
            node.stop()
            for name, values in options.items():
                node.set_option(name, *values)
            cluster.start()
            for each in cluster.nodes:
                client = connect(each)
                count = client.incr("restarts")
                self.assertEqual(connect(node).get("restarts"), str(count))

    def change_under_load(self, cluster, *settings):
        clients = [connect(node) for node in cluster.nodes]

        def change():
            for client in clients:
                client.config_set(*settings)
                for each in clients:
                    each.execute_command("DGET", "k", "R", 3)

        clients[0].delete("n")
        counts = [count for batch in repeat_during(change, lambda: [client.incr("n") for client in clients])
                  for count in batch]
        self.assertEqual(counts, list(range(1, len(counts) + 1)))

    def check_stranger_is_refused(self, cluster, stranger, message):
        stranger.start()
        stranger.wait_for_log(message, TIMEOUT_S)
        self.assertNotIn(stranger.name, str(connect(cluster.nodes[0]).execute_command("RING", "REPORT")))

    def test_links_are_encrypted_if_all_clients_use_tls(self):
        cluster = self.create(3, SECRET)
        tap = Tap(self, cluster.nodes[0])
        for node in cluster.nodes:
            self.give_tls_port(node)
            node.set_option("tls-ca-cert-file")
        cluster.start()

        def clients():
            return [self.connect_securely(node) for node in cluster.nodes]

        self.assertTrue(tap.sees_values(clients()))
        for node in cluster.nodes:
            node.stop()
            node.set_option("port", 0)
            node.start()
            node.wait_ready()
            wait_until(lambda: all(client.info("kindred")["members_up"] == 3 for client in clients()), TIMEOUT_S,
                       "nodes with and without TLS see each other")
        self.assertFalse(tap.sees_values(clients()))

    def test_tls_and_a_first_secret_are_turned_on_by_restarts(self):
        cluster = self.create(3, {"storage-engine": "rocksdb"})
        cluster.start()
        for node in cluster.nodes:
            self.give_certificate(node)
        self.roll(cluster, {"cluster-secret": SECRET.values(), "cluster-secret-alternate": ["none"],
                            "tls-peers": ["optional"]})
        self.roll(cluster, {"cluster-secret-alternate": [], "tls-peers": ["yes"]})
        self.assertEqual(connect(cluster.nodes[0]).get("restarts"), "18")

    def check_skipped_step_is_named(self, cluster, node, step):
        """The node is stopped, and its options keep it from the others."""
        node.start()
        node.wait_for_log(step, TIMEOUT_S)
        wait_until(lambda: step in redis_cli(node.port, "INFO", "kindred"), TIMEOUT_S, "not_ready_reason has the step")
        wait_until(lambda: step in problems(node).get("node-down", {}).get("remedy", ""), TIMEOUT_S,
                   "the report has the step")
        self.assertTrue(connect(cluster.nodes[0]).set("k", "v"))

    def test_a_node_that_requires_tls_too_early_names_the_missing_step(self):
        cluster = self.create(3, SECRET)
        cluster.start()
        node = cluster.nodes[2]
        node.stop()
        self.give_certificate(node)
        node.set_option("tls-peers", "yes")
        self.check_skipped_step_is_named(cluster, node, "set 'tls-peers optional' here")
        node.wait_ready()
        connect(node).config_set("tls-peers", "optional")
        cluster.settle()

    def test_a_node_that_requires_a_first_secret_too_early_names_the_missing_step(self):
        cluster = self.create(3)
        cluster.start()
        node = cluster.nodes[2]
        node.stop()
        node.set_option("cluster-secret", SECRET["cluster-secret"])
        self.check_skipped_step_is_named(cluster, node, "restart this node with 'cluster-secret-alternate none'")
        node.stop()
        node.set_option("cluster-secret-alternate", "none")
        cluster.start()

    def test_a_first_secret_is_set_under_load(self):
        cluster = self.create(3)
        cluster.start()
        admin, secret = connect(cluster.nodes[0]), SECRET["cluster-secret"]
        self.assertRaisesRegex(redis.ResponseError, "'none'", admin.config_set, "cluster-secret", secret)
        self.change_under_load(cluster, "cluster-secret", secret, "cluster-secret-alternate", "none")
        self.assertRaisesRegex(redis.ResponseError, "needs a cluster-secret", admin.config_set, "requirepass", "pw")
        self.change_under_load(cluster, "cluster-secret-alternate", "")
        self.assertEqual(metric(cluster.nodes, "unproven_links"), 0)
        self.assertRaisesRegex(redis.ResponseError, "never goes back",
                               admin.config_set, "cluster-secret-alternate", "none")
        self.check_stranger_is_refused(cluster, cluster.add_node(), "requires a cluster-secret")

    def test_tls_is_turned_on_under_load(self):
        cluster = self.create(3, SECRET)
        tap = Tap(self, cluster.nodes[2])
        for node in cluster.nodes:
            self.give_certificate(node)
        cluster.start()
        first = cluster.nodes[0]
        connect(first).config_set("tls-peers", "optional")
        wait_until(lambda: "links-unencrypted" in problems(first), TIMEOUT_S, "the report names the plain nodes")
        self.assertRaisesRegex(redis.ResponseError, "cut this node off", connect(first).config_set, "tls-peers", "yes")
        self.change_under_load(cluster, "tls-peers", "optional")
        wait_until(lambda: not any("links-unencrypted" in problems(node) for node in cluster.nodes), TIMEOUT_S,
                   "all nodes have TLS")
        self.assertFalse(tap.sees_values(map(connect, cluster.nodes)))
        self.change_under_load(cluster, "tls-peers", "yes")
        self.assertEqual(metric(cluster.nodes, "unproven_links"), 0)
        self.assertRaisesRegex(redis.ResponseError, "cut this node off", connect(first).config_set, "tls-peers", "no")
        self.check_stranger_is_refused(cluster, cluster.add_node(), "did not complete the cluster-secret handshake")
