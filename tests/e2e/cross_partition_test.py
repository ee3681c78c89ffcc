"""Scripts, transactions and multi-key commands are atomic over keys without hash tags."""

import collections
import concurrent.futures
import functools
import itertools
import random
import subprocess
import unittest

import redis
from atomic_commands_test import rename_if_present
from harness.clients import connect, metric, race, repeat_during
from harness.cluster import Cluster
from harness.placement import Placement
from harness.pushes import PushClient
from harness.wait import wait_until

DIRECTIVES = {"request-timeout-ms": 10000}  # These tests must also pass on a busy machine.
CLIENTS = 6
REPEATS = 15
TOTAL = CLIENTS * REPEATS
ADD = "local function add(key, n) return redis.call('SET', key, (redis.call('GET', key) or 0) + n) end "


class ClusterCase(unittest.TestCase):
    NODES, WORKERS = 3, 2

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(cls.NODES, {**DIRECTIVES, "workers": cls.WORKERS}))
        cls.clients = [connect(node) for node in (cls.cluster.nodes * CLIENTS)[:CLIENTS]]
        cls.client = cls.clients[0]
        cls.placement = Placement(cls.cluster)

    def tearDown(self):
        self.assertEqual(metric(self.cluster.nodes, "exec_not_isolated"), 0)

    def keys(self, count):
        return self.placement.keys(self._testMethodName, count)

    def on_all_clients(self, action):
        """All clients call action(client) REPEATS times, concurrently. Returns all results."""
        return sum(race(*(lambda client=client: [action(client) for _ in range(REPEATS)] for client in self.clients)), [])


class AtomicityTests:
    """These tests run on every size of cluster."""

    def test_redis_benchmark_loses_no_increment(self):
        subprocess.run(["redis-benchmark", "-p", str(self.cluster.ports[0]), "-c", "10", "-n", "500", "EVAL",
                        "return redis.call('SET',KEYS[1],(redis.call('GET',KEYS[1]) or 0)+1)", "2", "a", "b"],
                       check=True, stdout=subprocess.DEVNULL, timeout=120)
        self.assertEqual(self.client.get("a"), "500")

    def assert_transfers_are_atomic(self, transfer):
        accounts = self.keys(4)
        self.client.mset(dict.fromkeys(accounts, 100))

        def transfer_at_random(client):
            pair = random.sample(accounts, 2)
            transfer(client, *pair)
            return pair

        def totals():
            client = random.choice(self.clients)
            return [sum(map(int, balances)) for balances in (
                client.pipeline().mget(accounts).execute()[0],
                client.eval("return redis.call('MGET', unpack(ARGV))", 0, *accounts))]

        pairs = []
        seen = repeat_during(lambda: pairs.extend(self.on_all_clients(transfer_at_random)), totals)
        self.assertEqual(set(itertools.chain(*seen)), {400})
        paid, received = map(collections.Counter, zip(*pairs))
        self.assertEqual(self.client.mget(accounts), [str(100 - paid[key] + received[key]) for key in accounts])

    def test_transfers_by_script(self):
        self.assert_transfers_are_atomic(lambda client, *pair: client.eval(ADD + "add(KEYS[1], -1) add(KEYS[2], 1)", 2, *pair))

    def test_transfers_between_computed_keys(self):
        self.assert_transfers_are_atomic(lambda client, *pair: client.eval(ADD + "add(ARGV[1], -1) add(ARGV[2], 1)", 0, *pair))

    def test_transfers_by_function(self):
        self.client.execute_command("FUNCTION", "LOAD", f"#!lua name=bank\n{ADD} redis.register_function('transfer', "
                                    "function(keys, args) add(keys[1], -1) add(args[1], 1) end)")
        wait_until(lambda: all(client.execute_command("FUNCTION", "LIST") for client in self.clients), 30,
                   "every node has the library")
        self.assert_transfers_are_atomic(lambda client, *pair: client.execute_command("FCALL", "transfer", 1, *pair))

    def test_transfers_by_multi(self):
        self.assert_transfers_are_atomic(lambda client, source, target: client.pipeline().decr(source).incr(target).execute())

    def test_transfers_by_watch(self):
        def transfer(source, target, pipeline):
            balances = pipeline.mget(source, target)
            pipeline.multi()
            pipeline.set(source, int(balances[0]) - 1).set(target, int(balances[1]) + 1)

        self.assert_transfers_are_atomic(lambda client, *pair: client.transaction(functools.partial(transfer, *pair), *pair))

    def test_watch_guards_a_write_to_another_partition(self):
        watched, counter = self.keys(2)
        with self.client.pipeline() as pipeline:
            pipeline.watch(watched)
            pipeline.multi()
            self.assertEqual(pipeline.incr(counter).execute(), [1])
            pipeline.watch(watched)
            self.clients[1].set(watched, "changed")
            pipeline.multi()
            self.assertRaises(redis.WatchError, pipeline.incr(counter).execute)
        self.assertEqual(self.client.get(counter), "1")

    def test_several_databases(self):
        first, second = self.keys(2)
        script = "local n = redis.call('INCR', KEYS[1]) redis.call('SELECT', 5) return {n, redis.call('INCR', KEYS[2])}"

        def increment_both(client):
            if random.random() < 0.5:
                return client.eval(script, 2, first, second)
            return client.pipeline().incr(first).select(5).incr(second).select(0).execute()[::2]

        self.assertEqual(sorted(self.on_all_clients(increment_both)), [[n, n] for n in range(1, TOTAL + 1)])
        self.assertEqual(connect(self.cluster.nodes[-1], db=5).mget(first, second), [None, str(TOTAL)])

    def test_messages_and_events_are_sent_once_despite_conflicts(self):
        keys = self.keys(3)
        self.client.config_set("notify-keyspace-events", "E$")
        self.addCleanup(self.client.config_set, "notify-keyspace-events", "")
        listener = PushClient(self.cluster.ports[-1])
        self.addCleanup(listener.close)
        listener.listen("*")
        # The script publishes before it locks the other keys, which is where a conflict restarts it.
        script = ("redis.call('PUBLISH', 'numbers', redis.call('INCR', KEYS[1])) "
                  "redis.call('INCR', ARGV[1]) redis.call('INCR', ARGV[2])")
        self.on_all_clients(lambda client: client.eval(script, 1, *random.sample(keys, 3)))
        expected = collections.Counter([("numbers", str(n + 1)) for n in range(TOTAL)]
                                       + [("__keyevent@0__:incrby", key) for key in keys] * TOTAL)
        received = collections.Counter()

        def has_all():
            received.update(tuple(push[2:]) for push in listener.pushes())
            return received.total() >= expected.total()

        wait_until(has_all, 30, "all messages have arrived")
        self.assertEqual(received, expected)


class OneNode(AtomicityTests, ClusterCase):
    NODES, WORKERS = 1, 1


class ThreeNodes(AtomicityTests, ClusterCase):
    NODES, WORKERS = 3, 1


class FiveNodes(AtomicityTests, ClusterCase):
    NODES, WORKERS = 5, 2


class FourWorkers(AtomicityTests, ClusterCase):
    NODES, WORKERS = 3, 4


class MultiKeyCommands(ClusterCase):
    def test_rename_neither_loses_nor_repeats_increments(self):
        live, taken = self.keys(2)
        counts = repeat_during(lambda: self.on_all_clients(lambda client: client.hincrby(live, "n", 1)),
                               lambda: rename_if_present(self.client, live, taken) and int(self.client.hget(taken, "n")))
        self.assertEqual(sum(counts), TOTAL)

    def test_only_one_rename_succeeds(self):
        source, *targets = self.keys(1 + CLIENTS)
        for _ in range(REPEATS):
            self.client.set(source, "v")
            won = race(*(functools.partial(rename_if_present, client, source, target)
                         for client, target in zip(self.clients, targets)))
            self.assertEqual((sum(won), self.client.delete(source, *targets)), (1, 1))

    def test_only_one_move_succeeds(self):
        for key in self.keys(REPEATS):
            self.client.set(key, "v")
            won = race(*(functools.partial(client.move, key, db) for db, client in enumerate(self.clients, 1)))
            self.assertEqual(sum(won), 1)

    def test_exactly_one_msetnx_succeeds(self):
        keys = self.keys(3)
        for _ in range(REPEATS):
            won = race(*(functools.partial(client.msetnx, dict.fromkeys(random.sample(keys, 3), number))
                         for number, client in enumerate(self.clients)))
            self.assertEqual(sum(won), 1)
            self.assertEqual(self.client.mget(keys), [str(won.index(True))] * 3)
            self.client.delete(*keys)

    def test_lmove_keeps_each_element_in_one_list(self):
        for size in (3, 3000):
            lists = self.placement.keys(f"lists of {size}", 2)
            self.client.rpush(lists[0], *range(size))
            totals = repeat_during(lambda: self.on_all_clients(lambda client: client.lmove(*random.sample(lists, 2))),
                                   lambda: sum(self.client.pipeline().llen(lists[0]).llen(lists[1]).execute()))
            self.assertEqual(set(totals), {size})
            self.assertEqual(sorted(int(item) for key in lists for item in self.client.lrange(key, 0, -1)), list(range(size)))

    def test_smove_keeps_the_member_in_one_set(self):
        sets = self.keys(2)
        self.client.sadd(sets[0], "m")
        seen = repeat_during(lambda: self.on_all_clients(lambda client: client.smove(*random.sample(sets, 2), "m")),
                             lambda: (len(self.client.sunion(sets)), len(self.client.sinter(sets))))
        self.assertEqual(set(seen), {(1, 0)})

    def test_storing_into_a_source_keeps_concurrent_writes(self):
        key, other = self.keys(2)
        for write, store, count in (("SADD {0} {1}", "SUNIONSTORE {0} {0} {1}", "SCARD"),
                                    ("ZADD {0} 1 {1}", "ZUNIONSTORE {0} 2 {1} {0}", "ZCARD"),
                                    ("SETBIT {0} {1} 1", "BITOP OR {0} {0} {1}", "BITCOUNT")):
            with self.subTest(store):
                repeat_during(lambda: [self.client.execute_command(*write.format(key, n).split()) for n in range(TOTAL)],
                              lambda: self.clients[1].execute_command(*store.format(key, other).split()))
                self.assertEqual(self.client.pipeline().execute_command(count, key).delete(key).execute(), [TOTAL, 1])

    def test_a_woken_client_sees_the_entire_script(self):
        queue, job = self.keys(2)
        for number in range(REPEATS):
            seen, _ = race(lambda: self.clients[1].blpop(queue, 30) and self.clients[1].get(job),
                           lambda: self.client.eval("redis.call('RPUSH', KEYS[1], 1) redis.call('INCR', ARGV[1])", 1, queue, job))
            self.assertEqual(seen, str(number + 1))


class Limits(ClusterCase):
    def test_a_script_over_a_limit_applies_nothing(self):
        keys = self.keys(2)
        with self.assertRaisesRegex(redis.ResponseError, "publishes too much"):
            self.client.eval("redis.call('MSET', KEYS[1], 1, KEYS[2], 1) local text = string.rep('m', 2^20) "
                             "for i = 1, 17 do redis.call('PUBLISH', 'large', text) end", 2, *keys)
        self.assertEqual([self.client.incr(key) for key in keys], [1, 1])

    def test_whole_store_commands_run_and_are_counted(self):
        client, keys = connect(self.cluster.nodes[0], db=7), self.keys(2)
        client.set("present", 1)
        before = metric(self.cluster.nodes, "whole_store_not_isolated")
        self.assertEqual(client.pipeline().incr(keys[0]).keys("pres*").incr(keys[1]).execute(), [1, ["present"], 1])
        script = "return {redis.call('INCR', KEYS[1]), redis.call('DBSIZE'), redis.call('INCR', KEYS[2])}"
        self.assertEqual(client.eval(script, 2, *keys), [2, 3, 2])
        self.assertEqual(client.pipeline().incr(keys[0]).flushdb().incr(keys[1]).execute(), [3, True, 1])
        self.assertEqual(client.mget("present", *keys), [None, None, "1"])
        self.assertEqual(metric(self.cluster.nodes, "whole_store_not_isolated") - before, 3)


class Migration(ClusterCase):
    def test_transfers_lose_nothing_while_their_declared_keys_migrate(self):
        accounts = [f"moving:{number}" for number in range(40)]
        self.client.mset(dict.fromkeys(accounts, 100))
        expected = collections.Counter(dict.fromkeys(accounts, 100))

        def migrate():
            for change in (["SET", "moving:*", "TOGETHER", 0], ["DEL", "moving:*"]) * 2:
                connect(self.cluster.nodes[0]).execute_command("KEYSPACE", *change)

        def transfer(client):
            source, target = random.sample(accounts, 2)
            client.eval(ADD + "add(KEYS[1], -1) add(KEYS[2], 1)", 2, source, target)
            return source, target

        with concurrent.futures.ThreadPoolExecutor(len(self.clients)) as pool:
            batches = repeat_during(migrate, lambda: list(pool.map(transfer, self.clients)))
        for source, target in itertools.chain(*batches):
            expected.update({source: -1, target: 1})
        self.assertEqual([int(value) for value in self.client.mget(accounts)], [expected[key] for key in accounts])


class Quorums(unittest.TestCase):
    def test_a_transaction_needs_the_write_quorum_of_every_key(self):
        with Cluster(3) as cluster:
            client = connect(cluster.nodes[0])
            client.execute_command("KEYSPACE", "SET", "ledger:*", "W", 3)
            script = "redis.call('INCR', KEYS[1]) return redis.call('INCR', ARGV[1])"
            self.assertEqual(client.eval(script, 1, "entries", "ledger:1"), 1)
            cluster.nodes[2].kill()
            for node in cluster.nodes[:2]:  # Until a leader notices the failure, it attempts the write.
                cluster.wait_for_members(node, 2)
            with self.assertRaisesRegex(redis.ResponseError, "NOREPLICAS"):
                client.eval(script, 1, "entries", "ledger:1")
            self.assertEqual(client.eval(script, 1, "entries", "draft:1"), 1)
            # The log now has an entry that only two replicas hold, which must not change the error.
            with self.assertRaisesRegex(redis.ResponseError, "NOREPLICAS"):
                client.eval(script, 1, "entries", "ledger:1")
            self.assertEqual(client.mget("entries", "ledger:1"), ["2", "1"])


if __name__ == "__main__":
    unittest.main()
