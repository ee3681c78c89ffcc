"""Tests multi-megabyte values, including with a hung node, and their effect on other clients."""

import concurrent.futures
import contextlib
import subprocess
import threading
import time
import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_until

VALUE_BYTES = 8 << 20
TIMEOUT_S = 60


def value_of(number, size=VALUE_BYTES):
    return (b"%07d," % number) * (size // 8)


class LargeValuesTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, {"ring-partitions": "16"})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.clients = [redis.Redis(port=port, socket_timeout=TIMEOUT_S)
                        for port in self.cluster.ports]

    def set_at_once(self, keys, nodes, size=VALUE_BYTES):
        """Sets large values concurrently, one per client, and returns the replies."""
        answers = {}

        def run(number, client):
            try:
                answers[number] = client.set(f"large-{number}", value_of(number, size))
            except redis.RedisError as error:
                answers[number] = error

        threads = [threading.Thread(target=run, args=(key, self.clients[nodes[i % len(nodes)]]))
                   for i, key in enumerate(keys)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return answers

    def down_reports(self, node):
        return [line for line in node.log().splitlines() if " is down" in line]

    def test_any_node_stores_and_serves_large_values(self):
        keys = range(3)
        self.assertEqual(self.set_at_once(keys, [0, 1, 2]), {key: True for key in keys})
        for key in keys:
            for client in self.clients:
                self.assertTrue(client.get(f"large-{key}") == value_of(key))
        for node in self.cluster.nodes:
            self.assertEqual(self.down_reports(node), [])

    def value_files(self):
        return [len(list(node.data.glob("data-rocksdb/large-values/*")))
                for node in self.cluster.nodes]

    def test_large_values_survive_a_crash_without_leaking_files(self):
        keys = range(3)
        self.assertEqual(self.set_at_once(keys, [0, 1, 2]), {key: True for key in keys})
        wait_until(lambda: self.value_files() == [3, 3, 3], TIMEOUT_S, "all replicas are stored")
        self.cluster.kill()
        self.cluster.start()
        for key in keys:
            self.assertTrue(self.clients[key].get(f"large-{key}") == value_of(key))
        self.clients[0].set("large-0", "small")
        self.clients[1].delete("large-1")
        wait_until(lambda: self.value_files() == [1, 1, 1], TIMEOUT_S, "the others' files are gone")
        self.assertTrue(self.clients[0].get("large-2") == value_of(2))

    def test_a_hung_member_catches_up_after_resuming(self):
        self.check_while_a_member_hangs(range(3), 35 << 20)

    def test_a_100_mb_value_while_a_member_hangs(self):
        self.check_while_a_member_hangs(range(1), 100 << 20)

    def check_while_a_member_hangs(self, keys, size):
        self.cluster.nodes[2].pause()
        self.assertEqual(self.set_at_once(keys, [0, 1], size), {key: True for key in keys})
        for key in keys:
            self.assertTrue(self.clients[key % 2].get(f"large-{key}") == value_of(key, size))
        for node in self.cluster.nodes[:2]:
            self.assertEqual([line for line in self.down_reports(node) if "node-3" not in line], [])
        self.cluster.nodes[2].resume()
        self.cluster.settle()
        wait_until(lambda: all(self.clients[2].execute_command("DGET", f"large-{key}", "LOCAL")[1] == [value_of(key, size)]
                               for key in keys), TIMEOUT_S, "the node has caught up")


class ProgressTest(unittest.TestCase):
    """Tests that work on a large value can outlast the request timeout without failing or blocking
    other clients.
    """

    BYTES = 64 << 20

    def start(self, size, directives):
        self.cluster = self.enterContext(Cluster(size, {"ring-partitions": 16, **directives}))
        self.clients = [redis.Redis(port=port, socket_timeout=TIMEOUT_S) for port in self.cluster.ports]

    def test_a_large_value_is_read_changed_and_deleted_through_any_node(self):
        self.start(4, {"large-value-rate": 0})
        value = value_of(1, 3 * self.BYTES)
        self.assertTrue(self.clients[0].set("k", value))
        self.assertEqual([client.strlen("k") for client in self.clients], [len(value)] * 4)
        self.assertEqual(self.clients[1].keys(), [b"k"])
        self.assertTrue(self.clients[2].expire("k", 600))
        self.assertEqual(self.clients[3].append("k", "end"), len(value) + 3)
        self.assertTrue(self.clients[0].get("k") == value + b"end")
        self.assertGreater(self.clients[0].ttl("k"), 500)
        self.assertEqual(self.clients[1].delete("k"), 1)
        elections = sum(client.info("replication")["leader_elections"] for client in self.clients)
        self.assertLessEqual(elections, 3, "the work deposed one leader after another")

    def test_changes_through_all_nodes_at_once_each_count_once(self):
        self.start(3, {"request-timeout-ms": 10000})
        self.assertEqual(self.clients[0].setrange("k", VALUE_BYTES - 1, "x"), VALUE_BYTES)
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            lengths = pool.map(lambda number: self.clients[number % 3].append("k", "y"), range(12))
        self.assertEqual(sorted(lengths), list(range(VALUE_BYTES + 1, VALUE_BYTES + 13)))

    def test_large_transfers_are_throttled_only_under_load(self):
        self.start(1, {"large-value-rate": "8mb"})
        value, client = value_of(1, self.BYTES // 4 + 8), self.clients[0]

        def seconds_of_get(other_request):
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                begun, reading = time.monotonic(), pool.submit(client.get, "k")
                while not concurrent.futures.wait([reading], 0.005).done:
                    other_request()
                self.assertTrue(reading.result() == value)
                return time.monotonic() - begun

        client.set("k", value)
        beside_others = seconds_of_get(client.ping)
        self.assertGreater(beside_others, 1)
        self.assertLess(min(seconds_of_get(lambda: None) for _ in range(3)), beside_others / 2)

    def test_an_interrupted_hint_resumes(self):
        self.start(3, {"anti-entropy-interval-ms": 0, "large-value-rate": "16mb"})
        holder, target, value = self.clients[0], self.cluster.nodes[2], value_of(1, self.BYTES)

        def pause_target():
            downs = self.cluster.nodes[0].log().count(" is down")
            target.pause()
            wait_until(lambda: self.cluster.nodes[0].log().count(" is down") > downs, TIMEOUT_S,
                       "the node is marked down")

        def received():
            return self.clients[2].info("stats")["total_net_repl_input_bytes"]

        def hints():
            return holder.info("replication")["hints_pending"]

        pause_target()
        holder.execute_command("DPUT", "k", "", value)
        wait_until(hints, TIMEOUT_S, "the hint is kept")
        # The PINGs keep hint delivery throttled, even during a disk stall. Otherwise it could
        # finish before the node is paused.
        pings = self.enterContext(subprocess.Popen(
            ["redis-cli", "-p", str(self.cluster.ports[0]), "-r", "30000", "-i", "0.005", "PING"],
            stdout=subprocess.DEVNULL))
        self.addCleanup(pings.kill)
        target.resume()
        self.cluster.settle()
        while received() < self.BYTES // 2:
            self.assertGreater(hints(), 0)
        pause_target()
        target.resume()
        self.cluster.settle()
        while hints() > 0 and received() < 2 * self.BYTES:
            pass
        self.assertLess(received(), 1.3 * self.BYTES)
        self.assertTrue(self.clients[2].execute_command("DGET", "k", "LOCAL")[1] == [value])


class SharedBufferTest(unittest.TestCase):
    """Tests that code paths which share a large value's buffer never modify it."""

    BYTES = 1_200_000  # enough for a file of its own

    def start(self, size):
        self.cluster = self.enterContext(Cluster(size, {
            "ring-partitions": 16, "request-timeout-ms": 10000, "anti-entropy-interval-ms": 300,
            "tombstone-grace-ms": 200}))
        self.clients = [redis.Redis(port=port, socket_timeout=TIMEOUT_S) for port in self.cluster.ports]

    def value(self, number):
        return value_of(number)[:self.BYTES + number]

    def test_through_nodes_without_a_replica(self):
        self.start(5)
        for number, client in enumerate(self.clients):
            key, other = f"key:{'k' * 400 * number}", self.clients[number - 1]
            first, second = self.value(number), self.value(number + 10)
            self.assertTrue(client.set(key, first, nx=True))
            self.assertTrue(other.expire(key, 600))
            self.assertTrue([one.get(key) for one in self.clients] == [first] * 5)
            self.assertTrue(other.getset(key, second) == first)
            self.assertEqual(client.append(key, first), len(first + second))
            self.assertTrue(other.get(key) == second + first)
            keys = [f"{number}:{part}" for part in range(4)]
            values = [first, b"small", second, first]
            pipeline = client.pipeline(transaction=False).mset(dict(zip(keys, values))).mget(keys)
            for one in keys:
                pipeline.get(one)
            self.assertTrue(pipeline.execute() == [True, values, *values])

    def test_length_is_computed_at_the_replica(self):
        self.start(4)
        self.clients[0].execute_command("DPUT", "k", "", self.value(0), "W", 3)

        def received(client):
            return client.info("stats")["total_net_repl_input_bytes"]

        def has_replica(client):
            with contextlib.suppress(redis.ResponseError):
                return client.execute_command("DGET", "k", "LOCAL")

        [client] = [client for client in self.clients if not has_replica(client)]
        before = received(client)
        self.assertEqual(client.strlen("k"), self.BYTES)
        usage = client.memory_usage("k")
        with client.pipeline() as watching:
            watching.watch("k")
            watching.multi()
            self.assertEqual(watching.strlen("k").execute(), [self.BYTES])
        self.assertLess(received(client) - before, self.BYTES // 2)
        self.assertAlmostEqual(usage, self.BYTES, delta=1000)
        self.assertEqual(client.pipeline().memory_usage("k").strlen("k").execute(), [usage, self.BYTES])

        client.execute_command("DPUT", "k", "", self.value(0))
        self.assertAlmostEqual(client.memory_usage("k"), 2 * self.BYTES, delta=1000, msg="of siblings")
        pipeline = client.pipeline(transaction=False).hset("h", mapping={"a": "x" * 5000, "b": "y" * 5000})
        _, of_hash, _, of_none = pipeline.memory_usage("h").delete("h").memory_usage("h").execute()
        self.assertAlmostEqual(of_hash, 10_000, delta=1000)
        self.assertIsNone(of_none)

    def test_pipelined_commands_do_not_overtake_a_large_value(self):
        self.start(5)
        large = self.value(0)
        for number in range(20):
            pipeline = self.clients[number % 5].pipeline(transaction=False)
            pipeline.set(f"a{number}", large).strlen(f"a{number}")
            pipeline.set(f"b{number}", large).set(f"b{number}", "last").get(f"b{number}")
            pipeline.append(f"c{number}", large).append(f"c{number}", "last").getrange(f"c{number}", -4, -1)
            self.assertTrue(pipeline.execute() == [True, len(large), True, True, b"last",
                                                   len(large), len(large) + 4, b"last"], number)

    def test_a_string_edit_that_is_copied_in_the_background_keeps_its_place(self):
        self.start(3)
        large = b"x" * (4 << 20)
        for number, client in enumerate(self.clients):
            key = f"k{number}"
            pipeline = client.pipeline(transaction=False)
            pipeline.set(key, "a").append(key, large).append(key, "z")
            pipeline.setrange(key, 0, large).setrange(key, 0, "b").getrange(key, 0, 1).getrange(key, -2, -1)
            self.assertEqual(pipeline.execute(), [True, len(large) + 1, *[len(large) + 2] * 3, b"bx", b"xz"])

    def test_a_large_name_is_free_again_after_each_command(self):
        self.start(3)
        key, client = self.value(0)[:200_000], self.clients[0]
        for command in (("SET", key, "v"), ("WAIT", 1, 0), ("DUMP", key), ("BITCOUNT", key, 0, -1),
                        ("MEMORY", "USAGE", key), ("MGET", key, key), ("EVAL", "return 1", 1, key)):
            client.execute_command(*command)
            self.assertEqual(client.append(key, ""), 1)
            self.assertEqual(client.get(key), b"v")

    def test_as_hints_once_tombstones_were_reaped(self):
        """After reaping, a hint's record differs from the replicas' record."""
        self.start(3)
        for number in range(200):
            self.clients[0].pipeline(transaction=False).set(number, 1).delete(number).execute()
        wait_until(lambda: all(client.info("versions")["reaped_keys"] >= 200 for client in self.clients),
                   TIMEOUT_S, "every partition has had a round")
        for client in self.clients:
            client.config_set("anti-entropy-interval-ms", 0)
        away, *others = self.clients
        self.cluster.nodes[0].kill()
        wait_until(lambda: all(client.info("kindred")["members_up"] == 2 for client in others), TIMEOUT_S,
                   "its death is noticed")
        for number in range(4):
            others[number % 2].execute_command("DPUT", f"large-{number}", "", self.value(number))
        wait_until(lambda: sum(client.info("replication")["hints_pending"] for client in others) >= 4, TIMEOUT_S,
                   "hints are kept")
        self.cluster.start()
        wait_until(lambda: all(client.info("replication")["hints_pending"] == 0 for client in others), TIMEOUT_S,
                   "they are delivered")
        for number in range(4):
            self.assertTrue(away.execute_command("DGET", f"large-{number}", "LOCAL")[1] == [self.value(number)])
        for client in self.clients:
            self.assertEqual(client.info("everything")["quarantined_records"], 0)


if __name__ == "__main__":
    unittest.main()
