"""Sends the same commands to a node and to redis-server, to compare their raw replies."""

import contextlib
import socket
import subprocess
import unittest

from .cluster import Cluster
from .process import Process, free_port


def needs_redis_7_0(test):
    """Skips a comparison of replies that was written for Debian's version of Redis."""
    version = subprocess.check_output(["redis-server", "--version"], text=True)
    return unittest.skipUnless(" v=7.0." in version, "this comparison needs redis-server 7.0")(test)


def encoded(words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def read_reply(stream):
    """The bytes of one reply, of RESP2 or RESP3."""
    line = stream.readline()
    kind = line[:1]
    if kind in b"$=" and int(line[1:]) >= 0:
        return line + stream.read(int(line[1:]) + 2)
    if kind in b"*~%>" and int(line[1:]) > 0:
        count = int(line[1:]) * (2 if kind == b"%" else 1)
        return line + b"".join(read_reply(stream) for _ in range(count))
    return line


class SideBySide(contextlib.ExitStack):
    """Connects to both servers with RESP2 or RESP3. `cluster` must not be started yet; its first
    node is used.
    """

    def __init__(self, cluster=None):
        super().__init__()
        self.cluster = cluster or Cluster(1)

    def __enter__(self):
        cluster = self.enter_context(self.cluster)
        port = free_port()
        oracle = Process("redis", ["redis-server", "--port", port, "--bind", "127.0.0.1",
                                   "--save", ""], cluster.nodes[0].folder / "redis")
        oracle.start()
        self.callback(oracle.kill)
        oracle.wait_for_log("Ready to accept connections", 30)
        self.ports = (cluster.ports[0], port)
        self.connections = [self.enter_context(socket.create_connection(("127.0.0.1", each)))
                            for each in self.ports]
        self.streams = [self.enter_context(connection.makefile("rb"))
                        for connection in self.connections]
        return self

    def ask(self, words):
        """[the node's reply, that of redis-server]"""
        return self.ask_all([words])[0]

    def ask_all(self, commands):
        """Sends a pipeline and returns both servers' replies to each command."""
        for connection in self.connections:
            connection.sendall(b"".join(map(encoded, commands)))
        return [[read_reply(stream) for stream in self.streams] for _ in commands]
