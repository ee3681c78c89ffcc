"""When a node fails, clients of the other nodes see no error, and each command takes effect exactly once.

`./kindred bench failover` runs the same load with the default timeout and checks the latencies.
"""

import unittest

from harness.cluster import Cluster
from harness.failover import FAULTS, Failover


class FailoverTest(unittest.TestCase):
    def assert_faults_are_hidden(self, size):
        with Cluster(size, {"request-timeout-ms": 10000}) as cluster:
            for fault in FAULTS:
                self.assertEqual(Failover(cluster, fault).run()[:5], [], fault)

    def test_one_of_three_nodes(self):
        self.assert_faults_are_hidden(3)

    def test_one_of_five_nodes(self):
        self.assert_faults_are_hidden(5)


if __name__ == "__main__":
    unittest.main()
