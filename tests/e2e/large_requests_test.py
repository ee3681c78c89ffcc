"""Multi-key and whole-key commands on large keys, and the bounds of request-memory-limit."""

import contextlib
import struct
import unittest

import redis
from endure.large_requests import LargeRequests
from harness.clients import connect, metric
from harness.cluster import Cluster
from harness.memory import peak_resident_bytes
from harness.placement import do_replicas_agree
from harness.wait import wait_until

MB = 1 << 20
VALUE = bytes(range(256)) * 4096
REPEATS = 3000
CALL = "return redis.call(unpack(ARGV))"


def compressed_zeros(count):
    """The DUMP payload of a list of about `count` zeros in one listpack, compressed with LZF."""
    copies = count // 132
    size = 6 + 2 + 264 * copies + 1
    packed = b"\x07" + struct.pack("<IH", size, 0xffff) + b"\0\1" + b"\xe0\xff\x01" * copies + b"\0\xff"
    payload = b"\x12\1\2\xc3" + struct.pack(">BIBI", 0x80, len(packed), 0x80, size) + packed + b"\x0a\0"
    crc = 0
    for byte in payload:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95ac9329ac4bc9b5 if crc & 1 else 0)
    return payload + struct.pack("<Q", crc)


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


class HostileArgumentsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Cluster(1, {"ring-partitions": 16, "request-timeout-ms": 10000})).nodes[0]
        cls.client = connect(cls.node, decode_responses=False, socket_timeout=30)

    def test_a_long_pattern_is_matched_in_linear_time_or_refused(self):
        name, start = "a" * 600_000, "*" + "a" * 300_000
        self.client.set(name, 1)
        self.client.sadd("set", name)
        listener = self.enterContext(self.client.pubsub())
        listener.subscribe(name)
        listener.get_message(timeout=30)
        for find in (self.client.keys, self.client.pubsub_channels,
                     lambda pattern: self.client.sscan("set", 0, pattern)[1],
                     lambda pattern: self.client.eval(CALL, 0, "KEYS", pattern)):
            self.assertEqual([len(find(start + end)) for end in ("b", "b*", "?")], [0, 0, 1])
            self.assertRaisesRegex(redis.ResponseError, "takes too long", find, start + "?b*")
        listener.psubscribe(start + "?b*")
        listener.get_message(timeout=30)
        self.client.publish(name, "message")
        wait_until(lambda: "patterns take too long" in self.node.log(), 30, "the subscriber is disconnected")

    def test_commands_with_very_many_keys_run_in_slices_but_cannot_block(self):
        keys = [f"many:{number}" for number in range(10_000)]
        pop = ("LMPOP", len(keys), *keys, "LEFT")
        self.client.rpush(keys[-1], *"abcde")
        self.assertEqual(self.client.execute_command(*pop)[1], [b"a"])
        self.assertEqual(self.client.pipeline().execute_command(*pop).exists(*keys).execute(), [[b"many:9999", [b"b"]], 1])
        self.assertEqual(self.client.blpop(keys)[1], b"c")
        self.assertEqual(self.client.delete(*keys), 1)
        self.assertRaisesRegex(redis.ResponseError, "at most 4096 keys", self.client.blpop, keys[:4097])
        self.assertRaisesRegex(redis.ResponseError, "at most 4096 keys", self.client.xread, dict.fromkeys(keys, 0), block=0)
        self.assertIsNone(self.client.blpop(keys[:4096], 0.01))

    def test_lists_of_names_and_client_names_are_bounded(self):
        for command in ("COMMAND DOCS", "COMMAND INFO", "CONFIG GET", "LATENCY HISTOGRAM", "INFO"):
            with self.assertRaisesRegex(redis.ResponseError, "longer than 8 KB"):
                self.client.execute_command(*command.split(), *["client"] * 10_000)
        for command in ("CLIENT SETNAME", "CLIENT SETINFO lib-name", "HELLO 2 SETNAME"):
            with self.assertRaisesRegex(redis.ResponseError, "longer than 1024"):
                self.client.execute_command(*command.split(), "n" * 1025)

    def test_logged_text_is_escaped(self):
        self.client.eval("redis.log(redis.LOG_WARNING, ARGV[1])", 0, b"<\n\x1b\xff\xc2\x9b\xc3\xa9>")
        self.assertIn(r"<\n\x1b\xff\xc2\x9bé>", self.node.log())

    def test_a_script_cannot_flood_the_log(self):
        with Cluster(1) as cluster:
            connect(cluster.nodes[0]).eval("for i = 1, 1e5 do redis.log(redis.LOG_WARNING, ('x'):rep(500)) end", 0)
            self.assertIn("Omitting messages of scripts", cluster.nodes[0].log())
            self.assertLess(len(cluster.nodes[0].log()), 5 * MB)

    def test_eval_and_script_load_work_when_the_cache_is_full(self):
        pipeline = self.client.pipeline(transaction=False)
        for number in range(10_000):
            pipeline.script_load(f"return {number}")
        pipeline.execute()
        self.assertEqual(self.client.eval("return -1", 0), -1)
        self.assertEqual(self.client.evalsha(self.client.script_load("return -2"), 0), -2)

    def test_stream_counters_wrap_around_as_in_redis(self):
        highest = (1 << 63) - 1
        self.client.xadd("stream", {"f": 1}, 1)
        self.client.xgroup_create("stream", "group", 0)
        claim = ["XCLAIM", "stream", "group", "consumer", 0, 1]
        self.client.execute_command(*claim, "FORCE", "RETRYCOUNT", highest)
        self.client.execute_command(*claim, "IDLE", -highest - 1)
        pending = self.client.xpending_range("stream", "group", "-", "+", 1)[0]
        self.assertEqual(pending["times_delivered"], -highest - 1)
        self.assertLess(pending["time_since_delivered"], 60_000)
        self.client.execute_command("XSETID", "stream", 1, "ENTRIESADDED", highest)
        self.client.xadd("stream", {"f": 1}, 2)
        self.client.xreadgroup("group", "consumer", {"stream": ">"})
        self.assertEqual(self.client.xinfo_groups("stream")[0]["lag"], 0)


class PartialReadsTest(unittest.TestCase):
    """The read counter includes repairs and replication, so this test needs an otherwise idle cluster."""

    def setUp(self):
        self.cluster = self.enterContext(
            Cluster(3, {"ring-partitions": 16, "request-timeout-ms": 10000, "anti-entropy-interval-ms": 0}))
        self.client = connect(self.cluster.nodes[0], decode_responses=False, socket_timeout=120)

    def test_partial_reads_do_not_read_all_of_a_large_set(self):
        self.client.sadd("big", *range(20_000))
        replicas = [connect(node, decode_responses=False, socket_timeout=120) for node in self.cluster.nodes]
        wait_until(lambda: do_replicas_agree(replicas[0].execute_command("DEXPLAIN", "big")), 60,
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
        cls.client.xadd("stream", {"f": VALUE}, "1-1")
        cls.client.xgroup_create("stream", "group", 0)
        cls.client.xreadgroup("group", "consumer", {"stream": ">"})

    def setUp(self):
        self.peaks = [peak_resident_bytes(node.pid) for node in self.cluster.nodes]

    def tearDown(self):
        for node, before in zip(self.cluster.nodes, self.peaks):
            self.assertLess(peak_resident_bytes(node.pid) - before, 150 * MB)

    def refused(self):
        return self.assertRaisesRegex(redis.ResponseError, "request-memory-limit.*nothing was applied")

    def test_each_key_counts(self):
        keys = [f"absent{number}" for number in range(100_000)]
        for command in (["SUNION", *keys], ["PFCOUNT", *keys], ["DEL", *keys], ["XREAD", "STREAMS", *keys, *[0] * len(keys)],
                        ["EVAL", "for i = 1, 1e5 do redis.call('GET', KEYS[1] .. i) end", 1, "{absent}"]):
            with self.subTest(command[0]), self.refused():
                self.client.execute_command(*command)
        self.assertEqual(self.client.exists(*keys[:5000]), 0)

    def test_costly_patterns_disconnect_only_their_subscriber(self):
        innocent, hostile = self.client.pubsub(), self.client.pubsub()
        for subscriber, patterns in ((innocent, ["*aaa*"]), (hostile, [f"*{'?' * 120}b{number}*" for number in range(3000)])):
            self.addCleanup(subscriber.close)
            subscriber.psubscribe(*patterns)
            for _ in patterns:
                subscriber.get_message(timeout=60)
        self.assertEqual(self.client.publish("a" * 190, "news"), 1)
        self.assertEqual(innocent.get_message(timeout=60)["data"], b"news")
        self.assertRaises(redis.ConnectionError, hostile.get_message, timeout=60)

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
                    "LCS string string", "HGETEX hash EX 999 FIELDS 3000" + " f" * REPEATS,
                    "XCLAIM stream group other 0" + " 1-1" * REPEATS,
                    "BITFIELD mark" + "".join(f" SET u8 {number << 16} 1" for number in range(REPEATS))]
        for command in commands:
            self.check_refused(*command.split())

    def check_refused(self, *command):
        with self.subTest(repr(command)[:60]):
            with self.refused():
                self.client.execute_command(*command)
            with self.refused():
                self.client.pipeline().set("mark", 1).execute_command(*command).execute()
            self.assertEqual(self.client.exists("mark"), 0)

    def test_long_names_are_counted_for_each_pending_entry(self):
        group, consumer = "g" * 200_000, "c" * 200_000
        self.client.eval("for i = 1, 2000 do redis.call('XADD', KEYS[1], i, 'f', 'v') end", 1, "jobs")
        for name in (group, "short"):
            self.client.xgroup_create("jobs", name, 0)
        self.client.xreadgroup("short", "first", {"jobs": ">"})
        self.check_refused("XREADGROUP", "GROUP", group, consumer, "STREAMS", "jobs", ">")
        self.check_refused("XAUTOCLAIM", "jobs", "short", consumer, 0, 0, "COUNT", 2000)
        self.check_refused("XCLAIM", "jobs", "short", consumer, 0, *range(1, 2000))
        self.check_refused("XACK", "jobs", group, *range(1, 2000))
        with self.refused():
            self.client.eval("for i = 1, 2000 do redis.call(unpack(ARGV)) end", 0,
                             "XREADGROUP", "GROUP", group, consumer, "COUNT", 1, "STREAMS", "jobs", ">")
        self.assertEqual(self.client.xreadgroup(group, consumer, {"jobs": ">"}, 1)[0][1][0][0], b"1-0")

    def test_a_compressed_payload_cannot_expand_beyond_the_limit(self):
        self.check_refused("RESTORE", "mark", 0, compressed_zeros(6_000_000))
        self.client.restore("zeros", 0, compressed_zeros(13_200))
        self.assertEqual(self.client.llen("zeros"), 13_201)

    def test_sparse_strings_are_not_all_filled_in(self):
        self.client.rpush("numbers", "none", *range(100))
        for number in range(100):
            self.client.setrange(f"sparse{number}", 8 * MB, "x")
        self.client.setrange("vast", 200 * MB, "x")
        self.check_refused("SORT", "numbers", "BY", "nosort", "GET", "sparse*")
        self.check_refused("MGET", *(f"sparse{number}" for number in range(100)))
        self.check_refused("LCS", "vast", "vast")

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
