"""SCAN with the option SIBLINGS."""

import unittest

import redis
from harness.clients import connect, merge_counters
from harness.cluster import Cluster

SETTINGS = {"ring-partitions": 16, "request-timeout-ms": 10000, "durability": "async"}


def with_siblings(client, *options):
    cursor, names = client.execute_command("SCAN", 0, "SIBLINGS", *options)
    while cursor:
        cursor, more = client.execute_command("SCAN", cursor, *options, "SIBLINGS")
        names += more
    return sorted(names)


def put(client, key, values, *options):
    for value in values:
        client.execute_command("DPUT", key, "", value, *options)


class ScanSiblingsTest(unittest.TestCase):
    def test_only_keys_with_live_siblings_are_listed_whatever_their_size(self):
        nodes = self.enterContext(Cluster(4, SETTINGS)).nodes
        client = connect(nodes[0], db=2)
        client.mset({f"plain:{number}": 1 for number in range(100)})
        client.rpush("list", "a", "a")
        client.pfadd("visitors", "a", "b")
        client.setrange("chunks", 200_000, "a")
        put(client, "string", "ab")
        put(client, "expired", "a")
        put(client, "expired", "b", "PX", 1)
        for size in (3, 20_000):
            elements = dict.fromkeys(range(size), 1)
            for name in ("hash", "equal", "calm"):
                client.hset(f"{name}:{size}", mapping=elements)
                client.execute_command("HEXPIRE", f"{name}:{size}", 1000, "FIELDS", 1, 0)
            client.zadd(f"zset:{size}", elements)
            for name, values in (("hash", "23"), ("zset", "23"), ("equal", "22")):
                put(client, f"{name}:{size}", values, "FIELD", "new")
        for node in nodes:
            self.assertEqual(with_siblings(connect(node, db=2)), ["hash:20000", "hash:3", "string", "zset:20000", "zset:3"])
        self.assertEqual(with_siblings(client, "MATCH", "*:3", "TYPE", "zset"), ["zset:3"])
        client.hset("hash:20000", "new", "resolved")
        client.delete("zset:3", "string")
        self.assertEqual(with_siblings(client), ["hash:3", "zset:20000"])
        self.assertRaisesRegex(redis.ResponseError, "by itself", client.eval, "return redis.call('SCAN', 0, 'SIBLINGS')", 0)

    def test_a_page_with_many_hashes_and_with_counters(self):
        nodes = self.enterContext(Cluster(1, SETTINGS)).nodes
        client = connect(nodes[0])
        merge_counters(nodes, "count:*")
        client.set("count:string", 5)
        client.incr("count:string")
        client.hset("count:hash", "field", 5)
        client.hincrby("count:hash", "field")
        keys = [f"{{tag}}{number}" for number in range(150)]
        for number, key in enumerate(keys):
            put(client, key, "ab" if number % 2 else "a", "FIELD", "field")
        self.assertEqual(with_siblings(client, "COUNT", 1000), sorted(keys[1::2]))

    def test_keys_that_the_user_may_not_read_are_left_out(self):
        client = connect(self.enterContext(Cluster(1, SETTINGS)).nodes[0])
        for key in "open", "secret":
            put(client, key, "ab")
        client.execute_command("ACL", "SETUSER", "default", "resetkeys", "~open", "%W~secret")
        self.assertEqual(with_siblings(client), ["open"])

    def test_siblings_that_no_single_replica_holds(self):
        cluster = self.enterContext(Cluster(2, {**SETTINGS, "hint-store-max": 0, "anti-entropy-interval-ms": 0,
                                                "read-quorum": 1, "write-quorum": 1, "sloppy-quorum": "yes"}))
        for size in (3, 6000):
            connect(cluster.nodes[0]).hset(f"hash:{size}", mapping=dict.fromkeys(range(size), 1))
        cluster.stop()
        writes = {"hash:3": ["FIELD", "new"], "hash:6000": ["FIELD", "new"], "string": []}
        for node in cluster.nodes:
            node.start()
            node.wait_ready()
            for key, field in writes.items():
                put(connect(node), key, [node.name], *field)
            node.stop()
        cluster.start()
        for node in cluster.nodes:
            for key, field in writes.items():
                self.assertEqual(connect(node).execute_command("DGET", key, *field, "LOCAL")[1], [node.name])
        self.assertEqual(with_siblings(connect(cluster.nodes[0])), list(writes))
