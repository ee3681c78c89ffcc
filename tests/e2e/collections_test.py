"""Tests hashes, sets, sorted sets and HyperLogLogs during network partitions and node failures."""

import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.wait import wait_until

KEYS = 40
SCORES = {"first": 3, "second": 2}
HEALED_WITHIN_S = 30


class CollectionsTest(unittest.TestCase):
    def start(self, size, directives=None):
        cluster = self.cluster = Cluster(size, {"request-timeout-ms": 10000, **(directives or {})})
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster

    @staticmethod
    def client(node):
        return redis.Redis(port=node.port, decode_responses=True, socket_timeout=30)

    def wait_for_side(self, nodes):
        """Waits for every node on one side, since any of them may serve a request."""
        for node in nodes:
            self.cluster.wait_for_members(node, len(nodes))

    @staticmethod
    def change(client, side, removed):
        """Adds and overwrites elements in all keys, and removes elements if a replica is reachable.
        Returns the keys with removals.
        """
        gone = set()
        for number in range(KEYS):
            client.hset(f"hash:{number}", mapping={side: "1", "both": side})
            client.sadd(f"set:{number}", side)
            client.zadd(f"sorted:{number}", {side: 1, "both": SCORES[side]})
            client.pfadd(f"log:{number}", side, "both")
            for key, remove in ((f"hash:{number}", client.hdel), (f"set:{number}", client.srem),
                                (f"sorted:{number}", client.zrem)):
                try:
                    if remove(key, removed) == 1:
                        gone.add(key)
                except redis.ResponseError as error:
                    if not str(error).startswith("NO"):
                        raise
        return gone

    def test_writes_on_both_sides_of_a_network_partition_survive(self):
        """Simulate a network partition by pausing one group of nodes and then the other."""
        cluster = self.start(5, {"sloppy-quorum": "yes"})
        first, second = cluster.nodes[:3], cluster.nodes[3:]
        client = self.client(first[0])
        for number in range(KEYS):
            client.hset(f"hash:{number}", mapping={"old": "1", "a": "1", "b": "1", "both": "old"})
            client.sadd(f"set:{number}", "old", "a", "b")
            client.zadd(f"sorted:{number}", {"old": 1, "a": 1, "b": 1, "both": 1})
            client.pfadd(f"log:{number}", "old")
        for node in second:
            node.pause()
        self.wait_for_side(first)
        removed = {"a": self.change(client, "first", "a")}
        self.assertGreater(len(removed["a"]), 2 * KEYS)  # ZREM needs two of the key's replicas.
        for node in first:
            node.pause()
        for node in second:
            node.resume()
        self.wait_for_side(second)
        removed["b"] = self.change(self.client(second[0]), "second", "b")
        self.assertGreater(len(removed["b"]), KEYS // 2)
        for node in first:
            node.resume()
        self.cluster.wait_for_members(first[0], 5)
        self.check_healed(cluster, removed)

    def check_healed(self, cluster, removed):
        clients = [self.client(node) for node in cluster.nodes]

        def agree():
            return all("agree\n1" in redis_cli(cluster.ports[0], "DEXPLAIN", f"{kind}:{number}")
                       for kind in ("hash", "set", "sorted", "log") for number in range(KEYS))

        wait_until(agree, HEALED_WITHIN_S, "all replicas are equal")
        for number in range(KEYS):
            hash_key, set_key, sorted_key = f"hash:{number}", f"set:{number}", f"sorted:{number}"
            fields = {"old": "1", "first": "1", "second": "1", "both": "second",
                      **{name: "1" for name, keys in removed.items() if hash_key not in keys}}
            members = {"old", "first", "second",
                       *(name for name, keys in removed.items() if set_key not in keys)}
            scores = {"old": 1, "first": 1, "second": 1, "both": SCORES["second"],
                      **{name: 1 for name, keys in removed.items() if sorted_key not in keys}}
            for client in clients:
                self.assertEqual(client.hgetall(hash_key), fields)
                self.assertEqual(client.smembers(set_key), members)
                self.assertEqual(dict(client.zrange(sorted_key, 0, -1, withscores=True)), scores)
                self.assertEqual(client.pfcount(f"log:{number}"), len(["old", "first", "second", "both"]))

    def test_a_cart_can_be_changed_while_nodes_die(self):
        cluster = self.start(3)
        client = self.client(cluster.nodes[0])
        client.hset("cart", "milk", 1)
        for node in cluster.nodes[1:]:
            node.kill()
        self.cluster.wait_for_members(cluster.nodes[0], 1)
        with self.assertRaisesRegex(redis.ResponseError, "^NO"):
            client.hincrby("cart", "milk", 1)
        cluster.nodes[1].start()
        cluster.nodes[1].wait_ready()
        self.cluster.wait_for_members(cluster.nodes[0], 2)
        self.assertEqual(client.hincrby("cart", "milk", 1), 2)

    def test_values_of_all_nodes_after_a_restart(self):
        cluster = self.start(3)
        client = self.client(cluster.nodes[0])
        client.hset("hash", mapping={str(number): "v" * number for number in range(500)})
        client.sadd("set", *range(500))
        client.expire("set", 1000)
        self.assertEqual(cluster.stop(), [0, 0, 0])
        cluster.start()
        for node in cluster.nodes:
            client = self.client(node)
            self.assertEqual(client.hlen("hash"), 500)
            self.assertEqual(client.hget("hash", "499"), "v" * 499)
            self.assertEqual(client.scard("set"), 500)
            self.assertGreater(client.ttl("set"), 900)
