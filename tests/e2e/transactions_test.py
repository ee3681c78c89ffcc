"""Tests that EXEC completes even if its client disconnects or its node shuts down."""

import contextlib
import os
import random
import signal
import socket
import subprocess
import sys
import time
import unittest

import redis
from harness.cluster import Cluster
from harness.process import Process, free_port
from harness.wait import wait_until

WRITES = 5000

# This client sends a transaction and reports when the EXEC reply starts to arrive.
CLIENT = """
import socket, sys
port, name, count = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
with socket.create_connection(("127.0.0.1", port)) as connection:
    connection.sendall(b"MULTI\\r\\n" + b"".join(
        b"SET %s:%d v\\r\\n" % (name.encode(), number) for number in range(count)) + b"EXEC\\r\\n")
    seen = b""
    while b"*%d\\r\\n" % count not in seen:
        seen = seen[-20:] + connection.recv(1000)
    print("begun", flush=True)
    connection.recv(1 << 20, socket.MSG_WAITALL)
"""


def encoded(commands):
    return b"".join(b"*%d\r\n" % len(words) + b"".join(
        b"$%d\r\n%s\r\n" % (len(word), word.encode()) for word in words) for words in commands)


def read_reply(stream):
    """The bytes of one reply."""
    line = stream.readline()
    if line[:1] in b"+-:" or int(line[1:]) < 0:
        return line
    if line[:1] == b"$":
        return line + stream.read(int(line[1:]) + 2)
    return line + b"".join(read_reply(stream) for _ in range(int(line[1:])))


# K: a key, V: a number.
COMMANDS = """
SET K V|SET K V NX|SET K V XX|SET K V GET|INCR K|DECRBY K V|APPEND K V|GET K|GETDEL K|GETSET K V
DEL K K|EXISTS K K|MGET K K K|MSET K V K V|MSETNX K V K V|RENAME K K|RENAMENX K K|COPY K K
COPY K K REPLACE|BITOP AND K K K|BITOP OR K K K|BITOP XOR K K|BITOP NOT K K|SETBIT K V 1|BITCOUNT K
STRLEN K|SETRANGE K 3 V|LCS K K|GETRANGE K 1 3|INCRBYFLOAT K 1.5|EXPIRE K 1000|PERSIST K|TYPE K
PING|PUBLISH room V
""".replace("\n", "|").strip("|").split("|")
KEYS = {"one partition": [f"{{tag}}{number}" for number in range(5)],
        "any": [f"key{number}" for number in range(6)]}


class RedisCompatibilityTest(unittest.TestCase):
    """Compares the replies to random transactions with redis-server. KINDRED_SEED sets the seed."""

    ROUNDS = 600

    def test_random_transactions(self):
        seed = int(os.environ.get("KINDRED_SEED", 1))
        numbers = random.Random(seed)
        with Cluster(3, {"workers": 2, "request-timeout-ms": 10000}) as cluster, contextlib.ExitStack() as stack:
            port = free_port()
            oracle = Process("redis", ["redis-server", "--port", port, "--bind", "127.0.0.1",
                                       "--save", ""], cluster.nodes[0].folder / "redis")
            oracle.start()
            stack.callback(oracle.kill)
            oracle.wait_for_log("Ready to accept connections", 30)
            ours, theirs = ([stack.enter_context(socket.create_connection(("127.0.0.1", each)))
                             for each in ports] for ports in (cluster.ports, [port]))
            streams = {connection: stack.enter_context(connection.makefile("rb"))
                       for connection in (*ours, *theirs)}
            for number in range(self.ROUNDS):
                kind = numbers.choice(list(KEYS))
                commands = self.random_transaction(numbers, kind)
                mine = ours[number % len(ours)]
                for connection in (mine, theirs[0]):
                    connection.sendall(encoded(commands))
                for words in commands:
                    self.assertEqual(read_reply(streams[mine]), read_reply(streams[theirs[0]]),
                                     f"seed {seed}, round {number}, {words} of {commands}")

    @staticmethod
    def random_transaction(numbers, kind):
        """Returns a random transaction or plain pipeline, followed by reads of the resulting data."""
        values = {"K": lambda: numbers.choice(KEYS[kind]), "V": lambda: str(numbers.randrange(100))}
        queue = [[values[word]() if word in values else word
                  for word in numbers.choice(COMMANDS).split()]
                 for _ in range(numbers.randint(1, 25))]
        if numbers.random() < 0.8:
            queue = [["MULTI"], *queue, ["EXEC"]]
            if numbers.random() < 0.3:
                queue.insert(0, ["WATCH", KEYS[kind][0]])
        return [*queue, ["MGET", *KEYS[kind]]]


class TransactionsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, {"workers": 2, "request-timeout-ms": 10000})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.nodes = cls.cluster.nodes
        cls.other = redis.Redis(port=cls.nodes[1].port)

    def begin(self, name):
        """A client whose EXEC has begun at the first node."""
        client = subprocess.Popen([sys.executable, "-c", CLIENT, str(self.nodes[0].port), name,
                                   str(WRITES)], stdout=subprocess.PIPE, text=True)
        self.addCleanup(client.stdout.close)
        self.addCleanup(client.wait)
        self.addCleanup(client.kill)
        self.assertEqual(client.stdout.readline(), "begun\n")
        return client

    def written(self, name):
        return self.other.exists(*(f"{name}:{number}" for number in range(WRITES)))

    def check_complete(self, name):
        wait_until(lambda: self.written(name) == WRITES, 20, f"all of {name} is written")

    def test_exec_completes_when_its_client_dies(self):
        for attempt in range(3):
            self.begin(f"killed{attempt}").send_signal(signal.SIGKILL)
            self.check_complete(f"killed{attempt}")

    def test_exec_completes_after_client_kill(self):
        client = self.begin("ended")
        killer = redis.Redis(port=self.nodes[0].port)
        killer.execute_command("CLIENT", "KILL", "TYPE", "normal")
        client.wait(10)
        self.check_complete("ended")

    def test_writes_after_a_flush_are_kept(self):
        """In one pipeline, as redis-cli --pipe and test suites send it."""
        with socket.create_connection(("127.0.0.1", self.nodes[0].port)) as connection:
            connection.sendall(b"FLUSHALL\r\n" + b"".join(
                b"SET after:%d v\r\n" % number for number in range(100)))
            replies = connection.makefile("rb")
            self.assertEqual({replies.readline() for _ in range(101)}, {b"+OK\r\n"})
        self.assertEqual(self.other.exists(*(f"after:{number}" for number in range(100))), 100)

    def test_exec_completes_during_shutdown(self):
        node = self.nodes[0]
        try:
            with socket.create_connection(("127.0.0.1", node.port)) as connection:
                connection.sendall(b"MULTI\r\n" + b"".join(
                    b"SET stopped:%d v\r\n" % number for number in range(WRITES)) + b"EXEC\r\n")
                replies = connection.makefile("rb")
                while replies.readline() != b"*%d\r\n" % WRITES:
                    pass
                self.assertEqual(node.stop(), 0)
                answers = [replies.readline() for _ in range(WRITES)]
            self.assertEqual(set(answers), {b"+OK\r\n"})
            self.check_complete("stopped")
        finally:
            self.cluster.start()


class ScriptsInTransactionsTest(unittest.TestCase):
    """Each test covers a multi-partition and a single-partition transaction."""

    # ARGV holds the message to log on starting and the number of loop iterations.
    SCRIPT = ("redis.call('SET', KEYS[1], 1) redis.log(redis.LOG_WARNING, ARGV[1]) "
              "for i = 1, tonumber(ARGV[2]) do end")
    ENDLESS = 10**15

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, {"workers": 1, "request-timeout-ms": 10000, "busy-reply-threshold": 600_000})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.node = cls.cluster.nodes[0]
        cls.other = redis.Redis(port=cls.cluster.ports[1])
        began, count = time.monotonic(), 20_000_000
        cls.other.eval(cls.SCRIPT, 1, "measure", "measuring", count)
        cls.count_a_second = int(count / (time.monotonic() - began))

    def begin(self, prefix, count):
        """Starts a transaction and returns its keys once its script is running."""
        keys = [prefix + name for name in ("a", "b", "script", "c")]
        connection = self.enterContext(socket.create_connection(("127.0.0.1", self.node.port)))
        connection.sendall(encoded([["MULTI"], ["SET", keys[0], "1"], ["SET", keys[1], "1"],
                                    ["EVAL", self.SCRIPT, "1", keys[2], f"{prefix} runs", str(count)],
                                    ["SET", keys[3], "1"], ["EXEC"]]))
        wait_until(lambda: any(f"{prefix} runs" in node.log() for node in self.cluster.nodes), 30, "the leader runs it")
        return keys

    def test_disconnect_during_a_script(self):
        for prefix in ("ended:", "{ended}"):
            with self.subTest(prefix):
                keys = self.begin(prefix, self.count_a_second // 2)
                redis.Redis(port=self.node.port).execute_command("CLIENT", "KILL", "TYPE", "normal")
                wait_until(lambda: self.other.exists(*keys) == len(keys), 20, "all is written")

    def test_shutdown_during_a_script(self):
        self.addCleanup(self.cluster.start)
        queues = [self.begin(prefix, self.count_a_second * 3 // 2) for prefix in ("stopped:", "{stopped}")]
        self.assertEqual(self.node.stop(), 0)
        self.assertEqual([self.other.mget(keys) for keys in queues], [[b"1"] * 4] * 2)

    def test_an_endless_script_keeps_no_node_from_stopping(self):
        self.addCleanup(self.cluster.start)
        redis.Redis(port=self.node.port).config_set("busy-reply-threshold", 1500)
        cross_partition, single_partition = (self.begin(prefix, self.ENDLESS) for prefix in ("endless:", "{endless}"))
        self.assertEqual(self.node.stop(), 0)
        self.assertEqual(self.other.mget(cross_partition), [None] * 4)
        self.assertEqual(self.other.mget(single_partition), [None] * 4)
