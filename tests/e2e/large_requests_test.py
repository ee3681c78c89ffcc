"""Multi-key and whole-key commands on large keys, and the bounds of request-memory-limit."""

import contextlib
import unittest

import redis
from endure.large_requests import LargeRequests
from harness.clients import connect, metric
from harness.cluster import Cluster
from harness.memory import peak_resident_bytes
from harness.wait import wait_until

MB = 1 << 20
VALUE = bytes(range(256)) * 4096
REPEATS = 3000
CALL = "return redis.call(unpack(ARGV))"


class LargeRequestsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, {"ring-partitions": 16, "request-timeout-ms": 10000}))
        cls.client = connect(cls.cluster.nodes[0], decode_responses=False, socket_timeout=120)

    def test_whole_key_commands_complete_beside_other_clients(self):
        requests = LargeRequests(self.cluster, 20_000)
        for part in (requests.sets, requests.hashes, requests.lists, requests.zsets):
            with self.subTest(part.__name__):
                part()

    def test_a_limited_count_continues_past_its_first_page(self):
        self.client.sadd("low", *range(1000))
        self.client.sadd("high", *range(990, 2000))
        self.assertEqual([self.client.sintercard(2, ["low", "high"], limit) for limit in (1, 9, 11)], [1, 9, 10])

    def test_replies_from_the_background_keep_their_order(self):
        elements = [b"%d" % number * 100 for number in range(2000)] + [VALUE, b"last"]
        self.client.rpush("list", *elements)
        for transaction in (False, True):
            pipeline = self.client.pipeline(transaction)
            pipeline.lrange("list", 0, -1).llen("list").lrange("list", 0, -2).eval(CALL, 0, "LRANGE", "list", 1, -1)
            self.assertTrue(pipeline.execute() == [elements, len(elements), elements[:-1], elements[1:]])


class SmallQuestionsTest(unittest.TestCase):
    """The read counter includes repairs and replication, so this test needs an otherwise idle cluster."""

    def setUp(self):
        self.cluster = self.enterContext(
            Cluster(3, {"ring-partitions": 16, "request-timeout-ms": 10000, "anti-entropy-interval-ms": 0}))
        self.client = connect(self.cluster.nodes[0], decode_responses=False, socket_timeout=120)

    def test_small_questions_do_not_read_a_large_set(self):
        self.client.sadd("big", *range(20_000))
        replicas = [connect(node, decode_responses=False, socket_timeout=120) for node in self.cluster.nodes]
        wait_until(lambda: len({one.execute_command("DGET", "big", "LOCAL")[0] for one in replicas}) == 1, 60,
                   "all replicas have applied the write")
        for small in ("{big}small", "small"):
            self.client.sadd(small, 7, "x")
            for command, expected in {f"SINTER big {small}": [b"7"], f"SDIFF {small} big": [b"x"],
                                      f"ZINTER 2 big {small} WITHSCORES": [b"7", b"2"], "SDIFF big big": [],
                                      "SINTER big missing": [], "SINTERCARD 2 big big LIMIT 3": 3,
                                      f"RENAMENX big {small}": 0, f"COPY big {small}": 0,
                                      "OBJECT ENCODING big": b"hashtable"}.items():
                with self.subTest(command), self.reading_little():
                    self.assertEqual(self.client.eval(CALL, 0, *command.split()), expected)
        with self.reading_little():
            self.assertGreater(self.client.memory_usage("big"), 20_000 * 5)

    @contextlib.contextmanager
    def reading_little(self):
        before = metric(self.cluster.nodes, "data_read_bytes")
        yield
        self.assertLess(metric(self.cluster.nodes, "data_read_bytes") - before, 64 << 10)


class RequestMemoryTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            Cluster(3, {"ring-partitions": 16, "request-timeout-ms": 10000, "request-memory-limit": "4mb"}))
        cls.client = connect(cls.cluster.nodes[0], decode_responses=False, socket_timeout=120)
        cls.client.set("string", VALUE)
        cls.client.hset("hash", "f", VALUE)
        cls.client.sadd("set", VALUE)
        cls.client.zadd("zset", {VALUE: 1})
        cls.client.xadd("stream", {"f": VALUE})

    def setUp(self):
        self.peaks = [peak_resident_bytes(node.pid) for node in self.cluster.nodes]

    def tearDown(self):
        for node, before in zip(self.cluster.nodes, self.peaks):
            self.assertLess(peak_resident_bytes(node.pid) - before, 150 * MB)

    def refused(self):
        return self.assertRaisesRegex(redis.ResponseError, "request-memory-limit.*nothing was applied")

    def test_repeated_inputs_are_read_once(self):
        for operation, times, expected in (("AND", REPEATS, VALUE), ("XOR", REPEATS, bytes(MB)), ("XOR", 5001, VALUE)):
            self.assertEqual(self.client.bitop(operation, "bits", *["string"] * times), MB)
            self.assertTrue(self.client.get("bits") == expected)
        self.assertEqual(self.client.exists(*["string", "missing", "set"] * REPEATS), 2 * REPEATS)
        self.assertEqual(len(self.client.sunion(["set"] * REPEATS)), 1)
        self.assertEqual(float(self.client.zunion(["zset", "set"] * REPEATS, withscores=True)[0][1]), 2 * REPEATS)
        self.client.pfadd("log", 1, 2, 3)
        self.client.pfmerge("merged", *["log"] * REPEATS)
        self.assertEqual(self.client.pfcount(*["log", "merged"] * REPEATS), 3)

    def test_multiplied_replies_are_refused_and_roll_back(self):
        self.client.rpush("names", "string", "hash")
        self.client.geoadd("places", [1, 2, "a"])
        commands = ["MGET" + " string" * REPEATS, "MGET" + " string missing" * REPEATS, "HMGET hash" + " f" * REPEATS,
                    "XREAD STREAMS" + " stream" * REPEATS + " 0" * REPEATS, "GEOPOS places" + " a" * 70_000,
                    "SORT names BY nosort STORE mark" + " GET *" * REPEATS, "SORT names ALPHA" + " GET *->f" * REPEATS,
                    "SRANDMEMBER set -3000", "HRANDFIELD hash -3000 WITHVALUES", "ZRANDMEMBER zset -4000000000000",
                    "LCS string string"]
        for command in commands:
            with self.subTest(command[:40]):
                with self.refused():
                    self.client.execute_command(*command.split())
                with self.refused():
                    self.client.pipeline().set("mark", 1).execute_command(*command.split()).execute()
                self.assertEqual(self.client.exists("mark"), 0)

    def test_the_queue_the_replies_and_the_writes_of_a_transaction_are_bounded(self):
        self.client.execute_command("KEYSPACE", "SET", "new*", "RESOLVER", "siblings")  # Its strings are not sparse.
        for command in (lambda key: ["SET", key, VALUE], lambda _: ["GET", "string"], lambda key: ["COPY", "hash", key],
                        lambda key: ["SETRANGE", key, MB, "x"], lambda key: ["SETBIT", key, 8 * MB, 1]):
            pipeline = self.client.pipeline().set("mark", 1)
            for number in range(8):
                pipeline.execute_command(*command(f"new{number}"))
            with self.subTest(command("")[0]), self.refused():
                pipeline.execute()
            self.assertEqual(self.client.exists("mark", "new0"), 0)

    def test_a_script_cannot_catch_the_error(self):
        with self.refused():
            self.client.eval("for i = 1, 3000 do redis.pcall('COPY', KEYS[1], 'copy' .. i) end", 1, "string")
        self.assertEqual(self.client.exists("copy1"), 0)

    def test_one_value_may_exceed_the_limit(self):
        self.client.pipeline().set("huge", VALUE * 5).set("tiny", 1).execute()
        self.client.rename("huge", "renamed")
        self.assertTrue(self.client.mget("renamed", "tiny", "tiny") == [VALUE * 5, b"1", b"1"])
