"""A node and Debian's redis-server, asked the same: their replies byte for byte."""

import contextlib
import socket

from .cluster import Cluster
from .process import Process, free_port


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
    """With RESP2 or RESP3. `cluster`: one that is not started yet, whose first node is asked."""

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
        """The same for each command of a pipeline."""
        for connection in self.connections:
            connection.sendall(b"".join(map(encoded, commands)))
        return [[read_reply(stream) for stream in self.streams] for _ in commands]
