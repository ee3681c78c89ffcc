"""Tests maxmemory: its cluster-wide settings, OOM errors, and the bounds on data and tombstones."""

import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.wait import wait_until

OOM = "command not allowed when used memory > 'maxmemory'"
MB = 1 << 20


class MaxmemoryTest(unittest.TestCase):
    def start(self, nodes, directives=None):
        self.cluster = Cluster(nodes, {"storage-engine": "rocksdb", "ring-partitions": 16, "workers": 2,
                                       "anti-entropy-interval-ms": 500, **(directives or {})})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.clients = [redis.Redis(port=port, socket_timeout=30, decode_responses=True)
                        for port in self.cluster.ports]
        return self.clients[0]

    def info(self, name):
        return [client.info("everything")[name] for client in self.clients]

    def fill(self, prefix, count, size):
        pipeline = self.clients[0].pipeline(transaction=False)
        for n in range(count):
            pipeline.set(f"{prefix}{n}", "v" * size)
        pipeline.execute()

    def fill_until_refused(self, client, prefix):
        with self.assertRaisesRegex(redis.ResponseError, OOM):
            for n in range(1000):
                client.set(f"{prefix}{n}", "v" * 10_000)

    def report(self):
        return redis_cli(self.cluster.ports[0], "RING", "REPORT")

    def test_config_set_reaches_every_node_and_overrides_its_file(self):
        client = self.start(3, {"maxmemory": "5mb"})
        late = self.cluster.nodes[2]
        late.stop()
        with self.assertRaises(redis.ResponseError):
            client.execute_command("CONFIG SET", "maxmemory", "1mb", "timeout", "never")
        self.assertEqual(client.config_get("maxmemory"), {"maxmemory": str(5 * MB)})
        client.execute_command("CONFIG SET", "MaxMemory", "20mb", "timeout", 500)
        self.assertEqual(self.clients[1].config_get("maxmemory"), {"maxmemory": str(20 * MB)})
        self.assertEqual(client.config_get("timeout"), {"timeout": "500"})
        late.start()
        late.wait_for_log(f"Using maxmemory {20 * MB} instead of {5 * MB}", 30)

        self.cluster.stop()
        for node in self.cluster.nodes:
            node.set_option("maxmemory-policy", "allkeys-lfu")
        self.cluster.start()
        self.assertEqual(self.info("maxmemory"), [20 * MB] * 3)
        self.assertEqual(self.info("maxmemory_policy"), ["allkeys-lfu"] * 3)

    def test_oom_follows_the_flags_of_commands_and_scripts(self):
        client = self.start(1)
        client.rpush("list", "a", "b")
        client.config_set("maxmemory", 1)
        write = "return redis.call('set', 'k', 'v')"
        for command in (("SET", "k", "v"), ("INCR", "n"), ("EVAL", write, 0),
                        ("EVAL", "#!lua\nreturn 1", 0)):
            self.assertIn("OOM " + OOM, redis_cli(self.cluster.ports[0], *map(str, command)))
        self.assertEqual(client.eval("#!lua flags=no-writes\nreturn 1", 0), 1)
        self.assertEqual(client.eval("#!lua flags=allow-oom\n" + write, 0), "OK")
        self.assertEqual(client.eval("redis.call('del', 'k') " + write, 0), "OK")
        self.assertEqual(client.pipeline().get("k").lpop("list").execute(), ["v", "a"])
        self.assertRegex(redis_cli(self.cluster.ports[0], stdin="MULTI\nSET k w\nEXEC\n"),
                         r"OOM .*\s+EXECABORT")

        client.config_set("maxmemory", 0)
        other = client.client()
        other.execute_command("MULTI")
        other.execute_command("SET", "k", "w")
        client.config_set("maxmemory", 1)
        with self.assertRaisesRegex(redis.ResponseError, "discarded because of: OOM"):
            other.execute_command("EXEC")

    def test_a_full_replica_stops_writes_through_every_node(self):
        self.start(4, {"maxmemory": "300kb"})
        for client in self.clients:  # One of them is not a replica of these keys.
            self.fill_until_refused(client, "{tag}")
            self.assertLess(max(self.info("used_memory")), 2 * MB)
            wait_until(lambda: "maxmemory-reached" in self.report(), 10, "the report warns")
            client.flushall()
            wait_until(lambda: "maxmemory-reached" not in self.report(), 10, "all nodes have room")
            self.assertTrue(client.set("k", "v"))

    def test_oom_when_nothing_may_be_evicted(self):
        client = self.start(1, {"maxmemory": "300kb", "maxmemory-policy": "volatile-lru"})
        self.fill_until_refused(client, "queue:")
        client.delete(*client.keys())
        self.assertTrue(client.set("k", "v"))
        client.execute_command("KEYSPACE", "SET", "queue:*", "EVICT", "OFF")
        self.assertEqual(client.execute_command("KEYSPACE", "GET", "queue:*")[-2:], ["evict", "off"])
        client.config_set("maxmemory-policy", "allkeys-lru")
        self.fill_until_refused(client, "queue:")

    def test_a_node_does_not_start_if_its_exemption_would_be_ignored(self):
        self.start(1, {"maxmemory": "5mb", "maxmemory-policy": "allkeys-lru"})
        node = self.cluster.nodes[0]
        node.stop()
        node.start(["--keyspace", "queue:*", "evict", "off"])
        self.assertEqual(node.wait_for_exit(), 1)
        self.assertIn("KEYSPACE SET queue:* EVICT OFF", node.log())

    def test_a_cache_stays_bounded_beside_a_queue(self):
        client = self.start(3, {"maxmemory": "5mb", "maxmemory-policy": "allkeys-lru"})
        client.execute_command("KEYSPACE", "SET", "queue:*", "EVICT", "OFF")
        client.rpush("queue:jobs", "job")
        self.fill("a", 200, 100_000)
        self.assertLess(max(self.info("used_memory")), 10 * MB)
        wait_until(lambda: max(self.info("used_memory")) <= 5 * MB, 30, "eviction catches up")
        self.assertGreater(min(self.info("evicted_keys")), 100)
        wait_until(lambda: self.info("tombstones") == [0] * 3, 30, "the tombstones are reaped")

        absent = self.cluster.nodes[2]
        absent.kill()
        self.cluster.nodes[0].wait_for_log("tombstones of evicted keys will accumulate", 30)
        self.fill("b", 20, 100_000)
        wait_until(lambda: "tombstones-growing" in self.report(), 10, "the report warns")
        absent.start()
        absent.wait_ready()
        wait_until(lambda: self.info("tombstones") == [0] * 3, 60, "the backlog is reaped")
        self.assertEqual(client.lpop("queue:jobs"), "job")
