"""Races blocked clients against other commands and against faults, on three and on five nodes."""

import concurrent.futures
import itertools
import socket
import time
import unittest

import redis
from harness.network_partitions import PartitionableCluster
from harness.wait import wait_for_time, wait_until

REQUEST_TIMEOUT_S = 1


class ThreeNodes(unittest.TestCase):
    NODES = 3

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(PartitionableCluster(cls.NODES, {
            "ring-partitions": 32, "storage-engine": "memory", "request-timeout-ms": REQUEST_TIMEOUT_S * 1000}))
        cls.cluster.settle()
        cls.rounds = itertools.count()

    def setUp(self):
        self.clients = [self.enterContext(redis.Redis(port=port, decode_responses=True, socket_timeout=60))
                        for port in self.cluster.ports]

    def next_round(self):
        """Returns a new key, a node to block at and a client to push with. They cover all pairs of nodes."""
        number = next(self.rounds)
        return f"jobs:{number}", number % self.NODES, self.clients[number // self.NODES % self.NODES]

    def send(self, node, *command):
        """Returns a new connection on which the command has been sent, and its client id."""
        connection = redis.Connection(port=self.cluster.ports[node], decode_responses=True, socket_timeout=60)
        self.addCleanup(connection.disconnect)
        connection.send_command("CLIENT", "ID")
        number = connection.read_response()
        connection.send_command(*command)
        return connection, number

    def listed(self, node, number):
        return self.clients[node].client_list(client_id=[str(number)])[0]

    def block(self, node, *command):
        connection, number = self.send(node, *command)
        wait_until(lambda: "b" in self.listed(node, number)["flags"], 30, "the client is blocked")
        return connection

    def test_nothing_overtakes_a_blocked_client(self):
        def restore(client, key):
            client.rpush(f"from:{key}", "job")
            with redis.Redis(port=self.cluster.ports[0]) as binary:
                client.restore(key, 0, binary.dump(f"from:{key}"))

        ways = {
            "RPUSH": lambda client, key: client.rpush(key, "job"),
            "MULTI": lambda client, key: (
                client.pipeline().incr(f"a:{key}").incr(f"b:{key}").rpush(key, "job").execute()
            ),
            "script": lambda client, key: client.eval("redis.call('RPUSH', ARGV[1], 'job')", 0, key),
            "RENAME": lambda client, key: (client.rpush(f"from:{key}", "job"), client.rename(f"from:{key}", key)),
            "LMOVE": lambda client, key: (client.rpush(f"from:{key}", "job"), client.lmove(f"from:{key}", key)),
            "SORT": lambda client, key: (
                client.sadd(f"from:{key}", "job"),
                client.sort(f"from:{key}", alpha=True, store=key),
            ),
            "RESTORE": restore,
        }
        waits = ("BLPOP {0} 0", "BRPOP other:{0} another:{0} {0} 0", "BLMOVE {0} to:{0} LEFT LEFT 0")
        for (way, push), wait in itertools.product(ways.items(), waits):
            with self.subTest(way=way, wait=wait):
                key, node, client = self.next_round()
                waiter = self.block(node, *wait.format(key).split())
                push(client, key)
                self.assertEqual(client.llen(key), 0)
                self.assertIsNone(client.lpop(key))
                self.assertIn(waiter.read_response(), ("job", [key, "job"]))

    def test_a_pipeline_does_not_overtake_consumers_of_sorted_sets_and_streams(self):
        for _ in range(self.NODES):
            key, node, client = self.next_round()
            client.xgroup_create(f"feed:{key}", "group", mkstream=True)
            popper = self.block(node, "BZPOPMIN", f"other:{key}", key, 0)
            reader = self.block(node, *f"XREADGROUP GROUP group first BLOCK 0 STREAMS feed:{key} >".split())
            pipeline = client.pipeline(transaction=False).zadd(key, {"job": 1}).zpopmin(key)
            pipeline.xadd(f"feed:{key}", {"a": "b"}, id="1-1").xreadgroup("group", "late", {f"feed:{key}": ">"})
            self.assertEqual(pipeline.execute(), [1, [], "1-1", []])
            self.assertEqual(popper.read_response(), [key, "job", "1"])
            self.assertEqual(reader.read_response(), [[f"feed:{key}", [["1-1", ["a", "b"]]]]])

    def test_a_pop_of_several_keys_sees_one_moment(self):
        for is_blocked in (True, False) * 10:
            key, node, client = self.next_round()
            command = ("BLPOP", f"high:{key}", f"low:{key}", 0)
            waiter = self.block(node, *command) if is_blocked else self.send(node, *command)[0]
            client.pipeline().rpush(f"high:{key}", "high").rpush(f"low:{key}", "low").execute()
            self.assertEqual(waiter.read_response()[1], "high")

    def test_a_client_that_closes_after_a_push_returns_nothing_to_the_list(self):
        keys = []
        for _ in range(10):
            key, node, client = self.next_round()
            waiter = self.block(node, "BLPOP", key, 0)
            client.rpush(key, "a", "b", "c")
            waiter.disconnect()
            self.assertEqual(
                client.pipeline(transaction=False).lrange(key, 0, -1).delete(key).execute(), [["b", "c"], 1]
            )
            keys.append(key)
        wait_until(
            lambda: not any(client.info("clients")["blocked_clients"] for client in self.clients), 30, "all have left"
        )
        self.assertEqual(self.clients[0].exists(*keys), 0)

    def test_a_client_that_gets_a_null_takes_nothing(self):
        for milliseconds in range(1, 16):
            key, node, client = self.next_round()
            waiter, _ = self.send(node, "BLPOP", key, f"other:{key}", milliseconds / 1000)
            client.rpush(key, "job")
            self.assertIn((waiter.read_response(), client.llen(key)), ((None, 1), ([key, "job"], 0)))

    def test_client_unblock_ends_a_command_as_soon_as_it_is_listed(self):
        for _ in range(10):
            key, node, client = self.next_round()
            waiter, number = self.send(node, "BLPOP", key, 0)
            deadline = time.monotonic() + 30
            while self.listed(node, number)["cmd"] != "blpop":
                self.assertLess(time.monotonic(), deadline)
            self.assertEqual(self.clients[node].client_unblock(number), 1)
            self.assertIsNone(waiter.read_response())
            client.rpush(key, "job")
            self.assertEqual(client.llen(key), 1)

    def test_client_unblock_tells_whether_it_came_before_a_push(self):
        for _ in range(15):
            key, node, client = self.next_round()
            waiter, number = self.send(node, "BLPOP", key, 0)
            wait_until(
                lambda node=node, number=number: "b" in self.listed(node, number)["flags"], 30, "the client is blocked"
            )
            pusher, _ = self.send((node + 1) % self.NODES, "RPUSH", key, "job")
            unblocked = self.clients[node].client_unblock(number)
            pusher.read_response()
            self.assertIn((unblocked, waiter.read_response(), client.llen(key)), ((1, None, 1), (0, [key, "job"], 0)))

    def test_nothing_overtakes_a_blocked_client_after_a_flush(self):
        for _ in range(self.NODES):
            key, node, client = self.next_round()
            waiter = self.block(node, "BLPOP", f"other:{key}", key, 0)
            client.flushall()
            self.assertEqual(client.pipeline(transaction=False).rpush(key, "job").lpop(key).execute(), [1, None])
            self.assertEqual(waiter.read_response(), [key, "job"])

    def test_nothing_overtakes_a_blocked_client_after_swapdb(self):
        for is_pushed_first in (True, False) * self.NODES:
            key, node, client = self.next_round()
            waiter = self.block(node, "BLPOP", key, 0)
            pipeline = client.pipeline(transaction=False)
            if is_pushed_first:
                pipeline.select(1).rpush(key, "job").select(0).swapdb(0, 1)
            else:
                pipeline.swapdb(0, 1).rpush(key, "job")
            self.assertIsNone(pipeline.lpop(key).execute()[-1])
            self.assertEqual(waiter.read_response(), [key, "job"])

    def test_a_blocked_xread_gets_the_older_entries_of_a_swapped_database(self):
        for count in (1, 2):
            key, node, client = self.next_round()
            client.pipeline(transaction=False).select(1).xadd(key, {"f": "v"}, "9-0").select(0).execute()
            client.xadd(key, {"f": "v"}, "1-0")
            waiter = self.block(node, "XREAD", "BLOCK", 0, "STREAMS", *[key, f"other:{key}"][:count], *["$"] * count)
            client.swapdb(0, 1)
            self.assertEqual(waiter.read_response(), [[key, [["9-0", ["f", "v"]]]]])

    def push_during(self, fault, client, keys):
        """Pushes numbered jobs to the keys in turn, before and during the fault. Returns the acknowledged ones."""
        pushed = set()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for number in itertools.count():
                if number == 20:
                    injected = pool.submit(fault)
                try:
                    client.lpush(keys[number % len(keys)], number)
                    pushed.add(str(number))
                except redis.ResponseError as error:
                    self.assertRegex(str(error), "^(NOQUORUM|NOREPLICAS|TRYAGAIN)")
                if number > 40 and injected.done():
                    injected.result()
                    return pushed

    def work(self, node, command, taken):
        """Runs a blocking command until it returns the job "end" or the connection breaks."""
        with socket.create_connection(("127.0.0.1", self.cluster.ports[node]), 60) as connection:
            replies = connection.makefile("r", newline="\r\n")
            try:
                while True:
                    connection.sendall(command.encode() + b"\r\n")
                    header = replies.readline().strip()
                    if header.startswith("-"):
                        self.assertRegex(header, "^-(NOREPLICAS|TRYAGAIN)")
                        wait_for_time(time.time() + 0.05)
                        continue
                    job = [replies.readline().strip() for _ in range(4 if header == "*2" else 1)][-1]
                    if job in ("", "end"):
                        return
                    taken.append(job)
            except ConnectionError:
                return

    def test_no_job_is_lost_while_the_node_of_the_workers_is_cut_off(self):
        def cut_off():
            self.cluster.isolate([self.cluster.nodes[-1]])
            wait_for_time(time.time() + 1.5 * REQUEST_TIMEOUT_S)
            self.cluster.heal()

        keys, taken, client = [self.next_round()[0] for _ in range(4)], [], self.clients[0]
        with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
            workers = [pool.submit(self.work, self.NODES - 1, f"BRPOP {key} 0", taken) for key in keys]
            pushed = self.push_during(cut_off, client, keys)
            self.cluster.settle()
            for key in keys:
                client.rpush(key, "end")
            for worker in workers:
                worker.result()
        left = [job for key in keys for job in client.lrange(key, 0, -1)]
        self.assertEqual(pushed.difference(taken, left), set())
        self.assertEqual(len(taken + left), len({*taken, *left}))

    def test_the_death_of_the_workers_node_costs_at_most_one_job_for_each_pop_and_none_for_a_move(self):
        (popped, _, _), (moved, _, _), taken, client = self.next_round(), self.next_round(), [], self.clients[0]
        commands = [f"BRPOP {popped} 0"] * 2 + [f"BLMOVE {moved} to:{moved} RIGHT LEFT 0"] * 2
        node = self.cluster.nodes[-1]
        with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
            workers = [pool.submit(self.work, self.NODES - 1, command, taken) for command in commands]
            wait_until(
                lambda: self.clients[-1].info("clients")["blocked_clients"] == len(commands), 30, "all are blocked"
            )
            pushed = self.push_during(node.kill, client, [popped, moved])
            for worker in workers:
                worker.result()
        node.start()
        node.wait_ready()
        self.cluster.settle()
        moves = client.lrange(moved, 0, -1) + client.lrange(f"to:{moved}", 0, -1)
        self.assertEqual({job for job in pushed if int(job) % 2}.difference(moves), set())
        self.assertEqual(len(moves), len(set(moves)))
        self.assertLessEqual(len(pushed.difference(taken, moves, client.lrange(popped, 0, -1))), 2)


class FiveNodes(ThreeNodes):
    NODES = 5


if __name__ == "__main__":
    unittest.main()
