"""Keyspaces with COUNTERS merge: their increments need neither the WAN nor a majority, and add up afterwards."""

import contextlib
import random
import re
import subprocess
import sys
import time
import unittest

import redis
from differential.run import Server, start_redis
from harness.clients import connect, merge_counters, metric, race, repeat_during
from harness.cluster import ROOT, Cluster, ctl_program
from harness.network_partitions import PartitionableCluster
from harness.placement import as_map
from harness.restoring import differences, restore, snapshot
from harness.wait import wait_for_time, wait_until
from harness.wan import WanCluster

LIMITER = "redis.call('SET', KEYS[1], 0, 'PX', ARGV[1], 'NX') return redis.call('INCR', KEYS[1])"
TIMEOUT_S = 60


def converges(clients, read, expected):
    wait_until(lambda: all(read(client) == expected for client in clients), TIMEOUT_S, f"every site shows {expected}")


def contributions(client, *key):
    described = as_map(client.execute_command("DINSPECT", *key))
    return [as_map(entry) for entry in described["contributions"]]


def with_parsed_scores(reply):
    """Redis 7.0 prints more digits of a score than later versions."""
    if isinstance(reply, (list, tuple)):
        return [with_parsed_scores(item) for item in reply]
    return float(reply) if isinstance(reply, bytes) and re.fullmatch(rb"-?\d[\d.e+-]*", reply) else reply


class TwoSitesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = WanCluster({"east": 3, "west": 3}, 20, {"ring-partitions": 16, "anti-entropy-interval-ms": 1000})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        merge_counters(cls.cluster.nodes, "c:*")
        cls.east, cls.west = cls.sites = [connect(cls.cluster.site(site)[0]) for site in ("east", "west")]

    def cut(self):
        self.cluster.isolate(self.cluster.site("west"))
        self.addCleanup(self.cluster.settle)
        self.addCleanup(self.cluster.heal)

    def test_all_increments_work_during_an_outage_and_add_up(self):
        def read(client):
            return client.mget("c:n", "c:f"), client.hgetall("c:h"), client.zrange("c:z", 0, 0, desc=True, withscores=True)

        self.east.set("c:n", 100)
        self.east.zadd("c:z", {f"player-{number}": 5 for number in range(1000)})
        converges(self.sites, lambda client: (client.get("c:n"), client.zcard("c:z")), ("100", 1000))
        self.cut()
        for client in self.sites:
            self.assertEqual([client.incr("c:n"), client.incrby("c:n", 10), client.decr("c:n"), client.decrby("c:n", 3)],
                             [101, 111, 110, 107])
            self.assertEqual(client.incrbyfloat("c:f", 0.25), 0.25)
            self.assertEqual([client.hincrby("c:h", "i", 2), client.hincrbyfloat("c:h", "f", 1.5)], [2, 1.5])
            self.assertEqual(client.zincrby("c:z", 3, "newcomer"), 3)
        self.cluster.heal()
        converges(self.sites, read, (["114", "0.5"], {"i": "4", "f": "3"}, [("newcomer", 6)]))
        self.assertEqual([(entry["datacenter"], entry["amount"]) for entry in contributions(self.west, "c:n")],
                         [("east", "7"), ("west", "7")])
        explained = subprocess.run([ctl_program(), "explain", "c:h", "--field", "i", "-p", str(self.cluster.ports[0])],
                                   check=True, text=True, stdout=subprocess.PIPE).stdout
        self.assertRegex(explained, r"east +node-\d +2\s+west +node-\d +2\n")

    def test_sets_and_deletions_remove_only_what_they_saw(self):
        def add(client, amount):
            for key in ("c:set", "c:del"):
                client.incrby(key, amount)
            for key in ("c:hset", "c:hdel", "c:whole"):
                client.hincrby(key, "f", amount)

        def read(client):
            return client.mget("c:set", "c:del") + [client.hget(key, "f") for key in ("c:hset", "c:hdel", "c:whole")]

        add(self.west, 10)
        converges(self.sites, read, ["10"] * 5)
        self.cut()
        self.east.set("c:set", 500)
        self.east.hset("c:hset", "f", 500)
        self.east.hdel("c:hdel", "f")
        self.assertEqual(self.east.delete("c:del", "c:whole"), 2)
        self.assertEqual(self.east.exists("c:del", "c:hdel", "c:whole"), 0)
        self.assertFalse({"c:del", "c:hdel", "c:whole"} & set(self.east.keys("c:*")))
        add(self.west, 1)
        self.cluster.heal()
        converges(self.sites, read, ["501", "1", "501", "1", "1"])

    def test_a_large_collection_ends_with_the_later_of_two_ttls(self):
        with self.east.pipeline() as fill:
            for number in range(500):
                fill.zincrby("c:board", 1, number)
            fill.execute()
        converges(self.sites, lambda client: client.zcard("c:board"), 500)
        self.cut()
        self.west.expire("c:board", 3600)
        self.east.expire("c:board", 2)
        self.cluster.heal()
        converges(self.sites, lambda client: (client.zcard("c:board"), client.keys("c:board")), (0, []))

    def test_a_limiter_script_counts_exactly_in_each_site(self):
        def take(node):
            client = connect(node)
            return [client.eval(LIMITER, 1, "c:limit", 600_000) for _ in range(50)]

        self.cut()
        self.assertEqual(self.west.eval(LIMITER, 1, "c:window", 300), 1)
        window_ends = time.time() + 0.4
        for site in ("east", "west"):
            replies = race(*(lambda node=node: take(node) for node in self.cluster.site(site)))
            self.assertEqual(sorted(sum(replies, [])), list(range(1, 151)))
        wait_for_time(window_ends)
        self.assertEqual(self.east.eval(LIMITER, 1, "c:window", 600_000), 1)
        self.cluster.heal()
        converges(self.sites, lambda client: client.mget("c:limit", "c:window"), ["300", "1"])

    def test_transactions_and_pipelines_of_limiters_need_no_wan(self):
        self.cut()
        sha = self.west.script_load(LIMITER)
        log = self.west.pipeline().zremrangebyscore("c:log", 0, 5).zadd("c:log", {"a": 9}).zcard("c:log").expire("c:log", 60)
        self.assertEqual(log.execute(), [0, 1, 1, True])
        steps = self.west.pipeline(transaction=False)
        for number in range(20):
            steps.evalsha(sha, 1, f"c:piped:{number % 4}", 60_000).incr(f"c:piped:{number % 4}")
        self.assertEqual(steps.execute(), [number // 8 * 2 + number % 2 + 1 for number in range(40)])
        self.assertEqual([self.west.set("c:once", 0, nx=True), self.west.set("c:once", 1, nx=True)], [True, None])

    def test_a_write_that_cannot_merge_is_refused_with_nothing_applied(self):
        self.east.zadd("c:jobs", {"a": 1})
        script = "redis.call('ZINCRBY', KEYS[1], 1, 'a') return redis.pcall('ZPOPMIN', KEYS[1])"
        for refused in (lambda: self.east.eval(script, 1, "c:jobs"),
                        self.east.pipeline().zincrby("c:jobs", 1, "a").zpopmin("c:jobs").execute):
            self.assertRaisesRegex(redis.ResponseError, "'zpopmin' is not a mergeable write.*nothing was applied", refused)
        self.assertEqual(self.east.zpopmin("c:jobs"), [("a", 1)])

    def test_a_script_that_uses_a_second_key_is_atomic(self):
        script = "redis.call('INCR', KEYS[1]) return redis.call('INCR', 'exact')"
        self.assertEqual([client.eval(script, 1, "c:first") for client in self.sites], [1, 2])
        converges(self.sites, lambda client: client.get("c:first"), "2")
        self.east.rpush("queue", "job")
        self.assertEqual(self.east.eval("return redis.call('LPOP', 'queue')", 1, "c:first"), "job")

    def test_a_script_that_never_ends_makes_its_key_busy(self):
        def is_refused():
            try:
                return not self.east.incr("c:busy")
            except redis.ResponseError as error:
                return str(error).startswith("BUSY")

        def kill():
            wait_until(is_refused, TIMEOUT_S, "the key is busy")
            self.east.script_kill()

        race(kill, lambda: self.assertRaisesRegex(redis.ResponseError, "killed", self.east.eval, "while true do end", 1, "c:busy"))

    def test_a_renewal_keeps_only_the_increments_that_it_saw(self):
        def add(amount):
            self.west.pipeline(False).incrby("c:rs", amount).hincrby("c:rh", "f", amount).zincrby("c:rz", amount, "m").execute()

        def read(client):
            return client.get("c:rs"), client.hget("c:rh", "f"), client.zscore("c:rz", "m")

        keys = ("c:rs", "c:rh", "c:rz")
        add(10)
        self.assertTrue(all([self.west.expire(key, 6) for key in keys]))
        converges(self.sites, lambda client: all(client.ttl(key) > 0 for key in keys), True)
        self.cut()
        self.assertTrue(all([self.east.expire(key, 600) for key in keys]))
        add(1)
        converges([self.west], read, (None, None, None))
        self.cluster.heal()
        converges(self.sites, read, ("10", "10", 10))

    def test_a_window_ends_although_its_expire_missed_an_increment(self):
        self.cluster.shape(400)
        self.addCleanup(self.cluster.shape, 20)
        self.west.incr("c:raced")
        self.east.incr("c:raced")
        self.east.expire("c:raced", 4)
        converges(self.sites, lambda client: client.get("c:raced"), "2")
        converges(self.sites, lambda client: client.get("c:raced"), None)

    def test_dput_keeps_the_increments_that_it_has_not_seen(self):
        raw = connect(self.cluster.site("east")[0], decode_responses=False)
        for key, field, add in (("c:put", (), self.east.incr), ("c:fput", ("FIELD", "f"), lambda key: self.east.hincrby(key, "f"))):
            add(key)
            context, _ = raw.execute_command("DGET", key, *field)
            add(key)
            raw.execute_command("DPUT", key, context, 100, *field)
            context, versions = raw.execute_command("DGET", key, *field)
            self.assertEqual(versions, [b"2", b"100"])
            raw.execute_command("DPUT", key, context, 101, *field)
            self.assertEqual(add(key), 102)
            context, _ = raw.execute_command("DGET", key, *field)
            raw.execute_command("DDEL", key, context, *field)
            self.assertEqual(self.east.exists(key), 0)

    def test_the_example(self):
        east, west = (f"127.0.0.1:{self.cluster.site(site)[0].port}" for site in ("east", "west"))
        output = subprocess.run([sys.executable, ROOT / "examples/counters/counters.py", "--east", east, "--west", west],
                                check=True, text=True, stdout=subprocess.PIPE).stdout
        self.assertRegex(output, r"the east allowed [56] and the west [56]")
        self.assertIn("The west's leaderboard is {'alan': 60, 'grace': 30, 'ada': 15}.", output)


class OneSiteTest(unittest.TestCase):
    def start(self, kind=Cluster, size=3, **directives):
        cluster = kind(size, {"ring-partitions": 16, **{name.replace("_", "-"): value for name, value in directives.items()}})
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster

    def test_both_sides_of_a_network_partition_count(self):
        cluster = self.start(PartitionableCluster, 5)
        merge_counters(cluster.nodes, "c:*")
        sides = [connect(cluster.nodes[0]), connect(cluster.nodes[4])]
        keys = [f"c:{number}" for number in range(40)]
        self.assertEqual({sides[0].incr(key) for key in keys}, {1})
        self.assertEqual(sides[0].wait(2, 1000 * TIMEOUT_S), 2)
        cluster.isolate(cluster.nodes[3:])
        cluster.wait_for_members(cluster.nodes[0], 3)
        cluster.wait_for_members(cluster.nodes[4], 2)
        for key in keys:
            with contextlib.suppress(redis.ResponseError):  # This side has no replica of some keys.
                self.assertFalse(sides[1].setnx(key, 1000))
        for client in sides:
            for key in keys * 3:
                client.incr(key)
                client.eval(LIMITER, 1, f"{key}:limit", 600_000)
        cluster.heal()
        cluster.settle()
        converges(sides, lambda client: (set(client.mget(keys)), set(client.mget([f"{key}:limit" for key in keys]))),
                  ({"7"}, {"6"}))

    def test_retired_writers_are_folded_while_clients_write(self):
        def add():
            client.incr("c:n")
            return client.hincrby("c:h", "f")

        def is_folded():
            return all("" in (entry["node"] for entry in contributions(client, *key)) for key in (["c:n"], ["c:h", "FIELD", "f"]))

        cluster = self.start(anti_entropy_interval_ms=200, tombstone_grace_ms=1000)
        merge_counters(cluster.nodes, "c:*")
        client = connect(cluster.nodes[0])
        client.hset("c:h", mapping={f"other-{number}": 1 for number in range(3000)})
        for _ in range(5):
            add()
            cluster.stop()
            cluster.start()
            client = connect(cluster.nodes[0])
        total = repeat_during(lambda: wait_until(is_folded, TIMEOUT_S, "the writers are folded"), add)[-1]
        self.assertEqual([client.get("c:n"), client.hget("c:h", "f")], [str(total)] * 2)
        wait_until(lambda: client.memory_usage("c:n") < 312 and metric(cluster.nodes, "reap_rounds"), TIMEOUT_S, "it is small")

    def test_a_flush_removes_a_busy_counter(self):
        cluster = WanCluster({"east": 1, "west": 1}, 20, {"ring-partitions": 16})
        self.addCleanup(cluster.destroy)
        cluster.start()
        merge_counters(cluster.nodes, "c:*")
        east, west = map(connect, cluster.nodes)
        west.incrby("c:n", 10**9)
        self.assertLess(repeat_during(east.flushall, lambda: west.incr("c:n"))[-1], 10**9)
        wait_until(lambda: east.get("c:n") == west.get("c:n"), TIMEOUT_S, "the sites agree")

    def test_values_survive_a_change_of_the_option_and_a_restore(self):
        def add():
            return [client.incrby("c:n", 5), client.hincrby("c:h", "f", 5), client.zincrby("c:z", 5, "m")]

        cluster = self.start()
        client = connect(cluster.nodes[0])
        add()
        merge_counters(cluster.nodes, "c:*")
        self.assertEqual(add(), [10] * 3)
        client.execute_command("KEYSPACE", "SET", "c:*", "COUNTERS", "exact")
        self.assertEqual(add(), [15] * 3)
        merge_counters(cluster.nodes, "c:*")
        self.assertEqual(add(), [20] * 3)
        client.expire("c:n", 1000)
        client.incr("c:deleted")
        client.delete("c:deleted")
        client.execute_command("RING", "BACKUP", "counters")
        target = self.start(size=1).nodes[0]
        restore(target, *(path for node in cluster.nodes for path in node.folder.glob("**/backups/counters")))
        self.assertEqual(differences(snapshot(cluster.nodes[0]), target), [])
        self.assertEqual(connect(target).incr("c:n"), 21)

    def test_contradictory_options_are_refused(self):
        client = connect(self.start(size=1).nodes[0])
        for options, message in ((("merge", "SLOPPY", "off"), "cannot be combined"), (("sum",), "exact or merge")):
            self.assertRaisesRegex(redis.ResponseError, message, client.execute_command, "KEYSPACE", "SET", "c:*", "COUNTERS", *options)


class DifferentialTest(unittest.TestCase):
    """To every other command, a counter is an ordinary string, field or score. Each capital letter is a random word."""

    COMMANDS = """INCR S|INCRBY S I|DECRBY S I|INCRBYFLOAT S F|INCR S|INCRBY S I|GET S|SET S I|SET S F NX|SET S x XX KEEPTTL
    SETNX S I|GETSET S I|GETDEL S|GETEX S PERSIST|APPEND S 1|STRLEN S|GETRANGE S 0 1|SETRANGE S 0 2|BITCOUNT S|MGET S K
    PFADD p x|INCR p|DEL p|DEL K|EXISTS K|TYPE K|EXPIREAT K 9000000000|PERSIST K|EXPIRETIME K|RENAME S S|RENAME H H|COPY Z Z REPLACE
    COPY S S REPLACE|INCR K|HINCRBY K M I|HINCRBY H M I|HINCRBY H M I|HINCRBY H M I|HINCRBYFLOAT H M F|HSET H M I|HSETNX H M I
    HDEL H M M|HGET H M|HGETALL H|HLEN H|HEXISTS H M|HSTRLEN H M|ZINCRBY Z F M|ZINCRBY Z F M|ZINCRBY Z I M|ZINCRBY Z I M
    ZADD Z F M|ZADD Z GT CH F M|ZADD Z INCR F M|ZREM Z M|ZSCORE Z M|ZRANK Z M|ZCARD Z|ZRANGE Z 0 -1 WITHSCORES|ZPOPMIN Z
    ZCOUNT Z 0 9|ZREMRANGEBYRANK Z 0 0|ZUNIONSTORE Z 1 Z"""

    def test_random_commands_have_redis_replies(self):
        cluster = WanCluster({"east": 2, "west": 1}, 1, {"ring-partitions": 16})
        self.addCleanup(cluster.destroy)
        cluster.start()
        merge_counters(cluster.nodes, "*")
        reference, port = start_redis(cluster.nodes[0].folder / "redis")
        self.addCleanup(reference.kill)
        ours, theirs = Server(cluster.ports[0], 2), Server(port, 2)
        templates = [line.split() for line in self.COMMANDS.replace("\n", "|").split("|")]
        # Long names make the collections large enough to be paged.
        for seed, names in enumerate((["a", "b", "c", "d"], [f"{number:060}" for number in range(120)])):
            chance = random.Random(seed)
            words = {"S": ["s1", "s2"], "H": ["h1", "h2"], "Z": ["z1", "z2"], "K": ["s1", "h1", "z1"], "M": names,
                     "I": ["1", "-3", "0", "77", "4611686018427387904"], "F": ["0.1", "-2.5", "3", "1e20", "1e-3"]}
            for _ in range(5000):
                command = [chance.choice(words.get(word, [word])).encode() for word in chance.choice(templates)]
                if seed == 1 and command[0] in (b"DEL", b"RENAME", b"COPY", b"ZUNIONSTORE") and chance.random() < 0.97:
                    continue
                replies = [server.ask([command]) for server in (ours, theirs)]
                self.assertEqual(*(with_parsed_scores(reply) if command[0].startswith(b"Z") else reply for reply in replies), command)
        for server in (ours, theirs):
            server.close()
