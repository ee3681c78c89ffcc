"""Tests that a node adapts to its limits on memory, CPU cores and file descriptors."""

import contextlib
import os
import resource
import socket
import unittest

import redis

from endure.memory import MB, Strings, peaks
from harness.cluster import Cluster
from harness.process import ServerFailed

SMALL = {"memory-budget": "256mb", "request-timeout-ms": 30000}


def client_of(cluster):
    return redis.Redis(port=cluster.ports[0], decode_responses=True, socket_timeout=60)


def connect(stack, cluster):
    return stack.enter_context(socket.create_connection(("127.0.0.1", cluster.ports[0]), 60))


def with_file_limit(soft, hard):
    unprivileged = ("setpriv", "--bounding-set=-sys_resource") if os.getuid() == 0 else ()
    return Cluster(1, {"request-timeout-ms": 30000}, prefix=("prlimit", f"--nofile={soft}:{hard}", *unprivileged))


class MemoryBudgetTest(unittest.TestCase):
    def check_peaks(self, nodes, value_bytes, directives):
        found = dict(peaks(nodes, directives, Strings(300 * MB, value_bytes, clients=100)))
        self.assertLessEqual(max(found.values()), 256 * MB, found)

    def test_one_node_stays_within_its_budget(self):
        self.check_peaks(1, 50_000, SMALL)

    def test_three_nodes_stay_within_their_budgets_with_large_values(self):
        self.check_peaks(3, MB, SMALL)

    def test_stalled_clients_do_not_block_others(self):
        directives = {**SMALL, "maxmemory-clients": 0}
        with Cluster(1, directives) as cluster, client_of(cluster) as client, contextlib.ExitStack() as stack:
            client.set("k", "v" * MB)
            for _ in range(8):
                connect(stack, cluster).sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$10000000\r\nunfinished")
                connect(stack, cluster).sendall(b"GET k\r\n" * 100)
            for _ in range(10):
                client.set("other", "w" * MB)
                self.assertEqual(len(client.get("other")), MB)

    def test_the_budget_and_explicit_sizes_are_reported(self):
        directives = {"storage-engine-setting": ("block-cache-bytes", 5 * MB)}
        with Cluster(1, directives) as cluster, client_of(cluster) as client:
            info = client.info("memory")
            self.assertEqual(client.config_get("memory-budget"), {"memory-budget": str(info["memory_budget"])})
            self.assertTrue(0 < info["memory_budget"] < info["total_system_memory"])
            self.assertEqual(info["memory_budget_block_cache"], 5 * MB)


class WorkerCountTest(unittest.TestCase):
    def test_the_default_follows_the_cpu_affinity(self):
        prefix = ("taskset", "-c", min(os.sched_getaffinity(0)))
        with Cluster(1, {"workers": 0, "storage-engine": "memory"}, prefix) as cluster, client_of(cluster) as client:
            self.assertEqual(client.info("server")["workers"], 1)

    def test_data_opens_with_another_worker_count_and_budget(self):
        strings = Strings(100_000, 100, clients=3)
        with Cluster(3, {"request-timeout-ms": 30000}) as cluster:
            strings.write(cluster.ports)
            for count, (end, workers, budget) in enumerate(
                    ((cluster.stop, "5", "256mb"), (cluster.kill, "1", "128mb"), (cluster.stop, "3", "0")), 1):
                end()
                for node in cluster.nodes:
                    node.start(["--workers", workers, "--memory-budget", budget])
                cluster.start()
                strings.verify(cluster.ports)
                with client_of(cluster) as client:
                    self.assertEqual([client.incr(f"counter:{n}") for n in range(10)], [count] * 10)


class DescriptorTest(unittest.TestCase):
    def test_the_limit_is_raised_at_startup_and_by_config_set(self):
        with Cluster(1, {"maxclients": 100}, ("prlimit", "--nofile=64:4096")) as cluster, client_of(cluster) as client:
            node = cluster.nodes[0]
            before = resource.prlimit(node.pid, resource.RLIMIT_NOFILE)[0]
            self.assertGreater(before, 100 + 512)
            self.assertNotIn("maxclients", node.log())
            client.config_set("maxclients", 600)
            self.assertEqual(resource.prlimit(node.pid, resource.RLIMIT_NOFILE)[0], before + 500)

    def test_maxclients_is_reduced_to_what_fits(self):
        with with_file_limit(64, 256) as cluster, client_of(cluster) as client, contextlib.ExitStack() as stack:
            fitting = int(client.config_get("maxclients")["maxclients"])
            self.assertRegex(cluster.nodes[0].log(), f"maxclients has been reduced to {fitting}: .*ulimit -n")
            with self.assertRaisesRegex(redis.ResponseError, f"try with {fitting}:"):
                client.config_set("maxclients", fitting + 1)
            connections = [connect(stack, cluster) for _ in range(300)]
            self.assertIn(b"max number of clients reached", connections[-1].recv(100))
            self.assertTrue(client.set("needs-a-file", "v" * 2 * MB))

    def test_a_limit_without_room_for_clients_is_refused(self):
        cluster = with_file_limit(64, 64)
        self.addCleanup(cluster.destroy)
        with self.assertRaisesRegex(ServerFailed, "No client could connect: .*ulimit -n"):
            cluster.start()


if __name__ == "__main__":
    unittest.main()
