"""Partitions with the same replicas share one log, and behave like one Redis (docs/design/leader.md)."""

import concurrent.futures
import itertools
import threading
import unittest

from harness.clients import connect, metric, race, repeat_during
from harness.cluster import Cluster
from harness.placement import Placement
from harness.wait import wait_until

DIRECTIVES = {"workers": 2, "log-groups": 1, "request-timeout-ms": 10_000}
# A job queue with the access pattern of BullMQ: the scripts compute the keys of jobs, and workers block on a marker.
ADD_JOB = """local id = redis.call('INCR', KEYS[1])
redis.call('HSET', ARGV[1] .. id, 'runs', 0)
redis.call('LPUSH', KEYS[2], id)
redis.call('ZADD', KEYS[3], 0, 'ready')
return id"""
TAKE_JOB = """local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2])
if not id then return nil end
assert(redis.call('SET', ARGV[1] .. id .. ':lock', 1, 'NX', 'PX', 600000))
return {tonumber(id), redis.call('HINCRBY', ARGV[1] .. id, 'runs', 1)}"""
FINISH_JOB = """return {redis.call('LREM', KEYS[1], -1, ARGV[2]), redis.call('DEL', ARGV[1] .. ARGV[2] .. ':lock'),
redis.call('ZADD', KEYS[2], 0, ARGV[2])}"""


class JobQueue:
    """A producer and a worker for each node. They check their replies and never retry."""

    PREFIX = "bull:mail:"
    ID, WAITING, ACTIVE, MARKER, COMPLETED = map(PREFIX.__add__, ("id", "wait", "active", "marker", "completed"))

    def __init__(self, test, nodes):
        self.added, self.finished = [], []
        self._test, self._clients = test, [connect(node) for node in nodes]
        self._is_ending = threading.Event()

    def run_during(self, change):
        """Runs jobs before, during and after change(), and checks that each has run once."""
        def control():
            try:
                self._wait_for_more_jobs()
                change()
                self._wait_for_more_jobs()
            finally:
                self._is_ending.set()

        race(*(lambda client=client: self._serve(client) for client in self._clients), control)
        while self._work(self._clients[0]):
            pass
        self._test.assertEqual(sorted(self.added), list(range(1, len(self.added) + 1)))
        self._test.assertEqual(sorted(self.finished), sorted(self.added))
        left = self._clients[-1].pipeline().exists(self.WAITING, self.ACTIVE).zcard(self.COMPLETED).execute()
        self._test.assertEqual(left, [0, len(self.added)])

    def _wait_for_more_jobs(self):
        goal = len(self.finished) + 30
        wait_until(lambda: len(self.finished) >= goal or self._is_ending.is_set(), 60, "more jobs have run")

    def _serve(self, client):
        try:
            while not self._is_ending.is_set():
                self.added.append(client.eval(ADD_JOB, 3, self.ID, self.WAITING, self.MARKER, self.PREFIX))
                client.bzpopmin(self.MARKER, 0.01)
                self._work(client)
        finally:
            self._is_ending.set()

    def _work(self, client):
        if job := client.eval(TAKE_JOB, 2, self.WAITING, self.ACTIVE, self.PREFIX):
            self._test.assertEqual(job[1], 1, f"job {job[0]} runs once")
            self._test.assertEqual(client.eval(FINISH_JOB, 2, self.ACTIVE, self.COMPLETED, self.PREFIX, job[0]), [1, 1, 1])
            self.finished.append(job[0])
        return job


class OneGroupTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, DIRECTIVES))

    def setUp(self):
        self.clients = [connect(node) for node in self.cluster.nodes]
        self.keys = Placement(self.cluster).keys(self._testMethodName, 8)

    def tearDown(self):
        self.assertEqual(metric(self.cluster.nodes, "cross_partition_commits"), 0)

    def test_pipelined_reads_see_pipelined_writes_in_order(self):
        def write():
            for number in range(1, 300):
                pipeline = self.clients[0].pipeline(transaction=False)
                for key in self.keys:
                    pipeline.set(key, number)
                pipeline.execute()

        def read():
            pipeline = self.clients[1].pipeline(transaction=False)
            for key in reversed(self.keys):
                pipeline.get(key)
            return [int(value or 0) for value in pipeline.execute()]

        for values in repeat_during(write, read):
            self.assertEqual(values, sorted(values))

    def test_a_command_follows_a_script_that_begins_to_compute_its_keys(self):
        script = "if ARGV[1] ~= '' then redis.call('SET', ARGV[1], ARGV[2]) end return redis.call('INCR', KEYS[1])"
        for number, key in enumerate(self.keys[1:]):
            self.clients[1].eval(script, 1, self.keys[0], "", 0)
            pipeline = self.clients[1].pipeline(transaction=False)
            self.assertEqual(pipeline.eval(script, 1, self.keys[0], key, number).get(key).execute()[1], str(number))

    def test_concurrent_msets_are_atomic(self):
        def write(client):
            for number in range(100):
                client.mset(dict.fromkeys(self.keys, f"{id(client)}:{number}"))

        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for values in repeat_during(lambda: list(pool.map(write, self.clients[:2])),
                                        lambda: self.clients[2].mget(self.keys)):
                self.assertEqual(len(set(values)), 1)

    def test_a_blocking_pop_prefers_its_first_key_if_both_are_filled_at_once(self):
        urgent, later = self.keys[:2]

        def fill():
            for _ in range(200):
                self.clients[0].pipeline().delete(urgent, later).execute()
                self.clients[0].pipeline().rpush(urgent, *range(100)).rpush(later, "never").execute()

        for popped in repeat_during(fill, lambda: self.clients[1].blpop([urgent, *self.keys[2:], later], 0.001)):
            self.assertNotEqual(popped, (later, "never"))

    def test_a_large_write_reaches_every_replica_whole(self):
        value = "".join(f"{number:08}" for number in range(500_000))
        self.assertTrue(self.clients[1].msetnx({self.keys[0]: value, self.keys[1]: "small", self.keys[2]: value[::-1]}))
        self.assertEqual(self.clients[1].wait(2, 30_000), 2)
        for client in self.clients:
            self.assertTrue([client.get(key) for key in self.keys[:3]] == [value, "small", value[::-1]])

    def test_a_key_that_was_reported_as_expired_stays_expired(self):
        for number in range(150):
            key = f"expiring:{number}"
            self.clients[0].set(key, "v" * 200_000)
            self.clients[0].append(key, "!")
            self.clients[0].pexpire(key, 10)
            while self.clients[0].exists(key):
                pass
            self.assertEqual(self.clients[0].append(key, "x"), 1)

    def test_a_queue_without_a_hash_tag_stays_in_the_group(self):
        JobQueue(self, self.cluster.nodes).run_during(lambda: None)

    def test_transactions_on_two_shared_keys_stay_in_the_group(self):
        def send(client):
            return [client.pipeline().incr("sent").lpush("outbox", "v").execute() for _ in range(10)]

        replies = sum(race(*(lambda client=client: send(client) for client in self.clients * 4)), [])
        self.assertEqual(sorted(replies), [[number, number] for number in range(1, 121)])


class SeveralGroupsTest(unittest.TestCase):
    """Each key is in another group."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(5, DIRECTIVES))

    def setUp(self):
        self.clients = [connect(node) for node in self.cluster.nodes]
        self.keys = Placement(self.cluster).keys(self._testMethodName, 4, different_groups=True)

    def test_strict_pipelines_take_effect_in_order(self):
        def write():
            for number in range(1, 100):
                pipeline = self.clients[0].pipeline(transaction=False)
                for key in self.keys:
                    pipeline.set(key, number)
                pipeline.execute()

        for values in repeat_during(write, lambda: [int(self.clients[1].get(key) or 0) for key in reversed(self.keys)]):
            self.assertEqual(values, sorted(values))

    def test_a_command_follows_a_script_that_begins_to_compute_its_keys(self):
        for number, (client, key) in enumerate(itertools.product(self.clients, self.keys[1:])):
            script = f"if ARGV[1] ~= '' then redis.call('SET', ARGV[1], {number}) end return redis.call('INCR', KEYS[1])"
            for _ in range(5):
                client.eval(script, 1, self.keys[0], "")
            pipeline = client.pipeline(transaction=False)
            self.assertEqual(pipeline.eval(script, 1, self.keys[0], key).get(key).execute()[1], str(number))

    def test_a_strict_pipeline_gets_the_replies_of_separate_commands(self):
        first, second, third = self.keys[:3]
        pipeline = self.clients[0].pipeline(transaction=False)
        pipeline.set(first, "text").incr(first).rpush(second, "a", "b").execute_command("GET")
        pipeline.rename(second, third).lpop(third).ping().blpop(third, 1).exists(first, second).get(first)
        replies = [type(reply).__name__ if isinstance(reply, Exception) else reply
                   for reply in pipeline.execute(raise_on_error=False)]
        self.assertEqual(replies, [True, "ResponseError", 2, "ResponseError", True, "a", True, (third, "b"), 1, "text"])

    def test_a_strict_pipeline_runs_as_few_transactions(self):
        before = metric(self.cluster.nodes, "cross_partition_commits")
        pipeline = connect(self.cluster.nodes[0]).pipeline(transaction=False)
        for key in self.keys * 100:
            pipeline.incr(key)
        self.assertEqual(pipeline.execute(), [count for count in range(1, 101) for _ in self.keys])
        self.assertIn(metric(self.cluster.nodes, "cross_partition_commits") - before, range(1, 10))

    def test_a_script_sees_the_versioned_writes_of_its_connection(self):
        script = "return {redis.call('INCR', KEYS[1]), redis.call('GET', ARGV[1])}"
        for number, client in enumerate(self.clients * 10):
            key = f"versioned:{number}"
            client.execute_command("DPUT", key, "", number)
            self.assertEqual(client.eval(script, 1, self.keys[0], key), [number + 1, str(number)])

    def test_concurrent_msets_and_deletions_are_atomic(self):
        def write(client, delete):
            for number in range(40):
                client.mset(dict.fromkeys(self.keys, f"{id(client)}:{number}"))
                if number % 2:
                    self.assertIn(delete(*self.keys), (0, len(self.keys)))

        first, second, reader = self.clients[:3]
        for values in repeat_during(lambda: race(lambda: write(first, first.delete), lambda: write(second, second.unlink)),
                                    lambda: reader.mget(self.keys)):
            self.assertEqual(len(set(values)), 1, values)


class TransferTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, DIRECTIVES))
        self.client = connect(self.cluster.nodes[0])

    def wait_for_groups(self, count):
        def has_settled():
            placement = Placement(self.cluster)
            moves = self.client.execute_command("RING", "TRANSFERS")
            return not moves and len(set(placement.groups)) == count

        wait_until(has_settled, 60, f"there are {count} groups")

    def assert_hidden_from_clients(self, change):
        """Each client counts in a pipeline and in a transaction, and checks every reply."""
        clients = {node.name: (connect(node), itertools.count(1)) for node in self.cluster.nodes}

        def count(name):
            client, numbers = clients[name]
            number = next(numbers)
            keys = [f"{name}:{suffix}" for suffix in "abcdef"]
            pipeline = client.pipeline(transaction=False)
            for key in keys:
                pipeline.incr(key).set(f"{key}:copy", number).get(f"{key}:copy")
            self.assertEqual(pipeline.execute(), [number, True, str(number)] * len(keys))
            sent, length = client.pipeline().incr("sent").lpush("outbox", name).execute()
            self.assertEqual(sent, length)

        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            rounds = repeat_during(change, lambda: list(pool.map(count, clients)))
        self.assertEqual(self.client.llen("outbox"), len(rounds) * len(clients))

    def test_a_node_joins_and_leaves(self):
        def join_and_leave():
            node = self.cluster.add_node()
            node.start()
            self.cluster.settle()
            self.wait_for_groups(4)
            self.client.execute_command("RING", "LEAVE", node.name, "NOW")
            self.wait_for_groups(1)

        self.assert_hidden_from_clients(join_and_leave)

    def test_a_node_joins_under_a_queue_without_a_hash_tag(self):
        def join():
            self.cluster.add_node().start()
            self.cluster.settle()
            self.wait_for_groups(4)

        JobQueue(self, self.cluster.nodes).run_during(join)

    def test_the_number_of_groups_changes(self):
        def change():
            for count in (4, 3, 1):
                self.client.config_set("log-groups", count)
                self.wait_for_groups(count)

        self.assert_hidden_from_clients(change)
        self.assertEqual(connect(self.cluster.nodes[2]).config_get("log-groups"), {"log-groups": "1"})


if __name__ == "__main__":
    unittest.main()
