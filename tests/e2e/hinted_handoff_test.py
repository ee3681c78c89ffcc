"""Tests that hinted handoff delivers a node's missed writes soon after it returns."""

import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.known_collections import KnownCollections
from harness.wait import wait_until

NODES = 5
KEYS = 10_000
KEYS_PER_NODE_MIN = KEYS // 3  # N=3 of five nodes: about 6,000
BATCH = 500
DELIVERED_WITHIN_S = 60


def info(node):
    lines = redis_cli(node.port, "INFO", "replication").splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def hints(node):
    return {name: int(info(node)["hints_" + name])
            for name in ("stored", "delivered", "superseded", "expired", "pending")}


class HintedHandoffTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(NODES, {"storage-engine": "rocksdb", "durability": "async"})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()

    def in_batches(self, node, commands):
        client = redis.Redis(port=node.port, socket_timeout=30)
        replies = []
        for begin in range(0, len(commands), BATCH):
            pipeline = client.pipeline(transaction=False)
            for command in commands[begin:begin + BATCH]:
                pipeline.execute_command(*command)
            replies += pipeline.execute(raise_on_error=False)
        return replies

    def sees(self, node, up):
        return f"members_up:{up}" in redis_cli(node.port, "INFO", "kindred").splitlines()

    def local_values(self, node, keys):
        """Returns the node's local values, with None for keys that it does not replicate."""
        replies = self.in_batches(node, [("DGET", key, "LOCAL") for key in keys])
        return [None if isinstance(reply, redis.ResponseError) else reply[1] for reply in replies]

    def owners_of(self, key):
        rows = redis.Redis(port=self.cluster.ports[0]).execute_command("RING", "PREFLIST", key)
        rows = [dict(zip(row[::2], row[1::2])) for row in rows]
        return {row[b"node"].decode() for row in rows if row[b"role"] == b"primary"}

    def ring_hints(self, node):
        """Returns the node's hint counts by destination."""
        rows = redis.Redis(port=node.port).execute_command("RING", "HINTS")
        rows = [dict(zip(row[::2], row[1::2])) for row in rows]
        self.assertTrue(all(row[b"bytes"] > 0 and row[b"state"] == b"down" for row in rows), rows)
        return {row[b"node"].decode(): row[b"hints"] for row in rows}

    def assert_conserved(self, node):
        count = hints(node)
        self.assertEqual(count["stored"], count["delivered"] + count["superseded"]
                         + count["expired"] + count["pending"], node.name)

    def test_hints_deliver_all_missed_writes(self):
        *others, absent = self.cluster.nodes
        changed = [KnownCollections(absent, prefix=f"changed:{number}:") for number in range(3)]
        for collections in changed:
            collections.wait_for_replicas(self.cluster.nodes, 3)
        absent.kill()
        wait_until(lambda: all(self.sees(node, NODES - 1) for node in others), 30,
                   "all others take it for down")
        for collections, node in zip(changed, others):
            collections.change(node)
        made = [KnownCollections(others[0], prefix=f"made:{number}:") for number in range(3)]
        keys = [f"key:{number}" for number in range(KEYS)]
        share = KEYS // len(others)
        for number, node in enumerate(others):
            client = redis.Redis(port=node.port, socket_timeout=30)
            for key in keys[number * share:(number + 1) * share]:
                client.execute_command("DPUT", key, "", "of " + key)
        kept = sum(hints(node)["pending"] for node in others)
        self.assertGreater(kept, KEYS_PER_NODE_MIN)
        for node in others:
            self.assertEqual(self.ring_hints(node), {absent.name: hints(node)["pending"]})

        for node in others:
            self.assertEqual(node.stop(), 0)
            node.start()
            node.wait_ready()
            wait_until(lambda: all(self.sees(one, NODES - 1) for one in others), 30,
                       "the others see it back")
        self.assertEqual(sum(hints(node)["pending"] for node in others), kept)

        absent.start()
        absent.wait_ready()
        wait_until(lambda: sum(hints(node)["pending"] for node in others) == 0, DELIVERED_WITHIN_S,
                   "all hints are delivered")
        values = self.local_values(absent, keys)
        held = {key: value for key, value in zip(keys, values) if value is not None}
        self.assertGreater(len(held), KEYS_PER_NODE_MIN)
        missing = [key for key, value in held.items() if value != [("of " + key).encode()]]
        self.assertEqual(missing, [])
        # A leader's writes leave no hints. The node catches up by anti-entropy, without a command.
        for collections in changed + made:
            collections.wait_for_replicas(self.cluster.nodes, 3)
            collections.assert_read_through(absent)
        for group in (changed, made):
            self.assertTrue(any(collections.held_by(absent) for collections in group))
        for node in self.cluster.nodes:
            self.assert_conserved(node)

    def test_fallback_nodes_serve_a_key_and_hand_it_back_to_its_replicas(self):
        key = "wanted"
        names = self.owners_of(key)
        owners = [node for node in self.cluster.nodes if node.name in names]
        others = [node for node in self.cluster.nodes if node.name not in names]
        self.assertEqual(len(owners), 3)
        for node in owners:
            node.kill()
        wait_until(lambda: all(self.sees(node, len(others)) for node in others), 30,
                   "the owners are taken for down")
        client = redis.Redis(port=others[0].port)
        client.execute_command("DPUT", key, "", "v")
        self.assertEqual(redis.Redis(port=others[1].port).execute_command("DGET", key)[1], [b"v"])
        meta = client.execute_command("DGET", key, "WITHMETA")
        self.assertEqual(meta[2], b"sloppy")
        self.cluster.start()
        wait_until(lambda: all(hints(node)["pending"] == 0 for node in others), 60, "hints are gone")
        for node in owners:
            self.assertEqual(self.local_values(node, [key]), [[b"v"]])


if __name__ == "__main__":
    unittest.main()
