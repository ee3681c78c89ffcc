"""Random commands have the same replies as from Debian's redis-server (tests/differential)."""

import os
import unittest

from differential.databases import DatabaseCommands
from differential.events import Events
from differential.functions import FunctionCommands
from differential.large import LargeCommands
from differential.reference import Reference
from differential.run import Server, Watched, compare, start_redis
from harness.cluster import Cluster


class DifferentialTest(unittest.TestCase):
    COMMANDS = 10_000

    def setUp(self):
        self.cluster = Cluster(3, {"request-timeout-ms": 10000})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        redis, self.redis_port = start_redis(self.cluster.nodes[0].folder / "redis")
        self.addCleanup(redis.kill)

    def test_random_commands_have_redis_replies(self):
        for seed, resp in ((1, 2), (2, 3)):
            ours = Server(self.cluster.ports[seed], resp)
            theirs = Server(self.redis_port, resp)
            # Use one node, because repeating another node's recent library change succeeds instead
            # of failing.
            first = Server(self.cluster.ports[0], resp)
            for server in (ours, theirs, first):
                self.addCleanup(server.close)
                server.ask([[b"FLUSHALL"]])
            self.assertEqual(compare(ours, theirs, seed, self.COMMANDS), [])
            self.assertEqual(compare(first, theirs, seed, self.COMMANDS // 10, kind=FunctionCommands), [])
            for kind, count in ((LargeCommands, self.COMMANDS // 3), (DatabaseCommands, self.COMMANDS // 6)):
                for server in (ours, theirs):
                    server.ask([[b"FLUSHALL"]])  # Each generator starts with the lowest stream ids.
                self.assertEqual(compare(ours, theirs, seed, count, kind=kind), [])

    @unittest.skipUnless("KINDRED_REDIS8" in os.environ, "needs Redis 8")
    def test_random_commands_have_the_replies_of_redis_8(self):
        redis, port = start_redis(self.cluster.nodes[0].folder / "redis8", os.environ["KINDRED_REDIS8"])
        self.addCleanup(redis.kill)
        ours, theirs = Server(self.cluster.ports[0], 3), Server(port, 3)
        for server in (ours, theirs):
            self.addCleanup(server.close)
        reference = Reference.of(theirs)
        self.assertEqual(compare(ours, theirs, 5, self.COMMANDS, reference=reference), [])
        self.assertEqual(compare(ours, theirs, 5, self.COMMANDS // 3, kind=LargeCommands, reference=reference), [])

    def test_sums_of_scores_are_redis_sums(self):
        """Only about one random command in a million hits these cases."""
        commands = [line.encode().split() for line in (
            "ZADD large 9007199254740992 m 0 zero 5 other", "ZADD small 1 m", "ZADD endless inf m 1 other",
            "ZUNION 3 large small small WITHSCORES", "ZINTER 3 large small small WITHSCORES",
            "ZUNION 1 large WEIGHTS -1 WITHSCORES", "ZINTER 2 small endless WEIGHTS 1 0 WITHSCORES")]
        ours, theirs = Server(self.cluster.ports[0], 2), Server(self.redis_port, 2)
        for server in (ours, theirs):
            self.addCleanup(server.close)
        self.assertEqual(ours.ask(commands), theirs.ask(commands))

    def test_random_transactions_after_watch_match_redis(self):
        servers = [Server(port, 2) for port in (self.cluster.ports[0], self.redis_port)]
        for server in servers:
            self.addCleanup(server.close)
        self.assertEqual(compare(*map(Watched, servers), 4, self.COMMANDS // 6), [])

    def test_random_commands_have_redis_events(self):
        servers = [Server(port, 2) for port in (*self.cluster.ports[:2], self.redis_port, self.redis_port)]
        for server in servers:
            self.addCleanup(server.close)
        self.assertEqual(compare(Events(*servers[:2]), Events(*servers[2:]), 3, self.COMMANDS // 10,
                                 kind=DatabaseCommands), [])
