"""Atomic commands and local requests on the same keys see each other within a data centre."""

import functools
import unittest

from harness.clients import connect, metric, race
from harness.wait import wait_until
from harness.wan import WanCluster


class AtomicCommandsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = WanCluster({"east": 3, "west": 3}, 40, {"ring-partitions": 16, "workers": 2})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.east = connect(cls.cluster.site("east")[1])
        cls.west = connect(cls.cluster.site("west")[1])

    def at_both_sites(self, work):
        return race(functools.partial(work, self.east, "east"), functools.partial(work, self.west, "west"))

    def test_pipeline_alternates_between_local_and_atomic_commands(self):
        def work(client, site):
            key, jobs = f"{{pipeline}}{site}", f"{{pipeline}}{site}:jobs"
            pipeline = client.pipeline(transaction=False)
            pipeline.set(key, 5).incr(key).get(key).set(key, 1).get(key).delete(key).setnx(key, "mine").delete(key)
            pipeline.rpush(jobs, "a", "b").lpop(jobs).lrange(jobs, 0, -1)
            self.assertEqual(pipeline.execute(), [True, 6, "6", True, "1", 1, True, 1, 2, "a", ["b"]])

        self.at_both_sites(work)

    def test_scripts_see_local_writes_in_all_partitions(self):
        script = "for _, key in ipairs(ARGV) do redis.call('INCR', key) end"

        def work(client, site):
            keys = [f"script:{site}:{i}" for i in range(6)]
            for declared in (keys, keys[:1], []):
                pipeline = client.pipeline(transaction=False)
                for key in keys:
                    pipeline.set(key, len(declared))
                pipeline.eval(script, len(declared), *declared, *keys).mget(keys)
                self.assertEqual(pipeline.execute()[-1], [str(len(declared) + 1)] * len(keys))

        self.at_both_sites(work)

    def test_watch_loses_no_update(self):
        def increment(pipeline):
            value = int(pipeline.get("watched") or 0)
            pipeline.multi()
            pipeline.set("watched", value + 1)

        self.at_both_sites(lambda client, _: [client.transaction(increment, "watched") for _ in range(8)])
        self.assertEqual(self.east.incr("watched"), 17)

    def test_each_job_of_a_large_queue_is_popped_once(self):
        self.east.rpush("queue", *["old job"] * 2000)
        wait_until(lambda: self.west.llen("queue") == 2000, 30, "both sites have the queue")

        def work(client, site):
            return [client.rpush("queue", f"{site}{i}") and client.brpop("queue")[1] for i in range(10)]

        self.assertCountEqual(sum(self.at_both_sites(work), []),
                              [f"{site}{i}" for site in ("east", "west") for i in range(10)])

    def test_push_at_either_site_wakes_a_blocked_client(self):
        def push(client):
            wait_until(lambda: metric(self.cluster.nodes, "blocked_clients") == 1, 30, "the client blocks")
            client.lpush("wake", "job")

        for consumer in (self.east, self.west):
            for producer in (self.east, self.west):
                popped, _ = race(functools.partial(consumer.brpop, "wake", 30), functools.partial(push, producer))
                self.assertEqual(popped, ("wake", "job"))


if __name__ == "__main__":
    unittest.main()
