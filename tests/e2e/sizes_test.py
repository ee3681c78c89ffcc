"""Compares what Kindred counts and estimates with Redis's memory and with the bytes that really move."""

import json
import subprocess
import unittest

from harness.clients import connect
from harness.cluster import Cluster, ctl_program, redis_cli
from harness.following import NEWER_SOURCES, Source, raw_client, run_all
from harness.wait import wait_until


def words(template, count):
    return " ".join(template.format(i=i, id=1_700_000_000 + i) for i in range(count))


# The number of keys, and the commands that create one of them.
SHAPES = {
    "counters": (6000, ["SET @ 123456"]),
    "short strings": (5000, ["SET @ abcdefghij EX 9999"]),
    "long strings": (500, ["SET @ " + "x" * 1000]),
    "sets of small integers": (1000, ["SADD @ " + words("1{i:03}", 100)]),
    "sets of ids": (200, ["SADD @ " + words("{id}", 400)]),
    "hashes of numbers": (1000, ["HSET @ " + words("{id} {i}", 30)]),
    "hashes of text": (1500, ["HSET @ " + words("field{i} some-value-{i}", 8)]),
    "sorted sets": (1000, ["ZADD @ " + words("{i} {id}", 30)]),
    "large sorted sets": (10, ["ZADD @ " + words("{i} player:{id}", 2000)]),
    "lists of numbers": (50, ["RPUSH @ " + words("{i}", 2000)]),
    "lists of jobs": (200, ["RPUSH @ " + words("j" * 100, 20)]),
    "streams": (20, [f"XADD @ {i + 1}-0 sensor {i} temperature 21 humidity 40" for i in range(500)]),
}


def create(client, shape):
    count, commands = SHAPES[shape]
    replies = run_all(client, [command.replace("@", f"key:{key}") for key in range(count) for command in commands])
    assert not any(isinstance(reply, Exception) for reply in replies), replies[0]
    return count


class SizesTest(unittest.TestCase):
    def ctl(self, node, *arguments):
        done = subprocess.run([ctl_program(), "--json", "-p", str(node.port), *arguments], text=True, capture_output=True, timeout=120)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return json.loads(done.stdout)

    def test_a_dump_fits_the_maxmemory_that_redis_needed(self):
        node = self.enterContext(Cluster(1, {"maxmemory-policy": "allkeys-lru"})).nodes[0]
        target = connect(node)
        for program in ("redis-server", *NEWER_SOURCES):
            source = Source(node.folder.parent, "--dir", node.folder.parent, program=program)
            self.addCleanup(source.kill)
            for shape in SHAPES:
                with self.subTest(program=program, shape=shape):
                    count = create(source.client, shape)
                    source.run("SAVE")
                    dump = (node.folder.parent / "dump.rdb").rename(node.folder.parent / "saved.rdb")
                    full, _, empty = source.run("INFO memory", "FLUSHALL SYNC", "INFO memory")
                    target.flushall()
                    target.config_set("maxmemory", full["used_memory"])
                    self.ctl(node, "import", dump)
                    self.assertEqual(target.dbsize(), count)
                    # The data is small, so the memory of an empty Redis must not be what makes it fit.
                    ratio = target.info()["used_memory"] / (full["used_memory"] - empty["used_memory"])
                    self.assertTrue(0.3 < ratio < 1.15, ratio)

    def test_estimates_are_within_a_factor_of_two_of_what_a_join_copies(self):
        for shape in ("counters", "long strings", "sets of small integers", "large sorted sets", "streams"):
            with self.subTest(shape=shape), Cluster(1, {"storage-engine": "rocksdb", "ring-partitions": 16}) as cluster:
                cluster.allow_growth()
                first, second = cluster.nodes[0], cluster.add_node({"auto-join": "no"})
                second.start()
                count = create(raw_client(first.port), shape)
                client = connect(first)
                wait_until(lambda: self.ctl(first, "status")["waiting"], 60, "the new node waits")
                # The new node would also receive the recent writes that are still in the log.
                wait_until(lambda: client.info("everything")["log_entries"] == 0, 60, "the log is truncated")
                client.execute_command("RING", "JOIN", second.name)
                estimates = {"plan": json.loads(redis_cli(first.port, "--json", "RING", "PLAN"))[0]["transfers"][0]["bytes"],
                             "status": self.ctl(first, "status")["nodes"][0]["data_bytes"],
                             "INFO": client.info()["used_memory_dataset"],
                             "MEMORY USAGE": client.memory_usage("key:1") * count}
                client.execute_command("RING", "CLEAR")
                self.ctl(first, "join", "--yes")
                copied = connect(second).info("everything")["peer_input_bytes"]
                for name, estimate in estimates.items():
                    self.assertTrue(copied / 2 < estimate < copied * 2, f"{name}: {estimate} instead of {copied}")
