"""With the local quorum scope, commands on many keys stay within the site, and WAIT reaches the others."""

import unittest

from harness.clients import connect
from harness.wait import wait_until
from harness.wan import WanCluster


class LocalQuorumTest(unittest.TestCase):
    def setUp(self):
        self.cluster = WanCluster({"east": 3, "west": 1}, 60, {"replicas": 3, "ring-partitions": 16})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.east = connect(self.cluster.site("east")[0])
        self.west = connect(self.cluster.site("west")[0])

    def test_commands_work_from_the_start_of_an_outage(self):
        self.cluster.isolate(self.cluster.site("west"))
        for client in (self.east, self.west):
            self.assertTrue(client.mset({"{t}a": 1, "{t}b": 2}))
            self.assertEqual([int(value) for value in client.mget("{t}a", "{t}b")], [1, 2])
            self.assertEqual(client.exists("{t}a", "{t}b", "{t}c"), 2)
            client.sadd("s1", "x", "y")
            client.sadd("s2", "y", "z")
            self.assertEqual(len(client.sinter("s1", "s2")), 1)
            self.assertEqual(client.delete("{t}a", "{t}b"), 2)
            self.assertEqual(len(client.keys()), 2)
            self.assertCountEqual(client.scan_iter(), client.keys())
            self.assertIn(client.randomkey(), client.keys())
            self.assertEqual(client.dbsize(), 2)
            pipeline = client.pipeline(transaction=False)
            for i in range(50):
                pipeline.set("k", "overwritten").set("k", i).get("k")
            self.assertEqual([int(value) for value in pipeline.execute()[2::3]], list(range(50)))

    def test_every_site_has_a_library_change_when_it_is_acknowledged(self):
        for size in (0, 1_000_000):  # A large library travels in chunks, which other messages overtake.
            code = f"#!lua name=lib\nredis.register_function('f', function() return {size} end)" + " " * size
            self.east.function_load(code, replace=True)
            self.assertEqual(self.west.fcall("f", 0), size)
        self.east.function_delete("lib")
        self.assertEqual(self.west.function_list(), [])

    def test_wait_covers_all_earlier_writes(self):
        keys = [f"k{i}" for i in range(300)]
        self.east.eval("redis.call('set', KEYS[1], 1) redis.call('set', KEYS[2], 1)", 2, "a", "b")
        self.cluster.isolate(self.cluster.site("west"))
        self.east.mset(dict.fromkeys(keys, 1))
        self.east.delete("missing")
        self.assertLess(self.east.wait(2, 500), 2)
        # WAIT counts the older writes only once the silent replica has been declared down.
        wait_until(lambda: self.east.wait(2, 500) == 1, 30, "the second local replica is counted")
        self.cluster.heal()
        self.east.set("last", 1)
        wait_until(lambda: self.east.wait(2, 2000) == 2, 30, "the other site has the writes")
        self.assertEqual(self.west.exists("a", "b", *keys), len(keys) + 2)

    def test_wait_covers_more_writes_than_a_connection_remembers(self):
        keys = [f"k{i}" for i in range(3000)]
        self.cluster.isolate(self.cluster.site("west"))
        pipeline = self.east.pipeline(transaction=False)
        for key in keys:
            pipeline.sadd(key, "x")
        for i in range(1100):
            pipeline.set("last", i)
        pipeline.execute()
        self.assertLess(self.east.wait(2, 500), 2)
        self.cluster.heal()
        wait_until(lambda: self.east.wait(2, 2000) == 2, 30, "the other site has the writes")
        self.cluster.isolate(self.cluster.site("west"))
        self.assertEqual(self.west.exists(*keys), len(keys))


if __name__ == "__main__":
    unittest.main()
