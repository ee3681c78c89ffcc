"""Tests how many bytes cross the WAN, and that clients survive the failure of a relay."""

import concurrent.futures
import os
import unittest

from harness.clients import metric
from harness.wait import wait_until
from harness.wan import WanCluster
import redis

SITES = {"east": 3, "west": 3}
REDIS_REPLICA_BYTES = 142  # What Redis sends to a replica for a SET of 100 bytes.
DIRECTIVES = {"storage-engine": "memory", "cluster-secret": "a secret for the WAN traffic tests",
              "anti-entropy-interval-ms": 0, "request-timeout-ms": 5000, "ring-partitions": 16}


def connect(node):
    return redis.Redis(port=node.port, socket_timeout=60, single_connection_client=True)


def bytes_sent(nodes):
    return sum(connect(node).info("datacenters")["datacenter1"]["bytes_sent"] for node in nodes)


def wait_for_startup(cluster):
    """Waits for the elections and repairs that follow a start, because they copy keys too."""
    clients = [connect(node) for node in cluster.nodes]
    # A first leader in the west hands the group to the preferred site a few seconds later.
    wait_until(lambda: clients[0].incr("{tag}") and metric(cluster.site("east"), "led_partitions"), 60, "the east leads")
    wait_until(lambda: all(client.info("datacenters")["datacenter1"]["repair_pending"] == 0 for client in clients),
               60, "the sites have compared their data")


class WanTrafficTest(unittest.TestCase):
    def test_a_small_write_costs_at_most_twice_as_much_as_in_redis(self):
        batches, batch_size = 30, 50

        def write(node):
            with connect(node) as client:
                for _ in range(batches):
                    pipeline = client.pipeline(transaction=False)
                    for _ in range(batch_size):
                        pipeline.set(f"key:{os.urandom(6).hex()}", os.urandom(100))
                    pipeline.execute()
                client.set(node.name, "done")
                self.assertEqual(client.wait(5, 30_000), 5)

        with WanCluster(SITES, 60, DIRECTIVES) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            wait_for_startup(cluster)
            before = cluster.wan_bytes()
            list(pool.map(write, cluster.site("east")))
            self.assertLessEqual((cluster.wan_bytes() - before) / (3 * batches * batch_size), 2 * REDIS_REPLICA_BYTES)

    def test_a_large_value_crosses_a_slow_link_once(self):
        value = os.urandom(5 << 20)
        directives = {**DIRECTIVES, "quorum-scope": "global", "write-quorum": 6}
        with WanCluster(SITES, 60, directives, megabits=16) as cluster, connect(cluster.nodes[0]) as client:
            wait_for_startup(cluster)
            # SET uses the log. If its leader is in the west, the value crosses once in each direction.
            for command, *context in (("DPUT", ""), ("SET",)):
                # Two faults that a busy machine can cause cost more by design. A new leader copies the value again, and
                # if a node stalls for half a second, the next fragments of a logged value bypass the relay.
                disturbed = []
                for attempt in range(3):
                    elections_before = metric(cluster.nodes, "leader_elections")
                    before = {site: bytes_sent(cluster.site(site)) for site in SITES}
                    self.assertTrue(client.execute_command(command, f"{{tag}}{command}{attempt}", *context, value))
                    sent = [bytes_sent(cluster.site(site)) - before[site] for site in SITES]
                    copies = (sum if command == "DPUT" else max)(sent) / len(value)
                    elections = metric(cluster.nodes, "leader_elections") - elections_before
                    if not elections and abs(copies - 1) <= 0.25:
                        break
                    disturbed.append(f"{copies:.2f} copies and {elections} elections")
                    wait_for_startup(cluster)
                else:
                    self.fail(f"no {command} crossed the WAN once: {disturbed}")

    def test_no_request_fails_when_a_remote_node_becomes_unreachable(self):
        directives = {**DIRECTIVES, "quorum-scope": "global", "workers": 2}
        with WanCluster(SITES, 60, directives) as cluster, connect(cluster.nodes[0]) as client:
            for number, node in enumerate(cluster.site("west"), 1):
                cluster.isolate([node])
                self.assertTrue(client.set("key", number))
                self.assertEqual(client.incr("counter"), number)
                cluster.heal()
                cluster.settle()


if __name__ == "__main__":
    unittest.main()
