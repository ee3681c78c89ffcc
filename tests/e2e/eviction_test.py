"""The eviction policies, the accounting of live data, and OBJECT FREQ and IDLETIME."""

import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_until

TIMEOUT_S = 30
VALUE = "v" * 1000


def names(prefix, count):
    return [f"{prefix}:{number:03}" for number in range(count)]


class EvictionCase(unittest.TestCase):
    NODES = 3
    ENGINE = "memory"

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.NODES, {"storage-engine": cls.ENGINE, "workers": 2, "ring-partitions": 16,
                                          "request-timeout-ms": 10000, "lfu-decay-time": 0, "lfu-log-factor": 0})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()

    def setUp(self):
        self.clients = [self.connect(number) for number in range(self.NODES)]
        self.client = self.clients[0]

    def connect(self, number, **options):
        client = redis.Redis(port=self.cluster.ports[number], decode_responses=True, **options)
        self.addCleanup(client.close)
        return client

    def reset(self, policy):
        self.client.execute_command("CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", policy)
        self.client.flushall()
        wait_until(lambda: all(client.config_get("maxmemory-policy")["maxmemory-policy"] == policy
                               for client in self.clients), TIMEOUT_S, "the policy")

    def write(self, keys, **options):
        pipeline = self.client.pipeline(transaction=False)
        for key in keys:
            pipeline.set(key, VALUE, **options)
        pipeline.execute()

    def usages(self):
        return {client.info("memory")["live_data_bytes"] for client in self.clients}

    def usage(self):
        return max(self.usages())

    def shrink(self, limit):
        self.client.config_set("maxmemory", limit)
        wait_until(lambda: self.usage() <= limit, TIMEOUT_S, "the evictions")

    def wait_for_frequency(self, key, expected):
        wait_until(lambda: {client.object("freq", key) for client in self.clients} == {expected},
                   TIMEOUT_S, f"the frequency {expected}")


class PoliciesTest(EvictionCase):
    NODES = 4  # Each key has a node without a replica.

    def test_each_policy_keeps_what_it_should(self):
        kept, others, persistent = names("{kept}", 30), names("other", 200), names("persistent", 20)
        policies = [f"{keys}-{order}" for keys in ("allkeys", "volatile") for order in ("lru", "lfu", "lrm", "random")]
        for policy in policies + ["volatile-ttl"]:
            with self.subTest(policy):
                self.reset(policy)
                self.write(persistent)
                self.write(kept, ex=2000)
                self.write(others, ex=1000)
                if policy.endswith("lrm"):
                    self.write(kept, ex=2000)
                for number, key in enumerate(kept):
                    self.clients[number % self.NODES].get(key)
                self.shrink(140_000)
                self.assertGreater(self.usage(), 108_000)
                if not policy.endswith("random"):
                    self.assertGreaterEqual(self.client.exists(*kept), 27)
                if policy.startswith("volatile"):
                    self.assertEqual(self.client.exists(*persistent), 20)

    def test_what_counts_as_an_access(self):
        self.reset("allkeys-lfu")
        self.client.set("k", "1")
        self.wait_for_frequency("k", 5)
        quiet = self.connect(1, single_connection_client=True)
        quiet.execute_command("CLIENT", "NO-TOUCH", "ON")
        quiet.get("k")
        quiet.eval("return redis.call('get', 'k')", 0)
        self.client.pipeline(transaction=False).exists("k").ttl("k").type("k").object("encoding", "k").keys().execute()
        quiet.touch("k")
        for client in self.clients:
            client.get("k")
            client.incr("k")
            client.mget("k", "other")
            client.pipeline().get("k").execute()
            client.eval("return redis.call('get', 'k')", 1, "other")
        self.wait_for_frequency("k", 26)
        for home in ["k"] + names("home", 8):
            self.assertEqual(self.client.eval("return redis.call('object', 'freq', 'k')", 1, home), 26)
        self.assertRaisesRegex(redis.ResponseError, "idle time not tracked", self.client.object, "idletime", "k")

    def test_restore_sets_the_usage(self):
        self.reset("allkeys-lfu")
        self.client.set("k", "v")
        with redis.Redis(port=self.cluster.ports[0]) as binary:
            payload = binary.dump("k")
        self.client.restore("k", 0, payload, replace=True, frequency=100)
        self.wait_for_frequency("k", 100)
        self.reset("allkeys-lru")
        other = self.connect(2, db=3)
        other.restore("k", 0, payload, idletime=1000)
        self.assertGreaterEqual(other.object("idletime", "k"), 1000)
        other.touch("k")
        self.assertLess(other.object("idletime", "k"), 100)
        self.assertRaisesRegex(redis.ResponseError, "not selected", other.object, "freq", "k")

    def test_events_invalidations_and_watch(self):
        self.reset("allkeys-lru")
        keys = names("k", 50)
        self.write(keys)
        self.client.config_set("notify-keyspace-events", "Eeg")
        self.addCleanup(self.client.config_set, "notify-keyspace-events", "")
        listener = self.clients[1].pubsub()
        self.addCleanup(listener.close)
        listener.execute_command("CLIENT", "ID")
        tracker = self.connect(1, single_connection_client=True)
        tracker.execute_command("CLIENT", "TRACKING", "ON", "REDIRECT", listener.parse_response())
        listener.subscribe("__keyevent@0__:evicted", "__keyevent@0__:del", "__redis__:invalidate")
        tracker.get(keys[0])
        with self.clients[2].pipeline() as transaction:
            transaction.watch(keys[1])
            self.shrink(1)
            transaction.multi()
            self.assertRaises(redis.WatchError, transaction.get(keys[1]).execute)
        events, invalidated = [], []
        while len(events) < len(keys) or keys[0] not in invalidated:
            message = listener.get_message(timeout=TIMEOUT_S)
            if message["type"] == "message" and message["channel"] == "__redis__:invalidate":
                invalidated += message["data"] or []
            elif message["type"] == "message":
                events.append((message["channel"], message["data"]))
        self.assertEqual(sorted(events), [("__keyevent@0__:evicted", key) for key in keys])


class RestartTest(EvictionCase):
    ENGINE = "rocksdb"

    def test_all_kinds_of_key_are_counted_and_evicted(self):
        self.reset("allkeys-lru")
        self.write(names("string", 50), ex=1000)
        self.client.hset("paged", mapping=dict.fromkeys(names("field", 500), "value"))
        self.client.sadd("packed", 1, 2, 3)
        self.client.setrange("split", 100_000, "x" * 50_000)
        self.client.xadd("stream", {"a": "b"})
        self.connect(1, db=2).rpush("list", "a", "b")
        # A follower applies a write after it is acknowledged, so at first no node may count all keys.
        wait_until(lambda: len(self.usages()) == 1, TIMEOUT_S, "the followers")
        expected = self.usage()
        self.assertGreater(expected, 108_000)
        self.client.set("expiring", VALUE, px=50)
        node = self.cluster.nodes[2]
        for stop in (node.stop, node.kill):
            stop()
            node.start()
            node.wait_ready()
            self.clients[2] = self.connect(2)
            wait_until(lambda: self.clients[2].info("memory")["live_data_bytes"] == expected,
                       TIMEOUT_S, "the same usage")
        node.kill()
        self.clients.pop()
        self.shrink(1)
        node.start()
        node.wait_ready()
        self.clients.append(self.connect(2))
        wait_until(lambda: self.usage() == 0, TIMEOUT_S, "the repair")
        self.assertEqual(self.clients[2].keys(), [])


if __name__ == "__main__":
    unittest.main()
