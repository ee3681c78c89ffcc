"""CLIENT TRACKING: a cache at one node, and writers at the others."""

import unittest

import redis
from harness.cluster import Cluster
from harness.pushes import PushClient
from harness.wait import wait_until

ALL = ["invalidate", None]


class TrackingTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, {"workers": 2, "storage-engine": "memory",
                                                     "request-timeout-ms": 5000}))
        self.writer = redis.Redis(port=self.cluster.ports[1])

    def connect(self, *tracking):
        client = PushClient(self.cluster.ports[0])
        self.addCleanup(client.close)
        if tracking:
            self.assertEqual(client.ask("CLIENT", "TRACKING", *tracking), "OK")
        return client

    def dropped(self, client, last):
        """Returns the invalidated keys, up to the given key. A repair may invalidate a key twice.
        """
        return {key for _, keys in client.pushes_until(lambda push: last in (push[1] or ())) for key in keys or ()}

    def test_every_way_to_change_a_key_invalidates(self):
        cache = self.connect("ON")
        changes = [lambda key: self.writer.set(key, 1), lambda key: self.writer.hset(key, "f", 1),
                   lambda key: self.writer.execute_command("DPUT", key, "", "v"),
                   lambda key: self.writer.rename("k0", key),
                   lambda key: self.writer.pipeline().incr(key).incr(key).execute(),
                   lambda key: self.writer.eval("redis.call('SET', KEYS[1], 1)", 1, key)]
        cache.ask("GET", "unchanged")
        for number, change in enumerate(changes):
            cache.ask("EXISTS", f"k{number}")
            change(f"k{number}")
            self.assertEqual(self.dropped(cache, f"k{number}"), {f"k{number}"})
        for change in (self.writer.flushdb, lambda: self.writer.swapdb(0, 1)):
            change()
            cache.pushes_until(ALL.__eq__)

    def test_a_local_write_invalidates_before_any_later_reply(self):
        cache, writers = self.connect("ON", "BCAST"), [self.connect() for _ in range(4)]
        for number in range(1000):
            writers[number % 4].ask("SET", f"k{number}", 1)
            reported = cache.pushes()
            self.assertTrue(any(keys is None or f"k{number}" in keys for _, keys in reported), number)

    def test_expiry_invalidates(self):
        self.writer.set("k", "v", px=1500)
        cache = self.connect("ON")
        self.assertEqual(cache.ask("GET", "k"), "v")
        self.dropped(cache, "k")
        self.assertIsNone(cache.ask("GET", "k"))

    def test_modes(self):
        opted_in, opted_out = self.connect("ON", "OPTIN"), self.connect("ON", "OPTOUT")
        broadcast = self.connect("ON", "BCAST", "PREFIX", "user:", "NOLOOP")
        for words in (["GET", "a"], ["CLIENT", "CACHING", "YES"], ["GET", "user:1"], ["GET", "b"]):
            opted_in.ask(*words)
        for words in (["CLIENT", "CACHING", "NO"], ["GET", "a"], ["GET", "user:1"]):
            opted_out.ask(*words)
        # A SET would elect a leader, whose first repairs can invalidate the key in spite of NOLOOP.
        broadcast.ask("DPUT", "user:own", "", 1)
        for key in ("a", "b", "user:1"):
            self.writer.set(key, 1)
        for client in (opted_in, opted_out, broadcast):
            self.assertEqual(self.dropped(client, "user:1"), {"user:1"})

    def test_redirection_to_a_client_of_any_worker(self):
        target = self.connect()
        target_id = target.ask("CLIENT", "ID")
        caches = [self.connect("ON", "REDIRECT", target_id) for _ in range(2)]
        for number, cache in enumerate(caches):
            cache.ask("MGET", f"k{number}", "later")
            self.writer.set(f"k{number}", 1)
            self.dropped(target, f"k{number}")
        target.close()
        wait_until(lambda: f"id={target_id} " not in caches[0].ask("CLIENT", "LIST"), 10, "it is gone")
        self.writer.set("later", 1)
        for cache in caches:
            cache.pushes_until(["tracking-redir-broken", target_id].__eq__)

    def test_the_table_is_bounded(self):
        node = redis.Redis(port=self.cluster.ports[0])
        node.config_set("tracking-table-max-keys", 100)
        caches = [self.connect("ON") for _ in range(2)]
        for number, cache in enumerate(caches):
            cache.ask("MGET", *(f"k{number}:{key}" for key in range(500)))
        wait_until(lambda: node.info("stats")["tracking_total_keys"] <= 100, 10, "keys are let go")
        self.assertGreaterEqual(sum(len(cache.pushes()) for cache in caches), 900)

    def test_all_keys_are_invalidated_when_a_node_hangs_or_dies(self):
        cache = self.connect("ON")
        for fault in (self.cluster.nodes[1].pause, self.cluster.nodes[2].kill):
            fault()
            cache.pushes_until(ALL.__eq__, timeout_s=5)
