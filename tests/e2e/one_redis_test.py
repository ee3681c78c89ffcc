"""Tests that key counts, function libraries, WAITAOF and backups give no answer that one Redis could not."""

import concurrent.futures
import itertools
import shutil
import threading
import unittest

import redis
from harness.clients import connect, metric, race, repeat_during
from harness.cluster import Cluster
from harness.disk import ShimmedDisk
from harness.network_partitions import PartitionableCluster
from harness.restoring import restore
from harness.wait import wait_until
from harness.wan import WanCluster

DIRECTIVES = {"ring-partitions": 16, "request-timeout-ms": 10000, "anti-entropy-interval-ms": 3_600_000}


def library(name, function, result):
    return f"#!lua name={name}\nredis.register_function('{function}', function() return {result} end)"


def reply_or_error(client, *words):
    try:
        return client.execute_command(*words)
    except redis.ResponseError as error:
        return str(error)


def waitaof(client, timeout_ms):
    return client.execute_command("WAITAOF", 1, 2, timeout_ms)


class OnThreeNodes(unittest.TestCase):
    NODES = 3
    WORKERS = 1  # The cluster then has one log group.

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(PartitionableCluster(cls.NODES, {**DIRECTIVES, "workers": cls.WORKERS}))
        cls.clients = [connect(node) for node in cls.cluster.nodes]

    def test_dbsize_counts_every_acknowledged_write_beside_other_writes(self):
        self.clients[0].flushall()
        self.clients[0].set("busy", 0)
        self.cluster.slow_down(self.cluster.nodes[:1], 10)
        self.addCleanup(self.cluster.slow_down, self.cluster.nodes[:1], 0)
        other = connect(self.cluster.nodes[1])

        def create_and_count():
            for number in range(20):
                words = ("DPUT", f"k{number}", "", 1) if number % 3 == 0 else ("SADD", f"k{number}", 1)
                self.clients[number % self.NODES].execute_command(*words)
                self.assertEqual(self.clients[(number + 1) % self.NODES].dbsize(), number + 2)
        repeat_during(create_and_count, lambda: other.incr("busy"))

    def test_dbsize_is_exact_after_flushes_beside_writes(self):
        names = itertools.count()

        def flush():
            for _ in range(3):
                self.clients[0].flushdb()
        repeat_during(flush, lambda: reply_or_error(self.clients[1], "DPUT", f"k{next(names) % 50}", "", 1))
        self.assertEqual({client.dbsize() for client in self.clients}, {len(self.clients[0].keys())})

    def test_one_of_several_conflicting_loads_succeeds(self):
        for turn in range(6):
            # The libraries conflict by their own name or by that of their function.
            codes = [
                library(f"l{turn}_{number if turn % 2 else ''}", f"f{turn}", number) for number in range(self.NODES)
            ]
            replies = race(*(lambda client=client, code=code: reply_or_error(client, "FUNCTION", "LOAD", code)
                             for client, code in zip(self.clients, codes)))
            winners = [number for number, reply in enumerate(replies) if "already exists" not in reply]
            self.assertEqual([client.fcall(f"f{turn}", 0) for client in self.clients], winners * self.NODES, replies)

    def test_no_call_uses_an_old_library_after_another_has_used_the_new_one(self):
        self.clients[0].function_load(library("changing", "version", 0))
        self.cluster.slow_down(self.cluster.nodes[-1:], 20)
        self.addCleanup(self.cluster.slow_down, self.cluster.nodes[-1:], 0)
        loader = connect(self.cluster.nodes[0])

        def load():
            for number in range(1, 6):
                loader.function_load(library("changing", "version", number), replace=True)
        rounds = repeat_during(load, lambda: [client.fcall("version", 0) for client in self.clients])
        versions = list(itertools.chain(*rounds))
        self.assertEqual(versions, sorted(versions))
        self.assertEqual(versions[-1], 5)

    def test_a_node_that_was_cut_off_gives_no_old_answer(self):
        cut_off, client = self.clients[0], self.clients[-1]
        client.flushall()
        client.function_load(library("cut", "cut", 1))
        self.assertEqual(cut_off.fcall("cut", 0), 1)
        self.cluster.isolate(self.cluster.nodes[:1])
        self.addCleanup(self.cluster.settle)
        self.addCleanup(self.cluster.heal)
        client.function_load(library("cut", "cut", 2), replace=True)
        for words in (("FCALL", "cut", 0), ("FUNCTION", "LIST"), ("FUNCTION", "DUMP"), ("DBSIZE",)):
            self.assertRegex(str(reply_or_error(cut_off, *words)), "^NOREPLICAS|^NOQUORUM", words)
        self.assertRegex(str(reply_or_error(client, "SCRIPT", "FLUSH")), "^NOQUORUM")
        for number in range(30):
            client.execute_command(*(("DPUT", number, "", 1) if number % 2 else ("INCR", number)))
        self.cluster.heal()
        for words, expected in ((("FCALL", "cut", 0), 2), (("DBSIZE",), 30)):
            replies = []
            wait_until(lambda words=words, replies=replies: replies.append(reply_or_error(cut_off, *words))
                       or not str(replies[-1]).startswith(("NOREPLICAS", "NOQUORUM")), 30, "the node answers again")
            self.assertEqual(replies[-1], expected)


class OnFiveNodes(OnThreeNodes):
    NODES = 5
    WORKERS = 2


class WaitTest(unittest.TestCase):
    def test_waitaof_counts_no_replica_whose_sync_is_under_way(self):
        cluster = Cluster(3, {**DIRECTIVES, "workers": 1})
        self.addCleanup(cluster.destroy)
        disks = [ShimmedDisk(node) for node in cluster.nodes]
        cluster.start()
        clients = [connect(cluster.nodes[0]) for _ in range(3)]
        clients[0].hset("large", mapping=dict.fromkeys(range(2000), 1))
        self.assertEqual(waitaof(clients[0], 0), [1, 2])
        disk = next(disk for disk, node in zip(disks[1:], cluster.nodes[1:]) if not metric([node], "led_partitions"))
        self.addCleanup(disk.turn, "sound")
        disk.turn("stalled")
        clients[0].hset("large", "new", 1)
        clients[1].mset(dict.fromkeys("abcd", 1))
        for number in range(40):  # The connection remembers only the partitions of its older writes.
            clients[2].execute_command("DPUT", f"k{number}", "", 1)
        counts = race(*(lambda client=client: waitaof(client, 1000)[1] for client in clients))
        self.assertLessEqual(max(counts), 1, counts)
        disk.turn("sound")
        wait_until(lambda: [waitaof(client, 5000) for client in clients] == [[1, 2]] * 3, 60, "all have synced")


class BackupTest(unittest.TestCase):
    def restored(self, *directories, exit_code=0):
        target = self.enterContext(Cluster(1, DIRECTIVES)).nodes[0]
        return connect(target), restore(target, *directories, exit_code=exit_code)

    def test_a_backup_holds_no_part_of_a_command_that_runs_key_by_key(self):
        cluster = self.enterContext(WanCluster({"east": 2, "west": 1}, 0, DIRECTIVES))
        client, stopping = connect(cluster.nodes[0]), threading.Event()
        keys = {kind: [f"{kind}:{number}" for number in range(300)] for kind in ("mset", "multi")}

        def write(kind):
            writer = connect(cluster.nodes[0])
            for value in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count()):
                if kind == "mset":
                    writer.mset(dict.fromkeys(keys[kind], value))
                else:
                    transaction = writer.pipeline()
                    for key in keys[kind]:
                        transaction.set(key, value)
                    transaction.execute()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = [pool.submit(write, kind) for kind in keys]
            try:
                wait_until(lambda: client.exists(*keys["mset"], *keys["multi"]) == 600, 60, "both are writing")
                backups = [[row[5] for row in client.execute_command("RING", "BACKUP", name)] for name in "ab"]
            finally:
                stopping.set()
        for writer in writers:
            writer.result()
        for directories in backups:
            target, _ = self.restored(*directories)
            self.assertEqual([len(set(target.mget(names))) for names in keys.values()], [1, 1])

    def test_saves_from_different_times_or_with_a_short_file_are_refused(self):
        nodes = self.enterContext(Cluster(2, DIRECTIVES)).nodes
        copies = itertools.count()

        def save(node):
            connect(node).save()
            return shutil.copytree(max((node.data / "saves").iterdir()), node.folder / f"copy-{next(copies)}")

        connect(nodes[0]).mset({"a": 1, "b": 1})
        first, second = map(save, nodes)
        self.assertEqual(self.restored(first, second)[0].mget("a", "b"), ["1", "1"])
        connect(nodes[0]).mset({"a": 2, "b": 2})
        later = save(nodes[1])
        self.assertIn("from different times", self.restored(first, later, exit_code=1)[1])
        self.assertEqual(self.restored(first, later, "--unchecked")[0].mget("a", "b"), ["2", "2"])
        largest = max((second / "data-rocksdb").iterdir(), key=lambda path: path.stat().st_size)
        largest.write_bytes(largest.read_bytes()[:-1])
        self.assertIn("missing or truncated", self.restored(first, second, exit_code=1)[1])
