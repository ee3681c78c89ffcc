"""Multi-key commands on keys of different partitions, and the advice to keep such keys together."""

import concurrent.futures
import contextlib
import re
import threading
import unittest

import redis
from harness.cluster import SECRET, Cluster, redis_cli
from harness.wait import wait_until


@contextlib.contextmanager
def repeating(action, clients):
    """Calls `action` in a loop for each client while the block runs, and raises its errors."""
    done = threading.Event()

    def loop(client):
        while not done.is_set():
            action(client)

    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        loops = [pool.submit(loop, client) for client in clients]
        try:
            yield
        finally:
            done.set()
            for one in loops:
                one.result()


class MultiKeyCommandsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, {**SECRET, "workers": 4, "request-timeout-ms": 5000}))
        self.clients = self.connect()
        self.client = self.clients[0]

    def connect(self, database=0):
        return [redis.Redis(port=port, db=database, socket_timeout=60) for port in self.cluster.ports]

    def test_a_failed_command_changes_nothing(self):
        client = self.client
        client.rpush("list", "x")
        client.sadd("set", "x")
        client.set("text", "x")
        client.pfadd("log", "x")
        before = {key: client.dump(key) for key in client.keys()}
        commands = ["LMOVE list text LEFT LEFT", "BRPOPLPUSH list set 0", "SMOVE set list x", "PFMERGE text log",
                    "BITOP OR log text list", "SUNIONSTORE text set list", "ZUNIONSTORE text 2 set list",
                    "SORT list STORE text", "RENAME missing text"]
        for in_multi in (False, True):
            pipeline = client.pipeline(transaction=in_multi)
            for command in commands:
                pipeline.execute_command(*command.split())
            for command, reply in zip(commands, pipeline.execute(raise_on_error=False)):
                self.assertIsInstance(reply, redis.ResponseError, command)
            self.assertEqual({key: client.dump(key) for key in client.keys()}, before)

    def test_large_values_move_between_partitions(self):
        client, other = self.clients[:2]
        value = bytes(range(256)) * (80 << 10)
        client.set("a", value, ex=1000)
        client.rename("a", "b")
        self.assertTrue(client.copy("b", "c"))
        self.assertEqual(client.bitop("AND", "d", "b", "c"), len(value))
        self.assertTrue(other.mget("a", "d") == [None, value])
        self.assertGreater(other.ttl("c"), 0)

        count = 30_000
        client.sadd("a", *range(count))
        client.rename("a", "b")
        self.assertTrue(client.copy("b", "c", replace=True))
        self.assertTrue(client.smove("c", "b", 0))
        self.assertEqual(client.zinterstore("d", ["b", "c"]), count - 1)
        self.assertEqual(client.sort("d", store="a"), count - 1)
        self.assertTrue(client.copy("a", "e"))
        self.assertEqual(client.blmove("a", "e", 0, "LEFT", "RIGHT"), b"1")
        self.assertEqual((other.llen("a"), other.llen("e"), other.scard("b")), (count - 2, count, count))

    def test_blocking_moves_lose_nothing_while_their_keys_migrate(self):
        self.client.mset({f"q:{number}": 1 for number in range(1000)})
        self.client.rpush("q:ready", "x", "y")
        moved = []

        def circulate(client):
            moved.append(client.blmove("q:ready", "q:working", 0))
            self.assertIsNotNone(client.blmove("q:working", "q:ready", 0))

        with repeating(circulate, self.clients):
            wait_until(lambda: len(moved) > 20, 30, "the first moves")
            self.client.execute_command("KEYSPACE", "SET", "q:*", "TOGETHER", 0)
        self.assertEqual(set(moved), {b"x", b"y"})
        self.assertCountEqual(self.client.lrange("q:ready", 0, -1), [b"x", b"y"])
        self.assertEqual(self.client.exists("q:working"), 0)

    def test_the_logged_advice_puts_contended_keys_in_one_partition(self):
        clients = self.connect(database=2)
        client, keys = clients[0], ("my account:17", "my account:12")
        client.execute_command("KEYSPACE", "SET", "my*", "TTL", 3_600_000)
        script = "redis.call('DECR', KEYS[1]) return redis.call('INCR', ARGV[1])"
        replies = []

        def advice(node):
            return re.findall(r"run in database (\d+): (KEYSPACE .*)", node.log())

        with repeating(lambda one: replies.append(one.eval(script, 1, *keys)), clients * 2):
            wait_until(lambda: len(replies) > 500 and any(map(advice, self.cluster.nodes)), 60, "the advice")
        [(database, command)] = max(map(advice, self.cluster.nodes), key=len)
        for other in self.clients:
            [entry] = other.execute_command("KEYSPACE", "ADVICE")
            self.assertEqual((entry[:4], entry[-1]), ([b"db", 2, b"pattern", b"my account:*"], command.encode()))
        client.execute_command("ACL", "SETUSER", "app", "on", ">pw", "+@all", "~app:*")
        with redis.Redis(port=self.cluster.ports[0], username="app", password="pw") as restricted:
            self.assertEqual(restricted.execute_command("KEYSPACE", "ADVICE"), [])
        redis_cli(self.cluster.ports[0], "-n", database, stdin=command + "\n")
        self.assertEqual(client.execute_command("KEYSPACE", "ADVICE"), [])

        self.assertEqual(len({client.execute_command("DEXPLAIN", key)[5] for key in keys}), 1)
        self.assertEqual([int(value) for value in client.mget(keys)], [-len(replies), len(replies)])
        client.set("my account:new", 0)
        self.assertGreater(client.ttl("my account:new"), 0)
