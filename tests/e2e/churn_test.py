"""Tests that completed queue jobs leave no data behind (see tests/endure/churn.py)."""

import unittest

from endure.churn import churn, footprint_at_rest
from harness.cluster import Cluster

JOBS = 1_000_000
BYTES_PER_JOB_MAX = 8  # This is less than the size of a job's name.


class ChurnTest(unittest.TestCase):
    def test_a_million_jobs_leave_disk_and_memory_as_they_were(self):
        with Cluster(3, {"request-timeout-ms": 10000}) as cluster:
            before = footprint_at_rest(cluster)
            self.assertTrue(list(churn(cluster, JOBS)))
            for first, last in zip(before, footprint_at_rest(cluster)):
                self.assertLess(last - first, JOBS * BYTES_PER_JOB_MAX)


if __name__ == "__main__":
    unittest.main()
