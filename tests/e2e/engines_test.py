"""Tests each storage engine in a real node, including persistence across restarts."""

import pathlib
import tempfile
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.redis_backend import RedisBackend
from harness.wait import wait_until


class EnginesTest(unittest.TestCase):
    def serve_and_restart(self, directives):
        """Exercises all engine operations on one node, also after a clean stop and after a kill."""
        with Cluster(1, directives) as cluster:
            client = redis.Redis(port=cluster.ports[0])
            values = {f"key-{number}": f"{number}".encode() for number in range(500)}
            values["k" * 3000] = b"of a long key"
            client.mset(values)
            members = {b"%d" % number for number in range(2000)}
            client.sadd("paged", *members)
            client.srem("paged", members.pop())
            client.set("gone", "1")
            client.delete("gone")
            client.execute_command("DPUT", "versioned", "", "one")
            context = client.execute_command("DPUT", "versioned", "", "two")

            def check():
                client = redis.Redis(port=cluster.ports[0])
                self.assertEqual(client.mget(list(values)), list(values.values()))
                self.assertEqual(client.smembers("paged"), members)
                self.assertIsNone(client.get("gone"))
                self.assertEqual(sorted(client.execute_command("DGET", "versioned")[1]),
                                 [b"one", b"two"])
                self.assertEqual(set(client.scan_iter(count=50)),
                                 {key.encode() for key in values} | {b"versioned", b"paged"})

            check()
            self.assertEqual(cluster.stop(), [0])
            cluster.start()
            check()
            cluster.nodes[0].kill()
            cluster.start()
            check()
            client = redis.Redis(port=cluster.ports[0])
            client.execute_command("DDEL", "versioned", context)
            self.assertEqual(client.execute_command("DGET", "versioned")[1], [b"one"])

    def test_lmdb_serves_and_persists_data(self):
        self.serve_and_restart({"storage-engine": "lmdb"})

    def test_lmdb_syncs_where_it_is_asked_to(self):
        with Cluster(1, {"storage-engine": "lmdb", "durability": "async"}) as cluster:
            client = redis.Redis(port=cluster.ports[0])
            client.execute_command("DPUT", "k", "", "v", "DW", 1)
            self.assertEqual(client.execute_command("DGET", "k")[1], [b"v"])

    def with_redis(self):
        """Starts a redis-server and returns the directives that make a node store its data there."""
        folder = tempfile.TemporaryDirectory(prefix="kindred-redis-")
        self.addCleanup(folder.cleanup)
        server = RedisBackend(pathlib.Path(folder.name))
        self.addCleanup(server.kill)
        self.assertTrue(server.try_start(), server.log())
        return {"storage-engine": "redis", "storage-engine-setting": ("url", server.url)}

    def test_redis_engine_serves_and_persists_data(self):
        self.serve_and_restart(self.with_redis())

    def test_a_node_whose_redis_is_flushed_copies_its_keys_from_the_others(self):
        with Cluster(3, {"storage-engine": "lmdb"}) as cluster:
            node, directives = cluster.nodes[0], self.with_redis()
            url = directives["storage-engine-setting"][1]
            self.assertEqual(node.stop(), 0)
            node.start(["--storage-engine", "redis", "--storage-engine-setting", "url", url])
            node.wait_ready()
            cluster.settle()
            client = redis.Redis(port=node.port)
            values = {f"key-{number}": b"%d" % number for number in range(300)}
            client.mset(values)
            redis.Redis.from_url(url).flushall()

            def is_repaired():
                try:
                    return all(client.execute_command("DGET", key, "LOCAL")[1] == [value] for key, value in values.items())
                except redis.RedisError:  # The node refuses the keys, and then restarts.
                    return False
            wait_until(is_repaired, 60, "the node holds its keys again")
            self.assertIn("the Redis server was flushed", node.log())

    def test_redis_promises_no_sync(self):
        with Cluster(3, self.with_redis()) as cluster:
            client = redis.Redis(port=cluster.ports[0])
            with self.assertRaisesRegex(redis.ResponseError, "sync"):
                client.execute_command("DPUT", "k", "", "v", "DW", 1)
            client.execute_command("DPUT", "k", "", "v")
            self.assertIn("storage_durability:async",
                          redis_cli(cluster.ports[0], "INFO", "persistence"))
            for port in cluster.ports:
                answer = redis.Redis(port=port).execute_command("DGET", "k")
                self.assertEqual(answer[1], [b"v"])


if __name__ == "__main__":
    unittest.main()
