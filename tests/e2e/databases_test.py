"""Numbered databases, through all nodes of a cluster."""

import concurrent.futures
import unittest

import redis
from harness.clients import connect, race, repeat_during
from harness.cluster import Cluster
from harness.wait import wait_until


class BarrierTests:
    """No flush or swap divides a transaction."""

    KEYS = [f"counter:{number}" for number in range(4)]

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, {**cls.DIRECTIVES, "request-timeout-ms": 10000, "ring-partitions": 16}))

    def setUp(self):
        self.clients = [connect(node) for node in self.cluster.nodes]
        self.client = self.clients[0]
        self.client.flushall()

    def assert_scripts_stay_whole(self, change):
        """Each script increments all keys, so they remain equal."""
        script = "local n = {} for i, key in ipairs(KEYS) do n[i] = redis.call('INCRBY', key, ARGV[1] or 1) end return n"
        ended = []

        def count(client):
            while not ended:
                counts = client.eval(script, len(self.KEYS), *self.KEYS)
                self.assertEqual(len(set(counts)), 1, counts)

        def change_repeatedly():
            try:
                for number in range(6):
                    client = self.clients[number % 3]
                    client.eval(script, len(self.KEYS), *self.KEYS, 10**6)
                    change(client)
                    self.assertLess(int(client.get(self.KEYS[0]) or 0), 10**6, "an old count has survived")
            finally:
                ended.append(True)

        race(change_repeatedly, *(lambda client=client: count(client) for client in self.clients * 2))

    def test_flushall_beside_scripts(self):
        self.assert_scripts_stay_whole(lambda client: client.flushall())

    def test_swapdb_beside_scripts(self):
        other = connect(self.cluster.nodes[0], db=1)
        self.assert_scripts_stay_whole(lambda client: (other.flushdb(), client.swapdb(0, 1)))

    def test_a_transaction_that_flushes_beside_scripts(self):
        self.assert_scripts_stay_whole(lambda client: client.pipeline().flushdb().set("fixture", 1).execute())

    def test_nobody_sees_the_flush_of_a_transaction_without_its_writes(self):
        other = connect(self.cluster.nodes[1], db=3)

        def reload():
            for number in range(3):
                other.hset("stale", "field", 1)
                self.assertEqual(self.client.pipeline().set("early", 1).flushall().mset(dict.fromkeys(self.KEYS, number))
                                 .dbsize().execute(), [True, True, True, len(self.KEYS)])
                self.assertFalse(other.exists("stale"))

        self.client.mset(dict.fromkeys(self.KEYS, 0))
        for values in repeat_during(reload, lambda: self.clients[2].pipeline().mget(self.KEYS).execute()[0]):
            self.assertIn(values, [[str(number)] * len(self.KEYS) for number in range(3)])

    def test_what_cannot_be_atomic_is_refused(self):
        for command in ("'FLUSHDB'", "'FLUSHALL'", "'SWAPDB', 0, 1"):
            with self.assertRaisesRegex(redis.ResponseError, "a script cannot run .* nothing was applied"):
                self.client.eval(f"redis.call('SET', 'k', 1) redis.pcall({command})", 0)
        with self.assertRaisesRegex(redis.ResponseError, "SWAPDB cannot run atomically"):
            self.client.pipeline().set("k", 1).swapdb(0, 1).execute()
        self.assertEqual(self.client.pipeline().swapdb(2, 3).dbsize().execute(), [True, 0])


class BarrierInOneGroup(BarrierTests, unittest.TestCase):
    DIRECTIVES = {}


class BarrierAcrossGroups(BarrierTests, unittest.TestCase):
    DIRECTIVES = {"workers": 2, "log-groups": 4}


class DatabasesTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, {"workers": 2, "request-timeout-ms": 5000}))

    def client(self, node, database):
        return redis.Redis(port=self.cluster.ports[node], db=database, decode_responses=True)

    def wait_for_sizes(self, sizes):
        """Waits until all replicas have the expected numbers of keys."""
        wait_until(lambda: all({int(name[2:]): reported["keys"]
                                for name, reported in self.client(node, 0).info("keyspace").items()}
                               == sizes for node in range(3)), 30, f"all nodes hold {sizes}")
        for database in range(16):
            self.assertEqual(self.client(database % 3, database).dbsize(), sizes.get(database, 0))

    def test_concurrent_swaps_both_take_effect(self):
        client = self.client(0, 0)
        client.set("k", "v")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for node in range(12):
                list(pool.map(lambda asked: asked.swapdb(0, 1), (client, self.client(node % 3, 0))))
                self.assertEqual(client.get("k"), "v")

    def test_keys_that_are_being_recounted_are_not_missed(self):
        client = self.client(0, 1)
        client.mset({f"k{number}": number for number in range(2000)})
        self.wait_for_sizes({1: 2000})
        client.execute_command("KEYSPACE", "SET", "k1*", "N", 2)
        self.assertEqual({client.dbsize() for _ in range(50)}, {2000})

    def test_databases_stay_separate_across_flushes_and_restarts(self):
        for database in (0, 1, 15):
            self.client(0, database).mset({f"k{number}": database for number in range(10 + database)})
        self.wait_for_sizes({0: 10, 1: 11, 15: 25})
        self.assertCountEqual(self.client(1, 1).scan_iter(), [f"k{number}" for number in range(11)])
        self.assertIsNone(self.client(2, 2).randomkey())
        self.cluster.nodes[2].kill()
        wait_until(lambda: self.client(0, 0).info("kindred")["members_up"] == 2, 20, "its death is noticed")
        self.client(0, 1).flushdb()
        self.client(0, 0).swapdb(0, 15)
        self.assertEqual([self.client(1, database).get("k1") for database in (0, 1, 15)], ["15", None, "0"])
        self.cluster.start()
        self.wait_for_sizes({0: 25, 15: 10})
        self.assertEqual(self.cluster.stop(), [0, 0, 0])
        self.cluster.start()
        self.wait_for_sizes({0: 25, 15: 10})
        self.client(2, 3).flushall()
        self.wait_for_sizes({})

    def test_transactions_and_scripts_can_select_databases(self):
        client = self.client(0, 1)
        with client.pipeline() as queue:
            queue.set("k", "one").execute_command("SELECT", 2).set("k", "two").copy("k", "k", 3)
            queue.execute_command("SELECT", 1).execute()
        self.assertEqual(client.eval("local own = redis.call('GET', KEYS[1]) redis.call('SELECT', 3) "
                                     "return {own, redis.call('GET', KEYS[1]), redis.call('MOVE', KEYS[1], 4)}", 1, "k"),
                         ["one", "two", 1])
        self.assertEqual(client.client_info()["db"], 1)
        self.assertEqual([self.client(1, database).get("k") for database in range(5)], [None, "one", "two", None, "two"])
        with client.pipeline() as watched:
            watched.watch("k")
            self.client(1, 2).set("k", "another database's")
            watched.multi()
            self.assertEqual(watched.append("k", "!").execute(), [4])

    def test_blocked_clients_are_served_from_their_own_database(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            popped = pool.submit(self.client(0, 1).blpop, "jobs", 30)
            wait_until(lambda: self.client(0, 0).info("clients")["blocked_clients"], 10, "it waits")
            self.client(1, 0).rpush("jobs", "of 0")
            self.client(1, 2).rpush("jobs", "of 2")
            self.client(2, 0).swapdb(1, 2)
            self.assertEqual(popped.result(), ("jobs", "of 2"))

    def test_keyspaces_and_contexts_are_per_database(self):
        first, second = self.client(0, 0), self.client(0, 1)
        second.execute_command("KEYSPACE", "SET", "k*", "TTL", 100_000, "N", 2)
        self.assertEqual(first.execute_command("KEYSPACE", "LIST"), [])
        self.assertEqual(second.execute_command("KEYSPACE", "LIST")[0][:2], ["pattern", "k*"])
        context = first.execute_command("DPUT", "k", "", "v")
        second.set("k", "v")
        self.assertEqual(first.ttl("k"), -1)
        self.assertGreater(second.ttl("k"), 0)
        with self.assertRaisesRegex(redis.ResponseError, "BADCONTEXT"):
            second.execute_command("DDEL", "k", context)

    def test_no_name_reaches_into_another_database(self):
        forged = b"\xff\xfeKdb\x01{\0\0}"  # The stored name of the empty key in database 1.
        self.client(0, 1).set("", "secret")
        client = redis.Redis(port=self.cluster.ports[0])
        self.assertEqual(client.pipeline().set(forged, "own", get=True).set("", "").execute()[0], None)
        self.assertEqual(client.get(forged), b"own")
        self.assertCountEqual(client.keys(), [forged, b""])
        self.assertEqual(self.client(0, 1).get(""), "secret")
