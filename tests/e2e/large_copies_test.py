"""No command copies a large value on a worker's loop, where all its other clients would wait."""

import contextlib
import unittest

import redis
from harness.cluster import ROOT, Cluster
from harness.wait import wait_until

SHIM = ROOT / "build" / "release" / "kindred_copy_shim.so"
BYTES = 6 << 20
TIMEOUT_S = 60


def value_of(number):
    return (b"%07d," % number) * (BYTES // 8 + number)


def command(*words):
    return lambda client: client.execute_command(*words)


def queue(*commands, transaction=True, watch=None):
    def run(client):
        pipeline = client.pipeline(transaction=transaction)
        if watch:
            pipeline.watch(watch)
            pipeline.multi()
        for words in commands:
            pipeline.execute_command(*words)
        return pipeline.execute()
    return run


def versions(key, *options):
    return lambda client: sorted(client.execute_command("DGET", key, *options)[1])


A, B, C, D, E = map(value_of, range(1, 6))
FIVE = {f"{{five}}{number}": value for number, value in enumerate((A, B, C, D, E))}
# Commands and their expected replies. The commands go to the nodes in turn.
STRINGS = {
    "SET": (command("SET", "k", A), True),
    "GET": (command("GET", "k"), A),
    "GETSET": (command("GETSET", "k", B), A),
    "SET NX": (command("SET", "lock", C, "NX"), True),
    "GETDEL": (command("GETDEL", "lock"), C),
    "APPEND": (command("APPEND", "k", "!"), len(B) + 1),
    "GETRANGE": (command("GETRANGE", "k", 0, -2), B),
    "EXPIRE": (command("EXPIRE", "k", 600), True),
    "MSET": (command("MSET", "k", A, "other", B), True),
    "MGET": (command("MGET", "k", "other"), [A, B]),
    "replies that wait": (queue(("INCR", "n"), ("GET", "other"), ("ECHO", C), transaction=False), [1, B, C]),
    "RENAME": (command("RENAME", "other", "{k}renamed"), True),
    "COPY": (command("COPY", "{k}renamed", "copy"), True),
    "GET of the copy": (command("GET", "copy"), B),
    "BITOP": (command("BITOP", "OR", "bits", "k"), len(A)),
    "DUMP and RESTORE": (lambda client: client.restore("restored", 0, client.dump("bits")), b"OK"),
    "GET of the restored": (command("GET", "restored"), A),
}
TRANSACTIONS = {
    "of one key": (queue(("SET", "t", A), ("EXPIRE", "t", 600), ("GET", "t")), [True, True, A]),
    "of two partitions": (queue(("SET", "t", B), ("SET", "u", C)), [True, True]),
    "of five values": (queue(*(("SET", *pair) for pair in FIVE.items())), [True] * 5),
    "that reads them": (queue(*(("GET", key) for key in FIVE)), list(FIVE.values())),
    "after WATCH": (queue(("RENAME", "t", "{t}v"), ("APPEND", "{t}v", "!"), watch="t"), [True, len(B) + 1]),
    "GET": (command("GET", "{t}v"), B + b"!"),
}
SIBLINGS = {
    **{f"DPUT {number}": (lambda client, value=value: bool(client.execute_command("DPUT", "d", "", value)), True)
       for number, value in enumerate((A, B, b"small"))},
    "DGET": (versions("d"), sorted((A, B, b"small"))),
    "SET": (command("SET", "d", C), True),
    "DGET of what is left": (versions("d"), [C]),
}
ELEMENTS = {
    "HSET": (command("HSET", "h", "large", A), 1),
    "HSET beside it": (command("HSET", "h", "small", "v"), 1),
    "HGET": (command("HGET", "h", "large"), A),
    "HGETALL": (command("HGETALL", "h"), {b"large": A, b"small": b"v"}),
    "RPUSH": (command("RPUSH", "l", B, C), 2),
    "LPOP": (command("LPOP", "l"), B),
    "LRANGE": (command("LRANGE", "l", 0, -1), [C]),
    "SADD": (command("SADD", "s", D), 1),
    "SPOP": (command("SPOP", "s"), D),
}


class WatchedCluster(unittest.TestCase):
    NODES = 4  # For each key, one node is not a replica.
    DIRECTIVES = {}

    def setUp(self):
        self.cluster = Cluster(self.NODES, {"ring-partitions": 16, "request-timeout-ms": 10000, **self.DIRECTIVES})
        self.addCleanup(self.cluster.destroy)
        self.assertTrue(SHIM.exists(), f"{SHIM} is not built")
        self.copies = self.cluster.nodes[0].folder / "copies"
        for node in self.cluster.nodes:
            node.command[:0] = ["env", f"LD_PRELOAD={SHIM}",
                                f"KINDRED_COPIES={self.copies}"]
        self.cluster.start()
        self.clients = [redis.Redis(port=port, socket_timeout=TIMEOUT_S) for port in self.cluster.ports]

    @contextlib.contextmanager
    def without_copies(self, name):
        with self.subTest(name):
            self.copies.write_text("")
            yield
            self.assertEqual(self.copies.read_text().split(), [], "bytes copied on a loop")


class RocksDbTest(WatchedCluster):
    def test_commands(self):
        for steps in (STRINGS, TRANSACTIONS, SIBLINGS, ELEMENTS):
            for number, (name, (ask, answer)) in enumerate(steps.items()):
                with self.without_copies(name):
                    self.assertTrue(ask(self.clients[number % 4]) == answer, "the answer is wrong")

    def test_a_message_for_listeners_at_all_nodes(self):
        listeners = [self.enterContext(client.pubsub()) for client in self.clients]
        for listener in listeners:
            listener.subscribe("channel")
            self.assertEqual(listener.get_message(timeout=TIMEOUT_S)["type"], "subscribe")
        with self.without_copies("PUBLISH"):
            self.clients[0].publish("channel", A)
            for listener in listeners:
                self.assertTrue(listener.get_message(timeout=TIMEOUT_S)["data"] == A)

    def test_hints_and_repairs_for_a_member_that_hung(self):
        keys = [f"key:{number}" for number in range(4)]
        with self.without_copies("while it hangs, and after"):
            self.cluster.nodes[3].pause()
            wait_until(lambda: all(" is down" in node.log() for node in self.cluster.nodes[:3]), TIMEOUT_S,
                       "the node is marked down")
            for key in keys:
                self.clients[0].execute_command("DPUT", key, "", A)
            self.cluster.nodes[3].resume()
            self.cluster.settle()
            for key in keys:
                self.assertTrue(self.clients[3].get(key) == A)
            wait_until(lambda: not any(client.info("replication")["hints_pending"] for client in self.clients),
                       TIMEOUT_S, "all hints are delivered")

    def test_siblings_at_a_fallback(self):
        def has_replica(client):
            with contextlib.suppress(redis.ResponseError):
                return versions("d", "LOCAL")(client) == []
            return False

        fallback = next(client for client in self.clients if not has_replica(client))
        owners = [node for node, client in zip(self.cluster.nodes, self.clients) if client is not fallback]
        for node in owners:
            node.pause()
        wait_until(lambda: fallback.info("kindred")["members_up"] == 1, TIMEOUT_S, "all owners are taken for down")
        with self.without_copies("while it stands in, and hands over"):
            for value in (A, B):
                fallback.execute_command("DPUT", "d", "", value, "W", 1)
            for node in owners:
                node.resume()
            self.cluster.settle()
            wait_until(lambda: all(versions("d", "LOCAL")(client) == [A, B]
                                   for client in self.clients if client is not fallback),
                       TIMEOUT_S, "all owners hold both")

    def test_key_migration(self):
        self.clients[0].mset({"job:1": A, "job:2": B})
        with self.without_copies("while they are carried"):
            self.clients[0].execute_command("KEYSPACE", "SET", "job:*", "TOGETHER", 0)
            self.assertTrue(self.clients[1].mget("job:1", "job:2") == [A, B])

    def test_a_member_leaves(self):
        keys = [f"key:{number}" for number in range(4)]
        for key in keys:
            self.clients[0].set(key, A)
        with self.without_copies("while partitions move"):
            self.clients[0].execute_command("RING", "LEAVE", "node-4", "NOW")
            wait_until(lambda: self.clients[0].info("kindred")["members_up"] == 3, TIMEOUT_S, "it has left")
            for key in keys:
                self.assertTrue([versions(key, "LOCAL")(client) for client in self.clients[:3]] == [[A]] * 3)

    def test_the_copy_that_lua_makes_is_noticed(self):
        self.assertEqual(self.clients[0].eval("return #ARGV[1]", 0, A), len(A))
        self.assertIn(str(len(A)), self.copies.read_text().split())


class MemoryTest(RocksDbTest):
    DIRECTIVES = {"storage-engine": "memory"}


class AntiEntropyTest(WatchedCluster):
    NODES = 2
    DIRECTIVES = {"hint-store-max": "1mb", "anti-entropy-interval-ms": 300, "tombstone-grace-ms": 200}

    def test_two_large_versions_meet(self):
        for writer, value in enumerate((A, B)):
            self.cluster.stop()
            self.cluster.nodes[writer].start()
            self.cluster.nodes[writer].wait_ready()
            self.clients[writer].execute_command("DPUT", "d", "", value, "W", 1)
        with self.without_copies("while they are merged"):
            self.cluster.start()
            wait_until(lambda: all(versions("d", "LOCAL")(client) == [A, B] for client in self.clients), TIMEOUT_S,
                       "both nodes hold both")


if __name__ == "__main__":
    unittest.main()
