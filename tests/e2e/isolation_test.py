"""Transactions and scripts of many clients on the same keys, and versioned commands in transactions."""

import concurrent.futures
import contextlib
import subprocess
import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_until


class IsolationTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, {"workers": 2, "storage-engine": "memory", "request-timeout-ms": 10000})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.clients = [redis.Redis(port=port) for port in cls.cluster.ports]

    def exec(self, *commands, node=0, watch="{t}unused"):
        with self.clients[node].pipeline() as pipeline:
            if watch:
                pipeline.watch(watch)
                pipeline.multi()
            for words in commands:
                pipeline.execute_command(*words)
            return pipeline.execute(raise_on_error=False)

    def ask(self, *words):
        return self.clients[1].execute_command(*words)

    @contextlib.contextmanager
    def incremented_all_the_time(self, key):
        with subprocess.Popen(["redis-benchmark", "-p", str(self.cluster.ports[1]), "-c", "10", "-l", "INCR", key],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as load:
            try:
                wait_until(lambda: self.ask("GET", key), 10, "the increments begin")
                yield
            finally:
                load.kill()

    def test_versions_are_read_and_written_in_their_order(self):
        first = self.ask("DPUT", "{t}cart", "", "apples")
        pears, both, _, _, last, count = self.exec(
            ("DPUT", "{t}cart", "", "pears"), ("DGET", "{t}cart"), ("DDEL", "{t}cart", first),
            ("DPUT", "{t}cart", "", "plums"), ("GET", "{t}cart"), ("INCR", "{t}changes"))
        self.assertEqual((both[1], last, count), ([b"apples", b"pears"], b"plums", 1))
        self.assertEqual(self.ask("DGET", "{t}cart")[1], [b"pears", b"plums"])
        self.ask("DPUT", "{t}cart", pears, "figs")
        self.ask("DDEL", "{t}cart", both[0])
        self.assertEqual(self.ask("DGET", "{t}cart")[1], [b"plums", b"figs"], "no context covers what came later")

    def test_versions_beside_what_other_commands_wrote(self):
        fields = [word for number in range(300) for word in (number, "old")]
        replies = self.exec(("SET", "{t}s", "set"), ("DPUT", "{t}s", "", "put"), ("EXPIRE", "{t}s", 100),
                            ("HSET", "{t}h", *fields), ("DPUT", "{t}h", "", "new", "FIELD", 7),
                            ("DGET", "{t}h", "FIELD", 7), ("DMGET", "{t}s", "{t}h"),
                            ("DPUT", "{t}s", "nonsense", "x"))
        self.assertEqual(replies[5][1], [b"old", b"new"])
        self.assertEqual(replies[6][0][1], [b"set", b"put"])
        self.assertIn("WRONGTYPE", str(replies[6][1]))
        self.assertIn("BADCONTEXT", str(replies[7]))
        self.assertGreater(self.ask("TTL", "{t}s"), 0)
        self.assertEqual(self.exec(("DDEL", "{t}h", replies[4], "FIELD", 7), ("HGET", "{t}h", 7))[1], b"old")
        self.assertEqual(self.ask("HLEN", "{t}h"), 300)

    def test_a_command_that_does_nothing_leaves_the_siblings(self):
        self.exec(("DPUT", "{t}w", "", "a"), ("DPUT", "{t}w", "", "b"), ("SET", "{t}w", "z", "NX"),
                  ("INCR", "{t}w"), ("EXPIRE", "{t}w", 100))
        self.assertEqual(self.ask("DGET", "{t}w")[1], [b"a", b"b"])

    def test_blocking_commands_return_immediately(self):
        self.assertEqual(self.exec(("SMOVE", "{t}none", "{t}neither", "a"), ("BLPOP", "{t}none", 0),
                                   ("XREAD", "BLOCK", 0, "STREAMS", "{t}none", 0)), [False, None, []])

    def test_a_changed_watched_key_aborts_any_transaction(self):
        self.ask("SADD", "{t}from", "a")
        for words in (("SMOVE", "{t}from", "{t}to", "a"), ("DPUT", "{t}to", "", "a")):
            with self.clients[0].pipeline() as pipeline, self.assertRaises(redis.WatchError):
                pipeline.watch("{t}watched")
                self.ask("INCR", "{t}watched")
                pipeline.multi()
                pipeline.execute_command(*words).execute()
        self.assertEqual(self.ask("EXISTS", "{t}to"), 0)

    def test_members_that_move_are_always_in_one_set(self):
        self.ask("SADD", "{t}0", *range(6))

        def move(turn):
            return self.exec(("SMOVE", f"{{t}}{turn % 2}", f"{{t}}{1 - turn % 2}", turn % 5), ("PING",),
                             ("SCARD", "{t}0"), ("SCARD", "{t}1"), node=turn % 3, watch=None)

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            self.assertEqual({one + other for *_, one, other in pool.map(move, range(300))}, {6})

    def test_scripts_that_share_a_write_count_once_each(self):
        count = "local n = redis.call('INCR', KEYS[1]) "
        scripts = [count + "return n"] * 5 + [count + "redis.call('PUBLISH', 'counted', n) return n",
                                              count + "redis.call('GET', KEYS[1] .. n) return n",
                                              count + "for i = 1, 500000 do end return n"]
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            numbers = pool.map(lambda turn: self.clients[turn % 2].eval(scripts[turn // 2 % 8], 1, "{t}shared"),
                               range(1200))
            self.assertEqual(sorted(numbers), list(range(1, 1201)))

    def test_plain_commands_do_not_starve_a_script(self):
        with self.incremented_all_the_time("{t}hot"):
            for _ in range(20):
                self.clients[0].eval("redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))", 2, "{t}hot", "{t}seen")
        self.assertEqual(self.ask("LLEN", "{t}seen"), 20)

    def test_pops_in_a_pipeline_take_each_member_once(self):
        self.clients[0].zadd("ranked", {number: number for number in range(3000)})
        self.ask("SADD", "members", *range(3000))
        with self.clients[0].pipeline(transaction=False) as pipeline:
            for command, key, count in (("ZPOPMIN", "ranked", 2000), ("ZPOPMAX", "ranked", 1010), ("SPOP", "members", 3010)):
                for _ in range(count):
                    pipeline.execute_command(command, key)
            replies = pipeline.execute()
        self.assertEqual([int(reply[0]) for reply in replies[:3000]], [*range(2000), *range(2999, 1999, -1)])
        self.assertEqual(sorted(map(int, replies[3010:6010])), list(range(3000)))
        self.assertEqual(replies[3000:3010] + replies[6010:], [[]] * 10 + [None] * 10)


class CrashTest(unittest.TestCase):
    ACCOUNTS = [f"{{bank}}:{number}" for number in range(4)]

    def transfer(self, client, number):
        """Makes transfers until the client's node dies."""
        with contextlib.suppress(redis.ConnectionError):
            while True:
                with contextlib.suppress(redis.ResponseError):
                    client.pipeline().decr(self.ACCOUNTS[number % 4]).incr(self.ACCOUNTS[(number + 1) % 4]).execute()

    def balances(self, client):
        """Returns the balances, or None if they cannot be read yet."""
        with contextlib.suppress(redis.ResponseError), client.pipeline() as pipeline:
            for account in self.ACCOUNTS:
                pipeline.incrby(account, 0)
            return pipeline.execute()
        return None

    def test_transfers_stay_atomic_when_all_nodes_are_killed(self):
        with Cluster(3, {"request-timeout-ms": 10000}) as cluster:
            for _ in range(5):
                clients = [redis.Redis(port=port) for port in cluster.ports]
                with concurrent.futures.ThreadPoolExecutor(9) as pool:
                    transfers = [pool.submit(self.transfer, clients[number % 3], number) for number in range(9)]
                    try:
                        wait_until(lambda: sum(client.info("replication")["coordinated_writes"]
                                               for client in clients) > 100, 30, "transfers are made")
                    finally:
                        cluster.kill()
                for transfer in transfers:
                    transfer.result()
                cluster.start()
                client = redis.Redis(port=cluster.ports[0])
                wait_until(lambda: self.balances(client), 30, "the accounts can be used")
                self.assertEqual(sum(self.balances(client)), 0)


if __name__ == "__main__":
    unittest.main()
