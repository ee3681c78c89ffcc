"""Compares introspection replies with redis-server. docs/introspection.md must list every missing field.
"""

import fnmatch
import re
import unittest

import redis
from harness.cluster import ROOT
from harness.side_by_side import SideBySide

NAMES = {
    "INFO": lambda ask: re.findall(r"^(?!cmdstat|latency_perc)(# \w+|\w+(?=:))", ask("INFO", "everything"), re.M),
    "CONFIG GET": lambda ask: ask("CONFIG", "GET", "*")[::2],
    "COMMAND": lambda ask: [name.replace("|", " ") for name in ask("COMMAND", "LIST")],
    "CLIENT INFO": lambda ask: re.findall(r"(\S+)=", ask("CLIENT", "INFO")),
    "MEMORY": lambda ask: ask("MEMORY", "STATS")[::2],
}
# tests/unit/command/redis_facts_test.cc has Redis 7.4's description of these commands.
CHANGED_SINCE_7_0 = {"blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin", "cluster|shards",
                     "cluster|slots", "command|getkeys", "command|getkeysandflags", "wait", "zrank", "zrevrank"}


def documented_as_missing(title):
    """The patterns in the first column of that section's table."""
    section = (ROOT / "docs" / "introspection.md").read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]
    return re.findall("`(.+?)`", " ".join(re.findall(r"^\| (.*?) \|", section, re.M)))


class IntrospectionTest(unittest.TestCase):
    def setUp(self):
        self.both = self.enterContext(SideBySide())
        self.both.ask(["SET", "k", "v"])
        clients = [redis.Redis(port=port, decode_responses=True) for port in self.both.ports]
        for client in clients:
            client.response_callbacks = {}
        self.ours, self.theirs = (client.execute_command for client in clients)

    def test_exactly_the_missing_fields_are_documented(self):
        for title, names in NAMES.items():
            with self.subTest(title):
                missing = set(names(self.theirs)) - set(names(self.ours))
                reported = {pattern: fnmatch.filter(missing, pattern) for pattern in documented_as_missing(title)}
                self.assertEqual(missing.difference(*reported.values()), set())
                self.assertEqual([pattern for pattern, found in reported.items() if not found], [])

    def test_commands_have_the_same_arity_flags_keys_and_categories(self):
        shared = sorted(set(self.ours("COMMAND", "LIST")) & set(self.theirs("COMMAND", "LIST")) - CHANGED_SINCE_7_0)
        rows = zip(self.ours("COMMAND", "INFO", *shared), self.theirs("COMMAND", "INFO", *shared))
        self.assertEqual([(own[:7], other[:7]) for own, other in rows if own[:7] != other[:7]], [])

    def test_encodings_are_those_of_redis(self):
        for size in (1, 128, 129, 512, 513):
            pairs = [number for number in range(size) for _ in range(2)]
            for name, *words in (["HSET", *pairs], ["ZADD", *pairs], ["SADD", *pairs],
                                 ["SET", "1" * size], ["HSET", "f", "v" * size]):
                self.both.ask(["DEL", "k"])
                self.both.ask([name, "k", *words])
                self.assertEqual(*self.both.ask(["OBJECT", "ENCODING", "k"]), f"{name} of {size}")
