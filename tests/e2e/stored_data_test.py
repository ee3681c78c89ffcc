"""Data directories and backups of an earlier commit open with all their data, and accept atomic writes.

stored_data.py wrote the fixtures. A redis-server that receives the same commands provides the expected values.
"""

import hashlib
import pathlib
import tarfile
import tempfile
import unittest

import redis
import stored_data
from harness.clients import connect
from harness.cluster import READY, Cluster, redis_cli
from harness.process import Process, free_port
from harness.restoring import restore
from harness.wait import wait_until

COMMIT = "01626a1"
DATABASES = range(5)
READERS = {
    "string": lambda client, key: client.pfcount(key) if key == "hyperloglog" else client.get(key),
    "hash": redis.Redis.hgetall,
    "set": redis.Redis.smembers,
    "zset": lambda client, key: client.zrange(key, 0, -1, withscores=True),
    "list": lambda client, key: client.lrange(key, 0, -1),
    "stream": lambda client, key: (client.xrange(key), client.xpending(key, "group")),
}


def contents(node):
    """The value and the expiry time of each key, except for the one that has siblings."""
    found = {}
    for database in DATABASES:
        client = connect(node, db=database)
        for key in set(client.keys()) - {"siblings"}:
            found[database, key] = (READERS[client.type(key)](client, key), client.execute_command("PEXPIRETIME", key))
    return found


def write_atomically(node):
    """Changes keys of each type, also by the stored script and function. Returns the replies."""
    client = connect(node)
    replies = [client.incr("counter"), client.append("expiring", "+"), client.append("large string", "+"),
               client.setnx("string:0", "again"), client.getdel("string:2"), client.fcall("add", 1, "counter"),
               client.evalsha(hashlib.sha1(stored_data.SCRIPT.encode()).hexdigest(), 2, "{tag}count", "{tag}log"),
               client.pipeline().incr("{tag}count").spop("{tag}set").execute()]
    for size in stored_data.SIZES:
        replies += [client.hincrby(f"hash:{size}", "e2"), client.srem(f"set:{size}", "e2"),
                    client.zpopmin(f"zset:{size}"), client.lmove(f"list:{size}", f"list:{size}"),
                    client.xreadgroup("group", "consumer", {f"stream:{size}": ">"}, count=1)]
    return replies


class StoredDataTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-stored-")))
        port = free_port()
        self.reference = Process("redis", ["redis-server", "--bind", "127.0.0.1", "--port", port, "--save", ""], self.folder)
        self.reference.port = port
        self.addCleanup(self.reference.kill)
        self.reference.start()
        self.reference.wait_for_log(READY, 30)
        stored_data.write_redis_data([self.reference] * 3)

    def start_and_compare(self, cluster):
        cluster.start()
        expected = contents(self.reference)
        for node in cluster.nodes:
            wait_until(lambda: redis_cli(node.port, "RING", "TRANSFERS") == "", 60, "all replicas are bootstrapped")
        for node in cluster.nodes:
            found = contents(node)
            self.assertEqual([key for key in expected | found if found.get(key) != expected.get(key)], [], node.name)
            self.assertCountEqual(connect(node).execute_command("DGET", "siblings")[1], ["node-1", "node-2", "node-3"])
            self.assertEqual(connect(node).info("integrity")["quarantined_records"], 0)
            reader = connect(node, username="reader", password="password")
            self.assertEqual(reader.get("string:1"), "1")
            self.assertRaises(redis.exceptions.NoPermissionError, reader.get, "counter")

    def assert_opens(self, engine, from_backup):
        with tarfile.open(stored_data.FIXTURES / f"{COMMIT}-{engine}.tar.xz") as archive:
            archive.extractall(self.folder)
        cluster = self.enterContext(stored_data.unstarted_cluster(engine))
        for node in cluster.nodes:
            if from_backup:
                node.command += ["--restore", str(self.folder / node.name / "backups" / stored_data.BACKUP)]
            else:
                (self.folder / node.name).replace(node.data)
        self.start_and_compare(cluster)
        for node in cluster.nodes:
            self.assertIn("host-layout 2", (node.data / f"data-{engine}" / "ENGINE").read_text())
            self.assertEqual(write_atomically(node), write_atomically(self.reference))
        self.assertEqual(cluster.stop(), [0, 0, 0])
        self.start_and_compare(cluster)

    def test_backups_load_into_a_single_node(self):
        for engine in ("rocksdb", "lmdb"):
            with tarfile.open(stored_data.FIXTURES / f"{COMMIT}-{engine}.tar.xz") as archive, Cluster(1) as cluster:
                archive.extractall(self.folder / engine)
                restore(cluster.nodes[0], *self.folder.glob(f"{engine}/*/backups/{stored_data.BACKUP}"))
                self.start_and_compare(cluster)

    def test_rocksdb_directories(self):
        self.assert_opens("rocksdb", from_backup=False)

    def test_rocksdb_backups(self):
        self.assert_opens("rocksdb", from_backup=True)

    def test_lmdb_directories(self):
        self.assert_opens("lmdb", from_backup=False)

    def test_lmdb_backups(self):
        self.assert_opens("lmdb", from_backup=True)


if __name__ == "__main__":
    unittest.main()
