"""The disaster runbooks, executed as docs/runbooks.md prints them."""

import shutil
import unittest

import redis
from harness.clients import connect, metric
from harness.cluster import SECRET, Cluster, redis_cli
from harness.placement import Placement
from harness.runbook import Runbook
from harness.wait import wait_until

KEYS = [f"key:{number}" for number in range(48)]


def addresses(nodes):
    return [{"NEW_HOST": "127.0.0.1", "NEW_PORT": node.port} for node in nodes]


class LostNodesTest(unittest.TestCase):
    def form(self, size):
        """Starts a cluster in which every replica has every write, and every partition has had a leader."""
        self.cluster = self.enterContext(Cluster(size, {**SECRET, "ring-partitions": 16, "request-timeout-ms": 3000}))
        self.survivor = self.cluster.nodes[0]
        self.client = connect(self.survivor)
        self.values = dict.fromkeys(KEYS, 1)
        for key in KEYS:
            self.client.incr(key)
        for node in self.cluster.nodes:
            connect(node).execute_command("RING", "REPAIR")

    def lose_disks(self, nodes):
        for node in nodes:
            node.kill()
        for node in nodes:
            shutil.rmtree(node.data)
            node.data.mkdir()
        alive = [node for node in self.cluster.nodes if node.alive()]
        for node in alive:
            self.cluster.wait_for_members(node, len(alive))

    def lose_machines(self, nodes):
        """Returns the names of the lost members."""
        self.lose_disks(nodes)
        self.cluster.nodes = [node for node in self.cluster.nodes if node not in nodes]
        return " ".join(node.name for node in nodes)

    def runbook(self, title, **variables):
        return Runbook(title, HOST="127.0.0.1", PORT=self.survivor.port, **variables)

    def advised_command(self, node, *refused):
        with self.assertRaisesRegex(redis.ResponseError, "^NOMAJORITY") as refusal:
            connect(node).execute_command(*refused)
        return str(refusal.exception).rpartition(" run ")[2].split()

    def wait_for_transfers(self):
        wait_until(lambda: metric(self.cluster.nodes, "members_down") == 0, 60, "every node knows of the removal")
        wait_until(lambda: not any(redis_cli(port, "RING", "TRANSFERS") for port in self.cluster.ports),
                   60, "all partitions have been copied")

    def check_serves(self):
        """Checks plain reads, atomic commands and a change of the cluster at every node."""
        for node in self.cluster.nodes:
            client = connect(node)
            for key in KEYS:
                self.assertEqual(int(client.get(key) or 0), self.values[key], key)
                self.values[key] += 1
                self.assertEqual(client.incr(key), self.values[key], key)
            self.assertTrue(client.acl_setuser(f"user-{node.name}-{self.values[KEYS[0]]}"))

    def check_tolerates_another_loss(self):
        self.cluster.settle()
        self.check_serves()
        last_original, self.survivor = self.cluster.nodes[:2]
        connect(self.survivor).execute_command("RING", "REMOVE", self.lose_machines([last_original]), "NOW")
        self.check_serves()

    def test_a_node_lost(self):
        self.form(3)
        with self.runbook("A node lost", LOST=self.lose_machines(self.cluster.nodes[2:])) as steps:
            self.assertIn("down", steps.run())
            steps.run()
            new = [self.cluster.add_node()]
            steps.start(new)
            steps.run(*addresses(new))
        self.check_tolerates_another_loss()

    def test_a_majority_of_the_disks_replaced(self):
        self.form(3)
        replaced = self.cluster.nodes[1:]
        self.lose_disks(replaced)
        with self.runbook("The disks were replaced") as steps:
            steps.start(replaced)
            self.survivor.wait_for_log("run RING RECOVER", 30)
            replaced[0].wait_for_log("does not count towards quorums yet", 30)
            self.assertIn("replacement-waiting", redis_cli(self.survivor.port, "RING", "REPORT"))
            for refused in (["FLUSHALL"], ["RING", "LEAVE", "node-2"]):
                self.assertEqual(self.advised_command(self.survivor, *refused), ["RING", "RECOVER"])
            steps.run()
            steps.run(*addresses(replaced))
        self.check_tolerates_another_loss()

    def test_a_majority_of_the_machines_gone(self):
        self.form(3)
        with self.runbook("The machines are gone", LOST=self.lose_machines(self.cluster.nodes[1:])) as steps:
            steps.run()
            self.check_serves()
            new = [self.cluster.add_node(), self.cluster.add_node()]
            steps.start(new)
            steps.run(*addresses(new))
        self.check_tolerates_another_loss()

    def test_the_advised_command_recovers_from_a_lost_disk_and_a_lost_machine(self):
        self.form(3)
        _, replaced, gone = self.cluster.nodes
        self.lose_machines([gone])
        self.lose_disks([replaced])
        replaced.start()
        replaced.wait_ready()
        self.cluster.settle()
        connect(replaced).execute_command(*self.advised_command(replaced, "RING", "RECOVER"))
        self.wait_for_transfers()
        self.check_serves()

    def test_partitions_that_lost_all_replicas_become_empty_and_usable(self):
        self.form(5)
        placement = Placement(self.cluster)
        replicas = {key: set(placement.replicas(key)) for key in KEYS}
        lost = next(nodes for nodes in replicas.values() if self.survivor not in nodes)
        self.values.update({key: 0 for key in KEYS if replicas[key] == lost})
        self.lose_machines(lost)
        self.client.execute_command(*self.advised_command(self.survivor, "FLUSHALL"))
        self.wait_for_transfers()
        self.check_serves()
