"""Tests transactions that contain scripts, multi-key commands and versioned commands."""

import hashlib
import threading
import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_until

ADD = "return redis.call('INCRBY', KEYS[1], ARGV[1])"


def execute(client, *commands, watch=None):
    """Runs a transaction and returns the raw replies of EXEC, including errors."""
    connection = client.connection_pool.get_connection("EXEC")
    try:
        before = [("WATCH", watch)] if watch else []
        for command in (*before, ("MULTI",), *commands):
            connection.send_command(*command)
            connection.read_response()
        connection.send_command("EXEC")
        return connection.read_response()
    finally:
        client.connection_pool.release(connection)


class AtomicTransactionsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, {"workers": 2, "request-timeout-ms": 10000, "max-siblings": 2})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.clients = [redis.Redis(port=port) for port in cls.cluster.ports]
        cls.mine, cls.other = cls.clients[:2]

    def test_scripts_and_commands_see_each_other(self):
        by_name = "redis.call('SET', '{a}named', redis.call('GET', KEYS[1])) return redis.call('TIME') and 'done'"
        replies = execute(self.mine, ("SET", "{a}n", 1), ("EVAL", ADD, 1, "{a}n", 2), ("INCR", "{a}n"),
                          ("EVAL", by_name, 1, "{a}n"), ("PING",), ("GET", "{a}named"), watch="{a}n")
        self.assertEqual(replies, [b"OK", 3, 4, b"done", b"PONG", b"4"])
        self.assertEqual(self.other.mget("{a}n", "{a}named"), [b"4", b"4"])

    def test_a_script_that_fails_undoes_nothing(self):
        fails = "redis.call('INCR', KEYS[1]) error('no')"
        first, failed, unknown, broken, last = execute(
            self.mine, ("INCR", "b"), ("EVAL", fails, 1, "b"), ("EVALSHA", "0" * 40, 1, "b"), ("EVAL", "(", 1, "b"),
            ("INCR", "b"), watch="b")
        self.assertEqual((first, last), (1, 3))
        self.assertIn("no script:", str(failed))
        self.assertIsInstance(unknown, redis.exceptions.NoScriptError)
        self.assertIn("Error compiling", str(broken))

    def test_a_transaction_loads_a_script_calls_functions_and_selects_a_database(self):
        text = ADD + " -- loaded by the queue"
        sha = hashlib.sha1(text.encode()).hexdigest()
        self.mine.function_load("#!lua name=queued\nredis.register_function('twice', function(keys) "
                                "return redis.call('INCRBY', keys[1], redis.call('GET', keys[1])) end)")
        client = redis.Redis(port=self.cluster.ports[0])
        replies = execute(client, ("SELECT", 2), ("SCRIPT", "LOAD", text), ("EVALSHA", sha, 1, "c", 5),
                          ("FCALL", "twice", 1, "c"))
        self.assertEqual(replies, [b"OK", sha.encode(), 5, 10])
        self.assertEqual(redis.Redis(port=self.cluster.ports[1], db=2).get("c"), b"10")
        self.assertIsNone(self.other.get("c"))

    def test_messages_are_published_in_order_after_commit(self):
        listener = self.other.pubsub()
        self.addCleanup(listener.close)
        listener.subscribe("news")
        listener.get_message(timeout=10)
        wait_until(lambda: self.mine.pubsub_numsub("news") == [(b"news", 1)], 10, "the subscription is known")
        publish_script = "return redis.call('PUBLISH', 'news', 'second')"
        replies = execute(self.mine, ("PUBLISH", "news", "first"), ("EVAL", publish_script, 1, "d"),
                          ("PUBLISH", "news", "third"), ("SET", "d", "written"), watch="d")
        self.assertEqual(replies, [1, 1, 1, b"OK"])
        self.assertEqual([listener.get_message(timeout=10)["data"] for _ in range(3)], [b"first", b"second", b"third"])
        self.assertTrue(self.mine.ping())

    def test_writing_a_watched_key_aborts_the_transaction(self):
        with self.mine.pipeline() as pipeline:
            pipeline.watch("e")
            self.other.set("e", 7)
            pipeline.multi()
            pipeline.eval(ADD, 1, "e", 1)
            with self.assertRaises(redis.WatchError):
                pipeline.execute()
        self.assertEqual(self.other.get("e"), b"7")

    def test_partial_transactions_are_never_visible(self):
        sums = []

        def move(client):
            for _ in range(40):
                replies = execute(client, ("EVAL", ADD, 1, "{f}from", -1), ("EVAL", ADD, 1, "{f}to", 1))
                sums.append(sum(replies))

        threads = [threading.Thread(target=move, args=(client,)) for client in self.clients]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(sums, [0] * 120)
        self.assertEqual(self.other.get("{f}to"), b"120")

    def test_a_script_that_leaves_the_partition_commits_with_and_without_watch(self):
        queue = (("INCR", "{g}n"), ("EVAL", "return redis.call('INCR', 'elsewhere')", 1, "{g}n"))
        self.assertEqual(execute(self.mine, *queue, watch="{g}n"), [1, 1])
        self.assertEqual(execute(self.mine, *queue), [2, 2])

    def test_killing_a_script_aborts_its_transaction(self):
        def kill():
            try:
                return self.mine.script_kill()
            except redis.ResponseError:  # it has not begun yet
                return False

        killer = threading.Thread(target=wait_until, args=(kill, 30, "the script is killed"))
        killer.start()
        with self.assertRaisesRegex(redis.ResponseError, "killed"):
            execute(self.mine, ("SET", "h", 1), ("EVAL", "while true do end", 1, "h"))
        killer.join()
        self.assertIsNone(self.other.get("h"))

    def test_versioned_writes_combine_with_scripts_and_moves(self):
        self.mine.sadd("{i}from", "x")
        self.mine.execute_command("DPUT", "{i}v", "", "before")
        context, seen, moved, (_, versions) = execute(
            self.mine, ("DPUT", "{i}v", "", "beside"), ("EVAL", "return redis.call('GET', KEYS[1])", 1, "{i}v"),
            ("SMOVE", "{i}from", "{i}to", "x"), ("DGET", "{i}v"), watch="{i}v")
        self.assertEqual((seen, moved, versions), (b"beside", 1, [b"before", b"beside"]))
        # The context returned by EXEC is valid outside the transaction.
        self.other.execute_command("DPUT", "{i}v", context, "after")
        self.assertEqual(self.other.execute_command("DGET", "{i}v")[1], [b"before", b"after"])

    def test_a_rejected_version_is_never_visible(self):
        for value in ("first", "second"):
            self.mine.execute_command("DPUT", "{l}v", "", value)
        refused, seen = execute(self.mine, ("DPUT", "{l}v", "", "third"),
                                ("EVAL", "return redis.call('GET', KEYS[1])", 1, "{l}v"))
        self.assertIsInstance(refused, redis.ResponseError)
        self.assertEqual(seen, b"second")

    def test_a_script_sees_earlier_writes_of_its_transaction(self):
        replies = execute(self.mine, ("SET", "{m}1", 1), ("EVAL", "return redis.call('KEYS', '{m}*')", 0))
        self.assertEqual(replies, [b"OK", [b"{m}1"]])

    def test_a_long_transaction_is_not_starved_by_short_scripts(self):
        slow = "for i = 1, ARGV[1] do end return redis.call('INCR', KEYS[1])"
        done = threading.Event()

        def disturb():
            while not done.is_set():
                self.other.eval(slow, 1, "n", 1)

        disturber = threading.Thread(target=disturb)
        disturber.start()
        try:
            for loops in (50_000, 1_000_000):  # Try a short and a long running time.
                self.assertEqual(len(execute(self.mine, *[("EVAL", slow, 1, "n", loops)] * 100)), 100)
        finally:
            done.set()
            disturber.join()

    def test_replicas_are_queried_after_commit(self):
        for beside in (("GET", "j"), ("EVAL", "return 1", 1, "j")):
            self.mine.delete("j")
            _, _, (_, local), explained = execute(self.mine, ("DPUT", "j", "", "v", "W", 3), beside,
                                                  ("DGET", "j", "LOCAL"), ("DEXPLAIN", "j"), watch="j")
            self.assertEqual(local, [b"v"])
            self.assertEqual(explained[-2:], [b"agree", 1])

    def test_a_transaction_uses_its_highest_quorum(self):
        self.addCleanup(self.cluster.start)
        self.cluster.nodes[2].kill()
        wait_until(lambda: self.mine.info("all")["members_up"] == 2, 30, "the node is taken for down")
        for beside in (("INCR", "{k}n"), ("EVAL", ADD, 1, "{k}n", 1)):
            self.mine.delete("{k}n", "{k}v")
            with self.assertRaisesRegex(redis.ResponseError, "NOREPLICAS"):
                execute(self.mine, ("DPUT", "{k}v", "", "v", "W", 3), beside, watch="{k}n")
            self.assertIsNone(self.other.get("{k}n"))
            self.assertEqual(execute(self.mine, ("DPUT", "{k}v", "", "v", "W", 1), beside, watch="{k}n")[1], 1)
