"""Commands on keys of one partition are atomic and ordered, whichever nodes their clients use."""

import functools
import itertools
import unittest

import redis
from harness.clients import connect, race, repeat_during
from harness.cluster import Cluster
from harness.wait import wait_until

DIRECTIVES = {"request-timeout-ms": 10000}  # These tests must also pass on a busy machine.
SHARED_AND_OWN = "redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])"


def rename_if_present(client, source, target):
    try:
        return client.rename(source, target)
    except redis.ResponseError as error:
        if "no such key" not in str(error):
            raise
        return False


class AtomicCommandsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, DIRECTIVES))
        cls.clients = [connect(node) for node in cls.cluster.nodes]

    def test_rename_neither_loses_nor_repeats_increments(self):
        writer, collector, _ = self.clients

        def collect():
            if not rename_if_present(collector, "{a}live", "{a}taken"):
                return 0
            count = int(collector.hget("{a}taken", "n"))
            collector.delete("{a}taken")
            return count

        counts = repeat_during(lambda: [writer.hincrby("{a}live", "n", 1) for _ in range(400)], collect)
        self.assertEqual(sum(counts), 400)

    def test_only_one_of_three_renames_succeeds(self):
        for number in range(100):
            source = f"{{rename{number}}}"
            targets = [f"{source}{index}" for index in range(3)]
            self.clients[0].set(source, "v")
            renamed = race(*(functools.partial(rename_if_present, client, source, target)
                             for client, target in zip(self.clients, targets)))
            self.assertEqual(renamed.count(True), 1)
            self.assertEqual(self.clients[1].mget(source, *targets), [None, *("v" if won else None for won in renamed)])

    def test_storing_into_the_source_keeps_concurrent_members(self):
        writer, scaler, reader = self.clients
        repeat_during(lambda: [writer.zadd("scores", {number: 1}) for number in range(400)],
                      lambda: scaler.zinterstore("scores", {"scores": 0.5}))
        self.assertEqual(reader.zcard("scores"), 400)

    def test_a_pipeline_becomes_visible_in_order(self):
        for number in range(200):
            writer, reader = self.clients[number % 3], self.clients[(number + 1) % 3]
            items, ready = f"{{order{number}}}items", f"{{order{number}}}ready"
            pipeline = writer.pipeline(transaction=False)
            for item in range(50):
                pipeline.rpush(items, item)
            pipeline.set(ready, 1)
            lengths = repeat_during(pipeline.execute, lambda: reader.llen(items) if reader.get(ready) else None)
            self.assertEqual(set(lengths) - {None}, {50})

    def test_reads_of_a_counter_never_go_backwards(self):
        readers = itertools.cycle(self.clients)
        for writer in self.clients:
            values = repeat_during(lambda: [writer.incr("rising") for _ in range(1000)],
                                   lambda: int(next(readers).get("rising") or 0))
            self.assertEqual([pair for pair in itertools.pairwise(values) if pair[0] > pair[1]], [])
        self.assertEqual(values[-1], 3000)

    def test_getdel_either_takes_or_leaves_a_concurrent_set(self):
        for number, (setter, taker, reader) in zip(range(600), itertools.cycle(itertools.permutations(self.clients))):
            key, value = f"raced{number % 7}", str(number)
            reader.set(key, "old")
            _, taken = race(lambda: setter.set(key, value), lambda: taker.getdel(key))
            self.assertIn((taken, reader.get(key)), [(value, None), ("old", value)])

    def test_a_transaction_sees_an_expiring_key_as_present_or_absent_throughout(self):
        for _ in range(500):
            limiter = self.clients[0].pipeline().set("window", 0, px=50, nx=True).incr("window").pttl("window")
            self.assertNotEqual(limiter.execute()[2], -1, "INCR created the key that SET NX found present")

    def test_one_field_of_a_small_hash_is_replicated_alone(self):
        writes = 200

        def received():
            return [client.info("everything")["peer_input_bytes"] for client in self.clients]

        def write_and_replicate(mappings):
            for mapping in mappings:
                self.clients[0].hset("wide", mapping=mapping)
            field, value = mappings[-1].popitem()
            for client in self.clients:
                wait_until(lambda: client.execute_command("DGET", "wide", "LOCAL", "FIELD", field)[1] == [value],
                           30, "every replica has the last write")

        write_and_replicate([{f"field{number}": "a" * 200 for number in range(writes)}])
        before = received()
        write_and_replicate([{f"field{number}": "b" * 200} for number in range(writes)])
        for earlier, later in zip(before, received()):
            self.assertLess((later - earlier) / writes, 1000)


class ContendedScriptsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3))  # A longer timeout would hide starvation.

    def run_scripts(self, shared, keys_by_client):
        """Each client runs one script for each of its keys, as fast as it is answered."""
        def run(node, keys):
            client = connect(node)
            try:
                return [client.eval(SHARED_AND_OWN, 2, shared, key) for key in keys]
            finally:
                client.connection_pool.disconnect()

        replies = sum(race(*(functools.partial(run, node, keys)
                             for node, keys in zip(itertools.cycle(self.cluster.nodes), keys_by_client))), [])
        self.assertEqual(sorted(replies), list(range(1, len(replies) + 1)))
        self.assertEqual([connect(node).info("errorstats") for node in self.cluster.nodes], [{}] * 3)

    def test_200_clients_increment_a_shared_key_and_their_own(self):
        keys = [f"{{s}}{client}" for client in range(200)]
        self.run_scripts("{s}", [[key] * 10 for key in keys])
        self.assertEqual(set(connect(self.cluster.nodes[0]).mget(keys)), {"10"})

    def test_3_to_600_clients_write_a_shared_key_and_a_new_one(self):
        for clients in (3, 30, 150, 600):
            shared = f"{{{clients}}}"
            keys = [[f"{shared}{client}:{number}" for number in range(10)] for client in range(clients)]
            self.run_scripts(shared, keys)
            self.assertEqual(set(connect(self.cluster.nodes[0]).mget(sum(keys, []))), {"1"})


class LowQuorumTest(unittest.TestCase):
    def assert_writable_with_a_node_down(self, quorums):
        with Cluster(3, {**DIRECTIVES, **quorums}) as cluster:
            client = connect(cluster.nodes[0])
            cluster.nodes[2].kill()
            cluster.wait_for_members(cluster.nodes[0], 2)
            for number in range(20):
                self.assertEqual(client.hset(f"hash{number}", "field", 1), 1)
                self.assertEqual(client.rpush(f"list{number}", "a"), 1)
                self.assertEqual(client.incr(f"counter{number}"), 1)
                self.assertTrue(client.expire(f"hash{number}", 1000))
                self.assertEqual(client.delete(f"list{number}"), 1)

    def test_write_quorum_1(self):
        self.assert_writable_with_a_node_down({"write-quorum": 1})

    def test_read_quorum_1(self):
        self.assert_writable_with_a_node_down({"read-quorum": 1})

    def test_both_quorums_1(self):
        self.assert_writable_with_a_node_down({"read-quorum": 1, "write-quorum": 1})


if __name__ == "__main__":
    unittest.main()
