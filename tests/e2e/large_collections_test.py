"""Tests typical uses of collections with thousands of elements, including during node failures."""

import subprocess
import threading
import time
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.known_collections import KnownCollections
from harness.side_by_side import SideBySide
from harness.wait import wait_until

LENGTH = 5000
HEALED_WITHIN_S = 60
VERY_LONG = 100_000
FILL = """
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  redis.call('RPUSH', KEYS[1], n)
  redis.call('ZADD', KEYS[2], n, n)
  redis.call('XADD', KEYS[3], n .. '-0', 'n', n)
end"""
# This script leaves the sizes of the collections unchanged.
WORK = """
local list, sorted, stream = unpack(KEYS)
local replies = {}
for n = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  replies[#replies + 1] = {
    redis.call('RPUSH', list, n), redis.call('LPOP', list), redis.call('LRANGE', list, -2, -1),
    redis.call('LINDEX', list, 1), redis.call('ZADD', sorted, n, n), redis.call('ZPOPMIN', sorted),
    redis.call('ZRANK', sorted, n), redis.call('ZRANGEBYSCORE', sorted, 0, n, 'LIMIT', 0, 2),
    redis.call('XADD', stream, 'MAXLEN', redis.call('XLEN', stream), n .. '-0', 'n', n),
    redis.call('XRANGE', stream, '-', '+', 'COUNT', 1), redis.call('XREVRANGE', stream, '+', '-', 'COUNT', 1)}
end
return replies"""


class CollectionsCase(unittest.TestCase):
    def start(self, size, directives=None):
        cluster = Cluster(size, {"request-timeout-ms": 5000, **(directives or {})})
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster

    @staticmethod
    def client(node):
        return redis.Redis(port=node.port, decode_responses=True, socket_timeout=20)


class LargeCollectionsTest(CollectionsCase):
    def wait_until_equal(self, cluster, key):
        wait_until(lambda: "agree\n1" in redis_cli(cluster.ports[0], "DEXPLAIN", key), HEALED_WITHIN_S,
                   f"all replicas of {key} are equal")

    def test_redis_benchmark_as_it_is(self):
        """redis-benchmark sends all requests of a collection type to a single key."""
        for size, directives in ((3, {}), (1, {"storage-engine": "memory"})):
            cluster = self.start(size, directives)
            wait_until(lambda: all(len(line.split()) > 8 for port in cluster.ports
                                   for line in redis_cli(port, "CLUSTER", "NODES").splitlines()),
                       30, "every node has slots")
            # redis-benchmark rejects a single-node cluster.
            for options in ([], ["-P", "16"], ["--threads", "2"], *([["--cluster"]] if size > 1 else [])):
                with self.subTest(size=size, options=options):
                    done = subprocess.run(["redis-benchmark", "-p", str(cluster.ports[0]), "-n", "1500", "-q", *options],
                                          text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                          stderr=subprocess.STDOUT, timeout=300)
                    self.assertEqual(done.returncode, 0, done.stdout)
                    self.assertNotRegex(done.stdout, "(?i)error|warning")
                    self.assertRegex(done.stdout, "MSET.*requests per second")

    def test_both_sides_of_a_network_partition_stay_available(self):
        """Simulate a network partition by pausing one group of nodes and then the other."""
        cluster = self.start(5, {"sloppy-quorum": "yes"})
        keys = range(6)
        names = [str(number) for number in range(300)]
        for key in keys:
            self.client(cluster.nodes[0]).hset(f"hash:{key}", mapping=dict.fromkeys(names, "old"))
            self.client(cluster.nodes[0]).rpush(f"list:{key}", *names)
        for name, side, others in (("first", cluster.nodes[:3], cluster.nodes[3:]),
                                   ("second", cluster.nodes[3:], cluster.nodes[:3])):
            for node in others:
                node.pause()
            for node in side:
                node.resume()
            wait_until(lambda: all(f"members_up:{len(side)}" in redis_cli(node.port, "INFO", "kindred")
                                   for node in side), 30, f"the {name} side is by itself")
            client = self.client(side[0])
            for key in keys:
                client.hset(f"hash:{key}", name, "new")
                client.execute_command("DPUT", f"hash:{key}", "", name, "FIELD", "both")
                client.rpush(f"list:{key}", name)
                if name == "first":  # This side has a replica of every key.
                    self.assertEqual(client.hdel(f"hash:{key}", "0"), 1)
        for node in cluster.nodes:
            node.resume()
        cluster.settle()
        fields = {*names[1:], "first", "second", "both"}
        for key in keys:
            wait_until(lambda: set(client.hkeys(f"hash:{key}")) == fields
                       and client.lrange(f"list:{key}", 0, -1) == [*names, "first", "second"]
                       and client.execute_command("DGET", f"hash:{key}", "FIELD", "both")[1] == ["first", "second"],
                       HEALED_WITHIN_S, f"keys {key} have what both sides did")

    def test_a_few_members_are_looked_up_in_a_large_board(self):
        client = self.client(self.start(3).nodes[0])
        client.zadd("board", {f"m{number}": number for number in range(2000)})
        client.zadd("friends", {"m5": 1, "m7": 2, "new": 3})
        client.sadd("online", "m7", "new")
        client.set("text", "a")
        for weights in ({"board": 10, "friends": 1}, {"friends": 1, "board": 10}):
            self.assertEqual(client.zinter(weights, withscores=True), [("m5", 51), ("m7", 72)])
        self.assertEqual(client.zinter({"board": 100, "friends": 10, "online": 1}, withscores=True), [("m7", 721)])
        self.assertEqual(client.zdiff(["friends", "board"]), ["new"])
        self.assertEqual(len(client.zdiff(["board", "friends"])), 1998)
        self.assertEqual(client.zinter(["board", "missing"]), [])
        self.assertEqual(client.zinterstore("both", ["board", "board"]), 2000)
        with self.assertRaisesRegex(redis.ResponseError, "WRONGTYPE"):
            client.zinter(["missing", "board", "text"])

    def test_a_long_queue_in_transactions(self):
        client = self.client(self.start(3).nodes[0])
        client.rpush("{q}", *range(LENGTH))
        transaction = client.pipeline()
        for _ in range(200):
            transaction.lmove("{q}", "{q}:working")
        transaction.rpush("{q}", "last").ltrim("{q}", 1, -1).llen("{q}")
        self.assertEqual(transaction.execute(), [*map(str, range(200)), LENGTH - 199, True, LENGTH - 200])
        self.assertEqual(client.lmove("{q}", "elsewhere"), "201")
        self.assertEqual(client.lrange("{q}", 0, -1), [*map(str, range(202, LENGTH)), "last"])

    def test_pushed_elements_survive_node_failures(self):
        """Each node is killed once while jobs are pushed at the others."""
        cluster = self.start(3)
        names = [str(number) for number in range(LENGTH)]
        self.client(cluster.nodes[0]).rpush("jobs", *names)
        pushed, unsure, is_over = [], set(), threading.Event()

        def push():
            number = LENGTH
            while not is_over.is_set():
                for node in cluster.nodes:
                    number += 1
                    try:
                        self.client(node).rpush("jobs", str(number))
                        pushed.append(str(number))
                    except redis.RedisError:
                        unsure.add(str(number))

        pusher = threading.Thread(target=push)
        pusher.start()
        try:
            for node in cluster.nodes:
                before = len(pushed)
                node.kill()
                wait_until(lambda: len(pushed) > before + 200, 30, "jobs are pushed without the node")
                node.start()
                node.wait_ready()
                cluster.settle()
                wait_until(lambda: "filling_copies:0" in redis_cli(node.port, "INFO", "everything"), 60,
                           f"{node.name} has its replicas again")
        finally:
            is_over.set()
            pusher.join()
        self.wait_until_equal(cluster, "jobs")
        for node in cluster.nodes:
            jobs = self.client(node).lrange("jobs", 0, -1)
            self.assertEqual(len(jobs), len(set(jobs)))
            self.assertEqual([job for job in jobs if job not in unsure], names + pushed)

    def test_collections_survive_a_restart(self):
        for engine in ("rocksdb", "lmdb"):
            cluster = self.start(1, {"storage-engine": engine})
            client = self.client(cluster.nodes[0])
            fields = {f"field {number}": str(number) for number in range(LENGTH)}
            client.hset("hash", mapping=fields)
            client.zadd("board", {name: int(score) for name, score in fields.items()})
            client.hdel("hash", "field 0", "field 7")
            client.hset("hash", "field 1", "changed")
            client.zremrangebyrank("board", 0, 9)
            client.sadd("gone", *fields)
            client.delete("gone")
            fields["field 1"] = "changed"
            del fields["field 0"], fields["field 7"]
            for way in ("stop", "kill"):
                getattr(cluster.nodes[0], way)()
                cluster.start()
                client = self.client(cluster.nodes[0])
                self.assertEqual(client.hgetall("hash"), fields, (engine, way))
                self.assertEqual(client.zcard("board"), LENGTH - 10)
                self.assertEqual(client.zrange("board", 0, 0), ["field 10"])
                self.assertEqual(client.exists("gone"), 0)
                self.assertEqual(client.dbsize(), 2)


class VeryLongTest(CollectionsCase):
    """Tests that the cost of an operation on a 100,000-element collection depends only on the
    elements it touches.
    """

    KEY = f"hash:{VERY_LONG}"
    CATCH_UP_BYTES_MAX = 100_000  # The key holds about 2 MB.
    PEER_BYTES_MAX = 500_000  # This includes gossip and Merkle tree traffic.
    SLOWER_MAX = 10  # the keys are 1,000 times as long

    def test_a_node_that_missed_changes_fetches_only_those(self):
        cluster = self.start(3, {"hint-store-max": 0, "anti-entropy-interval-ms": 0, "ring-partitions": 16})
        row = self.client(cluster.nodes[0]).execute_command("RING", "PREFLIST", self.KEY)[-1]
        *present, absent = sorted(cluster.nodes, key=lambda node: node.name in row)
        known = KnownCollections(present[0], [VERY_LONG])
        known.wait_for_replicas(cluster.nodes)
        self.assertEqual(absent.stop(), 0)
        for node in present:
            cluster.wait_for_members(node, 2)
        for _ in range(20):
            known.change(present[0])
        wait_until(lambda: not any(self.client(node).info("everything")["log_entries"] for node in present), 30,
                   "the log no longer has the changes")
        cluster.start()
        # The node learns from the leader that it has skipped entries, and starts an exchange.
        known.wait_for_replicas([absent])
        self.assert_caught_up_cheaply(self.client(absent))
        present[0].kill()
        known.assert_read_through(absent)

    def assert_caught_up_cheaply(self, client):
        wait_until(lambda: client.info("replication")["catch_ups"] > 0, 10, "the catch-up is counted")
        figures = client.info("everything")
        peer_bytes = figures["peer_input_bytes"] + figures["peer_output_bytes"]
        print(f"caught up by {figures['catch_up_bytes']} of {peer_bytes} bytes since the start")
        self.assertIn(figures["catch_up_bytes"], range(1, self.CATCH_UP_BYTES_MAX))
        self.assertLess(peer_bytes, self.PEER_BYTES_MAX)

    def test_scan_finds_the_key_after_a_restart(self):
        cluster = self.start(3)
        KnownCollections(cluster.nodes[0], [VERY_LONG]).wait_for_replicas(cluster.nodes)
        self.assertEqual(cluster.stop(), [0, 0, 0])
        cluster.start()
        for client in map(self.client, cluster.nodes):
            for kind, keys in ((None, [self.KEY]), ("hash", [self.KEY]), ("set", [])):
                self.assertEqual(list(client.scan_iter(count=1000, _type=kind)), keys)
            self.assertEqual(client.dbsize(), 1)

    def test_an_idle_node_frees_what_was_deleted(self):
        node, = self.start(1, {"storage-engine": "memory"}).nodes
        client = self.client(node)
        empty = client.info("memory")["used_memory"]
        KnownCollections(node, [VERY_LONG])
        taken = client.info("memory")["used_memory"] - empty
        self.assertGreater(taken, 20 * VERY_LONG)
        self.assertEqual(client.delete(self.KEY), 1)
        wait_until(lambda: client.info("memory")["used_memory"] - empty < taken / 4, 30,
                   f"most of {taken} bytes are free")

    def test_a_script_takes_as_long_as_on_short_keys(self):
        with SideBySide(Cluster(3, {"request-timeout-ms": 10000})) as servers:
            short_s, long_s = (self.best_script_time_s(servers, length) for length in (100, VERY_LONG))
        print(f"{short_s:.3f} s on short keys, {long_s:.3f} s on long ones")
        self.assertLess(long_s, self.SLOWER_MAX * short_s)

    def best_script_time_s(self, servers, length):
        keys = [f"{{{length}}}:{kind}" for kind in ("list", "sorted", "stream")]

        def run(script, after, count):
            began = time.monotonic()
            ours, theirs = servers.ask(["EVAL", script, len(keys), *keys, after + 1, after + count])
            self.assertEqual(ours, theirs)
            self.assertFalse(ours.startswith(b"-"), ours)
            return time.monotonic() - began

        for after in range(0, length, 1000):
            run(FILL, after, min(length, 1000))
        return min(run(WORK, after, 100) for after in range(length, length + 500, 100))


if __name__ == "__main__":
    unittest.main()
