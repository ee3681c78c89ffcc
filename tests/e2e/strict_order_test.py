"""Multi-key reads see one moment, and pipelines take effect in order, on any number of nodes."""

import itertools
import unittest

import redis
from harness.clients import connect, metric, race, repeat_during
from harness.cluster import Cluster
from harness.placement import Placement

ROUNDS = 60
DIRECTIVES = {
    "storage-engine": "memory",
    "workers": 2,
    "log-groups": 1,
    "auto-colocation": "no",
    "request-timeout-ms": 10_000,
}


def kinds_of(replies):
    """Returns the first word of each error, and None for each other reply."""
    return [str(reply).split()[0] if isinstance(reply, Exception) else None for reply in replies]


class OrderTests:
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(cls.NODES, DIRECTIVES))
        cls.placement = Placement(cls.cluster)

    def setUp(self):
        self.writer, self.reader = connect(self.cluster.nodes[0]), connect(self.cluster.nodes[-1])
        self.keys = self.placement.keys(self._testMethodName, 4, different_groups=self.NODES > 3)

    def test_mget_never_sees_half_of_an_mset(self):
        def write():
            for number in range(ROUNDS):
                self.writer.mset(dict.fromkeys(self.keys, number))

        for values in repeat_during(write, lambda: self.reader.mget(self.keys)):
            self.assertEqual(len(set(values)), 1, values)

    def test_exists_and_touch_see_keys_come_and_go_together(self):
        def write():
            for _ in range(ROUNDS // 2):
                self.writer.mset(dict.fromkeys(self.keys, 1))
                self.writer.delete(*self.keys)

        counts = repeat_during(write, lambda: (self.reader.exists(*self.keys), self.reader.touch(*self.keys)))
        self.assertLessEqual(set(itertools.chain(*counts)), {0, len(self.keys)})

    def test_xread_sees_a_transaction_in_all_streams_or_in_none(self):
        def write():
            for _ in range(ROUNDS // 3):
                transaction = self.writer.pipeline()
                for key in self.keys:
                    transaction.xadd(key, {"field": 1})
                transaction.execute()

        for streams in repeat_during(write, lambda: dict(self.reader.xread(dict.fromkeys(self.keys, 0)))):
            self.assertEqual(len({len(streams.get(key, ())) for key in self.keys}), 1, streams)

    def test_a_blocked_xread_sees_a_transaction_in_all_streams_or_in_none(self):
        def write():
            for _ in range(ROUNDS):
                transaction = self.writer.pipeline()
                for key in self.keys:
                    transaction.xadd(key, {"field": 1})
                transaction.execute()

        replies = repeat_during(write, lambda: dict(self.reader.xread(dict.fromkeys(self.keys, "$"), block=100)))
        self.assertTrue(any(replies))
        for streams in replies:
            self.assertEqual(len({len(streams.get(key, ())) for key in self.keys}), 1, streams)

    def test_a_flag_is_never_seen_before_the_pushes_of_its_pipeline(self):
        items, ready = self.keys[:2]

        def write():
            for number in range(1, ROUNDS // 3):
                pipeline = self.writer.pipeline(transaction=False)
                for _ in range(50):
                    pipeline.rpush(items, "e")
                pipeline.set(ready, number).execute()

        for flag, length in repeat_during(write, lambda: (int(self.reader.get(ready) or 0), self.reader.llen(items))):
            self.assertGreaterEqual(length, 50 * flag)

    def test_pipelined_reads_see_pipelined_writes_in_order(self):
        def run(client, command, keys):
            pipeline = client.pipeline(transaction=False)
            for key in keys:
                pipeline.execute_command(command, key)
            return [int(reply or 0) for reply in pipeline.execute()]

        for keys in (self.keys[:2], self.keys):  # Only the longer pipelines become transactions.
            self.writer.delete(*keys)
            for values in repeat_during(lambda keys=keys: [run(self.writer, "INCR", keys) for _ in range(ROUNDS // 2)],
                                        lambda keys=keys: run(self.reader, "GET", keys[::-1])):
                self.assertEqual(values, sorted(values))

    def test_a_message_is_published_after_the_writes_before_it(self):
        with self.reader.pubsub() as subscriber:
            subscriber.subscribe("written")
            self.assertEqual(subscriber.get_message(timeout=30)["type"], "subscribe")
            pipeline = self.writer.pipeline(transaction=False)
            for number in range(1, ROUNDS):
                pipeline.incr(self.keys[0]).publish("written", number)

            def check():
                for number in range(1, ROUNDS):
                    self.assertEqual(subscriber.get_message(timeout=30)["data"], str(number))
                    self.assertGreaterEqual(int(self.reader.get(self.keys[0]) or 0), number)

            race(pipeline.execute, check)

    def test_only_a_pipeline_that_spans_groups_becomes_a_transaction(self):
        def transactions(keys):
            before = metric(self.cluster.nodes, "cross_partition_commits")
            pipeline = self.writer.pipeline(transaction=False)
            for key in keys * 10:
                pipeline.incr(key)
            pipeline.execute()
            return metric(self.cluster.nodes, "cross_partition_commits") - before

        self.assertEqual(transactions([f"{{one}}{key}" for key in self.keys]), 0)
        self.assertEqual(transactions(self.keys) != 0, self.NODES > 3)
        self.writer.execute_command("CLIENT", "PIPELINE-ORDER", "PARTITION")
        self.assertEqual(transactions(self.keys), 0)


class ThreeNodes(OrderTests, unittest.TestCase):
    NODES = 3


class FiveNodes(OrderTests, unittest.TestCase):
    NODES = 5

    def test_a_pipeline_keeps_its_order_while_its_keys_migrate(self):
        keys = ["moving:first", "moving:second", "resting"]
        self.writer.mset({f"moving:filler:{number}": number for number in range(300)})

        def write():
            self.writer.pipeline(transaction=False).incr(keys[0]).incr(keys[1]).incr(keys[2]).execute()

        def migrate():
            connect(self.cluster.nodes[1]).execute_command("KEYSPACE", "SET", "moving:*", "TOGETHER", 0)

        for values in repeat_during(lambda: repeat_during(migrate, write),
                                    lambda: [int(self.reader.get(key) or 0) for key in reversed(keys)]):
            self.assertEqual(values, sorted(values))


class FailureTests:
    def test_the_commands_behind_a_failed_write_fail_too(self):
        """A key that needs all its replicas fails while one of them is down, and the others could succeed."""
        cluster = self.enterContext(Cluster(self.NODES, DIRECTIVES))
        client, victim = connect(cluster.nodes[0]), cluster.nodes[-1]
        client.execute_command("KEYSPACE", "SET", "all:*", "W", 3)
        client.execute_command("KEYSPACE", "SET", "sloppy:*", "SLOPPY", "on")
        placement = Placement(cluster)
        (failing,) = placement.keys("all", 1, lambda replicas: victim in replicas)
        before, *behind = placement.keys("other", 4, different_groups=self.NODES > 3)
        victim.kill()
        for node in cluster.nodes[:-1]:
            cluster.wait_for_members(node, self.NODES - 1)

        pipeline = client.pipeline(transaction=False)
        pipeline.incr(before).incr(failing).set(behind[0], 1).execute_command("DPUT", "versioned", "", 1)
        pipeline.set("sloppy:key", 1).publish("news", 1).eval("return redis.call('INCR', KEYS[1])", 1, behind[1])
        pipeline.get(before).ping()
        for _ in range(100):
            pipeline.rpush(behind[2], "e")
        refused = "NOREPLICAS"
        self.assertEqual(kinds_of(pipeline.execute(raise_on_error=False)),
                         [None, refused, refused, None, None, refused, refused, refused, None] + [refused] * 100)
        self.assertEqual(client.mget(before, "versioned", "sloppy:key"), ["1"] * 3)
        self.assertEqual([key for key in (failing, *behind) if client.exists(key)], [])

        with self.assertRaisesRegex(redis.ResponseError, "^NOREPLICAS"):
            client.incr(failing)
        self.assertEqual(client.incr(before), 2, "a command that is sent after the error runs")


class FailureOnThreeNodes(FailureTests, unittest.TestCase):
    NODES = 3


class FailureOnFiveNodes(FailureTests, unittest.TestCase):
    NODES = 5

    def test_a_write_to_a_hung_group_stops_those_to_healthy_groups(self):
        cluster = self.enterContext(Cluster(self.NODES, DIRECTIVES))
        placement = Placement(cluster)
        leader, *hung = placement.replicas("failing")
        (healthy,) = placement.keys("healthy", 1, lambda replicas: not set(replicas) & set(hung))
        client = connect(leader)
        client.mset({"failing": 0, healthy: 0})
        for node in hung:
            node.pause()
            self.addCleanup(node.resume)

        pipeline = client.pipeline(transaction=False)
        pipeline.incr("failing").incr(healthy).execute_command("DPUT", f"{{{healthy}}}versioned", "", 1).set(healthy, 5)
        failure, *behind = kinds_of(pipeline.execute(raise_on_error=False))
        self.assertIn(failure, ("NOQUORUM", "NOREPLICAS"))
        self.assertEqual(behind, ["NOREPLICAS", None, "NOREPLICAS"])
        self.assertEqual(client.incr(healthy), 1)


if __name__ == "__main__":
    unittest.main()
