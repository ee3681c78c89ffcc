"""Tests client limits over raw sockets. Directives with Redis's names must behave as in Redis."""

import contextlib
import os
import pathlib
import signal
import socket
import threading
import time
import unittest

import redis
from harness.cluster import Cluster
from harness.memory import resident_bytes
from harness.wait import wait_for_time, wait_until

BURST = 600
PIPELINE = 1_000_000
ESTABLISHED, NO_TIMER, KEEPALIVE_TIMER = "01", "00", "02"


def connect(port):
    connection = socket.create_connection(("127.0.0.1", port))
    connection.settimeout(20)
    return connection


def read_until_closed(connection):
    """Reads until the server closes the connection and returns the data."""
    printed = b""
    with contextlib.suppress(ConnectionResetError):
        while chunk := connection.recv(65536):
            printed += chunk
    return printed


def keepalive_ticks(port):
    """Returns the time to the next TCP keepalive probe for each idle connection to the port, in
    hundredths of a second, or None if keepalive is off.
    """
    found = {}  # By peer, because the kernel may repeat lines.
    for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        if int(fields[1].split(":")[1], 16) == port and fields[3] == ESTABLISHED:
            timer, left = fields[5].split(":")
            # Any other timer means that the connection is not idle.
            if timer in (NO_TIMER, KEEPALIVE_TIMER):
                found[fields[2]] = int(left, 16) if timer == KEEPALIVE_TIMER else None
    return list(found.values())


class LimitsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, {"storage-engine": "memory", "workers": 2})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.port = cls.cluster.ports[0]
        cls.client = redis.Redis(port=cls.port)

    def set(self, name, value):
        before = self.client.config_get(name)[name]
        self.client.config_set(name, value)
        self.addCleanup(self.client.config_set, name, before)

    def clients(self):
        return self.client.info("clients")["connected_clients"]

    def check_closed_for(self, reason):
        node = self.cluster.nodes[0]
        node.wait_for_log(reason, 20)
        self.assertRegex(node.log(), r"Client closed: 127.0.0.1:\d+ \(id \d+, user default\): .*" + reason)

    def test_a_client_over_the_limit_gets_an_error(self):
        wait_until(lambda: self.clients() == 1, 20, "others are gone")
        self.set("maxclients", 3)
        rejected = self.client.info("stats")["rejected_connections"]
        with connect(self.port) as second, connect(self.port), connect(self.port) as fourth:
            self.assertEqual(read_until_closed(fourth), b"-ERR max number of clients reached\r\n")
            self.assertEqual(self.client.info("stats")["rejected_connections"], rejected + 1)
            second.close()
            wait_until(lambda: self.clients() == 2, 20, "the count is below the limit")
            with connect(self.port) as fifth:
                fifth.sendall(b"PING\r\n")
                self.assertEqual(fifth.recv(100), b"+PONG\r\n")

    def test_an_unfinished_request_that_grows_too_large_ends_its_connection(self):
        self.set("client-query-buffer-limit", "1mb")
        with connect(self.port) as sender:
            with contextlib.suppress(ConnectionResetError, BrokenPipeError):
                sender.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$10000000\r\n" + b"x" * (8 << 20))
            self.assertEqual(read_until_closed(sender), b"")
        self.assertIsNone(self.client.get("k"))
        self.check_closed_for("a request is too long; client-query-buffer-limit is 1048576")

    def test_values_that_are_too_long_are_refused_by_their_declared_length(self):
        self.set("proto-max-bulk-len", "1mb")
        with connect(self.port) as sender:
            sender.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2000000\r\n")
            self.assertEqual(read_until_closed(sender),
                             b"-ERR Protocol error: invalid bulk length\r\n")
        self.check_closed_for("an argument of 2000000 bytes; proto-max-bulk-len is 1048576")

    def test_a_limit_on_values_that_no_record_could_hold_is_refused(self):
        self.set("proto-max-bulk-len", "1022mb")
        with self.assertRaisesRegex(redis.ResponseError, "proto-max-bulk-len.*at most 1022mb"):
            self.client.config_set("proto-max-bulk-len", "1023mb")

    def test_inline_requests_are_short(self):
        with connect(self.port) as sender:
            sender.sendall(b"x" * (65 << 10))
            self.assertEqual(read_until_closed(sender),
                             b"-ERR Protocol error: too big inline request\r\n")

    def has_ended(self, connection):
        """Checks for a closed connection without blocking, and keeps the test's own client active.
        """
        self.client.ping()
        connection.setblocking(False)
        try:
            return connection.recv(1) == b""
        except BlockingIOError:
            return False

    def test_idle_clients_time_out_except_subscribers(self):
        self.client.set("large", b"x" * (8 << 20))
        self.set("timeout", 1)
        with connect(self.port) as idle, connect(self.port) as listener, \
                connect(self.port) as reader:
            listener.sendall(b"SUBSCRIBE news\r\n")
            reader.sendall(b"GET large\r\n" * 4)
            wait_until(lambda: self.has_ended(idle), 20, "who is idle is let go")
            wait_until(lambda: self.clients() <= 2, 20, "who takes nothing is let go too")
            self.client.publish("news", "still there")
            stream = listener.makefile("rb")
            while stream.readline() != b"still there\r\n":
                pass

    def test_a_client_may_send_all_before_it_reads_any(self):
        key, value = "k" * 100, b"v" * 20
        self.client.set(key, value)
        node = self.cluster.nodes[0]
        before = resident_bytes(node.pid)
        replies = PIPELINE * len(b"$20\r\n%s\r\n" % value)
        with connect(self.port) as sender:
            sender.sendall(f"GET {key}\r\n".encode() * PIPELINE)
            wait_until(lambda: self.client.info("memory")["mem_clients_normal"] > replies // 2, 20,
                       "the replies wait")
            self.assertLess(resident_bytes(node.pid) - before, 6 * replies)
            self.assertTrue(self.client.ping())
            heard = sender.makefile("rb").read(replies)
            self.assertEqual(heard[-22:], value + b"\r\n")
            self.assertEqual(heard.count(value), PIPELINE)
            wait_until(lambda: self.client.info("memory")["mem_clients_normal"] < 1 << 20, 20,
                       "the memory is given back")

    def test_unread_replies_have_a_limit_by_default(self):
        [limits] = self.client.config_get("client-output-buffer-limit").values()
        self.assertEqual(limits.split()[:4], ["normal", str(2 << 30), "0", "0"])

    def test_others_are_served_beside_a_long_pipeline(self):
        self.client.set("k", "v")
        with connect(self.port) as sender:
            sending = threading.Thread(
                target=lambda: sender.sendall(b"GET k\r\n" * (3 * PIPELINE)))
            sending.start()
            connections = [redis.Redis(port=self.port) for _ in range(4)]
            served = 0
            while sending.is_alive():
                served += sum(connection.ping() for connection in connections)
            sending.join()
            self.assertGreater(served, 100)

    def test_the_largest_clients_are_evicted_at_the_memory_limit(self):
        self.client.set("k", "v" * 1000)
        evicted = self.client.info("stats")["evicted_clients"]
        self.set("maxmemory-clients", "20mb")
        self.assertEqual(self.client.info("memory")["maxmemory_clients"], 20 << 20)
        with connect(self.port) as small, connect(self.port) as large:
            small.sendall(b"GET k\r\n" * 2000)
            with contextlib.suppress(ConnectionResetError, BrokenPipeError):
                large.sendall(b"GET k\r\n" * 10_000_000)
            with contextlib.suppress(ConnectionResetError):
                while large.recv(1 << 20):
                    pass
            self.assertEqual(len(small.makefile("rb").read(2000 * 1009)), 2000 * 1009)
        self.assertEqual(self.client.info("stats")["evicted_clients"], evicted + 1)
        self.assertRegex(self.cluster.nodes[0].log(),
                         r"Client closed: 127.0.0.1:\d+ \(id \d+, user default\): its buffers of "
                         r"\d+ bytes were the largest .* over maxmemory-clients, 20971520")

    def test_a_client_over_the_soft_limit_too_long_is_disconnected(self):
        self.client.set("large", b"x" * (8 << 20))
        self.set("client-output-buffer-limit", "normal 0 1mb 5")
        with connect(self.port) as reader, connect(self.port) as slow:
            for one in (reader, slow):
                one.sendall(b"GET large\r\n" * 2)
            self.assertEqual(len(reader.makefile("rb").read(2 * ((8 << 20) + 12))),
                             2 * ((8 << 20) + 12))
            wait_until(lambda: self.clients() == 2, 20, "the slow one is gone")
            reader.sendall(b"PING\r\n")
            self.assertEqual(reader.recv(100), b"+PONG\r\n")
        self.assertIn("client-output-buffer-limit is normal 0 1048576 5",
                      self.cluster.nodes[0].log())

    def test_half_closed_client_receives_all_replies(self):
        with connect(self.port) as sender:
            sender.sendall(b"SET a 1\r\nGET a\r\n")
            sender.shutdown(socket.SHUT_WR)
            self.assertEqual(read_until_closed(sender), b"+OK\r\n$1\r\n1\r\n")
        self.client.set("large", b"x" * (1 << 20))
        with connect(self.port) as sender:
            sender.sendall(b"GET large\r\n" * 20)
            sender.shutdown(socket.SHUT_WR)
            self.assertEqual(len(read_until_closed(sender)), 20 * ((1 << 20) + 12))
        with connect(self.port) as sender:
            self.client.execute_command("CLIENT", "PAUSE", 300)
            sender.sendall(b"MULTI\r\nINCR paused\r\nEXEC\r\n")
            sender.shutdown(socket.SHUT_WR)
            self.assertEqual(read_until_closed(sender), b"+OK\r\n+QUEUED\r\n*1\r\n:1\r\n")
        wait_until(lambda: self.clients() == 1, 20, "none of them is left")

    def test_shutdown_delivers_replies_to_completed_commands(self):
        with Cluster(1, {"request-timeout-ms": 10000}) as cluster, connect(cluster.ports[0]) as sender:
            node, client = cluster.nodes[0], redis.Redis(port=cluster.ports[0])
            client.set("long", "x" * 20_000)
            sender.sendall(b"INCR n\r\nGET long\r\n" * 25)
            wait_until(lambda: client.get("n") == b"25", 20, "all are done")
            os.kill(node.pid, signal.SIGTERM)
            wait_for_time(time.time() + 0.5)  # The client reads slowly and keeps sending.
            sender.sendall(b"PING\r\n")
            self.assertEqual(read_until_closed(sender).count(b":"), 25)

    def test_unauthenticated_clients_are_limited_to_64_kb_of_unread_replies(self):
        cluster = Cluster(1, {"storage-engine": "memory", "requirepass": "secret"})
        self.addCleanup(cluster.destroy)
        node = cluster.nodes[0]
        node.start()
        node.wait_ready()
        with connect(node.port) as attacker:
            attacker.sendall(b"PING\r\n" * 5000)
            node.wait_for_log("has not logged in", 20)
            self.assertLessEqual(len(read_until_closed(attacker)), 64 << 10)
        with connect(node.port) as attacker, attacker.makefile("rb") as replies:
            for _ in range(50):
                attacker.sendall(b"PING\r\n" * 100)
                self.assertEqual({replies.readline()[:7] for _ in range(100)}, {b"-NOAUTH"})

    def test_a_burst_of_connections_is_accepted(self):
        with contextlib.ExitStack() as stack:
            burst = [stack.enter_context(connect(self.port)) for _ in range(BURST)]
            for connection in burst:
                connection.sendall(b"PING\r\n")
            for connection in burst:
                self.assertEqual(connection.recv(100), b"+PONG\r\n")
            self.assertGreaterEqual(self.clients(), BURST + 1)

    def test_idle_connections_use_tcp_keepalive(self):
        wait_until(lambda: self.clients() == 1, 20, "others are gone")
        with connect(self.port):
            wait_until(lambda: len(keepalive_ticks(self.port)) == 2
                       and None not in keepalive_ticks(self.port), 20, "both have the timer")
            self.assertGreater(max(keepalive_ticks(self.port)), 20_000)
            self.set("tcp-keepalive", 0)
            with connect(self.port) as another:
                another.sendall(b"PING\r\n")
                self.assertEqual(another.recv(100), b"+PONG\r\n")
                wait_until(lambda: sorted(ticks is None for ticks in keepalive_ticks(self.port))
                           == [False, False, True], 20, "the new connection has none")
