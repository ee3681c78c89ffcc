"""Tests that small collections come back in Redis's order."""

import random
import unittest

import redis
from harness.cluster import Cluster

# Collections of the larger size are stored in pages, but Redis still keeps them in order.
SIZES = (4, 500)


def shuffled(items):
    return random.Random(1).sample(list(items), len(items))


class CollectionOrderTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(3, {"request-timeout-ms": 10000})
        cls.addClassCleanup(cluster.destroy)
        cluster.start()
        cls.clients = [redis.Redis(port=port, socket_timeout=30) for port in cluster.ports]
        for client in cls.clients:
            client.response_callbacks.clear()  # They would turn some replies into Python sets.
        cls.client = cls.clients[0]

    def expect(self, expected, *command):
        for client in self.clients:
            self.assertEqual(client.execute_command(*command), expected, command)

    def test_a_hash_keeps_the_order_of_insertion(self):
        for size in SIZES:
            key = f"hash:{size}"
            fields = {b"field:%d" % number: b"1" for number in shuffled(range(size))}
            first, second, third = list(fields)[:3]
            self.client.hset(key, mapping=fields)
            self.client.hincrby(key, second, 1)
            self.client.hset(key, first, "x")
            self.client.hset(key, first, "y")
            context, _ = self.client.execute_command("DGET", key, "FIELD", first)
            self.client.execute_command("DPUT", key, context, "y", "FIELD", first)
            self.client.hdel(key, third)
            self.client.execute_command("HSET", key, third, "old", "last", "z", third, "new")
            del fields[third]
            fields.update({first: b"y", second: b"2", third: b"new", b"last": b"z"})
            items = [item for pair in fields.items() for item in pair]
            self.expect(items, "HGETALL", key)
            self.expect([b"0", items], "HSCAN", key, 0, "COUNT", 1)
            self.expect(list(fields), "HRANDFIELD", key, 1000)
            self.client.restore("restored", 0, self.client.dump(key), replace=True)
            self.client.rename("restored", "renamed")
            self.expect(list(fields), "HKEYS", "renamed")

    def test_integers_ascend(self):
        for size in SIZES:
            key = f"integers:{size}"
            members = [b"%d" % (7 * number - 10) for number in range(size)]
            self.client.sadd(key, *shuffled(members))
            for command in ("SMEMBERS", "SUNION", "SINTER", "SDIFF"):
                self.expect(members, command, key)
            self.expect([b"0", members], "SSCAN", key, 0)

    def test_strings_follow_in_the_order_of_insertion(self):
        self.client.sadd("mixed", 10, 9, "b", "a", 1)
        self.client.sadd("mixed", "b", 9)
        self.client.sadd("other", "c")
        self.expect(b"9 10 b a 1".split(), "SMEMBERS", "mixed")
        self.expect(b"9 10 b a 1 c".split(), "SUNION", "mixed", "other")
        self.expect(b"listpack", "OBJECT", "ENCODING", "mixed")

    def test_lists_and_sets_have_the_encodings_of_redis_7_4(self):
        for command, size, encoding in (("RPUSH", 1, b"listpack"), ("RPUSH", 1000, b"listpack"),
                                        ("RPUSH", 2000, b"quicklist"), ("SADD", 128, b"listpack"),
                                        ("SADD", 129, b"hashtable")):
            self.client.execute_command(command, size, *(f"m{number}" for number in range(size)))
            self.expect(encoding, "OBJECT", "ENCODING", size)

    def test_a_sorted_set_is_scanned_by_score(self):
        self.client.zadd("sorted", {"a": 3, "c": 1, "b": 1, "d": 2})
        self.expect([b"0", b"b 1 c 1 d 2 a 3".split()], "ZSCAN", "sorted", 0)

    def test_a_member_may_look_like_a_stored_position(self):
        member = b"\xffKpo\xf3\x9d\xc1\x86" + b"12345678 and more"
        for added in (1, 0):
            self.assertEqual(self.client.sadd("binary", member), added)
            self.expect([member], "SMEMBERS", "binary")
