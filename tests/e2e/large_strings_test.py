"""Commands on a large string cost what they touch, and clients still see an ordinary string."""

import random
import unittest

import redis
from harness.cluster import Cluster
from harness.side_by_side import SideBySide, needs_redis_7_0
from harness.wait import wait_until

CHUNK = 8192
TIMEOUT_S = 60
DIRECTIVES = {"ring-partitions": 16, "request-timeout-ms": 10000}
CALL = "return redis.pcall(ARGV[1], KEYS[1], unpack(ARGV, 2))"


def random_command(rng):
    def offset():
        return max(0, rng.randrange(14) * CHUNK + rng.randint(-9, 9))

    def bit():
        return 8 * offset() + rng.randrange(8)

    def signed(number):
        return rng.choice((number, number, -number))

    key, other = rng.sample(("a", "b"), 2)
    data = rng.choice((rng.randbytes, lambda size: b"\xff" * size))(rng.choice((0, 1, 20, 2 * CHUNK)))
    in_part = [
        ("APPEND", key, data), ("SETRANGE", key, offset(), data), ("SETBIT", key, bit(), rng.randrange(2)),
        ("BITFIELD", key, "OVERFLOW", "FAIL", "INCRBY", "u9", bit(), 400, "SET", "i64", bit(), -5, "GET", "i13", bit()),
        ("BITFIELD_RO", key, "GET", "u63", bit()), ("GETBIT", key, bit()), ("STRLEN", key),
        ("GETRANGE", key, signed(offset()), signed(offset())),
        ("BITCOUNT", key, signed(bit()), signed(bit()), "BIT"), ("BITCOUNT", key),
        ("BITPOS", key, rng.randrange(2), signed(offset())), ("BITPOS", key, rng.randrange(2), bit(), bit(), "BIT"),
        ("EXPIREAT", key, 4_000_000_000 + offset(), rng.choice(("NX", "GT", "LT"))), ("PERSIST", key),
        ("EXPIRETIME", key), ("TYPE", key), ("EXISTS", key)]
    whole = [
        ("SET", key, rng.randbytes(10 * CHUNK)), ("SET", key, data, "KEEPTTL", "GET"), ("SETNX", key, data),
        ("GET", key), ("MGET", key, other), ("GETDEL", key), ("DEL", key), ("EXPIRE", key, -1),
        ("GETEX", key, "EXAT", 4_100_000_000), ("RENAME", key, other), ("COPY", key, other, "REPLACE"),
        ("BITOP", "XOR", key, key, other), ("INCR", key), ("HGET", key, "f"), ("LPUSHX", key, "v"), ("PFCOUNT", key)]
    if rng.random() < 0.2:
        return rng.choice(whole)
    name, _, *rest = rng.choice(in_part)
    return rng.choice(((name, key, *rest), ("EVAL", CALL, 1, key, name, *rest))) if "BITFIELD" not in name \
        else (name, key, *rest)


class LikeRedisTest(unittest.TestCase):
    @needs_redis_7_0
    def test_random_commands(self):
        rng = random.Random(1)
        with SideBySide(Cluster(3, DIRECTIVES)) as both:
            for _ in range(250):
                commands = [random_command(rng) for _ in range(5)]
                for words in [("MULTI",), *commands, ("EXEC",)] if rng.random() < 0.3 else commands:
                    ours, theirs = both.ask(words)
                    self.assertTrue(ours == theirs, f"{str(words)[:200]}: {ours[:200]} instead of {theirs[:200]}")


class LargeStringsTest(unittest.TestCase):
    VALUE = random.Random(1).randbytes(200_000)

    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, DIRECTIVES))
        self.clients = [redis.Redis(port=port, socket_timeout=TIMEOUT_S) for port in self.cluster.ports]
        self.client = self.clients[0]

    def total(self, field):
        return sum(client.info("everything")[field] for client in self.clients)

    def wait_for_replicas(self, key, value):
        wait_until(lambda: all(client.execute_command("DGET", key, "LOCAL")[1] == [value] for client in self.clients),
                   TIMEOUT_S, "all replicas have the value")

    def test_setbit_and_expire_on_ten_megabytes(self):
        value = self.VALUE * 50
        self.client.set("k", value)
        self.client.append("k", "!")
        self.wait_for_replicas("k", value + b"!")
        limits = {"total_net_repl_input_bytes": 200_000, "data_read_bytes": 1_000_000, "data_written_bytes": 500_000}
        before = {field: self.total(field) for field in limits}
        rounds = 30
        for number in range(rounds):
            self.clients[number % 3].setbit("k", number * 2_000_003, 1)
            self.assertTrue(self.client.expire("k", 1000 + number))
            self.assertEqual(self.client.getbit("k", number * 2_000_003), 1)
        for field, limit in limits.items():
            self.assertLess((self.total(field) - before[field]) / rounds, limit, field)

    def test_a_sparse_bitmap_is_small_and_survives_a_crash(self):
        last = 2**32 - 1
        self.assertEqual(self.client.setbit("k", last, 1), 0)
        self.assertLess(self.total("total_net_repl_input_bytes"), 5_000_000)
        self.cluster.kill()
        self.cluster.start()
        self.assertEqual(self.client.strlen("k"), 512 << 20)
        self.assertEqual(self.client.bitpos("k", 1, -100_000), last)
        self.assertRaisesRegex(redis.ResponseError, "exceeds maximum", self.client.append, "k", "x")

    def test_partial_reads_split_a_string_without_changing_it(self):
        reads = {"alone": lambda key: self.client.getrange(key, 5, 9),
                 "script": lambda key: self.client.eval(CALL, 1, key, "GETRANGE", 5, 9)}
        for key, read in reads.items():
            self.client.set(key, self.VALUE, ex=1000)
            context, _ = self.client.execute_command("DGET", key)
            with self.client.pipeline() as watching:
                watching.watch(key)
                pages = self.total("pages_written") + 3 * len(self.VALUE) // CHUNK
                wait_until(lambda: all(read(key) == self.VALUE[5:10] for _ in range(8))
                           and self.total("pages_written") >= pages, TIMEOUT_S, "all replicas have split the string")
                watching.multi()
                self.assertGreater(watching.ttl(key).execute()[0], 0)
            self.client.execute_command("DPUT", key, context, "new")
            self.wait_for_replicas(key, b"new")

    def test_other_commands_see_an_ordinary_string(self):
        client = self.client
        client.append("k", self.VALUE)
        self.wait_for_replicas("k", self.VALUE)
        self.assertEqual(list(client.scan_iter(_type="string")), [b"k"])
        self.assertEqual(client.object("encoding", "k"), b"raw")
        self.assertAlmostEqual(client.memory_usage("k"), len(self.VALUE), delta=1000)
        self.assertEqual(str(client.execute_command("DEXPLAIN", "k")).count(f"b'size', {len(self.VALUE)}"), 3)
        self.assertIn(b"This key has one version.", client.execute_command("DINSPECT", "k"))
        self.assertRaisesRegex(redis.ResponseError, "not a valid HyperLogLog", client.pfadd, "k", "x")
        client.restore("copy", 0, client.dump("k"))
        self.assertTrue(client.get("copy") == self.VALUE)
        client.append("copy", "!")
        client.pexpire("copy", 50)
        wait_until(lambda: not client.exists("copy"), TIMEOUT_S, "the copy expires")
        self.assertEqual(client.append("copy", "x"), 1)

        client.execute_command("KEYSPACE", "SET", "k*", "TOGETHER", 0)
        outdated, _ = client.execute_command("DGET", "k")
        client.append("k", "!")
        self.wait_for_replicas("k", self.VALUE + b"!")
        client.execute_command("DPUT", "k", outdated, "other")
        context, values = client.execute_command("DGET", "k")
        self.assertTrue(values == [self.VALUE + b"!", b"other"])
        client.execute_command("DPUT", "k", context, "merged")
        self.wait_for_replicas("k", b"merged")


if __name__ == "__main__":
    unittest.main()
