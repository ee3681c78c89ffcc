"""Both sides of a network partition of five nodes change the same hashes and sets concurrently.

To run it for a minute: KINDRED_PARTITION_S=60 tests/e2e/run.py network_partition_test
"""

import collections
import concurrent.futures
import itertools
import os
import random
import time
import unittest

import redis
from harness.cluster import redis_cli
from harness.network_partitions import PartitionableCluster
from harness.wait import wait_until

PARTITION_S = float(os.environ.get("KINDRED_PARTITION_S", 8))
HEALED_WITHIN_S = 30
SIZES = {f"{kind}:{number}": 3000 if number < 3 else 20 for number in range(20) for kind in ("hash", "set")}
# Each pair gives the two sides' operations on an existing element. Each round uses one element.
OPERATION_PAIRS = [("remove", "add"), ("add", "remove"), ("remove", None), (None, "remove"), ("add", "add"),
                   ("remove", "remove"), (None, None)]


def client_of(node):
    return redis.Redis(port=node.port, decode_responses=True, socket_timeout=30)


def is_hash(key):
    return key.startswith("hash")


def old_names(key):
    return [f"old:{number}" for number in range(SIZES[key])]


class Half:
    """A client of one half's nodes. `did[key][name]` is "added", "removed", or after an error "maybe added" or
    "maybe removed"."""

    def __init__(self, number, nodes):
        self.name = f"half-{number}"
        self.nodes = nodes
        self.did = {key: {} for key in SIZES}
        self.outcomes = collections.Counter()
        self._number = number
        self._random = random.Random(number)
        self._clients = [client_of(node) for node in nodes]

    def work(self, until):
        for round_ in itertools.count():
            for key, size in SIZES.items():
                if round_ >= len(OPERATION_PAIRS) and time.monotonic() > until:
                    return
                self.add(key, f"{self.name}:{round_}")
                before = f"{self.name}:{round_ - 1}"
                if round_ % 4 != 1 and self.did[key].get(before) == "added":
                    self.remove(key, before)
                if round_ < size and (operation := OPERATION_PAIRS[round_ % len(OPERATION_PAIRS)][self._number]):
                    getattr(self, operation)(key, f"old:{round_}")

    def add(self, key, name):
        self._change("added", *(("HSET", key, name, self.name) if is_hash(key) else ("SADD", key, name)))

    def remove(self, key, name):
        self._change("removed", "HDEL" if is_hash(key) else "SREM", key, name)

    def _change(self, outcome, command, key, name, *value):
        try:
            count = self._random.choice(self._clients).execute_command(command, key, name, *value)
            if outcome == "removed" and count == 0:
                self.outcomes["not seen"] += 1
                return
        except redis.ResponseError as error:
            if not str(error).startswith(("NOQUORUM", "NOREPLICAS")):
                raise
            outcome = "maybe " + outcome
        self.did[key][name] = outcome
        self.outcomes[outcome] += 1


def may_hold(halves, key, name):
    """Returns the writers whose value the element may finally hold. None means that it may be
    absent.
    """
    def who(outcome):
        return {half.name for half in halves if half.did[key].get(name) == outcome}

    if who("added"):  # A concurrent add wins over the other side's removal.
        return who("added") | who("maybe added")
    if who("removed"):
        return {None} | who("maybe added")
    if who("maybe removed"):
        return {None, name.partition(":")[0]} | who("maybe added")
    return {"old" if name.startswith("old") else None} | who("maybe added")


class NetworkPartitionTest(unittest.TestCase):
    def test_both_halves_change_the_same_keys_at_once(self):
        self.cluster = PartitionableCluster(5, {"request-timeout-ms": 3000, "sloppy-quorum": "yes"})
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.write_old_elements()
        halves = [Half(0, self.cluster.nodes[:3]), Half(1, self.cluster.nodes[3:])]
        self.cluster.isolate(halves[1].nodes)
        until = time.monotonic() + PARTITION_S
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda half: half.work(until), halves))
        for half in halves:
            print(f"{half.name}: {dict(half.outcomes)}")
            for node in half.nodes:
                self.cluster.wait_for_members(node, len(half.nodes))
        self.assert_contested(halves)

        self.cluster.heal()
        healed = time.monotonic()
        self.cluster.settle()
        # The replicas can agree while fallback nodes still hold the other side's writes as hints.
        wait_until(lambda: self.no_hints_pending() and self.all_replicas_agree(),
                   healed + HEALED_WITHIN_S - time.monotonic(), "all replicas are equal")
        print(f"all replicas equal after {time.monotonic() - healed:.1f} s")
        for key in SIZES:
            self.assert_holds_what_was_done(halves, key)

    def write_old_elements(self):
        client = client_of(self.cluster.nodes[0])
        for key in SIZES:
            if is_hash(key):
                client.hset(key, mapping=dict.fromkeys(old_names(key), "old"))
            else:
                client.sadd(key, *old_names(key))
        wait_until(self.all_replicas_agree, 30, "all owners have the keys")

    def no_hints_pending(self):
        return all(client_of(node).info("replication")["hints_pending"] == 0 for node in self.cluster.nodes)

    def all_replicas_agree(self):
        """Compares the replicas with DEXPLAIN, which does not trigger read repair."""
        reports = (redis_cli(self.cluster.ports[0], "DEXPLAIN", key) for key in SIZES)
        return all(report.endswith("agree\n1") and report.count("\ndigest\n") == 3 for report in reports)

    def assert_contested(self, halves):
        changed = [key for key in SIZES if all({"added", "removed"} <= set(half.did[key].values()) for half in halves)]
        races = [key for key in SIZES for name in old_names(key)
                 if {half.did[key].get(name) for half in halves} == {"added", "removed"}]
        print(f"both halves added to and removed from {len(changed)} of {len(SIZES)} keys; "
              f"{len(races)} removals raced an add")
        self.assertGreater(len(changed), len(SIZES) // 2)
        self.assertGreater(len(races), len(SIZES))
        self.assertEqual({SIZES[key] for key in changed if key in races}, set(SIZES.values()))

    def assert_holds_what_was_done(self, halves, key):
        held, *others = [client.hgetall(key) if is_hash(key) else client.smembers(key)
                         for client in map(client_of, self.cluster.nodes)]
        self.assertTrue(all(other == held for other in others), f"all nodes answer the same of {key}")
        for name in {*held, *old_names(key), *halves[0].did[key], *halves[1].did[key]}:
            allowed = may_hold(halves, key, name)
            description = f"{name} of {key} after {[half.did[key].get(name) for half in halves]}"
            if is_hash(key):
                self.assertIn(held.get(name), allowed, description)
            else:
                self.assertIn(name in held, {writer is not None for writer in allowed}, description)
