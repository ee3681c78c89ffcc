"""RING HOTKEYS, RING HOTPARTITIONS and RING BIGKEYS."""

import itertools
import random
import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_until

TIMEOUT_S = 60


def ranking(client, *arguments):
    return [dict(zip(row[::2], row[1::2])) for row in client.execute_command("RING", *arguments)]


def names(client, *arguments):
    return [row["key"] for row in ranking(client, *arguments)]


class RankingTest(unittest.TestCase):
    def start(self, size, engine="memory", workers=2):
        self.cluster = Cluster(size, {"storage-engine": engine, "workers": workers,
                                      "ring-partitions": 16, "request-timeout-ms": 20000})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        return [self.connect(number) for number in range(size)]

    def connect(self, number=0, **options):
        client = redis.Redis(port=self.cluster.ports[number], decode_responses=True, **options)
        self.addCleanup(client.close)
        return client


class HotKeysTest(RankingTest):
    def test_nine_of_the_top_ten_of_a_million_zipf_keys_are_reported(self):
        clients = self.start(3)
        keys = range(1, 1_000_001)
        weights = list(itertools.accumulate(rank ** -0.99 for rank in keys))
        generator = random.Random(1)
        for batch in range(120):
            pipeline = clients[batch % 3].pipeline(transaction=False)
            for rank in generator.choices(keys, cum_weights=weights, k=500):
                pipeline.get(f"key:{rank}")
            pipeline.execute()
        for client in clients:
            found = names(client, "HOTKEYS")
            self.assertEqual((len(found), found[0]), (10, "key:1"))
            self.assertGreaterEqual(len(set(found) & {f"key:{rank}" for rank in keys[:10]}), 9, found)

    def test_every_kind_of_access_counts_once(self):
        clients = self.start(4)  # One node has no replica of a given key, and forwards.
        self.assertEqual(ranking(clients[0], "HOTKEYS"), [])
        for number, client in enumerate(clients):
            client.set("set", "v")
            client.get("get")
            client.incr("incr")
            client.execute_command("DGET", "dget")
            client.mget("mget:1", "mget:2")
            client.sunionstore("{u}to", "{u}from")
            client.pipeline().incr("multi").execute()
            client.pipeline().ping().incr("mixed").execute()
            client.eval("return redis.call('incr', KEYS[1])", 1, "declared")
            client.eval("return redis.call('incr', 'computed')", 0)
            client.execute_command("BLMOVE", "{b}from", "{b}to", "LEFT", "LEFT", 0.01)
            client.execute_command("SPUBLISH", "channel", "message")
            self.connect(number, db=5).get("get")
        keys = "set get incr dget mget:1 mget:2 {u}to {u}from multi mixed declared computed {b}from {b}to"
        rows = ranking(clients[0], "HOTKEYS", "COUNT", 1000)
        self.assertEqual({(row["db"], row["key"]): row["requests"] for row in rows},
                         {(5, "get"): 4, **{(0, key): 4 for key in keys.split()}})
        for partition in ranking(clients[1], "HOTPARTITIONS"):
            self.assertEqual(partition["requests"],
                             sum(4 for row in rows if row["partition"] == partition["partition"]))

    def test_bytes_are_ranked_while_a_node_is_down(self):
        client, other, _ = self.start(3)
        client.set("large", "x" * 1_000_000)
        client.get("large")
        for _ in range(6):
            client.get("frequent")
        self.cluster.nodes[2].kill()
        self.assertEqual([(row["key"], row["share_permille"]) for row in ranking(other, "HOTKEYS")],
                         [("frequent", 750), ("large", 250)])
        [row] = ranking(other, "HOTKEYS", "BY", "BYTES", "COUNT", 1)
        self.assertAlmostEqual(row["bytes"], 2_000_000, delta=100)
        self.assertEqual([row["bytes"] for row in ranking(other, "BIGKEYS")], [1_000_000])

    def test_a_user_sees_only_readable_keys(self):
        [client] = self.start(1)
        long_name = "x" * 1020 + ":own" + "x" * 10_000
        for key in ["write-only", *(f"secret:{n}" for n in range(60))] * 2 + [long_name] * 3:
            client.set(key, "x" * (5000 if key == long_name else 3000))
        client.set("key:own", "x" * 2000)
        client.execute_command(*"ACL SETUSER app on >pw ~*:own %W~write-only +@all".split())
        for command in ("HOTKEYS", "BIGKEYS"):
            self.assertEqual(names(self.connect(username="app", password="pw"), command, "COUNT", 2),
                             ["key:own"])
            first = ranking(client, command)[0]
            self.assertEqual((first["key"], first["key_length"]), (long_name[:1024], len(long_name)))

    def test_options_and_the_directive(self):
        [client] = self.start(1)
        for options in ("COUNT", "COUNT 0", "COUNT -1", "COUNT x", "BY", "BY x", "5"):
            with self.assertRaisesRegex(redis.ResponseError, "syntax|positive"):
                ranking(client, "HOTKEYS", *options.split())
        client.config_set("hotkeys-tracking", "no")
        client.get("uncounted")
        with self.assertRaisesRegex(redis.ResponseError, "hotkeys-tracking yes"):
            ranking(client, "HOTKEYS")
        client.config_set("hotkeys-tracking", "yes")
        client.get("")
        self.assertEqual(names(client, "HOTKEYS"), [""])


class BigKeysTest(RankingTest):
    def expect(self, client, keys):
        wait_until(lambda: names(client, "BIGKEYS") == keys, TIMEOUT_S, f"the big keys are {keys}")

    def test_cold_keys_are_found_after_restarts(self):
        [client] = self.start(1, "rocksdb")
        client.set("string", "x" * 5_000_000)
        for first in range(0, 70_000, 10_000):
            client.sadd("set", *range(first, first + 10_000))
        client.hset("hash", mapping={n: "x" * 20 for n in range(2000)})
        self.connect(db=3).rpush("list", *["x" * 500] * 4)
        client.set("small", "x")
        keys = ["string", "set", "hash", "list"]
        self.expect(client, keys)
        before = ranking(client, "BIGKEYS")
        self.assertEqual([(row["type"], row["elements"], row["db"]) for row in before],
                         [("string", 1, 0), ("set", 70_000, 0), ("hash", 2000, 0), ("list", 4, 3)])
        for end in (self.cluster.stop, self.cluster.kill):
            end()
            self.cluster.start()
            client = self.connect()
            self.expect(client, keys)
            self.assertEqual(ranking(client, "BIGKEYS"), before)

    def test_the_list_follows_changes(self):
        [client] = self.start(1)
        client.mset(dict.fromkeys(("deleted", "shrunk", "expired", "renamed"), "x" * 2000))
        client.delete("deleted")
        client.set("shrunk", "x")
        client.pexpire("expired", 50)
        client.rename("renamed", "kept")
        self.expect(client, ["kept"])
        client.swapdb(0, 2)
        client.set("flushed", "x" * 3000)
        client.flushdb()
        self.assertEqual([(row["key"], row["db"]) for row in ranking(client, "BIGKEYS")], [("kept", 2)])

    def test_displaced_keys_return_when_larger_ones_are_deleted(self):
        [client] = self.start(1, workers=1)
        client.set("displaced", "x" * 2000)
        larger = {f"larger:{n}": "x" * 3000 for n in range(300)}
        client.mset(larger)
        client.delete(*larger)
        self.expect(client, ["displaced"])
