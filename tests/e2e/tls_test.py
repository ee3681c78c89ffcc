"""TLS for clients and between nodes, on real nodes."""

import os
import pathlib
import signal
import socket
import ssl
import subprocess
import tempfile
import unittest

import redis
from harness.cluster import SECRET, Cluster, redis_cli
from harness.console_api import ConsoleApi
from harness.process import free_port
from harness.wait import wait_until


class Authority:
    """Signs certificates; its files live in `folder`."""

    def __init__(self, folder, name, days=2):
        self.folder = pathlib.Path(folder)
        self.certificate = self.folder / f"{name}.crt"
        self._key = self.folder / f"{name}.key"
        self._openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                      "-nodes", "-keyout", self._key, "-out", self.certificate, "-days", days,
                      "-subj", f"/CN={name}")

    @staticmethod
    def _openssl(*arguments):
        subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True)

    def sign(self, name, hosts=None, days=2, usage=None):
        """Returns the paths of a new certificate and its key. `hosts` is its subjectAltName."""
        certificate, key = self.folder / f"{name}.crt", self.folder / f"{name}.key"
        request = self.folder / f"{name}.csr"
        self._openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                      "-nodes", "-keyout", key, "-out", request, "-subj", f"/CN={name}",
                      *(("-addext", f"subjectAltName={hosts}") if hosts else ()),
                      *(("-addext", f"extendedKeyUsage={usage}") if usage else ()))
        self._openssl("x509", "-req", "-in", request, "-CA", self.certificate, "-CAkey", self._key,
                      "-CAcreateserial", "-copy_extensions", "copy", "-out", certificate, "-days", days)
        return certificate, key


class TlsTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="kindred-tls-")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.authority = Authority(self.folder, "authority")
        self.certificate, self.key = self.authority.sign("node")

    def directives(self, **more):
        return {"storage-engine": "memory", "tls-cert-file": self.certificate,
                "tls-key-file": self.key, "tls-ca-cert-file": self.authority.certificate,
                **{name.replace("_", "-"): value for name, value in more.items()}}

    def node(self, **more):
        """Creates a node with TLS enabled and returns its TLS port."""
        port = free_port()
        cluster = Cluster(1, self.directives(tls_port=port, **more))
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster.nodes[0], port

    def cli(self, port, *command, certificate=None, stdin=None):
        words = ["--tls", "--cacert", self.authority.certificate]
        if certificate:
            words += ["--cert", certificate[0], "--key", certificate[1]]
        return redis_cli(port, *words, *command, stdin=stdin)

    def connect(self, port, version=ssl.TLSVersion.TLSv1_3):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(self.authority.certificate)
        context.load_cert_chain(self.certificate, self.key)
        context.minimum_version = context.maximum_version = version
        return context.wrap_socket(socket.create_connection(("127.0.0.1", port), timeout=10))

    def shown_name(self, link):
        return dict(pair[0] for pair in link.getpeercert()["subject"])["commonName"]

    def test_versions_and_ciphers_can_be_restricted(self):
        suite, cipher = "TLS_AES_128_GCM_SHA256", "CHACHA20"
        node, port = self.node(tls_protocols="TLSv1.3", tls_ciphersuites=suite, tls_ciphers=cipher)
        with self.connect(port) as link:
            self.assertEqual(link.cipher()[0], suite)
        self.assertRaises(OSError, self.connect, port, ssl.TLSVersion.TLSv1_2)
        self.assertIn("Unable to update", redis_cli(node.port, "CONFIG", "SET", "tls-ciphers", "none"))
        self.assertEqual(redis_cli(node.port, "CONFIG", "SET", "tls-protocols", "TLSv1.2"), "OK")
        with self.connect(port, ssl.TLSVersion.TLSv1_2) as link:
            self.assertIn(cipher, link.cipher()[0])
        self.assertRaises(OSError, self.connect, port)

    def test_console_demands_what_the_client_port_demands(self):
        plain, secure = free_port(), free_port()
        cluster = Cluster(1, self.directives(port=0, tls_port=free_port(), admin_port=plain, admin_tls_port=secure,
                                             **SECRET))
        self.addCleanup(cluster.destroy)
        cluster.nodes[0].start()
        cluster.nodes[0].wait_ready()
        self.assertEqual(ConsoleApi(plain).send([["PING"]]).status, 403)
        self.assertEqual(ConsoleApi(plain).get("/healthz").status, 200)

        context = ssl.create_default_context(cafile=self.authority.certificate)
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        api = ConsoleApi(secure, tls=context)
        with self.assertRaises(OSError):
            api.run("PING")
        context.load_cert_chain(*self.authority.sign("browser"))
        self.assertEqual(api.run("ECHO", "x" * 1_000_000), "x" * 1_000_000)
        self.assertEqual(api.get("/vendor/chart.js", {"Connection": "close"}).status, 200)
        self.assertEqual(api.send([], {"Origin": f"https://127.0.0.1:{secure}"}).status, 200)
        self.assertEqual(api.send([], {"Origin": f"http://127.0.0.1:{secure}"}).status, 403)

        self.assertEqual(api.run("CONFIG", "SET", "tls-auth-clients", "no"), "OK")
        self.assertEqual(ConsoleApi(plain).run("PING"), "PONG")

    def test_clients_with_a_certificate_are_served_and_others_are_not(self):
        node, port = self.node()
        client = self.authority.sign("client")
        self.assertEqual(self.cli(port, "SET", "k", "v", certificate=client), "OK")
        self.assertEqual(redis_cli(node.port, "GET", "k"), "v")
        self.assertNotIn("v", self.cli(port, "GET", "k").split())
        other = Authority(self.folder, "other").sign("stranger")
        self.assertNotIn("v", self.cli(port, "GET", "k", certificate=other).split())
        with socket.create_connection(("127.0.0.1", port), timeout=10) as plain:
            plain.sendall(b"PING\r\n")
            self.assertNotIn(b"PONG", plain.recv(100))
        self.assertEqual(redis_cli(node.port, "CONFIG", "SET", "tls-auth-clients", "no"), "OK")
        self.assertEqual(self.cli(port, "GET", "k"), "v")

    def test_large_values_and_pipelines_arrive_intact(self):
        node, port = self.node()
        value = os.urandom(5 << 20)
        with self.connect(port) as link:
            link.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n" % (len(value), value)
                         + b"GET k\r\n" * 3 + b"PING\r\n")
            wanted = b"+OK\r\n" + (b"$%d\r\n%s\r\n" % (len(value), value)) * 3 + b"+PONG\r\n"
            heard = b""
            while len(heard) < len(wanted):
                part = link.recv(1 << 20)
                self.assertTrue(part, "the connection ended")
                heard += part
            self.assertTrue(heard == wanted)
        wait_until(lambda: "connected_clients:1\n" in redis_cli(node.port, "INFO", "clients")
                   .replace("\r", "") + "\n", 10, "the connection is gone")

    def test_half_closed_client_receives_all_replies(self):
        node, port = self.node()
        redis.Redis(port=node.port).set("large", "x" * (1 << 20))
        with self.connect(port) as link:
            link.sendall(b"SET a 1\r\nGET a\r\n" + b"GET large\r\n" * 5)
            # Shut down the TCP socket, because Python's ssl module cannot half-close TLS.
            socket.socket.shutdown(link, socket.SHUT_WR)
            heard = link.makefile("rb").read(12 + 5 * ((1 << 20) + 12))
            self.assertEqual(heard[:12], b"+OK\r\n$1\r\n1\r\n")
            self.assertEqual(len(heard), 12 + 5 * ((1 << 20) + 12))
            self.assertEqual(link.recv(1), b"", "then it ends")
        printed = subprocess.run(
            ["openssl", "s_client", "-quiet", "-connect", f"127.0.0.1:{port}", "-cert",
             self.certificate, "-key", self.key, "-CAfile", self.authority.certificate],
            input=b"SET a 2\r\nGET a\r\nQUIT\r\n", capture_output=True, timeout=20, check=False)
        self.assertEqual(printed.stdout, b"+OK\r\n$1\r\n2\r\n+OK\r\n")

    def test_old_versions_are_refused(self):
        _, port = self.node()
        with self.connect(port, ssl.TLSVersion.TLSv1_2) as link:
            self.assertEqual(link.version(), "TLSv1.2")
        with self.assertRaises((ssl.SSLError, OSError)):
            self.connect(port, ssl.TLSVersion.TLSv1_1)

    def test_certificates_are_reloaded_at_runtime(self):
        node, port = self.node()
        with self.connect(port) as early:
            self.assertEqual(self.shown_name(early), "node")
            second, second_key = self.authority.sign("second")
            self.assertEqual(redis_cli(node.port, "CONFIG", "SET", "tls-cert-file", second,
                                       "tls-key-file", second_key), "OK")
            with self.connect(port) as late:
                self.assertEqual(self.shown_name(late), "second")
            self.assertIn("Unable to update TLS", redis_cli(
                node.port, "CONFIG", "SET", "tls-cert-file", self.folder / "none"))
            third, third_key = self.authority.sign("third")
            os.replace(third, second)
            os.replace(third_key, second_key)
            os.kill(node.pid, signal.SIGHUP)
            node.wait_for_log("Reloaded the TLS certificates", 10)
            with self.connect(port) as late:
                self.assertEqual(self.shown_name(late), "third")
            early.sendall(b"PING\r\n")
            self.assertEqual(early.recv(100), b"+PONG\r\n")

    def test_a_wrong_or_missing_certificate_stops_the_start(self):
        for name, expected_message in ((self.folder / "none", "tls-cert-file"),
                                       (self.authority.certificate, "key values mismatch")):
            cluster = Cluster(1, {**self.directives(tls_port=free_port()), "tls-cert-file": name})
            self.addCleanup(cluster.destroy)
            cluster.nodes[0].start()
            self.assertEqual(cluster.nodes[0].wait_for_exit(), 1)
            self.assertIn(expected_message, cluster.nodes[0].log())

    def test_a_stalled_handshake_blocks_nobody(self):
        _, port = self.node()
        silent = [socket.create_connection(("127.0.0.1", port)) for _ in range(50)]
        for link in silent[:25]:
            link.sendall(b"\x16\x03\x01")
        client = self.authority.sign("client")
        self.assertEqual(self.cli(port, "PING", certificate=client), "PONG")
        for link in silent:
            link.close()

    def test_a_certificate_of_the_same_authority_does_not_make_a_peer(self):
        with Cluster(1, self.directives(tls_peers="yes", **SECRET)) as cluster:
            certificate, key = self.authority.sign("another-service")
            stranger = cluster.add_node({"tls-cert-file": certificate, "tls-key-file": key})
            stranger.set_option("cluster-secret", "a guess at the secret")
            stranger.start()
            cluster.nodes[0].wait_for_log("a different cluster-secret", 20)
            self.assertNotIn("node-2", redis_cli(cluster.ports[0], "RING", "MEMBERS"))
            stranger.kill()
            stranger.set_option("cluster-secret")
            stranger.start()
            self.assertEqual(stranger.wait_for_exit(), 1)
            self.assertIn("tls-peers needs a cluster-secret", stranger.log())

    def test_a_stalled_handshake_gives_up_its_connection(self):
        _, port = self.node(maxclients=3)
        for _ in range(3):
            self.enterContext(socket.create_connection(("127.0.0.1", port)))
        self.assertEqual(self.cli(port, "PING", certificate=(self.certificate, self.key)), "PONG")

    def test_the_key_password_can_come_from_a_file(self):
        password, locked = self.folder / "password", self.folder / "locked.key"
        password.write_text("open sesame\n")
        subprocess.run(["openssl", "pkey", "-in", self.key, "-aes256", "-passout", f"file:{password}",
                        "-out", locked], check=True)
        _, port = self.node(tls_key_file=locked, tls_key_file_pass_file=password)
        self.assertEqual(self.cli(port, "PING", certificate=(self.certificate, self.key)), "PONG")

    def test_only_peers_with_certificates_can_join(self):
        with Cluster(3, self.directives(tls_peers="yes", **SECRET)) as cluster:
            self.assertEqual(redis_cli(cluster.ports[0], "SET", "k", "v"), "OK")
            self.assertEqual(redis_cli(cluster.ports[2], "GET", "k"), "v")
            other = Authority(self.folder, "elsewhere")
            certificate, key = other.sign("stranger")
            attacker = cluster.add_node({"tls-cert-file": certificate, "tls-key-file": key,
                                         "tls-ca-cert-file": other.certificate})
            plain = cluster.add_node({"tls-peers": "no"})
            for node in (attacker, plain):
                node.start()
            wait_until(lambda: "TLS" in attacker.log(), 20, "the stranger hears why")
            wait_until(lambda: any("TLS" in node.log() for node in cluster.nodes[:3]), 20,
                       "the members report it")
            for node in (attacker, plain):
                self.assertNotIn("Ready to accept", node.log())
                node.kill()
                cluster.nodes.remove(node)
            self.assertIn("TLS", attacker.log())
            self.assertIn("members_up:3", redis_cli(cluster.ports[0], "INFO", "kindred"))
