"""Tests blocking commands on three nodes: wake-up order, node failures and client disconnects."""

import concurrent.futures
import contextlib
import itertools
import select
import socket
import statistics
import threading
import time
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.wait import wait_until

QUICK_S = 0.5
HANG_SEEN_S = 15


class BlockingCommandsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, {"ring-partitions": "32", "storage-engine": "memory"})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()

    def client(self, node):
        client = redis.Redis(port=self.cluster.nodes[node].port, decode_responses=True,
                             socket_timeout=60)
        self.addCleanup(client.close)
        return client

    def blocked(self):
        return sum(int(line.split(":")[1]) for node in self.cluster.nodes if node.alive()
                   for line in redis_cli(node.port, "INFO", "clients").splitlines()
                   if line.startswith("blocked_clients"))

    def wait_blocked(self, count):
        wait_until(lambda: self.blocked() == count, 60, f"{count} clients wait")

    def waiter(self, node, *command):
        """Starts a command on a new connection. Returns the container that will receive its reply and time."""
        answer = []
        client = self.client(node)

        def run():
            try:
                reply = client.execute_command(*command)
            except redis.RedisError as error:
                reply = error
            answer.append((reply, time.monotonic()))
        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return answer

    def answer_of(self, waiter, timeout_s=60):
        return wait_until(lambda: waiter, timeout_s, "an answer")[0][0]

    def serving(self, key):
        """The number of the node that clients' requests on the key go to."""
        names = redis_cli(self.cluster.nodes[0].port, "RING", "PREFLIST", key)
        return min(range(3), key=lambda node: names.find(f"node-{node + 1}"))

    def test_clients_at_all_nodes_are_served_in_the_order_of_their_arrival(self):
        def taken_in_order(key):
            waiters = []
            for number in range(9):
                waiters.append(self.waiter(number % 3, "BZPOPMIN", key, 0))
                self.wait_blocked(number + 1)
            for number in range(9):
                self.client(1).zadd(key, {f"job:{number}": number})
                self.wait_blocked(8 - number)
            taken = [self.answer_of(waiter)[1] for waiter in waiters]
            wanted = [f"job:{number}" for number in range(9)]
            self.assertEqual(sorted(taken), wanted)
            return taken == wanted

        # The first blocked client is skipped if its node is silent for 100 ms.
        self.assertTrue(any(taken_in_order(f"jobs:{attempt}") for attempt in range(3)))

    def test_a_batch_of_elements_is_served_in_client_arrival_order(self):
        def taken_in_order(key):
            commands = [("BLPOP", key, 0), ("BLMOVE", key, "elsewhere", "LEFT", "LEFT", 0),
                        ("BLPOP", "nothing", key, 0), ("BLMOVE", key, f"{{{key}}}:mine", "LEFT", "LEFT", 0)]
            waiters = []
            for number in range(12):
                waiters.append(self.waiter(number % 3, *commands[number % 4]))
                self.wait_blocked(number + 1)
            jobs = list("abcdefghijkl")
            self.client(1).rpush(key, *jobs)
            taken = [self.answer_of(waiter)[-1] for waiter in waiters]
            self.assertEqual(sorted(taken), jobs)
            return taken == jobs

        # A client may be overtaken if its node is silent for 100 ms.
        self.assertGreaterEqual(sum(taken_in_order(f"jobs:{attempt}") for attempt in range(6)), 3)

    def test_consumers_of_a_group_are_served_in_the_order_of_their_arrival(self):
        def taken_in_order(key):
            self.client(0).xgroup_create(key, "group", mkstream=True)
            waiters = []
            for number in range(6):
                waiters.append(self.waiter(number % 3, *f"XREADGROUP GROUP group c{number} BLOCK 0 STREAMS {key} >".split()))
                self.wait_blocked(number + 1)
            ids = []
            for number in range(6):
                ids.append(self.client(1).xadd(key, {"a": "b"}))
                self.wait_blocked(5 - number)
            return [self.answer_of(waiter)[0][1][0][0] for waiter in waiters] == ids

        self.assertGreaterEqual(sum(taken_in_order(f"feed:{attempt}") for attempt in range(6)), 3)

    def test_the_first_key_is_drained_before_the_second(self):
        client = self.client(0)
        client.rpush("later", "z")
        for number in range(20):
            self.waiter(number % 3, "BLPOP", f"urgent:{number}", 0)
            self.wait_blocked(1)
            client.rpush(f"urgent:{number}", "a", "b")
            self.assertEqual(client.blpop([f"urgent:{number}", "later"])[0], f"urgent:{number}")
            self.wait_blocked(0)

    def test_a_failing_move_blocks_no_other_client(self):
        self.client(0).set("text", "a")
        mover = self.waiter(0, "BLMOVE", "jobs", "text", "LEFT", "LEFT", 0)
        self.wait_blocked(1)
        behind = self.waiter(1, "BLPOP", "jobs", 0)
        self.wait_blocked(2)
        self.client(2).rpush("jobs", "job")
        self.assertIn("WRONGTYPE", str(self.answer_of(mover)))
        self.assertEqual(self.answer_of(behind), ("jobs", "job"))

    def test_blocking_moves_across_partitions_are_served_in_order(self):
        movers = []
        for number in range(6):
            movers.append(self.waiter(number % 3, "BLMOVE", "jobs", f"working:{number}", "LEFT", "LEFT", 0))
            self.wait_blocked(number + 1)
        self.client(0).rpush("jobs", *"abcdef")
        self.assertEqual([self.answer_of(mover) for mover in movers], list("abcdef"))

    def test_timeouts_are_exact_and_cost_nothing_else(self):
        times = []
        for _ in range(5):
            began = time.monotonic()
            waiter = self.waiter(0, "BZPOPMAX", "nothing", "0.3")
            self.assertIsNone(self.answer_of(waiter))
            times.append(waiter[0][1] - began)
        self.assertGreaterEqual(min(times), 0.3)
        self.assertLess(min(times), 0.3 + QUICK_S)

    def test_any_command_that_creates_the_key_wakes_blocked_clients(self):
        client = self.client(1)
        client.zadd("other", {"a": 1})
        dumped = redis.Redis(port=self.cluster.ports[0]).dump("other")
        ways = {
            "ZADD": lambda: client.zadd("z", {"a": 1}),
            "RENAME": lambda: client.rename("other", "z"),
            "COPY": lambda: client.copy("again", "z"),
            "RESTORE": lambda: client.restore("z", 0, dumped),
            "ZUNIONSTORE": lambda: client.zunionstore("z", ["again"]),
            "EXEC": lambda: client.pipeline().zadd("z", {"a": 1}).execute(),
        }
        client.zadd("again", {"a": 1})
        for way, make in ways.items():
            with self.subTest(way):
                waiter = self.waiter(2, "BZPOPMIN", "x", "z", 0)
                self.wait_blocked(1)
                make()
                self.assertEqual(self.answer_of(waiter), ("z", "a", 1))

    def test_lists(self):
        client = self.client(1)
        client.sadd("numbers", 2, 1)
        ways = [
            (("BLPOP", "x", "l", 0), lambda: client.rpush("l", "a"), ("l", "a")),
            (("BRPOP", "x", "l", 0), lambda: client.sort("numbers", store="l"), ("l", "2")),
            (("BLMPOP", 0, 2, "x", "l", "LEFT", "COUNT", 5), lambda: client.rpush("l", "b", "c"),
             ["l", ["b", "c"]]),
            (("BLMOVE", "from", "to", "LEFT", "RIGHT", 0), lambda: client.lpush("from", "d"), "d"),
            (("BRPOPLPUSH", "at", "onwards", 0), lambda: client.rename("to", "at"), "d"),
            (("BLPOP", "m", 0), lambda: client.lmove("onwards", "m"), ("m", "d")),
        ]
        for command, make, expected in ways:
            with self.subTest(command[0]):
                client.delete("l")
                waiter = self.waiter(2, *command)
                self.wait_blocked(1)
                make()
                self.assertEqual(self.answer_of(waiter), expected)

    def test_the_death_and_the_hang_of_the_serving_node(self):
        for end, back in (("kill", "start"), ("pause", "resume")):
            with self.subTest(end):
                key = f"jobs:{end}"
                serving = self.serving(key)
                others = [node for node in range(3) if node != serving]
                waiters = []
                for number in range(6):
                    waiters.append(self.waiter(others[number % 2], "BZPOPMIN", key, 0))
                    self.wait_blocked(number + 1)
                getattr(self.cluster.nodes[serving], end)()
                adder = self.client(others[0])
                began = time.monotonic()
                self.add(adder, key, {f"job:{number}": number for number in range(6)})
                taken = sorted(self.answer_of(waiter, HANG_SEEN_S + 5)[1] for waiter in waiters)
                self.assertEqual(taken, [f"job:{number}" for number in range(6)])
                self.assertLess(time.monotonic() - began, HANG_SEEN_S)
                getattr(self.cluster.nodes[serving], back)()
                self.cluster.nodes[serving].wait_ready()
                self.cluster.settle()

    def add(self, client, key, members):
        """Retries until the write is acknowledged, because a node failure can leave its outcome
        unknown.
        """
        def added():
            try:
                client.zadd(key, members)
                return True
            except redis.ResponseError as error:
                if not str(error).startswith("NO"):
                    raise
                return False
        wait_until(added, 10, "members are added")

    def test_nothing_is_popped_for_a_disconnected_client(self):
        adder = self.client(0)
        for number in range(60):
            key = f"jobs:{number}"
            with socket.create_connection(("127.0.0.1", self.cluster.ports[number % 3])) as gone:
                gone.sendall(f"BZPOPMIN {key} 0\r\n".encode())
                self.wait_blocked(1)
                if number % 2 == 0:
                    gone.close()
                    self.wait_blocked(0)  # Until then, the leader may not know of the disconnect.
                    adder.zadd(key, {"job": 1})
                else:  # The write races with the disconnect.
                    adder.zadd(key, {"job": 1})
                    gone.shutdown(socket.SHUT_RDWR)
            self.wait_blocked(0)
            if number % 2 == 0:
                self.assertEqual(adder.zscore(key, "job"), 1)

    def test_queued_pops_of_a_disconnected_client_take_nothing(self):
        client = self.client(0)
        client.rpush("full", "a", "b", "c")
        with socket.create_connection(("127.0.0.1", self.cluster.ports[1]), timeout=30) as gone:
            gone.sendall(b"BLPOP empty 0\r\nBLPOP full 0\r\nBLMOVE full to LEFT LEFT 0\r\nBLPOP empty 0\r\nPING\r\n")
            self.wait_blocked(1)
            gone.shutdown(socket.SHUT_WR)  # a node can't tell this from a close
            with gone.makefile("rb") as replies:
                self.assertEqual(replies.read(), b"*-1\r\n" * 4 + b"+PONG\r\n")
        self.assertEqual(client.lrange("full", 0, -1), ["a", "b", "c"])

    def test_queued_group_reads_of_a_disconnected_client_take_nothing(self):
        client = self.client(0)
        client.xgroup_create("feed", "group", mkstream=True)
        entry = client.xadd("feed", {"a": "b"})
        with socket.create_connection(("127.0.0.1", self.cluster.ports[1]), timeout=30) as gone:
            gone.sendall(b"BLPOP empty 0\r\nXREADGROUP GROUP group gone BLOCK 0 NOACK STREAMS feed >\r\n")
            self.wait_blocked(1)
            gone.shutdown(socket.SHUT_WR)
            with gone.makefile("rb") as replies:
                self.assertEqual(replies.read(), b"*-1\r\n" * 2)
        self.assertEqual(client.xreadgroup("group", "next", {"feed": ">"}), [["feed", [(entry, {"a": "b"})]]])

    def test_a_half_closed_client_gets_available_data_without_blocking(self):
        self.client(0).rpush("full", "a", "b")
        with socket.create_connection(("127.0.0.1", self.cluster.ports[1]), timeout=30) as connection:
            connection.sendall(b"BLPOP full 0\r\n" * 3)
            connection.shutdown(socket.SHUT_WR)
            with connection.makefile("rb") as replies:
                self.assertEqual(replies.read().split(), b"*2 $4 full $1 a *2 $4 full $1 b *-1".split())

    def test_a_cross_partition_transaction_wakes_clients_after_commit(self):
        for number in range(3):
            waiter = self.waiter(number, "BLPOP", "jobs", 0)
            self.wait_blocked(1)
            queue = self.client(1).pipeline().rpush("jobs", "first")
            for other in range(20):
                queue.incr(f"other:{other}").ping()  # each waits for the one before
            queue.lset("jobs", 0, "last").llen("jobs")
            self.assertEqual(queue.execute()[-1], 1)
            self.assertEqual(self.answer_of(waiter, 3), ("jobs", "last"))

    def test_a_transaction_wakes_clients_of_another_database_after_commit(self):
        with redis.Redis(port=self.cluster.ports[0], db=1, socket_timeout=30) as other, \
                concurrent.futures.ThreadPoolExecutor() as pool:
            for bring in ("MOVE jobs 1", "COPY jobs jobs DB 1"):
                waiter = pool.submit(other.blpop, "jobs", 20)
                self.wait_blocked(1)
                queue = self.client(1).pipeline().rpush("jobs", "job").execute_command(*bring.split())
                for number in range(20):
                    queue.incr(f"other:{number}").ping()
                self.assertEqual(queue.select(1).llen("jobs").execute()[-1], 1, bring)
                self.assertEqual(waiter.result(), (b"jobs", b"job"))

    def test_a_move_between_partitions_that_is_cut_short_leaves_its_element_in_one_list(self):
        def keys_at(node, name):
            keys = (f"{name}:{number}" for number in itertools.count())
            return itertools.islice((key for key in keys if self.serving(key) == node), 8)

        def move_all(source, destination):
            with contextlib.suppress(redis.ConnectionError), redis.Redis(port=self.cluster.ports[2]) as mover:
                while mover.lmove(source, destination):
                    pass

        client, jobs = self.client(0), {str(number) for number in range(2000)}
        pairs = list(zip(keys_at(0, "from"), keys_at(1, "to")))
        for source, _ in pairs:
            client.rpush(source, *jobs)
        movers = [threading.Thread(target=move_all, args=pair) for pair in pairs * 2]
        for mover in movers:
            mover.start()
        wait_until(lambda: all(client.llen(destination) for _, destination in pairs), 30, "all move")
        self.cluster.nodes[2].kill()
        for mover in movers:
            mover.join()
        for source, destination in pairs:
            left, moved = client.pipeline().lrange(source, 0, -1).lrange(destination, 0, -1).execute()
            self.assertCountEqual(left + moved, jobs)

    def test_client_unblock(self):
        client = self.client(0)
        for reason, expected in (("TIMEOUT", None), ("ERROR", "client unblocked")):
            waiter = self.waiter(0, "BZPOPMIN", "nothing", 0)
            self.wait_blocked(1)
            lines = [line for line in redis_cli(self.cluster.ports[0], "CLIENT", "LIST").splitlines()
                     if "flags=b " in line]
            self.assertEqual(len(lines), 1)
            number = lines[0].split()[0].partition("=")[2]
            self.assertEqual(client.execute_command("CLIENT UNBLOCK", number, reason), 1)
            answer = self.answer_of(waiter)
            if expected is None:
                self.assertIsNone(answer)
            else:
                self.assertIn(expected, str(answer))
            self.assertEqual(client.execute_command("CLIENT UNBLOCK", number), 0)

    def test_shutdown_is_reported_to_blocked_clients(self):
        waiter = self.waiter(2, "BZPOPMIN", "nothing", 0)
        self.wait_blocked(1)
        self.cluster.nodes[2].stop()
        self.assertIn("UNBLOCKED", str(self.answer_of(waiter)))

    def test_two_hundred_consumers_get_each_item_once(self):
        items = 5000
        consumers = 200
        taken = [[] for _ in range(consumers)]
        unknown = []  # An overloaded node may leave a request's outcome unknown.

        def consume(number):
            client = redis.Redis(port=self.cluster.ports[number % 3], socket_timeout=60)
            while True:
                try:
                    member = client.bzpopmin("jobs", 0)[1]
                    taken[number].append(member)
                except redis.ResponseError as error:
                    unknown.append(error)
                except redis.ConnectionError:
                    return  # the test is over
        threads = [threading.Thread(target=consume, args=(number,), daemon=True)
                   for number in range(consumers)]
        for thread in threads:
            thread.start()
        self.wait_blocked(consumers)
        adder = self.client(0)
        began = time.monotonic()
        added = set()
        for first in range(0, items, 50):
            pipeline = adder.pipeline(transaction=False)
            names = [f"job:{number}" for number in range(first, first + 50)]
            for name in names:
                pipeline.zadd("jobs", {name: 1})
            replies = pipeline.execute(raise_on_error=False)
            added.update(name.encode() for name, reply in zip(names, replies) if reply == 1)
        wait_until(lambda: len(added.difference(*taken)) <= len(unknown), 60, "all are taken")
        took = time.monotonic() - began
        all_taken = [member for some in taken for member in some]
        print(f"{len(added)} items to {consumers} consumers: {took:.1f} s, {len(unknown)} unknown")
        self.assertGreater(len(added), items // 2)
        self.assertEqual(len(all_taken), len(set(all_taken)), "none is taken twice")
        self.assertLessEqual(len(added - set(all_taken)), len(unknown), "none is lost")

    def test_blocked_clients_wake_within_milliseconds(self):
        adder = self.client(0)
        latencies = []
        for number in range(100):
            waiter = self.waiter(number % 3, "BZPOPMIN", f"jobs:{number % 10}", 0)
            self.wait_blocked(1)
            began = time.monotonic()
            adder.zadd(f"jobs:{number % 10}", {"job": 1})
            self.answer_of(waiter)
            latencies.append((waiter[0][1] - began) * 1000)
        print(f"from ZADD to BZPOPMIN: median {statistics.median(latencies):.1f} ms, "
              f"longest {max(latencies):.1f} ms")
        self.assertLess(statistics.median(latencies), 100)


class OneNodeTest(unittest.TestCase):
    def test_clients_of_different_workers_keep_their_order_within_a_millisecond(self):
        def send(connection, *command):
            connection.sendall(" ".join(command).encode() + b"\r\n")

        def connect():
            return self.enterContext(socket.create_connection(("127.0.0.1", port), 60))

        def await_blocked(count):
            """Polls without a pause, and without the delay of a client library."""
            deadline = time.monotonic() + 60
            while True:
                send(observer, "INFO", "clients")
                if b"blocked_clients:%d\r" % count in observer.recv(1 << 16):
                    return
                self.assertLess(time.monotonic(), deadline)

        port = self.enterContext(Cluster(1, {"workers": 2, "storage-engine": "memory"})).ports[0]
        observer, waiters, pusher = connect(), [connect(), connect()], self.enterContext(redis.Redis(port=port))
        overtaken = 0
        for number in range(300):
            waiters.reverse()
            for count, waiter in enumerate(waiters, 1):
                send(waiter, "BLPOP", f"jobs:{number}", "0")
                await_blocked(count)
            pusher.rpush(f"jobs:{number}", "first")
            served = select.select(waiters, [], [], 60)[0]
            pusher.rpush(f"jobs:{number}", "second")
            for waiter in waiters:
                waiter.recv(1 << 16)
            overtaken += served != waiters[:1]
        # A client is skipped if its worker does not respond within 100 ms.
        self.assertLessEqual(overtaken, 2)


if __name__ == "__main__":
    unittest.main()
