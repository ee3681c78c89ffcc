"""Tests that KEYSPACE SET ... TOGETHER and the cluster itself colocate keys without hash tags."""

import concurrent.futures
import itertools
import json
import os
import subprocess
import threading
import unittest

import redis
from harness.cluster import Cluster, ctl_program, redis_cli
from harness.following import Source, differences, fill, raw_client, run_all
from harness.restoring import restore
from harness.wait import wait_until
from harness.wan import WanCluster


def report(port):
    return json.loads(redis_cli(port, "--json", "RING", "REPORT"))


class ColocationTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(4, {"workers": 2, "request-timeout-ms": 5000}))
        self.clients = [redis.Redis(port=port, decode_responses=True) for port in self.cluster.ports]
        self.client = self.clients[0]

    @staticmethod
    def partitions(client, *keys):
        return {client.execute_command("DEXPLAIN", key)[5] for key in keys}

    @staticmethod
    def watched_write(client, one, other):
        with client.pipeline() as queue:
            queue.watch(one)
            queue.multi()
            return queue.incr(one).incr(other).execute()

    def test_keys_migrate_with_their_versions_in_both_directions(self):
        client = self.client
        client.rpush("bull:mail:wait", *range(1000))
        client.hset("bull:mail:1", "to", "ada")
        client.expire("bull:mail:1", 1000)
        context = client.execute_command("DPUT", "bull:mail:cart", "", "apples")
        client.execute_command("DPUT", "bull:mail:cart", "", "pears")
        client.mset({"bull:sms:id": 7, "bull:sms:gone": 1, "other": 1})
        self.assertEqual(len(self.partitions(client, "bull:mail:a", "bull:mail:b")), 2)
        self.assertEqual(client.execute_command("KEYSPACE", "SET", "bull:*", "TOGETHER", 2), "OK")
        self.assertEqual(client.execute_command("KEYSPACE", "GET", "bull:*")[-2:], ["together", 2])
        client = self.clients[3]
        self.assertEqual(len(self.partitions(client, "bull:mail:wait", "bull:mail:1", "bull:mail", "bull:sms:id")), 2)
        self.assertEqual(self.watched_write(client, "bull:mail:a", "bull:mail:b"), [1, 1])
        client.execute_command("DPUT", "bull:mail:cart", context, "plums")
        self.assertEqual((client.lpop("bull:mail:wait"), client.delete("bull:sms:gone")), ("0", 1))
        for words in (["SET", "bull:*", "TOGETHER", 0], ["DEL", "bull:*"]):
            self.clients[1].execute_command("KEYSPACE", *words)
            self.assertEqual(client.lrange("bull:mail:wait", 0, -1), [str(number) for number in range(1, 1000)])
            self.assertGreater(client.ttl("bull:mail:1"), 900)
            self.assertCountEqual(client.execute_command("DGET", "bull:mail:cart")[1], ["pears", "plums"])
            self.assertEqual(client.mget("bull:sms:id", "bull:sms:gone", "other"), ["7", None, "1"])
            self.assertEqual((len(client.keys()), client.dbsize()), (7, 7))

    def test_a_database_is_colocated(self):
        client = redis.Redis(port=self.cluster.ports[1], db=1)
        client.set("a", 1)
        client.execute_command("KEYSPACE", "SET", "*", "TOGETHER", 0)
        self.assertEqual(self.watched_write(client, "a", "b"), [2, 1])
        self.assertEqual(len(self.partitions(self.client, "a", "b")), 2)

    def test_scripts_lose_no_write_while_their_computed_keys_migrate(self):
        script = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[1] .. ':computed')"
        self.client.mset({f"k:{number}": 1 for number in range(1000)})
        done = threading.Event()

        def count(client, key):
            calls = 0
            while not done.is_set():
                calls += 1
                self.assertEqual(client.eval(script, 1, key), calls)
            self.assertEqual(client.mget(key, key + ":computed"), [str(calls)] * 2)

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            counting = [pool.submit(count, client, key)
                        for client, key in zip(self.clients, ("k:a", "k:b", "k:{c}", "{d}"))]
            try:
                self.client.execute_command("KEYSPACE", "SET", "k:*", "TOGETHER", 0)
            finally:
                done.set()
        for one in counting:
            one.result()

    def test_a_script_may_compute_new_names_while_keys_migrate(self):
        script = ("for i = 1, 100 do redis.call('SET', 'k:job:' .. redis.call('INCR', KEYS[1]), 1) end "
                  "return redis.call('GET', KEYS[1])")
        self.client.mset({f"k:{number}": 1 for number in range(5000)})
        keyspaces = lambda: self.client.execute_command("KEYSPACE", "LIST")
        before = keyspaces()
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            change = pool.submit(self.client.execute_command, "KEYSPACE", "SET", "k:*", "TOGETHER", 0)
            wait_until(lambda: keyspaces() != before, 30, "keys are being moved")
            ids = pool.map(lambda client: int(client.eval(script, 1, "k:id")), self.clients[:3])
            self.assertCountEqual(ids, [100, 200, 300])
            change.result()
        self.assertEqual(len(self.client.keys("k:job:*")), 300)

    def test_whole_store_commands_are_exact_while_keys_migrate(self):
        names = {f"k:{number}" for number in range(1000)} | {"other"}
        self.client.mset(dict.fromkeys(names, 1))
        client = self.clients[1]
        cursor, early = client.scan(0, count=500)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for words in (["SET", "k:*", "TOGETHER", 0], ["DEL", "k:*"]):
                before = client.execute_command("KEYSPACE", "LIST")
                change = pool.submit(self.client.execute_command, "KEYSPACE", *words)
                wait_until(lambda: client.execute_command("KEYSPACE", "LIST") != before, 30, "keys are being moved")
                while True:
                    gone = max(name for name in names if name != "other")
                    names.remove(gone)
                    self.assertEqual(client.delete(gone), 1)
                    self.assertEqual(client.dbsize(), len(names))
                    self.assertCountEqual(client.keys(), names)
                    self.assertEqual(set(client.scan_iter(count=100)), names)
                    if change.done():
                        break
                change.result()
                while cursor != 0:  # This scan began before the first migration.
                    cursor, page = client.scan(cursor, count=500)
                    early += page
        self.assertLessEqual(names, set(early))

    def test_counters_work_while_another_node_finishes_an_interrupted_migration(self):
        names = [f"k:{number}" for number in range(5000)]
        self.client.mset({name: name for name in names})
        answers, unknown, done = [], [], threading.Event()

        def count(client):
            for name in itertools.takewhile(lambda _: not done.is_set(), itertools.cycle(["k:a", "k:b", "k:c"])):
                try:
                    answers.append((name, client.incr(name)))
                except redis.ResponseError as error:
                    unknown.extend([name] if "NOQUORUM" in str(error) else [])

        def is_moving():
            problems = report(self.cluster.ports[1])["problems"]
            return "keys-migrating" in [problem["code"] for problem in problems]

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            counting = [pool.submit(count, client) for client in self.clients[1:]]
            try:
                pool.submit(self.client.execute_command, "KEYSPACE", "SET", "k:*", "TOGETHER", 0)
                wait_until(lambda: self.clients[1].execute_command("KEYSPACE", "LIST"), 30, "keys are being moved")
                wait_until(is_moving, 30, "the report shows the migration")
                self.cluster.nodes[0].kill()
                wait_until(lambda: not is_moving(), 120, "all are moved")
            finally:
                done.set()
        for one in counting:
            one.result()
        self.cluster.start()
        wait_until(lambda: len({client.info("kindred")["ring_epoch"] for client in self.clients}) == 1, 20,
                   "all know that it is done")
        self.assertEqual(self.client.mget(names), names)
        self.assertEqual(len(answers), len(set(answers)))
        for name in ("k:a", "k:b", "k:c"):
            reported = sum(key == name for key, _ in answers)
            self.assertIn(int(self.client.get(name)) - reported, range(unknown.count(name) + 1))


class BackupsDuringMigrationTest(unittest.TestCase):
    DIRECTIVES = {"storage-engine": "rocksdb", "ring-partitions": 16, "request-timeout-ms": 20000}
    CHANGES = ("KEYSPACE SET key:* TOGETHER 0", "KEYSPACE DEL key:*")

    def setUp(self):
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.target = self.enterContext(Cluster(1, {"storage-engine": "memory"})).nodes[0]

    def assert_restores(self, source, *directories):
        raw_client(self.target.port).flushall()
        printed = restore(self.target, *directories)
        self.assertEqual(list(differences(source.port, self.target.port, [0])), [])
        self.assertIn(f"done: {raw_client(source.port).dbsize()} keys", printed)

    @staticmethod
    def back_up(node, name):
        return [row[5].decode() for row in raw_client(node.port).execute_command("RING", "BACKUP", name)]

    @staticmethod
    def save(node):
        raw_client(node.port).execute_command("SAVE")
        return max((node.data / "saves").iterdir())

    def test_keys_are_restored_whether_or_not_they_had_moved(self):
        """The distance between the nodes makes the migration slow, however fast the machine is."""
        sites = dict.fromkeys(("east", "west", "north"), 1)
        cluster = self.enterContext(WanCluster(sites, 0, {**self.DIRECTIVES, "quorum-scope": "global"}))
        node, rounds, padding = cluster.nodes[0], itertools.count(), itertools.count()
        client = raw_client(node.port)
        fill(node.port, 100)
        client.hset("key:large", mapping={field: "old" for field in range(1000)})

        def is_backed_up_halfway(change):
            number = next(rounds)
            gone, renewed, created = (f"key:{name}:{number}" for name in ("gone", "renewed", "created"))
            client.mset({f"key:padding:{next(padding)}": 1 for _ in range(1000)} | {gone: 1, renewed: 1, "other": 1})
            client.delete(renewed)
            keyspaces, ended = client.execute_command("KEYSPACE", "LIST"), node.log().count("Key migration finished")
            cluster.shape(80)
            migration = self.pool.submit(raw_client(node.port).execute_command, *change.split())
            wait_until(lambda: client.execute_command("KEYSPACE", "LIST") != keyspaces, 60, "keys are being moved")
            replies = run_all(client, [f"DEL {gone} other", f"SADD {renewed} a", f"SET {created} 1", "INCR key:1",
                                       f"HDEL key:large {number}", "LPOP key:3", f"SET key:10 {number}"], atomically=True)
            self.assertEqual(replies[-1][:2], [2, 1])
            backups = self.back_up(cluster.nodes[1], number), [self.save(each) for each in cluster.nodes]
            was_halfway = node.log().count("Key migration finished") == ended
            cluster.shape(0)
            migration.result()
            for directories in backups:
                self.assert_restores(node, *directories)
            return was_halfway

        wait_until(lambda: all([is_backed_up_halfway(change) for change in self.CHANGES]), 600,
                   "backups are taken halfway through a migration in each direction")

    def test_a_backup_starts_again_when_a_migration_enters_its_next_phase(self):
        first, second = self.enterContext(Cluster(2, self.DIRECTIVES)).nodes
        fill(first.port, 50)
        names = itertools.count()

        def has_started_again():
            for change in self.CHANGES:
                migration = self.pool.submit(raw_client(first.port).execute_command, *change.split())
                backups = self.back_up(second, next(names)), [self.save(first), self.save(second)]
                migration.result()
                for directories in backups:
                    self.assert_restores(first, *directories)
            return "starts again" in second.log()
        wait_until(has_started_again, 120, "a backup meets a change of phase")

    def test_a_save_starts_again_when_a_migration_ends(self):
        """The checkpoint thread waits at a pipe in place of a file, while the save is queued and the keys move."""
        node = self.enterContext(Cluster(1, self.DIRECTIVES)).nodes[0]
        client, pipe = raw_client(node.port), node.data / "last-backup.new"
        fill(node.port, 50)
        os.mkfifo(pipe)
        backup = self.pool.submit(self.back_up, node, "blocker")
        node.wait_for_log("blocker' is complete", 60)
        client.execute_command("BGSAVE")
        client.execute_command(*self.CHANGES[0].split())
        pipe.read_bytes()
        backup.result()
        wait_until(lambda: client.info()["rdb_saves"] == 1, 60, "the save is complete")
        self.assert_restores(node, *(node.data / "saves").iterdir())
        self.assertIn("starts again, because a key migration has ended", node.log())

    def test_a_transfer_reads_each_key_once_if_a_migration_restarts_its_scan(self):
        """Exports read as copies do, but only a copy can be held up in the middle of its scan."""
        node = self.enterContext(Cluster(1, self.DIRECTIVES)).nodes[0]
        client = raw_client(node.port)
        client.mset({f"{'other' if number % 10 else 'key'}:{number}": 1 for number in range(4000)})
        target = Source(node.folder.parent)
        self.addCleanup(target.kill)
        target.run("CLIENT PAUSE 600000 WRITE")
        command = [ctl_program(), "copy", f"127.0.0.1:{node.port}", f"127.0.0.1:{target.port}"]
        copy = self.pool.submit(subprocess.run, command, text=True, capture_output=True, timeout=120)
        wait_until(lambda: copy.done() or target.client.info()["blocked_clients"], 60, "the copy has begun to write")
        client.execute_command(*self.CHANGES[0].split())
        target.run("CLIENT UNPAUSE")
        self.assertEqual(copy.result().returncode, 0, copy.result().stderr)
        self.assertIn("done: 4000 keys", copy.result().stderr)
        self.assertEqual(target.client.dbsize(), 4000)

    def test_saves_between_which_keys_have_changed_nodes_are_refused(self):
        directives = {**self.DIRECTIVES, "replicas": 1, "read-quorum": 1, "write-quorum": 1}
        cluster = self.enterContext(Cluster(2, directives))
        cluster.settle()
        first, second = cluster.nodes
        fill(first.port, 50)
        early = self.save(first)
        raw_client(first.port).execute_command(*self.CHANGES[0].split())
        late = self.save(second)
        self.assertIn("moved to other nodes", restore(self.target, early, late, exit_code=1))
        self.assert_restores(first, self.save(first), late)

    def test_saves_are_refused_if_only_a_minority_of_replicas_is_on_each_side_of_a_migration(self):
        cluster = self.enterContext(Cluster(4, self.DIRECTIVES))
        cluster.settle()
        early = [self.save(node) for node in cluster.nodes[:2]]
        raw_client(cluster.ports[0]).execute_command(*self.CHANGES[0].split())
        wait_until(lambda: len({raw_client(port).info()["ring_epoch"] for port in cluster.ports}) == 1, 60,
                   "all nodes know that the migration has ended")
        late = [self.save(node) for node in cluster.nodes[2:]]
        self.assertIn("moved to other nodes", restore(self.target, *early, *late, exit_code=1))


class AutomaticColocationTest(unittest.TestCase):
    # Like BullMQ's scripts, this one computes the key of a new job.
    ADD = """local id = redis.call('INCR', KEYS[1])
             redis.call('HSET', 'bull:mail:' .. id, 'state', 'waiting')
             redis.call('LPUSH', KEYS[2], id) redis.call('ZADD', KEYS[3], id, id) return id"""
    QUEUE = ("bull:mail:id", "bull:mail:wait", "bull:mail:marker")

    def test_queues_are_colocated_when_a_node_joins_and_spread_when_they_grow(self):
        cluster = self.enterContext(Cluster(3, {"ring-partitions": 32, "log-groups": 1, "request-timeout-ms": 5000}))
        clients = [redis.Redis(port=port, decode_responses=True) for port in cluster.ports]
        client = clients[0]
        client.execute_command("KEYSPACE", "SET", "bull:*", "EVICT", "off")
        keyspaces = client.execute_command("KEYSPACE", "LIST")
        jobs, sent, done = [], [], threading.Event()

        def add_jobs(one):
            while not done.is_set():
                jobs.append(one.eval(self.ADD, 3, *self.QUEUE))

        def send(one):  # These keys have no common prefix.
            while not done.is_set():
                transaction = one.pipeline().incr("sent").lpush("outbox", "v")
                sent.append(transaction.mset({"queues": 1, "stat:day": 1, "stat:week": 1}).execute()[0])

        def await_states(expected):
            def states():
                return {rule["pattern"]: rule["state"] for rule in report(cluster.ports[0])["colocations"]}
            try:
                wait_until(lambda: any(load.done() for load in loads) or expected.items() <= states().items(), 60,
                           f"the report shows {expected}")
            except TimeoutError as error:
                logs = "".join(node.log()[-1500:] for node in cluster.nodes)
                raise AssertionError(f"The report shows {states()} after {len(jobs)} jobs.\n{logs}") from error
            for load in filter(concurrent.futures.Future.done, loads):
                load.result()

        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            loads = [pool.submit(load, one) for load in (add_jobs, send) for one in clients * 2]
            try:
                for _ in range(2):
                    cluster.add_node().start()
                cluster.settle()
                await_states(dict.fromkeys(("bull:*", "sent", "outbox", "stat:*"), "colocated"))
                for keys in ((*self.QUEUE, "bull:mail:1"), ("sent", "outbox", "queues")):
                    self.assertEqual(len(ColocationTest.partitions(client, *keys)), 1)
                self.assertEqual(client.execute_command("KEYSPACE", "LIST"), keyspaces)
            finally:
                done.set()
        for load in loads:
            load.result()
        loads.clear()
        client.set("bull:large", "v" * 9_000_000)
        client.config_set("auto-colocation-limit", len(jobs) * 1024)
        await_states({"bull:*": "ended", "bull:large": "colocated", "sent": "colocated"})
        self.assertGreater(len(ColocationTest.partitions(client, *(f"bull:mail:{job}" for job in jobs[:9]))), 1)
        client.config_set("auto-colocation", "no")
        await_states({"sent": "ended"})

        self.assertCountEqual(jobs, range(1, len(jobs) + 1))
        self.assertCountEqual(map(int, client.lrange("bull:mail:wait", 0, -1)), jobs)
        self.assertCountEqual(sent, range(1, client.llen("outbox") + 1))
        self.assertEqual(client.dbsize(), len(jobs) + 9)
        for line in ("Colocating the keys bull:* of database 0", "Ending the automatic colocation of the keys bull:*"):
            self.assertIn(line, cluster.nodes[0].log())
