"""The replies and keyspace events of the commands for hash field TTLs."""

import os
import unittest

from differential.events import Events
from differential.run import Server, by_script, start_redis
from harness.cluster import Cluster
from harness.wait import wait_until

SETUP = "DEL h new; HSET h a 1 b 2; HPEXPIREAT h 9000000000001 FIELDS 1 a; SET string 1"
# Each line has commands that follow SETUP, their replies and their events.
AS_IN_REDIS = """
HEXPIRE h 100 NX FIELDS 3 a b c | [0 1 -2] | hexpire
HPEXPIRE h 100000 FIELDS 2 a b XX | [1 0] | hexpire
HEXPIREAT h 9000000001 GT FIELDS 2 a b | [1 0] | hexpire
HPEXPIREAT h 9000000000001 LT FIELDS 2 a b | [0 1] | hexpire
HEXPIRE h 0 FIELDS 3 a a b; EXISTS h | [2 -2 2]; 0 | hdel del
HEXPIRE new 100 FIELDS 1 a; HTTL new FIELDS 1 a | [-2]; [-2] |
HEXPIRETIME h FIELDS 3 a b c | [9000000001 -1 -2] |
HPERSIST h FIELDS 4 a a b c | [1 -1 -1 -2] | hpersist
HSET h a 1; HPTTL h FIELDS 1 a | 0; [-1] | hset
HINCRBYFLOAT h a 0.5; HPEXPIRETIME h FIELDS 1 a | 1.5; [9000000000001] | hincrbyfloat
RENAME h new; HPEXPIRETIME new FIELDS 2 a b | OK; [9000000000001 -1] | rename_from rename_to
HGETDEL h FIELDS 3 a a b | [1 nil 2] | hdel del
HGETEX h FIELDS 2 a c | [1 nil] |
HGETEX h PERSIST FIELDS 1 b; HGETEX h PERSIST FIELDS 1 a | [2]; [1] | hpersist
HGETEX h FIELDS 1 b EXAT 9000000000; HEXPIRETIME h FIELDS 1 b | [2]; [9000000000] | hexpire
HGETEX h PX 0 FIELDS 1 a; HLEN h | [1]; 1 | hdel
HSETEX h KEEPTTL FIELDS 1 a 1.5; HPEXPIRETIME h FIELDS 1 a | 1; [9000000000001] | hset
HSETEX h FIELDS 1 a 3; HTTL h FIELDS 1 a | 1; [-1] | hset
HSETEX h FNX FIELDS 2 a 3 c 4; HSETEX h FXX FIELDS 2 a 3 c 4 | 0; 0 |
HSETEX new FIELDS 1 FIELDS EX EX 100; HGET new FIELDS | 1; EX | hset hexpire
HSETEX new PXAT 1 FIELDS 1 a 3; EXISTS new | 1; 0 | hset hdel del
HSCAN h 0 NOVALUES MATCH a | [0 [a]] |
HEXPIRE string x FIELDS 1 a | WRONGTYPE Operation against a key holding the wrong kind of value |
HEXPIRE h -1 FIELDS 1 a | ERR invalid expire time, must be >= 0 |
HPEXPIREAT h 70368744177664 FIELDS 1 a | ERR invalid expire time in 'hpexpireat' command |
HEXPIRE h 10 NX GT FIELDS 1 a | ERR Multiple condition flags specified |
HEXPIRE h 10 FIELDS 1 a b | ERR unknown argument: b |
HTTL h FIELDS 2 a | ERR The `numfields` parameter must match the number of arguments |
HGETEX h FIELDS 1 a EX | ERR missing expire time |
HSETEX string FIELDS 2 a 1 b | ERR wrong number of arguments |
"""
ONLY_IN_VALKEY = """
HEXPIRE h 100 XX LT FIELDS 2 a b | [1 0] | hexpire
HSETEX h NX FIELDS 1 c 3; HSETEX new XX FIELDS 1 c 3; HSETEX new NX FNX FIELDS 1 c 3 | 0; 0; 1 | hset
ZADD new 1 a; ZSCAN new 0 NOSCORES | 1; [0 [a]] | zadd
"""


def parse(text):
    return [command.encode().split() for command in text.split(";")]


def show(replies, separator="; "):
    return separator.join(f"[{show(content, ' ')}]" if isinstance(content, list) else
                          "nil" if kind == b"_" or content is None else content.decode() for kind, content in replies)


class HashFieldCommandsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, {"request-timeout-ms": 10000})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()

    def connect(self, port, resp=2):
        server = Server(port, resp)
        self.addCleanup(server.close)
        return server

    def check(self, port, table):
        server, resp3 = self.connect(port), self.connect(port, 3)
        ways = {"RESP2": server.ask, "RESP3": resp3.ask,
                "scripts": lambda commands: server.ask([by_script(words) for words in commands]),
                "MULTI": lambda commands: server.ask([[b"MULTI"], *commands, [b"EXEC"]])[-1][1]}
        rows = [[part.strip() for part in line.split("|")] for line in table.strip().splitlines()]
        for way, ask in ways.items():
            for commands, replies, _ in rows:
                with self.subTest(commands, way=way):
                    server.ask(parse(SETUP))
                    self.assertEqual(show(ask(parse(commands))), replies)
        listener = Events(server, self.connect(port))
        for commands, _, events in rows:
            with self.subTest(commands):
                listener.ask(parse(SETUP))
                channels = show(listener.ask(parse(commands)), " ").split()[::2]
                self.assertEqual([channel.split(":")[1] for channel in channels], events.split())

    def test_replies_and_events(self):
        self.check(self.cluster.ports[0], AS_IN_REDIS + ONLY_IN_VALKEY.lstrip())

    @unittest.skipUnless({"KINDRED_REDIS8", "KINDRED_VALKEY9"} <= set(os.environ), "needs Redis 8 and Valkey 9")
    def test_the_expectations_hold_for_the_real_servers(self):
        for name, table in (("KINDRED_REDIS8", AS_IN_REDIS), ("KINDRED_VALKEY9", ONLY_IN_VALKEY)):
            process, port = start_redis(self.cluster.nodes[0].folder / name, os.environ[name])
            self.addCleanup(process.kill)
            self.check(port, table)

    def test_fields_of_small_and_paged_hashes_expire_after_a_restore(self):
        first, second = map(self.connect, self.cluster.ports[:2])
        for size in (3, 2000):
            pairs = " ".join(f"f{number} v" for number in range(size))
            *_, (_, payload) = first.ask(parse(
                f"HSETEX h EXAT 9000000000 FIELDS {size} {pairs}; HPERSIST h FIELDS 1 f1;"
                "HPEXPIRE h 500 FIELDS 1 f0; DUMP h"))
            self.assertEqual(show(first.ask([[b"RESTORE", b"copy", b"0", payload, b"REPLACE"]])), "OK")
            wait_until(lambda: show(second.ask(parse("HGET copy f0"))) == "nil", 10, "the field to expire")
            self.assertEqual(show(second.ask(parse("HLEN copy; HEXPIRETIME copy FIELDS 3 f0 f1 f2"))),
                             f"{size - 1}; [-2 -1 9000000000]")
