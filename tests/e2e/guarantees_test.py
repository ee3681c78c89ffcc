"""The table in docs/guarantees.md. Most classes are columns, and their tests are rows."""

import itertools
import time
import unittest

import redis
from harness.clients import connect, metric, race, repeat_during
from harness.network_partitions import PartitionableCluster
from harness.placement import Placement, do_replicas_agree
from harness.wait import wait_until

REPEATS = 20
INCREMENT_BOTH = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}"


class FiveNodesCase(unittest.TestCase):
    """The nodes form a small and a large group. The keys have their first replica in the small group and the
    other two in the large one, so a failure of the small group replaces their leader."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(PartitionableCluster(5, {"request-timeout-ms": 5000}))
        cls.large, cls.small = cls.cluster.nodes[:3], cls.cluster.nodes[3:]
        cls.placement = Placement(cls.cluster)

    def keys(self, count):
        return self.placement.keys(self._testMethodName, count,
                                   lambda replicas: replicas[0] is self.small[0] and self.small[1] not in replicas)

    def use(self, nodes):
        self.nodes = nodes
        self.first, self.second = connect(nodes[0]), connect(nodes[-1])

    def split(self):
        self.cluster.isolate(self.small)
        for side in (self.large, self.small):
            for node in side:
                self.cluster.wait_for_members(node, len(side))

    def heal(self):
        self.cluster.heal()
        self.cluster.settle()

    def assert_refused(self, function, *arguments, suggests_sloppy=None):
        with self.assertRaisesRegex(redis.ResponseError, "^NOREPLICAS") as raised:
            function(*arguments)
        if suggests_sloppy is not None:
            self.assertEqual("SLOPPY on" in str(raised.exception), suggests_sloppy, raised.exception)

    @classmethod
    def make_sloppy(cls, pattern):
        connect(cls.cluster.nodes[0]).execute_command("KEYSPACE", "SET", pattern, "SLOPPY", "on")
        for node in cls.cluster.nodes:
            wait_until(lambda: pattern in str(connect(node).execute_command("KEYSPACE", "LIST")), 30, "the keyspace is known")


class AvailableTests:
    """These tests pass wherever Redis commands are available."""

    def test_get_set(self):
        (key,) = self.keys(1)
        for number in range(REPEATS):
            writer, reader = (self.first, self.second) if number % 2 else (self.second, self.first)
            writer.set(key, number)
            self.assertEqual(reader.get(key), str(number))

    def test_versions(self):
        (key,) = self.keys(1)
        context = self.first.execute_command("DPUT", key, "", "milk")
        self.second.execute_command("DPUT", key, context, "bread")
        self.assertEqual(self.first.execute_command("DGET", key)[1], ["bread"])

    def test_mget_mset(self):
        keys = self.keys(3)
        self.first.mset({key: key for key in keys})
        self.assertEqual(self.second.mget(keys), keys)
        self.assertEqual((self.second.delete(*keys), self.first.exists(*keys)), (3, 0))


class MajorityTests(AvailableTests):
    def on_both_clients(self, action):
        return sorted(itertools.chain(*race(lambda: [action(self.first) for _ in range(REPEATS)],
                                            lambda: [action(self.second) for _ in range(REPEATS)])))

    def test_mergeable(self):
        (key,) = self.keys(1)
        self.assertEqual(self.on_both_clients(lambda client: client.rpush(key, "e")), list(range(1, 2 * REPEATS + 1)))

    def test_atomic(self):
        (key,) = self.keys(1)
        self.assertEqual(self.on_both_clients(lambda client: client.incr(key)), list(range(1, 2 * REPEATS + 1)))

    def test_transactions(self):
        a, b, c = self.keys(3)
        replies = self.on_both_clients(lambda client: client.eval(INCREMENT_BOTH, 2, a, b) if client is self.first
                                       else client.pipeline().incr(b).incr(a).execute())
        self.assertEqual(replies, [[n, n] for n in range(1, 2 * REPEATS + 1)])
        self.first.rename(a, c)
        self.assertEqual(self.second.mget(a, c), [None, str(2 * REPEATS)])

    def test_mergeable_multi(self):
        a, b = self.keys(2)
        replies = self.on_both_clients(lambda client: client.pipeline().rpush(a, "e").rpush(b, "e").execute())
        self.assertEqual(replies, [[n, n] for n in range(1, 2 * REPEATS + 1)])
        self.assertEqual(metric(self.nodes, "exec_not_isolated"), 0)

    def test_pipelines(self):
        self.addCleanup(self.first.config_set, "pipeline-order", "strict")
        a, b, c = self.keys(3)
        for order, items, ready in (("partition", a, f"{{{a}}}ready"), ("strict", b, c)):
            self.first.config_set("pipeline-order", order)
            pipeline = self.first.pipeline(transaction=False)
            for number in range(1, REPEATS + 1):
                pipeline.rpush(items, "e" * 10000).set(ready, number)
            seen = repeat_during(pipeline.execute, lambda: (int(self.second.get(ready) or 0), self.second.llen(items)))
            self.assertEqual([pair for pair in seen if pair[0] > pair[1]], [], order)

    def test_whole_store(self):
        keys, client = self.keys(3), connect(self.nodes[0], db=1)
        client.mset(dict.fromkeys(keys, 1))
        self.assertCountEqual(client.keys(), keys)
        self.assertTrue(client.flushdb())
        self.assertEqual(client.exists(*keys), 0)


class Healthy(MajorityTests, FiveNodesCase):
    def setUp(self):
        self.use(self.cluster.nodes)


class NodeDown(MajorityTests, FiveNodesCase):
    def setUp(self):
        self.small[0].kill()
        self.use([*self.large, self.small[1]])


class Majority(MajorityTests, FiveNodesCase):
    def setUp(self):
        self.split()
        self.use(self.large)

    def test_whole_store(self):
        (key,) = self.keys(1)
        self.first.set(key, 1)
        for command in (["KEYS", "*"], ["DBSIZE"], ["FLUSHDB"], ["FLUSHALL"], ["SWAPDB", 0, 1]):
            self.assert_refused(self.first.execute_command, *command)
        self.assertEqual(self.first.get(key), "1")

    def test_every_partition_of_a_transaction_needs_a_majority(self):
        (near,) = self.keys(1)
        (far,) = self.placement.keys("far", 1, lambda replicas: set(self.small) < set(replicas))
        self.assert_refused(self.first.eval, INCREMENT_BOTH, 2, near, far)
        self.assert_refused(self.first.eval, "redis.call('INCR', KEYS[1]) redis.pcall('INCR', ARGV[1])", 1, near, far)
        self.assert_refused(self.first.pipeline().incr(near).set(far, 1).execute)
        self.assertEqual(self.first.incr(near), 1)


class Minority(FiveNodesCase):
    def setUp(self):
        self.split()
        self.use(self.small)

    def test_versions(self):
        """The small side holds two, one or no replicas of these keys."""
        keys = [self.placement.keys("cart", 1, lambda replicas: len(set(replicas) & set(self.small)) == count)[0]
                for count in range(3)]
        clients = {"milk": self.first, "bread": connect(self.large[0])}
        for key, (item, client) in itertools.product(keys, clients.items()):
            context, versions = client.execute_command("DGET", key)
            self.assertEqual(versions, [])
            client.execute_command("DPUT", key, context, item)
            client.pipeline().execute_command("DPUT", "fields" + key, "", 1, "FIELD", item).execute_command(
                "DGET", "fields" + key, "FIELD", item).execute()
            self.assertEqual(client.execute_command("DMGET", key)[0][1], [item])
        self.assertEqual(self.second.execute_command("DGET", f"{{{keys[0]}}}new", "WITHMETA"), ["", [], "sloppy"])
        self.heal()
        for key in keys:
            wait_until(lambda: sorted(self.first.execute_command("DGET", key)[1]) == sorted(clients)
                       and set(self.first.hkeys("fields" + key)) == set(clients), 60, "the sides have merged")

    def test_redis_commands(self):
        a, b = self.keys(2)
        for command in (("GET", a), ("SET", a, 1), ("SADD", a, "id"), ("DEL", a), ("PEXPIRE", a, 1000), ("MGET", a, b)):
            self.assert_refused(self.first.execute_command, *command, suggests_sloppy=True)
        self.assert_refused(self.first.pipeline().srem(a, "x").sadd(b, "x").execute, suggests_sloppy=True)
        self.assert_refused(self.first.sunion, a, b, suggests_sloppy=True)
        self.assert_refused(self.first.incr, a, suggests_sloppy=False)
        self.assert_refused(self.first.pipeline().set(b, 2).incr(a).execute, suggests_sloppy=False)
        self.assert_refused(self.first.eval, INCREMENT_BOTH, 2, a, b, suggests_sloppy=False)
        self.heal()
        self.assertEqual(self.first.exists(a, b), 0)

    def test_whole_store(self):
        self.assert_refused(self.first.keys)
        self.assert_refused(self.first.dbsize)
        for command in (["FLUSHALL"], ["FUNCTION", "FLUSH"], ["FUNCTION", "DELETE", "lib"],
                        ["FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)"]):
            self.assertRaisesRegex(redis.ResponseError, "^NOMAJORITY", self.first.execute_command, *command)
        self.assertRaisesRegex(redis.ResponseError, "^NOREPLICAS", self.first.function_list)
        self.heal()
        self.assertEqual(self.first.function_list(), [])


class SloppyMinority(AvailableTests, FiveNodesCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.make_sloppy("*")

    def setUp(self):
        self.split()
        self.use(self.small)

    def test_mergeable(self):
        (cart,) = self.keys(1)
        clients = [self.first, connect(self.large[0])]
        for client, item in zip(clients, ("milk", "bread")):
            client.sadd(cart, item)
        self.heal()
        wait_until(lambda: all(client.smembers(cart) == {"milk", "bread"} for client in clients), 60, "the sides have merged")

    def test_atomic(self):
        (key,) = self.keys(1)
        self.assert_refused(self.first.incr, key)
        self.assert_refused(self.second.setnx, key, 1)
        self.assertIsNone(self.first.get(key))

    def test_transactions(self):
        a, b = self.keys(2)
        self.first.set(a, 1)
        self.assert_refused(self.first.eval, INCREMENT_BOTH, 2, a, b)
        self.assert_refused(self.first.pipeline().set(b, 2).incr(a).execute)
        self.assert_refused(self.first.rename, a, b)
        self.assert_refused(self.first.copy, a, b)
        self.assert_refused(self.first.transaction, lambda pipeline: pipeline.multi() or pipeline.set(b, 2), a)
        self.assertEqual(self.first.mget(a, b), ["1", None])

    def test_mergeable_multi(self):
        cart, session, log = self.keys(3)
        before = metric(self.nodes, "exec_not_isolated")
        pipeline = self.first.pipeline().hset(cart, "milk", 2).expire(cart, 1000).setex(session, 1000, "ada").rpush(log, "e")
        self.assertEqual(pipeline.hexists(cart, "milk").execute(), [1, True, True, 1, True])
        self.assertEqual(metric(self.nodes, "exec_not_isolated"), before + 1)
        self.assertEqual((self.second.hget(cart, "milk"), self.second.get(session), self.second.llen(log)), ("2", "ada", 1))
        (far,) = self.placement.keys("cart", 1, lambda replicas: set(replicas) == set(self.large))
        self.assert_refused(self.first.pipeline().sadd(f"{{{cart}}}done", "x").srem(far, "x").execute)
        self.assertEqual(self.first.exists(f"{{{cart}}}done"), 0)
        # A transaction on one key stays atomic, even without any replica.
        for key in (f"{{{cart}}}one", far):
            self.assertEqual(self.first.pipeline().hset(key, "milk", 2).expire(key, 1000).hlen(key).execute(), [1, True, 1])
        self.assertEqual(metric(self.nodes, "exec_not_isolated"), before + 1)

    def test_pipelines(self):
        keys, pipeline = self.keys(2), self.first.pipeline(transaction=False)
        for number, key in itertools.product(range(REPEATS), keys):
            pipeline.rpush(key, number)
        pipeline.execute()
        for key in keys:
            self.assertEqual(self.second.lrange(key, 0, -1), list(map(str, range(REPEATS))))

    def test_whole_store(self):
        self.assert_refused(self.first.keys)
        self.assert_refused(self.first.dbsize)

    def test_a_side_without_any_replica_does_not_report_a_key_as_missing(self):
        (key,) = self.placement.keys("far", 1, lambda replicas: set(replicas) == set(self.large))
        self.assertRaisesRegex(redis.ResponseError, "^NOQUORUM read", self.first.get, key)
        self.assertTrue(self.first.set(key, 1))


class Outages(FiveNodesCase):
    """What is left after the network has healed or nodes have returned."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.make_sloppy("sloppy:*")

    def restart(self, nodes):
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_ready()
        self.cluster.settle()

    def test_sloppy_writes_merge_in_the_order_of_the_clock(self):
        (tag,) = self.keys(1)
        session, bitmap, deleted, log, conflict, again = (f"sloppy:{{{tag}}}{number}" for number in range(6))
        small, large = connect(self.small[0]), connect(self.large[0])
        large.hset(session, "user", "ada")
        large.setbit(bitmap, 1_000_000, 1)
        large.mset({deleted: "v", log: "x" * 20_000})
        large.sadd(again, "old")
        self.split()

        small.expire(session, 2)
        small.expire(again, 2)
        small.set(bitmap, "earlier")
        small.delete(deleted)
        small.set(conflict, "string")
        large.delete(again)
        large.sadd(again, "new")
        large.setbit(bitmap, 7, 1)
        large.expire(deleted, 1000)
        large.append(log, "y")
        large.rpush(conflict, "job")
        wait_until(lambda: not small.exists(session), 30, "the session has expired on the small side")
        small.expire(log, 1000)
        large.hset(session, "page", "cart")
        large.expire(session, 1000)
        self.heal()

        for key in (session, bitmap, deleted, log, conflict, again):
            wait_until(lambda: do_replicas_agree(large.execute_command("DEXPLAIN", key)), 60, f"the replicas of {key} agree")
        self.assertEqual(small.hgetall(session), {"user": "ada", "page": "cart"})
        self.assertEqual((small.bitcount(bitmap), small.exists(deleted)), (2, 0))
        self.assertEqual((small.strlen(log), small.ttl(log) > 900), (20_001, True))
        self.assertEqual((small.smembers(again), small.ttl(again)), ({"new"}, -1))
        self.assertEqual((small.lpop(conflict), small.exists(conflict)), ("job", 0))

    def test_an_increment_sees_every_acknowledged_set(self):
        down, client = self.large[:2], connect(self.small[0])
        strict, sloppy = (self.placement.keys(prefix, 16, lambda replicas: set(down) < set(replicas))
                          for prefix in ("counter", "sloppy:counter"))
        client.mset(dict.fromkeys(strict + sloppy, 5))
        for node in down:
            node.kill()
        for node in self.cluster.nodes[2:]:
            self.cluster.wait_for_members(node, 3)
        for key in strict:
            self.assert_refused(client.set, key, 1000)
            self.assert_refused(client.get, key)
        client.mset(dict.fromkeys(sloppy, 1000))
        self.restart(down)
        self.assertEqual([client.incr(key) for key in sloppy + strict], [1001] * 16 + [6] * 16)

    def test_an_increment_sees_a_set_while_links_return_one_by_one(self):
        cut, peer = self.small[0], self.large[0]
        keys = [key for prefix in ("link", "sloppy:link") for key in self.placement.keys(
            prefix, 8, lambda replicas: {cut, peer} < set(replicas) and replicas[0] not in (cut, peer))]
        client = connect(cut)
        for key in keys:
            client.incr(key)
        self.cluster.isolate([cut])
        self.cluster.wait_for_members(cut, 1)
        self.cluster.isolate([cut], spared=[peer])
        self.addCleanup(self.heal)
        deadline, answered = time.monotonic() + 60, 0
        for number, key in zip(itertools.count(1000, 1000), itertools.cycle(keys)):
            self.assertLess(time.monotonic(), deadline)
            try:
                client.set(key, number)
                self.assertEqual(client.incr(key), number + 1)
                answered += 1
            except redis.ResponseError as error:
                self.assertRegex(str(error), "^NO(REPLICAS|QUORUM)")
            if answered == 200:
                break

    def test_wait_covers_every_earlier_write(self):
        down, client = self.large[0], connect(self.small[0])
        short, full = (self.placement.keys("wait", 2, lambda replicas: (down in replicas) == is_short)
                       for is_short in (True, False))
        filler = {f"{{{full[0]}}}{number}": 1 for number in range(2000)}
        down.kill()
        self.addCleanup(self.restart, [down])
        self.cluster.wait_for_members(self.small[0], 4)
        writes = (lambda writer: writer.mset({short[0]: 1, full[0]: 1}),
                  lambda writer: writer.pipeline().incr(short[1]).incr(full[1]).execute(),
                  lambda writer: [writer.set(short[0], 2), writer.mset(filler)])
        for write in writes:
            writer = connect(self.small[0])
            write(writer)
            self.assertEqual(writer.wait(2, 300), 1)
            self.assertEqual(writer.execute_command("WAITAOF", 0, 2, 300)[1], 1)
        client.mset(filler)
        self.assertEqual(client.wait(2, 30_000), 2)


if __name__ == "__main__":
    unittest.main()
