"""A transaction whose coordinator dies or hangs takes effect entirely or not at all, and its locks are released."""

import concurrent.futures
import socket
import threading
import time
import unittest

import redis
from harness.clients import connect, metric
from harness.cluster import Cluster
from harness.placement import Placement
from harness.side_by_side import encoded
from harness.wait import wait_until

RELEASED_WITHIN_S = 2
# The only declared key selects the coordinator.
INCREMENT = ("redis.call('INCR', KEYS[1]) redis.call('HINCRBY', ARGV[2], 'n', 1) "
             "local n = redis.call('INCR', ARGV[1]) ")


class CoordinatorFailure(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(5, {"log-groups": 256}))
        placement = Placement(self.cluster)
        self.coordinator, *self.followers = home_replicas = placement.replicas("home")
        # The participants keep their leaders and majorities without any replica of the home partition.
        self.others = [node for node in self.cluster.nodes if node not in home_replicas]
        self.counter, self.cart = placement.keys(
            "remote", 2, lambda replicas: replicas[0] in self.others and set(self.others) < set(replicas))
        self.arguments = (1, "home", self.counter, self.cart)
        self.client = connect(self.others[0])
        self.connection = self.enterContext(socket.create_connection(("127.0.0.1", self.coordinator.port)))
        connect(self.coordinator).eval(INCREMENT, *self.arguments)

    def stop_while_running(self):
        script = INCREMENT + "redis.log(redis.LOG_WARNING, 'holding the locks') while true do end"
        self.connection.sendall(encoded(["EVAL", script, *self.arguments]))
        self.coordinator.wait_for_log("holding the locks", 30)

    def stop_after_prepare(self):
        """The coordinator cannot commit its decision while its followers are paused."""
        for node in self.followers:
            node.pause()
        self.connection.sendall(encoded(["EVAL", INCREMENT, *self.arguments]))
        wait_until(lambda: metric(self.others, "prepared_transactions") == 2, 10, "both participants have prepared")

    def resume_followers(self):
        for node in self.followers:
            node.resume()

    def assert_locks_are_released(self):
        def is_unlocked():
            try:
                return self.client.incrby(self.counter, 0)
            except redis.ResponseError as error:
                self.assertRegex(str(error), "^TRYAGAIN")
                return False

        began = time.monotonic()
        wait_until(is_unlocked, 30, "the key is unlocked")
        self.assertLess(time.monotonic() - began, RELEASED_WITHIN_S)

    def committed_count(self):
        values = self.client.pipeline().incrby("home", 0).incrby(self.counter, 0).hincrby(self.cart, "n", 0).execute()
        self.assertEqual(values, values[:1] * 3)
        return values[0]

    def fail_while_running(self, fail):
        self.stop_while_running()
        fail()
        self.assert_locks_are_released()
        self.assertEqual(self.committed_count(), 1)

    def test_killed_while_running(self):
        self.fail_while_running(self.coordinator.kill)

    def test_hung_while_running(self):
        self.fail_while_running(self.coordinator.pause)

    def fail_after_prepare(self, fail, recover):
        self.stop_after_prepare()
        fail()
        self.resume_followers()
        self.assert_locks_are_released()
        count = self.committed_count()
        recover()
        self.cluster.start()
        self.assertIn((count, self.committed_count()), [(1, 1), (1, 2), (2, 2)])

    def test_killed_after_prepare(self):
        self.fail_after_prepare(self.coordinator.kill, self.coordinator.start)

    def test_hung_after_prepare(self):
        self.fail_after_prepare(self.coordinator.pause, self.coordinator.resume)

    def test_all_nodes_killed_after_prepare(self):
        self.stop_after_prepare()
        self.cluster.kill()
        self.cluster.start()
        self.assert_locks_are_released()
        self.assertIn(self.committed_count(), (1, 2))

    def test_keys_in_doubt(self):
        self.stop_after_prepare()
        self.coordinator.kill()
        wait_until(lambda: metric(self.others, "in_doubt_transactions") == 2, 30, "both participants are in doubt")
        for command in (("INCR", self.counter), ("GET", self.counter), ("HSET", self.cart, "milk", 1)):
            self.assertRaisesRegex(redis.ResponseError, "^TRYAGAIN.*nothing was applied", self.client.execute_command, *command)
        self.assertEqual(self.client.execute_command("DGET", self.counter)[1], ["1"])
        self.client.execute_command("DPUT", self.cart, "", 2, "FIELD", "milk")
        self.assertEqual(self.client.incr(f"{{{self.counter}}}neighbour"), 1)
        self.resume_followers()
        wait_until(lambda: metric(self.others, "prepared_transactions") == 0, 30, "the transaction is resolved")
        self.cluster.start()
        self.assertIn(self.committed_count(), (1, 2))
        self.assertEqual(self.client.hget(self.cart, "milk"), "2")

    def test_clients_of_other_nodes_see_no_errors_and_no_duplicates(self):
        numbers, done = [], threading.Event()
        for node in self.cluster.nodes:
            connect(node).config_set("request-timeout-ms", 10000)  # The machine may be busy.

        def increment(client):
            while not done.is_set():
                numbers.append(client.eval(INCREMENT + "return n", *self.arguments))

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            futures = [pool.submit(increment, connect(node)) for node in self.followers + self.others]
            try:
                for event in (self.coordinator.pause, self.coordinator.resume, self.coordinator.kill, done.set):
                    goal = len(numbers) + 40
                    wait_until(lambda: len(numbers) >= goal or any(map(concurrent.futures.Future.done, futures)), 30,
                               "commits continue")
                    event()
            finally:
                done.set()
        for future in futures:
            future.result()
        self.assertEqual(sorted(numbers), list(range(2, self.committed_count() + 1)))


if __name__ == "__main__":
    unittest.main()
