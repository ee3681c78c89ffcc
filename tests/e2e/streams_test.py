"""Streams on real nodes: producers and consumer groups continue while a node dies, and nothing is lost."""

import itertools
import threading
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.wait import wait_until

ENTRIES = 300
GROUPS = ("mail", "log")
CONSUMERS = ("one", "two")
DONE_WITHIN_S = 60
IDLE_MS = 1500


class Consumer(threading.Thread):
    """Reads new entries of its group and acknowledges them; claims entries that others abandoned."""

    def __init__(self, ports, group, name, stopped):
        super().__init__(daemon=True)
        self._ports = ports
        self._group, self._name = group, name
        self._stopped = stopped
        self.handled = []

    def run(self):
        turn = 0
        while not self._stopped.is_set():
            turn += 1
            port = self._ports[turn % len(self._ports)]
            try:
                if not self._work(redis.Redis(port=port, decode_responses=True, socket_timeout=5)):
                    self._stopped.wait(0.02)
            except (redis.ConnectionError, redis.TimeoutError, redis.ResponseError) as error:
                if isinstance(error, redis.ResponseError) and not str(error).startswith(("NO", "TRYAGAIN")):
                    raise
                self._stopped.wait(0.05)

    def _work(self, client):
        read = client.xreadgroup(self._group, self._name, {"jobs": ">"}, count=5)
        entries = read[0][1] if read else []
        if not entries:
            entries = client.xautoclaim("jobs", self._group, self._name, IDLE_MS, "0", count=10)[1]
        for entry_id, fields in entries:
            self.handled.append((entry_id, fields["number"]))
            client.xack("jobs", self._group, entry_id)
        return entries


class StreamsTest(unittest.TestCase):
    def start(self, size):
        cluster = Cluster(size)
        self.addCleanup(cluster.destroy)
        cluster.start()
        return cluster

    def test_a_consumer_stops_waiting_for_what_is_gone(self):
        client = redis.Redis(port=self.start(1).ports[0], socket_timeout=20)
        for command, error in (("DEL jobs", "NOGROUP"), ("XGROUP DESTROY jobs mail", "NOGROUP"),
                               ("SET jobs 1", "WRONGTYPE")):
            client.xgroup_create("jobs", "mail", mkstream=True)
            consumer = client.connection_pool.get_connection("XREADGROUP")
            consumer.send_command("XREADGROUP", "GROUP", "mail", "one", "BLOCK", 0, "STREAMS", "jobs", ">")
            wait_until(lambda: client.info("clients")["blocked_clients"] == 1, 10, "it waits")
            client.execute_command(*command.split())
            self.assertRaisesRegex(redis.ResponseError, error, consumer.read_response)

    def add(self, port, number, acknowledged):
        """Returns False if the entry was not acknowledged, although it may have been added."""
        client = redis.Redis(port=port, decode_responses=True, socket_timeout=5)
        try:
            acknowledged[client.xadd("jobs", {"number": number}, maxlen=5000)] = str(number)
            return True
        except (redis.ConnectionError, redis.TimeoutError, redis.ResponseError):
            return False

    def produce(self, ports, stopped_from, kill):
        """Adds all numbers, retrying each until it is acknowledged. Returns the acknowledged IDs."""
        acknowledged = {}
        turns = itertools.cycle(ports)
        for number in range(ENTRIES):
            if number == stopped_from:
                kill()
            wait_until(lambda: self.add(next(turns), number, acknowledged), 30, f"number {number} is added")
        return acknowledged

    def test_groups_handle_every_entry_though_a_node_dies(self):
        cluster = self.start(3)
        ports = cluster.ports
        client = redis.Redis(port=ports[0], decode_responses=True)
        for group in GROUPS:
            client.xgroup_create("jobs", group, "0", mkstream=True)
        stopped = threading.Event()
        self.addCleanup(stopped.set)
        consumers = {group: [Consumer(ports, group, name, stopped) for name in CONSUMERS] for group in GROUPS}
        for consumer in sum(consumers.values(), []):
            consumer.start()
        acknowledged = self.produce(ports, ENTRIES // 2, cluster.nodes[1].kill)
        self.assertEqual(len(acknowledged), ENTRIES)  # no id was given twice
        self.assertEqual(sorted(acknowledged, key=self.parts), list(acknowledged))  # The IDs never decrease.

        def all_handled():
            return all({number for one in members for _, number in one.handled} >= set(acknowledged.values())
                       and client.xpending("jobs", group)["pending"] == 0
                       for group, members in consumers.items())

        wait_until(all_handled, DONE_WITHIN_S, "both groups handled and acknowledged all")
        entries = dict((entry_id, fields["number"]) for entry_id, fields in client.xrange("jobs"))
        for entry_id, number in acknowledged.items():
            self.assertEqual(entries.get(entry_id), number)

    @staticmethod
    def parts(entry_id):
        return tuple(int(part) for part in entry_id.split("-"))

    def test_only_the_majority_side_adds_entries(self):
        cluster = self.start(3)
        client = redis.Redis(port=cluster.ports[0], decode_responses=True)
        first = client.xadd("log", {"a": 1})
        for node in cluster.nodes[1:]:
            node.kill()
        wait_until(lambda: "members_up:1" in redis_cli(cluster.ports[0], "INFO", "kindred"), 30, "one is up")
        with self.assertRaisesRegex(redis.ResponseError, "^NO"):
            client.xadd("log", {"a": 2})
        cluster.nodes[1].start()
        cluster.nodes[1].wait_ready()
        wait_until(lambda: "members_up:2" in redis_cli(cluster.ports[0], "INFO", "kindred"), 30, "two are up")
        self.assertGreater(self.parts(client.xadd("log", {"a": 3})), self.parts(first))
        self.assertEqual([fields for _, fields in client.xrange("log")], [{"a": "1"}, {"a": "3"}])


if __name__ == "__main__":
    unittest.main()
