"""Expiry, WATCH and SWAPDB give the answers of one Redis, on three nodes and on five."""

import glob
import itertools
import pathlib
import tempfile
import threading
import time
import unittest

import redis
from harness.clients import connect, metric, race, repeat_during
from harness.cluster import Cluster
from harness.disk import ShimmedDisk
from harness.network_partitions import PartitionableCluster
from harness.placement import Placement
from harness.pushes import PushClient
from harness.wait import wait_until

DIRECTIVES = {"request-timeout-ms": 10000, "ring-partitions": 16}
GRACE_MS = 100

RUN_THEN_READ_BOTH = """
local began = os.clock()
while os.clock() - began < 0.15 do end
return {redis.call('EXISTS', KEYS[1]), redis.call('EXISTS', ARGV[1])}
"""


def now_ms(client):
    seconds, microseconds = client.time()
    return seconds * 1000 + microseconds // 1000


class AgreementTests:
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(PartitionableCluster(cls.NODES, {
            **DIRECTIVES, "storage-engine": "memory", "anti-entropy-interval-ms": 200, "tombstone-grace-ms": GRACE_MS}))
        cls.clients = [connect(node) for node in cls.cluster.nodes]
        cls.first, cls.last = cls.clients[0], cls.clients[-1]

    def watcher(self, *keys, db=0):
        client = connect(self.cluster.nodes[-1], db=db, single_connection_client=True)
        self.addCleanup(client.close)
        client.execute_command("WATCH", *keys)
        return client

    def commits(self, watcher):
        watcher.execute_command("MULTI")
        watcher.execute_command("PING")
        return watcher.execute_command("EXEC") is not None

    def test_a_rate_limit_keeps_its_ttl(self):
        windows = lost = 0
        clients = itertools.cycle(self.clients)
        while windows + lost < 10:
            client = next(clients)
            is_new, _, ttl = (
                client.pipeline(transaction=False).set("rate", 0, px=100, nx=True).incr("rate").pttl("rate").execute()
            )
            windows += bool(is_new)
            lost += ttl == -1 and client.delete("rate")
        # As on Redis, the key can expire in the instant between the two commands.
        self.assertLess(lost, 5)

    def test_set_nx_succeeds_once_a_read_has_missed_the_key(self):
        for reader, writer in itertools.pairwise(self.clients):
            writer.set("lock", "old", px=30)
            while reader.get("lock") is not None:
                pass
            self.assertTrue(writer.set("lock", "new", nx=True))

    def test_an_undeclared_key_does_not_expire_during_a_script(self):
        for client in self.clients:  # Otherwise the key could be reaped meanwhile.
            client.config_set("tombstone-grace-ms", 60_000)
            self.addCleanup(client.config_set, "tombstone-grace-ms", GRACE_MS)
        at_ms = now_ms(self.first) + 100
        self.first.pipeline().set("declared", 1, pxat=at_ms).set("undeclared", 1, pxat=at_ms).execute()
        self.assertIn(self.last.eval(RUN_THEN_READ_BOTH, 1, "declared", "undeclared"), ([1, 1], [0, 0]))

    def test_a_script_agrees_with_itself_although_another_client_finds_a_key_expired(self):
        at_ms = now_ms(self.first) + 100
        self.first.pipeline().set("declared", 1, pxat=at_ms).set("undeclared", 1, pxat=at_ms).execute()
        replies = []
        repeat_during(lambda: replies.extend(self.last.eval(RUN_THEN_READ_BOTH, 1, "declared", "undeclared")),
                      lambda: self.first.get("undeclared"))
        self.assertIn(replies, ([1, 1], [0, 0]))

    def test_a_key_that_is_read_as_it_expires_gets_one_event(self):
        listener = PushClient(self.cluster.ports[-1])
        self.addCleanup(listener.close)
        listener.listen("__keyevent@0__:*expired")
        self.addCleanup(self.first.config_set, "notify-keyspace-events", "")
        self.first.config_set("notify-keyspace-events", "Exh")
        wait_until(lambda: all(client.config_get("notify-*")["notify-keyspace-events"] for client in self.clients), 30,
                   "every node has the setting")
        expected = []
        for number, client in enumerate(self.clients):
            string, members, fields = (f"event:{number}:{name}" for name in ("string", "members", "fields"))
            client.set(string, 1, px=100)
            client.pipeline().sadd(members, 1).pexpire(members, 100).execute()
            client.pipeline().hset(fields, "brief", 1).execute_command(
                "HPEXPIRE", fields, 100, "FIELDS", 1, "brief"
            ).execute()
            while client.get(string) or client.scard(members) or client.hlen(fields):
                pass
            expected += [("expired", string), ("expired", members), ("hexpired", fields)]
        heard = []
        wait_until(lambda: heard.extend(self.events_until_a_later_expiry(listener)) or len(heard) >= len(expected), 30,
                   "all events have arrived")
        self.assertCountEqual(heard + self.events_until_a_later_expiry(listener), expected)

    def events_until_a_later_expiry(self, listener):
        self.first.set("mark", 1, px=300)
        return [
            (channel.partition(":")[2], key)
            for _, _, channel, key in listener.pushes_until(lambda push: push[3] == "mark")
            if key.startswith("event:")
        ]

    def test_watch_sees_undone_changes_and_ignores_reaping(self):
        before, undone = ([f"{prefix}:{number}" for number in range(8)] for prefix in ("before", "undone"))
        self.first.mset(dict.fromkeys(before, 1))
        self.first.delete(*before)
        calm, disturbed = ([self.watcher(key) for key in keys] for keys in (before, undone))
        self.first.mset(dict.fromkeys(undone, 1))
        self.first.delete(*undone)
        fillers = [f"filler:{number}" for number in range(32)]
        self.first.mset(dict.fromkeys(fillers, 1))
        self.first.delete(*fillers)

        def are_reaped(keys):
            return all(self.first.execute_command("DGET", key) == ["", []] for key in keys)

        wait_until(lambda: are_reaped(fillers), 30, "the tombstones that nobody watches are reaped")
        self.assertEqual([self.commits(watcher) for watcher in calm + disturbed], [True] * 8 + [False] * 8)
        wait_until(lambda: are_reaped(before + undone), 30, "the others are reaped after EXEC")

    def test_watch_ignores_what_had_expired_before(self):
        self.first.hset("hash", mapping={"brief": 1, "lasting": 1})
        self.first.pipeline().set("string", 1, px=1).execute_command(
            "HPEXPIRE", "hash", 1, "FIELDS", 1, "brief"
        ).execute()
        expired_ms = now_ms(self.first) + 20
        wait_until(lambda: now_ms(self.first) > expired_ms, 30, "both have expired")
        watcher = self.watcher("hash", "string")
        # Nodes remove expired fields after 100 ms, and expired keys after their grace period.
        self.first.set("witness", 1, px=200)
        wait_until(lambda: self.first.execute_command("DGET", "witness") == ["", []], 30, "a later key is reaped")
        self.assertTrue(self.commits(watcher))

    def test_watch_sees_an_expiry(self):
        at_ms = now_ms(self.first) + 300
        self.first.set("later", 1, pxat=at_ms)
        self.first.hset("fields", mapping={"brief": 1, "lasting": 1})
        self.first.execute_command("HPEXPIREAT", "fields", at_ms, "FIELDS", 1, "brief")
        watchers = [self.watcher("later"), self.watcher("fields")]
        were_alive = self.first.exists("later") == 1
        wait_until(lambda: now_ms(self.first) > at_ms + 20, 30, "both have expired")
        if were_alive:
            self.assertEqual([self.commits(watcher) for watcher in watchers], [False, False])

    def test_watch_follows_the_rules_of_swapdb(self):
        third, fourth = (connect(self.cluster.nodes[0], db=db) for db in (3, 4))
        third.set("here", 1)
        fourth.mset({"there": 1, "deleted": 1})
        fourth.delete("deleted")
        watchers = {key: self.watcher(key, db=3) for key in ("here", "there", "deleted", "created")}
        twice = self.watcher("here", db=3)
        third.set("created", 1)
        self.first.swapdb(3, 4)
        self.assertEqual([key for key, watcher in watchers.items() if self.commits(watcher)], ["deleted"])
        self.first.swapdb(3, 4)
        self.assertFalse(self.commits(twice))

    def test_watch_of_a_missing_key_outlasts_several_swaps(self):
        fifth, sixth = (connect(self.cluster.nodes[0], db=db) for db in (5, 6))
        sixth.set("passing", 1)
        watchers = {key: self.watcher(key, db=5) for key in ("missing", "passing", "undone", "elsewhere")}
        self.first.swapdb(5, 6)
        fifth.set("undone", 1)
        fifth.delete("undone")
        sixth.set("elsewhere", 1)
        sixth.delete("elsewhere")
        self.first.swapdb(5, 6)
        self.assertEqual([key for key, watcher in watchers.items() if self.commits(watcher)], ["missing", "elsewhere"])

    def test_watch_sees_a_creation_that_a_flush_has_undone(self):
        seventh = connect(self.cluster.nodes[0], db=7)
        watchers = {key: self.watcher(key, db=7) for key in ("missing", "string", "deleted", "second")}
        seventh.mset({"string": 1, "deleted": 1, "unwatched": 1})
        seventh.delete("deleted")
        seventh.flushdb()
        seventh.sadd("second", 1)
        seventh.flushdb()
        self.assertEqual([key for key, watcher in watchers.items() if self.commits(watcher)], ["missing"])

    def test_watch_of_a_missing_key_outlasts_its_migration(self):
        watchers = {key: self.watcher(f"moving:{key}") for key in ("missing", "undone")}
        self.first.set("moving:undone", 1)
        self.first.delete("moving:undone")
        self.first.execute_command("KEYSPACE", "SET", "moving:*", "TOGETHER", 1)
        self.assertEqual([key for key, watcher in watchers.items() if self.commits(watcher)], ["missing"])

    def test_no_write_uses_the_old_database_after_swapdb(self):
        keys = [f"counter:{number}" for number in range(len(self.clients))]
        second = connect(self.cluster.nodes[0], db=2)
        is_over = threading.Event()

        def write(node, key):
            client, count = connect(node, db=1), 0
            while not is_over.is_set():
                pipeline = client.pipeline(transaction=False)
                pipeline.incr(key).incr(key).set(f"last:{key}", count).execute()
                count += 2
            return count

        def swap():
            try:
                for _ in range(3):
                    self.first.swapdb(1, 2)
                    seen = second.mget(keys)
                    for client in self.clients:  # Gives late writes time to arrive.
                        client.incr("other")
                    self.assertEqual(second.mget(keys), seen)
            finally:
                is_over.set()

        *counts, _ = race(
            *(lambda node=node, key=key: write(node, key) for node, key in zip(self.cluster.nodes, keys)), swap
        )
        halves = zip(connect(self.cluster.nodes[0], db=1).mget(keys), second.mget(keys))
        self.assertEqual([int(one or 0) + int(other or 0) for one, other in halves], counts)

    def test_what_remains_of_a_deleted_sloppy_stream_is_a_stream(self):
        self.first.execute_command("KEYSPACE", "SET", "sloppy:*", "SLOPPY", "on", "R", 1, "W", 1)
        wait_until(lambda: all(client.execute_command("KEYSPACE", "GET", "sloppy:*") for client in self.clients), 30,
                   "every node knows the keyspace")
        nodes = self.cluster.nodes
        placement = Placement(self.cluster)
        (key,) = placement.keys("sloppy", 1, lambda replicas: nodes[-1] in replicas[1:])
        majority = connect(placement.replicas(key)[0])
        entry = majority.xadd(key, {"field": 1})
        majority.xgroup_create(key, "group", 0)
        majority.xreadgroup("group", "first", {key: ">"})
        wait_until(lambda: self.last.xpending(key, "group")["pending"] == 1 if self.last.exists(key)
                   and self.last.xinfo_groups(key) else False, 30, "the last node has the stream")
        self.cluster.isolate(nodes[-1:])
        try:
            self.cluster.wait_for_members(nodes[-1], 1)
            self.assertEqual(self.last.delete(key), 1)
            majority.xclaim(key, "group", "second", 0, [entry])
        finally:
            self.cluster.heal()
            self.cluster.settle()
        wait_until(
            lambda: all(client.xlen(key) == 0 and client.exists(key) for client in self.clients),
            30,
            "the sides have merged",
        )
        self.assertEqual(majority.xinfo_stream(key)["length"], 0)
        self.assertTrue(majority.restore("copy", 0, connect(nodes[0], decode_responses=False).dump(key)))
        self.assertTrue(majority.rename(key, "renamed"))
        self.assertEqual(majority.type("renamed"), "stream")


class WithoutALeaderTest(unittest.TestCase):
    """Only a leader can record an expiry. Reads that need no majority, or have no other replica, do without one."""

    def write_and_await_expiry(self, client, keys, fault):
        at_ms = now_ms(client) + 500
        for key in keys:
            client.set(key, 1, pxat=at_ms)
        fault()
        wait_until(lambda: now_ms(client) > at_ms + 20, 30, "the keys have expired")

    def expire_on_read_only_disks(self, size):
        cluster = Cluster(size, {"ring-partitions": 16, "durability": "group"})
        self.addCleanup(cluster.destroy)
        disks = [ShimmedDisk(node) for node in cluster.nodes]
        cluster.start()
        client = connect(cluster.nodes[0])
        self.write_and_await_expiry(client, ["key"], lambda: [disk.turn("read-only") for disk in disks])
        return client, disks

    def test_on_a_single_disk_that_refuses_writes(self):
        client, _ = self.expire_on_read_only_disks(1)
        self.assertEqual((client.get("key"), client.exists("key")), (None, 0))

    def test_on_three_disks_that_refuse_writes(self):
        client, disks = self.expire_on_read_only_disks(3)
        self.assertRaisesRegex(redis.ResponseError, "^NOQUORUM", client.get, "key")
        for disk in disks:
            disk.turn("sound")
        wait_until(lambda: client.pipeline(transaction=False).get("key").execute(raise_on_error=False) == [None], 60,
                   "the expiry is recorded")

    def test_in_a_minority(self):
        cluster = self.enterContext(Cluster(3, DIRECTIVES))
        client = connect(cluster.nodes[0])
        client.execute_command("KEYSPACE", "SET", "sloppy:*", "SLOPPY", "on", "R", 1, "W", 2)
        client.execute_command("KEYSPACE", "SET", "small:*", "R", 1, "W", 2)
        self.write_and_await_expiry(
            client, ["strict", "sloppy:key", "small:key"], lambda: [node.kill() for node in cluster.nodes[1:]]
        )
        self.assertEqual(client.execute_command("DGET", "strict", "R", 1)[1], [])
        self.assertIsNone(client.get("sloppy:key"))
        self.assertIsNone(client.get("small:key"))


class WrongClockTests:
    """One node is down, and the clock of the keys' leader is many minutes ahead or behind."""

    def setUp(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-clock-")))
        self.cluster = Cluster(self.NODES, DIRECTIVES)
        self.addCleanup(self.cluster.destroy)
        [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        self.setting = folder / "offset"
        self.set_clock(0)
        self.wrong, self.right, *_, self.down = self.cluster.nodes
        # libfaketime and jemalloc call each other at startup and deadlock, so use the system allocator here.
        self.wrong.command[:0] = ["env", f"LD_PRELOAD={library}:libc.so.6:libstdc++.so.6", "FAKETIME_NO_CACHE=1",
                                  "MALLOC_CONF=background_thread:false", "FAKETIME_DONT_FAKE_MONOTONIC=1",
                                  f"FAKETIME_TIMESTAMP_FILE={self.setting}"]
        self.cluster.start()
        self.placement = Placement(self.cluster)

    def set_clock(self, ahead_s):
        temporary = self.setting.with_suffix(".new")
        temporary.write_text(f"{ahead_s:+d}\n")
        temporary.replace(self.setting)

    def key(self, name):
        return self.placement.keys(name, 1, lambda replicas: replicas[0] is self.wrong)[0]

    def restart(self, nodes, ahead_s):
        for node in nodes:
            self.assertEqual(node.stop(), 0)
        self.set_clock(ahead_s)
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_ready()
        for node in self.cluster.nodes[:-1]:
            self.cluster.wait_for_members(node, self.NODES - 1)

    def assert_held(self, locks):
        for node in (self.wrong, self.right):
            self.assertEqual([lock for lock in locks if connect(node).set(lock, "yours", nx=True)], [])

    def test_no_lock_passes_on_early_and_no_key_returns(self):
        locks, seen = [self.key("lock")], [self.key("string"), self.key("set"), self.key("hash")]
        client = connect(self.right)
        client.set(locks[0], "mine", ex=500)
        client.pipeline().set(seen[0], 1, px=20).sadd(seen[1], 1).pexpire(seen[1], 20).execute()
        client.pipeline().hset(seen[2], "field", 1).execute_command(
            "HPEXPIRE", seen[2], 20, "FIELDS", 1, "field"
        ).execute()
        wait_until(lambda: not any(client.exists(key) for key in seen), 30, "the brief keys have expired")
        self.down.kill()

        # If all nodes restart, two clocks cannot tell which of them is right.
        for nodes, ahead_s in (([self.wrong], 600), ([self.wrong], -600), (self.cluster.nodes[:-1], -1200)):
            self.restart(nodes, ahead_s)
            self.assert_held(locks)
            for node in (self.wrong, self.right):
                self.assertEqual([key for key in seen if connect(node).exists(key)], [])
                locks.append(self.key(f"lock{len(locks)}"))
                self.assertTrue(connect(node).set(locks[-1], "mine", nx=True, ex=500))
            locks.append(self.key(f"lock{len(locks)}"))
            connect(self.wrong).pipeline().set(locks[-1], "mine").expire(locks[-1], 500).execute()

        self.cluster.start()
        wait_until(lambda: abs(connect(self.wrong).time()[0] - time.time()) < 5
                   and metric(self.cluster.nodes, "clock_error_ms") < 1000, 30, "the nodes agree on the right time")
        self.assert_held(locks)


class ThreeNodesAgree(AgreementTests, unittest.TestCase):
    NODES = 3


class FiveNodesAgree(AgreementTests, unittest.TestCase):
    NODES = 5


class ThreeNodesWithAWrongClock(WrongClockTests, unittest.TestCase):
    NODES = 3


class FiveNodesWithAWrongClock(WrongClockTests, unittest.TestCase):
    NODES = 5


if __name__ == "__main__":
    unittest.main()
