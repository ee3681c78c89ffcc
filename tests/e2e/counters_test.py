"""Half a minute of tests/endure/counters.py: no increment is lost, no number is answered twice, and no lock
has two owners, while one node is restarted, the next one killed and the third halted."""

import pathlib
import subprocess
import sys
import unittest

import redis
from harness.cluster import Cluster

ENDURE = pathlib.Path(__file__).resolve().parent.parent / "endure" / "run.py"


class CountersTest(unittest.TestCase):
    def test_while_nodes_are_restarted_killed_and_halted(self):
        # Without a rate nothing is judged that depends on the machine's speed.
        done = subprocess.run([sys.executable, ENDURE, "counters", "--minutes", "0.6", "--rate", "0"],
                              capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_keys_that_nobody_else_wants_are_served_at_the_clients_node(self):
        with Cluster(3) as cluster:
            for turn, port in enumerate(cluster.ports):
                client = redis.Redis(port=port)
                self.assertEqual([client.incr(f"n{number}") for number in range(100)], [turn + 1] * 100)
            self.assertGreater(sum(redis.Redis(port=port).info("replication")["key_loans"] for port in cluster.ports), 0)

    def test_a_counter_that_one_node_serves_takes_one_trip(self):
        increments = 2000
        with Cluster(3) as cluster:
            clients = [redis.Redis(port=port) for port in cluster.ports]

            def trips_saved():
                figures = [client.info("replication") for client in clients]
                return sum(one["one_trip_writes"] - one["one_trip_writes_declined"] for one in figures)

            for turn, client in enumerate(clients):
                before = trips_saved()
                key = f"{{same owners}}{turn}"
                self.assertEqual([client.incr(key) for _ in range(increments)], list(range(1, increments + 1)))
                self.assertLessEqual(2 - (trips_saved() - before) / increments, 1.1)


if __name__ == "__main__":
    unittest.main()
