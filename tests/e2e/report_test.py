"""Tests RING REPORT, RING HISTORY, RING EVENTS and RING SLOWLOG."""

import json
import unittest

import redis
from harness.clients import connect, metric
from harness.cluster import SECRET, Cluster, redis_cli
from harness.wait import wait_until

SETTINGS = {"ring-partitions": 16, "workers": 2, "request-timeout-ms": 10000}


def ring(node, *arguments, user=None):
    login = ["--user", user, "--pass", "secret", "--no-auth-warning"] if user else []
    return json.loads(redis_cli(node.port, *login, "--json", "RING", *map(str, arguments)))


def codes(report):
    return [problem["code"] for problem in report["problems"]]


def consequences(report):
    return [problem["code"] for problem in report["problems"][0]["consequences"]]


def column(report, field):
    return [node[field] for node in report["nodes"]]


def await_report(node, condition):
    report = {}

    def is_met():
        report.update(ring(node, "REPORT", "PARTITIONS"))
        return condition(report)
    try:
        wait_until(is_met, 60, "the expected report")
    except TimeoutError as error:
        raise AssertionError(f"The last report was {report}") from error
    return report


def await_problems(node, *expected):
    return await_report(node, lambda report: codes(report) == list(expected))


def fill(node, keys, size=10):
    pipeline = connect(node).pipeline(transaction=False)
    for number in range(keys):
        pipeline.set(f"key:{number}", "x" * size)
    pipeline.execute()


class ReportTest(unittest.TestCase):
    def start(self, size=3, directives=None):
        self.cluster = Cluster(size, {**SETTINGS, **(directives or {})})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        await_problems(self.cluster.nodes[0])
        return list(self.cluster.nodes)

    def test_a_failure_is_reported_until_its_hints_have_drained(self):
        first, second, third = self.start()
        third.kill()
        report = await_problems(first, "node-down")
        self.assertEqual(report["summary"], f"Node {third.name} is down, but all keys can be read and written.")
        self.assertEqual(column(report, "state"), ["up", "up", "down"])
        self.assertEqual(column(report, "can_stop"), [0, 0, 1])
        self.assertIsNone(report["nodes"][2]["keys"])
        self.cluster.wait_for_members(second, 2)
        connect(second).execute_command("DPUT", "key:0", "", "x")
        fill(second, 50)
        report = await_report(first, lambda report: report["nodes"][2]["hints_waiting"] == 1)
        self.assertEqual(metric([first, second], "hints_pending"), 1)  # Writes through a leader leave none.
        self.assertEqual({hints["target"] for hints in report["hints"]}, {third.name})

        second.pause()
        self.assertEqual(sorted(ring(first, "HISTORY")["missing"]), [second.name, third.name])
        report = await_report(first, lambda report: codes(report)[0] == "node-down"
                              and consequences(report)[:2] == ["partitions-unavailable", "no-majority"])
        self.assertEqual((report["severity"], report["partitions_unavailable"]), ("critical", 16))
        second.resume()
        third.start()
        await_report(first, lambda report: report["severity"] == "ok" and report["keys"] == 50
                     and column(report, "keys") == [50] * 3 and all(column(report, "can_stop")))

    def test_a_join_is_followed_from_waiting_to_its_end(self):
        first, second, _ = self.start()
        fill(first, 400, size=3000)
        new = self.cluster.add_node({"auto-join": "no", "background-rate": "64kb"})
        new.start()
        waiting, = await_problems(second, "nodes-waiting")["waiting"]
        self.assertEqual(await_problems(new, "not-member")["nodes"], [])
        self.assertEqual(ring(new, "HISTORY")["points"], [])
        ring(second, "JOIN", waiting["peer_address"])
        await_problems(second, "changes-staged")
        epoch = ring(second, "COMMIT")
        report = ring(second, "REPORT")
        self.assertGreaterEqual(report["epoch"], epoch)
        self.assertEqual(report["transfers"]["active"], 1)
        report = await_report(second, lambda report: report["transfers"]["eta_s"])
        receiver, = report["transfers"]["nodes"]
        self.assertEqual((receiver["node"], receiver["replicas_total"]), (new.name, 12))
        self.assertTrue(0 < receiver["percent"] < 100, receiver)
        self.assertEqual(report["nodes"][3]["state"], "joining")
        connect(new).config_set("background-rate", "64mb")
        self.assertEqual(column(await_problems(second), "partitions"), [12] * 4)
        self.assertLess(second.log().count("Epoch "), 12, second.log())

    def test_the_history_counts_each_client_request_once(self):
        nodes = self.start()
        for node in nodes:
            fill(node, 100)
            client = connect(node)
            client.pipeline().incr("a").incr("b").execute()
            client.eval("redis.call('incr', KEYS[1]) return redis.call('get', KEYS[1])", 1, "a")
            self.assertRaises(redis.ResponseError, client.incr, "key:1")
            self.assertRaises(redis.ResponseError, client.execute_command, "RING", "REPORT", "NONSENSE")
            client.config_resetstat()
        report = await_report(nodes[0], lambda report: any(each["leader"] for each in report["partitions"]))
        wait_until(lambda: ring(nodes[1], "HISTORY", "SINCE", report["time_ms"] - 4999)["points"], 60, "the step ends")

        def total(field):
            return sum(point[field] for point in ring(nodes[1], "HISTORY")["points"])
        wait_until(lambda: total("requests") >= 309, 60, "all requests are recorded")
        self.assertEqual((total("requests"), total("errors")), (309, 3))
        busiest = max(ring(nodes[2], "HISTORY")["points"], key=lambda point: point["requests"])
        self.assertTrue(0 < busiest["p50_us"] <= busiest["p99_us"] <= busiest["p999_us"], busiest)

    def test_reads_from_memory_have_a_latency(self):
        node, = self.start(1, {"workers": 1, "storage-engine": "memory"})
        client = connect(node)

        def has_traffic(report):
            for _ in range(100):
                client.get("key")
            return report["requests_per_s"]
        self.assertGreater(await_report(node, has_traffic)["p50_us"], 0)

    def test_the_slow_log_covers_all_nodes_and_respects_permissions(self):
        first, second = self.start(2, {**SECRET, "slowlog-log-slower-than": 0})
        redis_cli(first.port, *"ACL SETUSER app on >secret ~app:* %W~drop:* +ring +slowlog".split())
        redis_cli(first.port, *"ACL SETUSER blind on >secret ~* +ring".split())
        connect(first).set("app:1", "one")
        client = connect(second)
        client.set("app:2", "two")
        client.set("drop:1", "hidden")
        client.mget("app:1", "hidden")
        client.keys("hidden*")
        client.eval("return redis.call('get', 'hidden')", 1, "app:1")
        seen = sorted((entry["node"], entry["args"]) for entry in ring(first, "SLOWLOG", user="app")["entries"])
        self.assertEqual(seen, [(first.name, ["SET", "app:1", "one"]), (second.name, ["SET", "app:2", "two"])])
        self.assertIn(["KEYS", "hidden*"], [entry["args"] for entry in ring(first, "SLOWLOG")["entries"]])
        self.assertEqual(len(ring(first, "SLOWLOG", "COUNT", 2)["entries"]), 2)
        with self.assertRaises(redis.exceptions.NoPermissionError):
            connect(first, username="blind", password="secret").execute_command("RING", "SLOWLOG")

    def test_the_slow_log_includes_commands_that_compute_without_waiting(self):
        node, = self.start(1, {"slowlog-log-slower-than": 1000})
        client = connect(node)
        client.rpush("numbers", *range(50_000))
        client.sort("numbers", alpha=True)
        self.assertIn("SORT", [entry["args"][0] for entry in ring(node, "SLOWLOG")["entries"]])

    def test_events_of_all_nodes_are_merged_and_bounded(self):
        first, second, third = self.start()
        connect(second).config_set("loglevel", "nothing")
        for command in ("DRAIN", "UNDRAIN", "BACKUP nightly"):
            connect(second).execute_command("RING", *command.split())
        third.stop()
        for node in (first, second):
            self.cluster.wait_for_members(node, 2)
        events = ring(first, "EVENTS")
        self.assertEqual(events["missing"], ["node-3"])
        history = "\n".join(f"{' '.join(one['nodes'])}: {one['message']}" for one in reversed(events["entries"]))
        self.assertRegex(history, "(?s)node-2: User default requested CONFIG SET loglevel nothing.*node-2: Draining"
                                  ".*nightly.* is complete.*node-1 node-2: Member node-3 at [0-9.:]+ is down")
        self.assertNotIn("memory budget", history)
        redis_cli(first.port, stdin="".join(f"CONFIG SET timeout {1000 + min(n, 1000)}\n" for n in range(1100)))
        kept = [one["message"].split()[-1] for one in ring(first, "LOG", "COUNT", 5000)["entries"]]
        self.assertEqual((len(kept), kept[:3]), (1000, ["2000", "2000", "1999"]))
        self.assertEqual(len(ring(second, "EVENTS", "COUNT", 3)["entries"]), 3)

    def test_different_settings_are_reported(self):
        first, _, third = self.start()
        connect(third).config_set("pipeline-order", "partition")
        problem, = await_problems(first, "settings-differ")["problems"]
        self.assertIn(f"Node {third.name} has `pipeline-order partition`.", problem["remedy"])
        connect(third).config_set("durability", "none")
        await_report(first, lambda report: f"Node {third.name} has `durability none`." in str(report["problems"]))

    def test_all_nodes_use_the_quorums_of_the_cluster(self):
        first, _, third = nodes = self.start(3, {"write-quorum": 3})
        third.stop()
        third.set_option("write-quorum", 1)
        third.start()
        third.wait_ready()
        await_problems(first)
        self.assertIn("Using write-quorum 3 instead of 1", third.log())
        connect(third).config_set("read-quorum", 1)
        for node in nodes:
            await_report(node, lambda report: (report["read_quorum"], report["write_quorum"]) == (1, 3))
        first.kill()
        self.assertRaisesRegex(redis.ResponseError, "NOQUORUM|NOREPLICAS", connect(third).set, "key", "value")

    def test_no_single_node_chooses_the_quorums_of_a_new_cluster(self):
        cluster = Cluster(3, SETTINGS)
        self.addCleanup(cluster.destroy)
        for node, directives in zip(cluster.nodes, ({"write-quorum": 1}, {"read-quorum": 1}, {"write-quorum": 3})):
            for setting in directives.items():
                node.set_option(*setting)
            node.start()
        wait_until(lambda: any("the nodes disagree on write-quorum" in node.log() for node in cluster.nodes), 60,
                   "the founder refuses")
        odd, other, _ = cluster.nodes
        odd.stop()
        odd.set_option("write-quorum", 3)
        odd.set_option("sloppy-quorum", "yes")
        cluster.nodes[2].stop()
        cluster.nodes[2].set_option("durable-quorum", 1)
        for node in odd, cluster.nodes[2]:
            node.start()
        other.wait_ready()
        self.assertEqual(connect(other).config_get("*-quorum"), {"read-quorum": "majority", "write-quorum": "3",
                                                                 "durable-quorum": "0", "sloppy-quorum": "versioned"})

    def test_a_failed_backup_is_reported_until_one_succeeds(self):
        first, second = self.start(2, {"storage-engine": "rocksdb"})
        self.assertIsNone(ring(first, "REPORT")["backup"]["age_s"])
        ring(second, "BACKUP", "taken")
        await_report(second, lambda report: report["backup"]["age_s"] is not None and not report["backup"]["running"])
        self.assertRaises(redis.ResponseError, connect(second).execute_command, "RING", "BACKUP", "taken")
        await_report(first, lambda report: codes(report) == ["backup-failed"] and not report["backup"]["running"])
        ring(first, "BACKUP")
        self.assertLess(await_problems(first)["backup"]["age_s"], 120)
