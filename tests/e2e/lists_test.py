"""Lists on real nodes: queues that several workers share while nodes die, and moves between lists."""

import threading
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.wait import wait_until

KEYS = 30
JOBS = 300
HEALED_WITHIN_S = 30


class ListsTest(unittest.TestCase):
    def start(self, size, directives=None):
        cluster = self.cluster = Cluster(size, {"request-timeout-ms": 10000, **(directives or {})})
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster

    @staticmethod
    def client(node):
        return redis.Redis(port=node.port, decode_responses=True, socket_timeout=30)

    def test_a_rotated_list_keeps_its_ttl(self):
        client = self.client(self.start(1, {"storage-engine": "memory"}).nodes[0])
        client.rpush("ring", "only")
        client.expire("ring", 600)
        self.assertEqual(client.rpoplpush("ring", "ring"), "only")
        self.assertEqual(client.pipeline().lmove("ring", "ring", "LEFT", "LEFT").llen("ring").execute(), ["only", 1])
        self.assertGreater(client.ttl("ring"), 0)

    def keys_of_two_partitions(self, client):
        """Two keys of different partitions."""
        slots = {key: client.execute_command("CLUSTER", "KEYSLOT", key) for key in ("from", "to", "else")}
        keys = sorted(slots, key=slots.get)
        return keys[0], keys[-1]

    def change(self, node, side):
        """Pushes to all lists and pops from those with W reachable replicas. Returns the keys that
        were popped.
        """
        client = self.client(node)
        taken = set()
        for number in range(KEYS):
            client.rpush(f"jobs:{number}", side)
            try:
                self.assertEqual(client.lpop(f"jobs:{number}"), "old")
                taken.add(number)
            except redis.ResponseError as error:
                self.assertTrue(str(error).startswith("NO"), error)
        return taken

    def test_both_sides_of_a_network_partition_push_and_one_pops(self):
        """Simulate a network partition by pausing one group of nodes and then the other."""
        cluster = self.start(5, {"sloppy-quorum": "yes"})
        first, second = cluster.nodes[:3], cluster.nodes[3:]
        for number in range(KEYS):
            self.client(first[0]).rpush(f"jobs:{number}", "old", "next")
        taken = []
        for halted, side, name in ((second, first, "first"), (first, second, "second")):
            for node in halted:
                node.pause()
            for node in side:
                node.resume()
            for node in side:
                self.cluster.wait_for_members(node, len(side))
            taken.append(self.change(side[0], name))
        self.assertTrue(taken[0])
        self.assertFalse(taken[0] & taken[1])
        for node in first:
            node.resume()
        self.cluster.wait_for_members(first[0], 5)
        wait_until(lambda: all("agree\n1" in redis_cli(cluster.ports[0], "DEXPLAIN", f"jobs:{number}")
                               for number in range(KEYS)), HEALED_WITHIN_S, "all replicas are equal")
        for number in range(KEYS):
            left = ["next", "first", "second"] if number in taken[0] | taken[1] else ["old", "next", "first", "second"]
            for node in cluster.nodes:
                self.assertEqual(self.client(node).lrange(f"jobs:{number}", 0, -1), left)

    def test_each_job_is_moved_once(self):
        """Workers at different nodes move jobs from the same list, within and across partitions."""
        cluster = self.start(3)
        first, last = self.keys_of_two_partitions(self.client(cluster.nodes[0]))
        for source, target in ((first, last), ("{q}:from", "{q}:to")):
            self.client(cluster.nodes[0]).rpush(source, *range(JOBS))
            moved = []

            def work(node, source=source, target=target, moved=moved):
                client = self.client(node)
                while (job := client.lmove(source, target, "LEFT", "RIGHT")) is not None:
                    moved.append(job)

            workers = [threading.Thread(target=work, args=(node,)) for node in cluster.nodes[:2]]
            for worker in workers:
                worker.start()
            for worker in workers:
                worker.join()
            self.assertEqual(sorted(moved, key=int), [str(job) for job in range(JOBS)])
            client = self.client(cluster.nodes[2])
            self.assertEqual(sorted(client.lrange(target, 0, -1), key=int), sorted(moved, key=int))
            self.assertEqual(client.exists(source), 0)

    def test_lists_in_transactions(self):
        cluster = self.start(1)
        client = self.client(cluster.nodes[0])
        client.set("{t}:string", "x")
        with client.pipeline(transaction=True) as queue:
            queue.rpush("{t}:a", "1", "2", "4")
            queue.linsert("{t}:a", "BEFORE", "4", "3")
            queue.lmove("{t}:a", "{t}:b", "LEFT", "RIGHT")
            queue.lmove("{t}:a", "{t}:string", "LEFT", "RIGHT")
            queue.lmove("{t}:none", "{t}:b", "LEFT", "RIGHT")
            queue.lrange("{t}:a", 0, -1)
            queue.lrange("{t}:b", 0, -1)
            answers = queue.execute(raise_on_error=False)
        self.assertIsInstance(answers.pop(3), redis.ResponseError)
        self.assertEqual(answers, [3, 4, "1", None, ["2", "3", "4"], ["1"]])

    def test_lists_after_a_restart(self):
        cluster = self.start(3)
        client = self.client(cluster.nodes[0])
        client.rpush("list", *range(500))
        client.lpush("list", "first")
        client.lset("list", 250, "set")
        client.expire("list", 1000)
        client.copy("list", "copy")
        expected = client.lrange("list", 0, -1)
        self.assertEqual(cluster.stop(), [0, 0, 0])
        cluster.start()
        for node in cluster.nodes:
            for key in ("list", "copy"):
                self.assertEqual(self.client(node).lrange(key, 0, -1), expected)
                self.assertGreater(self.client(node).ttl(key), 900)
