"""Numbered databases, through all nodes of a cluster."""

import concurrent.futures
import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_until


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
