#!/usr/bin/python3
"""Sends the same random commands to a node and to a Redis or Valkey server, and compares the replies.

    tests/differential/run.py [--commands 1000000] [--seed 1] [--resp 2] [--scripted] [--functions] [--large]
                              [--databases] [--events] [--watched] [--reference PROGRAM] [--only REGEX]

The reference is Debian's redis-server unless --reference names another program. Commands that it lacks are not sent.
--only selects generators by the names of their make_ methods.
With --scripted each command is called by a script; with --functions many load functions and call them; with
--large many collections have hundreds of elements; with --databases keys are in several databases. --events compares
the keyspace events in place of the replies. --watched sends the commands in transactions, after WATCH.
Where they differ it prints the command and both replies, and the seed that repeats it."""

import argparse
import pathlib
import socket
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent)]

from differential.commands import Commands  # noqa: E402
from differential.databases import DatabaseCommands  # noqa: E402
from differential.events import Events  # noqa: E402
from differential.functions import FunctionCommands  # noqa: E402
from differential.large import LargeCommands  # noqa: E402
from differential.reference import Reference  # noqa: E402
from differential.replies import Reader, command  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.process import Process, free_port  # noqa: E402

BATCH = 100


class Server:
    """A connection that sends in pipelines."""

    def __init__(self, port, resp):
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self._reader = Reader(self._socket)
        if resp == 3:
            self.ask([[b"HELLO", b"3"]])

    def ask(self, commands):
        self._socket.sendall(b"".join(command(words) for words in commands))
        return [self._reader.read() for _ in commands]

    def read(self):
        return self._reader.read()

    def close(self):
        self._socket.close()


class Watched:
    """A connection that sends small groups of commands as transactions after WATCH."""

    QUEUED = 4

    def __init__(self, server):
        self._server = server
        # redis-server rejects this command and does not need it.
        server.ask([[b"KEYSPACE", b"SET", b"*", b"TOGETHER", b"0"]])

    def ask(self, commands):
        replies = []
        for start in range(0, len(commands), self.QUEUED):
            queue = commands[start:start + self.QUEUED]
            replies += self._run_transaction(queue) or self._server.ask(queue)
        return replies

    def _run_transaction(self, queue):
        """Runs a transaction. Returns None if a command affects the whole store or is rejected when
        queued.
        """
        if any(words[0] in (b"FLUSHALL", b"SWAPDB", b"KEYS", b"DBSIZE", b"SCAN", b"RANDOMKEY") for words in queue):
            return None
        *queued, (kind, replies) = self._server.ask([[b"WATCH", b"watched"], [b"MULTI"], *queue, [b"EXEC"]])
        if any(one[0] == b"-" for one in queued):
            return None
        return replies if kind == b"*" else [(b"!", replies)] * len(queue)


def start_redis(folder, program="redis-server"):
    port = free_port()
    # With its default `hz`, Redis ends a blocking command up to 100 ms late.
    process = Process("redis", [program, "--port", port, "--bind", "127.0.0.1", "--save", "", "--hz", 500],
                      pathlib.Path(folder))
    process.start()
    process.wait_for_log("Ready to accept connections", 30)
    return process, port


def by_script(words):
    return [b"EVAL", b"return redis.pcall(unpack(ARGV))", b"0", *words]


def first_difference(ours, theirs, batch, is_scripted, reference):
    requests = [by_script(words) if is_scripted and reference.runs_in_scripts(words[0]) else words for words, _ in batch]
    for (words, compared), own, other in zip(batch, ours.ask(requests), theirs.ask(requests)):
        if compared(own) != compared(other):
            return f"{words}\n  here:  {own}\n  redis: {other}"
    return None


def compare(ours, theirs, seed, count, progress=None, is_scripted=False, kind=Commands, reference=Reference(), only=""):
    """Sends `count` commands to both servers and returns the first mismatch of each command. Both
    servers are reset after a mismatch, since their data may differ.
    """
    commands = kind(seed, reference)
    commands.restrict(only)
    differences = {}
    for done in range(0, count, BATCH):
        batch = [commands.next() for _ in range(min(BATCH, count - done))]
        difference = first_difference(ours, theirs, batch, is_scripted, reference)
        if difference:
            differences.setdefault(difference.split()[0],
                                   f"seed {seed}, within command {done + BATCH}: {difference}")
            for server in (ours, theirs):
                server.ask([[b"FLUSHALL"], [b"FUNCTION", b"FLUSH"]])
        if progress:
            progress(done)
    return list(differences.values())


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--commands", type=int, default=1_000_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--resp", type=int, choices=(2, 3), default=2)
    parser.add_argument("--scripted", action="store_true")
    parser.add_argument("--functions", action="store_true")
    parser.add_argument("--large", action="store_true")
    parser.add_argument("--databases", action="store_true")
    parser.add_argument("--events", action="store_true")
    parser.add_argument("--watched", action="store_true")
    parser.add_argument("--reference", default="redis-server", metavar="PROGRAM")
    parser.add_argument("--only", default="", metavar="REGEX")
    parser.add_argument("--engine", default="memory")
    parser.add_argument("--nodes", type=int, default=1)
    options = parser.parse_args()
    began = time.monotonic()

    def progress(done):
        if sys.stderr.isatty() and done % 10_000 == 0:
            rate = done / max(time.monotonic() - began, 0.001)
            print(f"\r{done:,} of {options.commands:,} commands, {rate:,.0f} a second", end="",
                  file=sys.stderr)

    with tempfile.TemporaryDirectory() as folder, Cluster(
            options.nodes, {"storage-engine": options.engine, "request-timeout-ms": 10000}) as cluster:
        redis, port = start_redis(folder, options.reference)
        try:
            ours, theirs = Server(cluster.ports[0], options.resp), Server(port, options.resp)
            reference = Reference.of(theirs)
            if options.watched:
                ours, theirs = Watched(ours), Watched(theirs)
            if options.events:
                ours, theirs = Events(ours, Server(cluster.ports[-1], 2)), Events(theirs, Server(port, 2))
            differences = compare(ours, theirs, options.seed, options.commands, progress, options.scripted,
                                  FunctionCommands if options.functions
                                  else DatabaseCommands if options.databases
                                  else LargeCommands if options.large else Commands, reference, options.only)
        finally:
            redis.kill()
    if differences:
        print("\n".join(differences))
        return 1
    print(f"{options.commands:,} commands had the same replies")
    return 0


if __name__ == "__main__":
    sys.exit(main())
