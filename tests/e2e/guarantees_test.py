"""The table in docs/guarantees.md. Each class is a column, and each test is a row."""

import itertools
import unittest

import redis
from harness.clients import connect, metric, race, repeat_during
from harness.network_partitions import PartitionableCluster
from harness.placement import Placement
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

    def assert_refused(self, function, *arguments):
        self.assertRaisesRegex(redis.ResponseError, "^NOREPLICAS", function, *arguments)


class AvailableTests:
    """These tests pass in every column."""

    def test_get_set(self):
        (key,) = self.keys(1)
        for number in range(REPEATS):
            writer, reader = (self.first, self.second) if number % 2 else (self.second, self.first)
            writer.set(key, number)
            self.assertEqual(reader.get(key), str(number))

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
        self.addCleanup(self.first.config_set, "pipeline-order", "partition")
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


class Minority(AvailableTests, FiveNodesCase):
    def setUp(self):
        self.split()
        self.use(self.small)

    def test_mergeable(self):
        (cart,) = self.keys(1)
        clients = [self.first, connect(self.large[0])]
        for client, item in zip(clients, ("milk", "bread")):
            client.sadd(cart, item)
        self.cluster.heal()
        self.cluster.settle()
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
        for command in (["FLUSHALL"], ["FUNCTION", "FLUSH"], ["FUNCTION", "DELETE", "lib"],
                        ["FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)"]):
            self.assertRaisesRegex(redis.ResponseError, "^NOMAJORITY", self.first.execute_command, *command)
        self.assertEqual(self.first.function_list(), [])

    def test_a_side_without_any_replica_does_not_report_a_key_as_missing(self):
        (key,) = self.placement.keys("far", 1, lambda replicas: set(replicas) == set(self.large))
        self.assertRaisesRegex(redis.ResponseError, "^NOQUORUM read", self.first.get, key)
        self.assertTrue(self.first.set(key, 1))


if __name__ == "__main__":
    unittest.main()
