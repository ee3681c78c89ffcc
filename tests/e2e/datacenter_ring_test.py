"""Adding, removing and losing a data centre, and operating one during a WAN outage."""

import contextlib
import http.client
import json
import subprocess
import tempfile
import unittest

import redis
from harness.cluster import Cluster, ctl_program, redis_cli
from harness.process import free_port
from harness.wait import wait_until
from harness.wan import WanCluster

TIMEOUT_S = 60
SMALL = {"ring-partitions": 16, "workers": 1, "request-timeout-ms": 5000}
KEYS = [f"{prefix}:{number}" for prefix in ("job", "plain") for number in range(20)]


def connect(node):
    return redis.Redis(port=node.port, socket_timeout=TIMEOUT_S, decode_responses=True)


def command(node, text):
    return connect(node).execute_command(*text.split())


def ring(node, *arguments):
    return json.loads(redis_cli(node.port, "--json", "RING", *arguments))


def increment_all(node):
    """Returns the distinct new values of the counters."""
    pipeline = connect(node).pipeline(transaction=False)
    for key in KEYS:
        pipeline.incr(key)
    return set(pipeline.execute())


def wait_for_ring(nodes, replicas):
    def is_settled(node):
        status = ring(node, "STATUS")[0]
        return (len(status["members"]), status["replicas"], status["pending_transfers"]) == (len(nodes), replicas, 0)

    for node in nodes:
        wait_until(lambda: is_settled(node), TIMEOUT_S, f"{node.name} has a settled ring with N={replicas}")


def is_ready(admin_port):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", admin_port, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200


class DatacenterRingTest(unittest.TestCase):
    def start(self, cluster):
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster

    def ctl(self, node, *arguments):
        result = subprocess.run([ctl_program(), "-p", str(node.port), "-t", "30", *arguments],
                                capture_output=True, text=True, timeout=2 * TIMEOUT_S)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout

    def isolate_west(self, cluster):
        cluster.isolate(cluster.site("west"))
        for node in cluster.nodes:
            cluster.wait_for_members(node, len(cluster.nodes) // 2)

    def test_an_unnamed_cluster_gains_a_site_and_then_moves_there(self):
        cluster = self.start(Cluster(3, {**SMALL, "quorum-scope": "local"}))
        first = cluster.nodes[0]
        self.assertEqual(increment_all(first), {1})
        first.stop()
        first.set_option("datacenter", "east")
        cluster.start()
        wait_until(lambda: {one["datacenter"] for one in ring(first, "MEMBERS")} == {"east"}, TIMEOUT_S,
                   "all members have the name")

        west = [cluster.add_node({"datacenter": "west", "auto-join": "no"}) for _ in range(3)]
        for node in west:
            node.start()
        wait_until(lambda: len(ring(first, "REPORT")["waiting"]) == 3, TIMEOUT_S, "the new nodes wait")
        self.assertIn("does not divide", self.ctl(first, "join", "--dry-run"))
        command(first, "RING JOIN DATACENTER west")
        plan = ring(first, "PLAN")[0]
        self.assertEqual([site["replicas_min"] for site in plan["datacenters"]], [3, 3])
        self.assertEqual((plan["warning"], plan["crowded"]), ("", []))
        command(first, "RING COMMIT")
        self.assertEqual(increment_all(first), {2})
        cluster.start()
        wait_for_ring(cluster.nodes, 6)
        self.assertEqual(increment_all(west[0]), {3})

        self.assertIn("N=3", self.ctl(west[0], "leave", "--datacenter", "east", "--yes"))
        wait_for_ring(west, 3)
        self.assertEqual(increment_all(west[1]), {4})
        command(west[0], "RING REPLICAS 1 NOW")
        wait_for_ring(west, 1)
        self.assertEqual(increment_all(west[2]), {5})

    def test_one_command_restores_atomic_commands_after_a_site_is_lost(self):
        cluster = self.start(WanCluster({"east": 3, "west": 3}, 20, SMALL))
        east, west = cluster.site("east"), cluster.site("west")
        self.assertEqual(increment_all(west[0]), {1})
        self.assertRaisesRegex(redis.ResponseError, "'east', 'west'", command, west[0],
                               "KEYSPACE SET job:* LEADER-DATACENTER north")
        command(west[0], "KEYSPACE SET job:* LEADER-DATACENTER west")
        self.assertEqual([one["datacenter"] for one in ring(west[0], "PREFLIST", "job:1")][:3], ["west"] * 3)
        self.assertEqual(increment_all(west[0]), {2})

        self.isolate_west(cluster)
        command(west[0], "SET plain:0 lost")
        command(east[0], "SET local kept")
        self.assertRaisesRegex(redis.ResponseError, "NOREPLICAS", command, east[0], "INCR job:1")
        outage, = [one for one in ring(east[0], "REPORT")["problems"] if one["severity"] != "info"]
        self.assertEqual(outage["title"], "Data centre west is unreachable.")
        self.assertIn("`kindred-ctl remove --datacenter west --force`", outage["remedy"])
        self.assertRaisesRegex(redis.ResponseError, "one that remains", command, east[0],
                               "RING REMOVE DATACENTER east FORCE")
        command(east[0], "RING REMOVE DATACENTER west FORCE")
        self.assertEqual(increment_all(east[0]), {3})
        wait_for_ring(east, 3)

        cluster.heal()
        for node in west:
            node.wait_for_exit(TIMEOUT_S)
        east[0].kill()
        cluster.wait_for_members(east[1], 2)
        self.assertEqual(increment_all(east[1]), {4})
        self.assertEqual(command(east[1], "GET local"), "kept")

    def test_local_requests_survive_a_failed_node_during_the_removal(self):
        cluster = self.start(WanCluster({"east": 3, "west": 3}, 20, SMALL))
        east = cluster.site("east")
        self.assertEqual(increment_all(east[0]), {1})
        for node in [*cluster.site("west"), east[2]]:
            node.kill()
        cluster.wait_for_members(east[0], 2)
        self.assertRaisesRegex(redis.ResponseError, "NOMAJORITY", command, east[0], "RING REMOVE DATACENTER west FORCE")
        east[2].start()
        cluster.wait_for_members(east[0], 3)
        east[2].pause()  # It fails too late for the command to notice.
        command(east[0], "RING REMOVE DATACENTER west FORCE")
        east[2].kill()
        cluster.wait_for_members(east[0], 2)
        command(east[0], "SET local kept")
        command(east[0], "HSET cart item 1")
        self.assertEqual(command(east[1], "GET local"), "kept")
        # The third replica may be the only survivor that has a committed write.
        self.assertRaisesRegex(redis.ResponseError, "NOREPLICAS", command, east[0], "INCR job:1")
        east[2].start()
        east[2].wait_ready()
        wait_for_ring(east, 3)
        self.assertEqual(increment_all(east[0]), {2})

    def test_one_of_two_hosts_restarts_backs_up_and_takes_over_during_an_outage(self):
        backups = self.enterContext(tempfile.TemporaryDirectory())
        cluster = self.start(WanCluster({"east": 1, "west": 1}, 20, {**SMALL, "backup-dir": backups}))
        east, west = cluster.nodes
        command(east, "KEYSPACE SET job:* LEADER-DATACENTER east")
        self.assertEqual(increment_all(east), {1})
        cluster.isolate([west])
        with self.assertRaises(redis.ResponseError):
            command(east, "INCR job:undecided")
        east.kill()
        admin_port = free_port()
        east.set_option("admin-port", admin_port)
        east.start()
        east.wait_ready()
        wait_until(lambda: is_ready(admin_port), TIMEOUT_S, "the isolated node is ready")
        command(east, "SET local kept")

        self.assertRaisesRegex(redis.ResponseError, "RING BACKUP PARTIAL", command, east, "RING BACKUP refused")
        wait_until(lambda: not ring(east, "REPORT")["backup"]["running"], TIMEOUT_S, "the backup is undone")
        self.assertIn("partial", str(command(east, "RING BACKUP outage PARTIAL")))
        self.assertIn("it is partial", str(self.ctl(east, "verify", f"{backups}/outage")))
        target = self.start(Cluster(1, SMALL)).nodes[0]
        self.ctl(target, "restore", f"{backups}/outage")
        self.assertEqual(increment_all(target), {2})
        self.assertEqual(command(target, "GET local"), "kept")

        command(east, "RING REMOVE DATACENTER west FORCE")
        self.assertEqual(increment_all(east), {2})
        wait_for_ring([east], 1)

        cluster.heal()
        west.wait_for_exit(TIMEOUT_S)
        west.start()
        wait_until(lambda: ring(east, "REPORT")["waiting"], TIMEOUT_S, "the removed node waits")
        self.ctl(east, "join", "--datacenter", "west", "--yes")
        wait_for_ring([east, west], 2)
        self.assertEqual(increment_all(west), {3})
