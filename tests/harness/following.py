"""Runs `kindred-ctl import --follow`, writes to its source, and checks the result without the tool."""

import contextlib
import json
import os
import random
import signal
import threading

import redis

from harness.cluster import ctl_program
from harness.process import Process, free_port
from harness.wait import wait_until

NEWER_SOURCES = [os.environ[name] for name in ("KINDRED_REDIS74", "KINDRED_REDIS8", "KINDRED_VALKEY9") if name in os.environ]
DATABASES = (0, 3)
LONG_TTL_MS = 86_400_000
# For each type: the commands that create a key, and those of which one changes it. {o} is another key of the type.
TYPES = [
    ("SET {k} v{n}", "APPEND {k} {n}|SET {k} {n} EX 86400|SETRANGE {k} 3 {n}|SETBIT {k} {m} 1|GETEX {k} EX 86400|"
                     "MSET {k} a {o} b|BITOP XOR {k} {k} {o}|GETDEL {k}|SET {k} {n} NX GET"),
    ("SET {k} {n}", "INCR {k}|DECRBY {k} {m}|INCRBYFLOAT {k} 2|EVAL redis.call('INCR',KEYS[1]) 1 {k}"),
    ("HSET {k} f0 1 f1 {n}", "HINCRBY {k} f{m} 2|HINCRBYFLOAT {k} x 0.1|HDEL {k} f{m}|HSET {k} f{m} {n}"),
    ("RPUSH {k} a {n} b", "RPUSH {k} {n}|LPUSH {k} {n}|LPOP {k}|LMOVE {k} {o} LEFT RIGHT|LMPOP 1 {k} RIGHT|SORT {o} ALPHA STORE {k}"),
    ("SADD {k} 1 {n}", "SADD {k} m{m} {n}|SPOP {k}|SPOP {k} 2|SMOVE {k} {o} 1|SDIFFSTORE {k} {k} {o}"),
    ("ZADD {k} 0.1 a {n} b", "ZINCRBY {k} 0.1 m{m}|ZPOPMIN {k}|ZUNIONSTORE {k} 2 {k} {o}|GEOADD {k} {m} 48.1 p"),
    ("XADD {k} 1-1 f {n}|XGROUP CREATE {k} g 0|XREADGROUP GROUP g c STREAMS {k} >",
     "XADD {k} * f {n}|XADD {k} MAXLEN ~ 3 * f {n}|XREADGROUP GROUP g c{m} COUNT 2 STREAMS {k} >|XACK {k} g 1-1|"
     "XAUTOCLAIM {k} g c{m} 0 0|XTRIM {k} MAXLEN 2|XDEL {k} 1-1|XGROUP CREATE {k} g $ MKSTREAM"),
    ("PFADD {k} a {n}", "PFADD {k} {n}|PFCOUNT {k}|PFMERGE {k} {o}"),
    # Servers that lack these commands reject them.
    ("HSET {k} f0 1 f1 2|HEXPIRE {k} 86400 FIELDS 1 f0",
     "HSETEX {k} EX 86400 FIELDS 1 f{m} {n}|HINCRBYFLOAT {k} f{m} 0.5|HPERSIST {k} FIELDS 1 f{m}|HGETDEL {k} FIELDS 1 f{m}|"
     "HEXPIRE {k} 90000 GT FIELDS 2 f0 f{m}|HGETEX {k} EX 86400 FIELDS 1 f{m}|HPEXPIRE {k} 200 FIELDS 1 f{m}"),
    ("SET {k} {m}", "SET {k} {m} IFEQ 1 EX 86400|DELEX {k} IFEQ {m}|DELIFEQ {k} {m}|MSETEX 2 {k} {m} {o} 1 EX 86400|SET {k} {m}"),
]
ANY_TYPE = "DEL {k}|PEXPIRE {k} 200|EXPIRE {k} 86400|PERSIST {k}|RENAME {k} {o}|COPY {k} {o} DB 3 REPLACE|MOVE {k} 3"


def raw_client(port, database=0):
    """Returns a client that does not interpret replies, except that of INFO."""
    client = redis.Redis(port=port, db=database, socket_timeout=120)
    client.response_callbacks = {name: client.response_callbacks[name] for name in ("INFO", "SCAN")}
    return client


def run_all(client, commands, atomically=False):
    """Returns the replies, including errors. A command is a line of text or a sequence of words."""
    pipeline = client.pipeline(transaction=False)
    for command in ["MULTI", *commands, "EXEC"] if atomically else commands:
        pipeline.execute_command(*(command.split() if isinstance(command, str) else command))
    return pipeline.execute(raise_on_error=False)


class Source(Process):
    """A running Redis or Valkey."""

    def __init__(self, folder, *options, program="redis-server", timeout_s=30):
        self.port = free_port()
        super().__init__("source", [program, "--port", self.port, "--bind", "127.0.0.1", "--save", "", "--repl-backlog-size", "256mb",
                                    "--repl-diskless-sync-delay", 0, *options], folder / f"source-{self.port}")
        self.start()
        self.wait_for_log("Ready to accept connections", timeout_s)
        self.client = raw_client(self.port)

    def run(self, *commands):
        replies = run_all(self.client, commands)
        assert not any(isinstance(reply, Exception) for reply in replies), replies
        return replies


class Import(Process):
    """A running `kindred-ctl import --follow --json`."""

    def __init__(self, folder, source, target_port, *options, timeout_s=120):
        address = f"127.0.0.1:{source}" if isinstance(source, int) else source
        super().__init__("kindred-ctl", [ctl_program(), "--json", "-p", target_port, "import", "--follow", address,
                                         "--work-dir", folder, *options], folder / f"import-{free_port()}")
        self._timeout_s = timeout_s
        self.start()

    def expect(self, text):
        self.wait_for_log(text, self._timeout_s)

    def wait_for_writes(self, source):
        """Waits until the tool has acknowledged the source's writes so far."""
        self.expect('"following"')
        offset = source.client.info()["master_repl_offset"]

        def is_acknowledged():
            assert self.alive(), self.log()[-3000:]
            return source.client.info().get("slave0", {}).get("offset", -1) >= offset
        wait_until(is_acknowledged, self._timeout_s, "the import catches up")

    def compare(self):
        """Requests the first comparison of this run, and checks that it finds no difference."""
        self._child.send_signal(signal.SIGUSR2)
        self.expect('"compared"')
        assert "both sides are equal" in self.log(), self.log()[-3000:]

    def finish(self, code=0):
        self.expect('"phase"')
        self._child.send_signal(signal.SIGUSR1)
        return self.result(code)

    def result(self, code=0):
        assert self.wait_for_exit(self._timeout_s) == code, self.log()[-3000:]
        log = "\n" + self.log()
        return json.JSONDecoder().raw_decode(log, log.index("\n{\n") + 1)[0]


class Export(Import):
    """A running `kindred-ctl export --follow --json`."""

    def __init__(self, folder, source_port, target_port, *options, timeout_s=60):
        Process.__init__(self, "kindred-ctl", [ctl_program(), "--json", "-p", source_port, "export", "--follow",
                                               f"127.0.0.1:{target_port}", *options], folder / f"export-{free_port()}")
        self._timeout_s = timeout_s
        self.start()


def _commands(templates, number, chance):
    return templates.format(k=f"key:{number}", o=f"key:{number + len(TYPES)}", n=chance.randrange(10**9), m=chance.randrange(4)).split("|")


def fill(port, keys):
    """Creates keys of all types in database 0. A third of them have a TTL."""
    chance, client = random.Random(1), raw_client(port)
    for first in range(0, keys, 1000):
        numbers = range(first, min(first + 1000, keys))
        run_all(client, [command for number in numbers for command in _commands(TYPES[number % len(TYPES)][0], number, chance)]
                + [f"PEXPIRE key:{number} {LONG_TTL_MS}" for number in numbers[::3]])


@contextlib.contextmanager
def writing(port, keys, rate):
    """Sends about `rate` mixed writes a second. Half of them go to a hundred hot keys."""
    stop, chance, failures = threading.Event(), random.Random(2), []
    clients = [raw_client(port, database) for database in DATABASES]

    def change():
        number = chance.randrange(chance.choice((100, keys)))
        return chance.choice(_commands(ANY_TYPE if chance.random() < 0.15 else TYPES[number % len(TYPES)][1], number, chance))

    def write():
        try:
            while not stop.wait(50 / rate):
                client = chance.choices(clients, (4, 1))[0]
                run_all(client, [change() for _ in range(46)])
                run_all(client, ["INCR total", "RPUSH log x", "HINCRBY session hits 1", "PEXPIRE session 500"], atomically=True)
            for client in clients:
                client.persist("session")
        except redis.RedisError as error:
            failures.append(error)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert not failures, failures


def _pairs(words):
    return dict(zip(words[::2], words[1::2]))


def _stream(reply):
    info = _pairs(reply)
    return info[b"entries"], info[b"last-generated-id"], [
        (group[b"name"], group[b"last-delivered-id"], [(entry[0], entry[1], entry[3]) for entry in group[b"pending"]])
        for group in map(_pairs, info[b"groups"])]


READS = {
    b"none": ("GET {}", lambda value: value),
    b"string": ("GET {}", lambda value: b"HYLL" if value.startswith(b"HYLL") else value),
    b"hash": ("HGETALL {}", _pairs),
    b"list": ("LRANGE {} 0 -1", list),
    b"set": ("SMEMBERS {}", sorted),
    b"zset": ("ZRANGE {} 0 -1 WITHSCORES", lambda reply: {member: float(score) for member, score in _pairs(reply).items()}),
    b"stream": ("XINFO STREAM {} FULL COUNT 0", _stream),
}


def _contents(client, keys, has_field_ttls):
    types = run_all(client, [f"TYPE {key}" for key in keys])
    replies = run_all(client, [READS[kind][0].format(key) for key, kind in zip(keys, types)])
    values = [READS[kind][1](reply) for kind, reply in zip(types, replies)]
    queries = {}
    for key, kind, value in zip(keys, types, values):
        if value == b"HYLL":
            queries[key] = ("PFCOUNT", key)
        elif kind == b"hash" and value and has_field_ttls:
            queries[key] = ("HPEXPIRETIME", key, "FIELDS", len(value), *sorted(value))
    details = dict(zip(queries, run_all(client, queries.values())))
    return zip(keys, types, values, map(details.get, keys), run_all(client, [f"PEXPIRETIME {key}" for key in keys]))


def differences(source_port, target_port, databases=range(16)):
    """Yields both sides' contents for each key that differs, or that only one side has."""
    for database in databases:
        clients = raw_client(source_port, database), raw_client(target_port, database)
        has_field_ttls = clients[0].execute_command("COMMAND", "INFO", "HPEXPIRETIME") != [None]
        keys = list({key.decode() for client in clients for key in client.scan_iter(count=10_000)})
        for first in range(0, len(keys), 2000):
            sides = (_contents(client, keys[first:first + 2000], has_field_ttls) for client in clients)
            yield from ((database, expected, actual) for expected, actual in zip(*sides) if expected != actual)
