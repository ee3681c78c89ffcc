"""DGET, DPUT and DDEL on collections and their fields, small and large, through all nodes in turn."""

import itertools
import unittest

import redis
from harness.cluster import Cluster
from harness.placement import as_map

SIBLINGS_MAX = 4
SIZES = (3, 400)


class FieldVersionsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(3, {"max-siblings": SIBLINGS_MAX, "request-timeout-ms": 5000})
        cls.addClassCleanup(cluster.destroy)
        cluster.start()
        cls.clients = itertools.cycle([redis.Redis(port=port, decode_responses=True, encoding_errors="replace")
                                       for port in cluster.ports])

    def ask(self, *words):
        return next(self.clients).execute_command(*words)

    def made(self, command, size):
        """A new key with the elements f0, f1 and so on."""
        key = f"{self.id()}:{command}:{size}"
        words = {"HSET": lambda name: (name, "old"), "ZADD": lambda name: (1.5, name)}.get(command, lambda name: (name,))
        self.ask(command, key, *(word for number in range(size) for word in words(f"f{number}")))
        return key

    def versions(self, key, field):
        return self.ask("DGET", key, "FIELD", field)[1]

    def context_of(self, key):
        return as_map(self.ask("DINSPECT", key))["context"]

    def test_a_collection_is_not_a_string_but_is_deleted_by_context(self):
        for command, size in itertools.product(("HSET", "SADD", "ZADD", "RPUSH"), SIZES):
            key = self.made(command, size)
            context = self.context_of(key)
            for words in (("DGET", key), ("DPUT", key, "", "v"), ("DPUT", key, context, "v")) * 3:
                self.assertRaisesRegex(redis.ResponseError, "^WRONGTYPE", self.ask, *words)
            wrong, absent = self.ask("DMGET", key, "none")
            self.assertEqual((str(wrong).split()[0], absent), ("WRONGTYPE", ["", []]))
            self.ask(command, key, *(("7", "7") if command in ("HSET", "ZADD") else ("7",)))
            self.ask("DDEL", key, context)
            self.assertEqual(self.ask({"H": "HLEN", "S": "SCARD", "Z": "ZCARD", "R": "LLEN"}[command[0]], key), 1)

    def test_a_write_replaces_what_its_context_covers_of_that_field(self):
        for size in SIZES:
            key = self.made("HSET", size)
            read, values = self.ask("DGET", key, "FIELD", "f1")
            self.assertEqual(values, ["old"])
            first = self.ask("DPUT", key, read, "a", "FIELD", "f1")
            self.ask("DPUT", key, read, "b", "FIELD", "f1")
            self.assertEqual(self.versions(key, "f1"), ["a", "b"])
            self.assertEqual(self.ask("HGET", key, "f1"), "b")
            self.assertEqual(self.ask("HLEN", key), size)
            second = self.ask("DPUT", key, first, "c", "FIELD", "f1", "W", 3)
            self.assertEqual(self.ask("DGET", key, "FIELD", "f1", "LOCAL")[1], ["b", "c"])
            self.assertEqual(self.ask("DDEL", key, "", "FIELD", "f1"), "")
            for _ in range(2):
                self.assertNotEqual(self.ask("DDEL", key, second, "FIELD", "f1"), "")
                self.assertEqual(self.versions(key, "f1"), ["b"])
            self.ask("DDEL", key, self.ask("DGET", key, "FIELD", "f1")[0], "FIELD", "f1")
            self.assertEqual(self.versions(key, "f1"), [])
            self.assertEqual(self.ask("HLEN", key), size - 1)

    def test_members_and_scores(self):
        for size in SIZES:
            key = self.made("ZADD", size)
            context, scores = self.ask("DGET", key, "FIELD", "f1")
            self.assertEqual(scores, ["1.5"])
            self.ask("DPUT", key, context, "-2", "FIELD", "f1")
            self.assertEqual(self.ask("ZRANGE", key, 0, 0), ["f1"])
            for score in ("high", "nan"):
                with self.assertRaisesRegex(redis.ResponseError, "float"):
                    self.ask("DPUT", key, context, score, "FIELD", "f1")
            key = self.made("SADD", size)
            context = self.ask("DPUT", key, "", "", "FIELD", "new")
            self.assertEqual(self.versions(key, "new"), [""])
            self.ask("DDEL", key, context, "FIELD", "new")
            self.assertEqual(self.ask("SCARD", key), size)

    def test_a_hash_is_created_by_its_first_field_and_deleted_with_its_last(self):
        self.assertEqual(self.ask("DGET", "new", "FIELD", "f"), ["", []])
        context = self.ask("DPUT", "new", "", "v", "FIELD", "f")
        self.assertEqual(self.ask("HGETALL", "new"), {"f": "v"})
        self.ask("DDEL", "new", context, "FIELD", "f")
        self.assertEqual(self.ask("EXISTS", "new"), 0)
        self.assertNotEqual(self.ask("DGET", "new", "FIELD", "f")[0], "")

    def test_a_field_shares_the_expiry_of_its_key(self):
        for size in SIZES:
            key = self.made("HSET", size)
            self.ask("EXPIRE", key, 1000)
            _, [(value, dot, _, left_ms)], quorum = self.ask("DGET", key, "FIELD", "f0", "WITHMETA")
            self.assertEqual((value, quorum), ("old", "strict"))
            self.assertRegex(dot, "^[0-9a-f]{16}@[0-9]+$")
            self.assertGreater(left_ms, 900_000)
            with self.assertRaisesRegex(redis.ResponseError, "its own expiry time"):
                self.ask("DPUT", key, "", "v", "FIELD", "f0", "EX", 10)

    def test_a_field_has_max_siblings_at_most(self):
        for size in SIZES:
            key = self.made("HSET", size)
            for number in range(SIBLINGS_MAX - 1):
                context = self.ask("DPUT", key, "", number, "FIELD", "f0")
            with self.assertRaisesRegex(redis.ResponseError, f"max-siblings={SIBLINGS_MAX}"):
                self.ask("DPUT", key, "", "more", "FIELD", "f0")
            self.ask("DPUT", key, context, "instead", "FIELD", "f0")
            self.assertEqual(self.versions(key, "f0"), ["old", "0", "1", "instead"])
            self.ask("HSET", key, "f0", "one")
            self.assertEqual(self.versions(key, "f0"), ["one"])

    def test_other_types_have_no_fields(self):
        self.ask("XADD", "stream", "*", "f0", "v")
        for key in ("stream", self.made("SET", 1), self.made("PFADD", 3), *(self.made("RPUSH", size) for size in SIZES)):
            context = self.context_of(key)
            for words in (("DGET", key), ("DPUT", key, context, "v"), ("DDEL", key, context)):
                with self.assertRaisesRegex(redis.ResponseError, "WRONGTYPE"):
                    self.ask(*words, "FIELD", "f0")


if __name__ == "__main__":
    unittest.main()
