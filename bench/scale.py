"""Measures scalability: ./kindred bench scale nodes|keys|connections [N ...].

All nodes run on this machine, with one worker each and 100-byte values.
"""

import argparse
import contextlib
import os
import resource
import socket
import time

import footprint
import measure
import servers
from endure.churn import disk_bytes
from harness.memory import resident_bytes
from harness.wait import wait_for_time

COMMON = {"workers": 1, "request-timeout-ms": 10000}
TIMEOUT_S = 300
LOAD_S = 4
IDLE_S = 10  # one cycle of anti-entropy
MB = 1e6


@contextlib.contextmanager
def cluster_of(size, directives=None):
    """Returns a cluster that has not been started."""
    cluster = servers.Cluster(size, {**COMMON, **(directives or {})}, ready_timeout_s=TIMEOUT_S)
    try:
        yield cluster
    finally:
        cluster.destroy()


def seconds_of(action):
    began = time.monotonic()
    action()
    return time.monotonic() - began


def under_load(cluster, ports, command, *options):
    """Measures the cluster under load. CPU time is summed over all nodes."""
    before = measure.cpu_seconds(cluster)
    found = measure.loadgen(ports, "--command", command, "--seconds", LOAD_S, *options)
    cpu_us = (measure.cpu_seconds(cluster) - before) * 1e6 / found["operations"]
    return {f"{command} a second": found["ops_per_s"], f"{command} CPU us": cpu_us,
            f"{command} p99 ms": found["p99_us"] / 1000, f"{command} errors": found["errors"]}


def form(cluster):
    """Forms the cluster. Nodes that miss the initial formation join afterwards."""
    cluster.start()
    servers.wait_until(lambda: all(servers.redis_cli(port, "RING", "TRANSFERS") == ""
                                   for port in cluster.ports), TIMEOUT_S, "no partition moves")


def nodes(count):
    """Measures a cluster with the memory engine and the partition count that docs/sizing.md
    recommends.
    """
    partitions = max(256, 1 << (10 * count).bit_length())
    with cluster_of(count, {"storage-engine": "memory", "ring-partitions": partitions}) as cluster:
        row = {"partitions": partitions, "formed in s": seconds_of(lambda: form(cluster))}
        pids = [node.pid for node in cluster.nodes]
        before = sum(map(footprint.run_ns, pids))
        wait_for_time(time.time() + IDLE_S)
        idle_ms = (sum(map(footprint.run_ns, pids)) - before) / 1e6 / IDLE_S
        row["idle CPU, ms a second and node"] = idle_ms / count
        row["MB a node"] = sum(map(resident_bytes, pids)) / count / MB
        row["descriptors a node"] = max(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids)
        for command in ("set", "get"):
            row |= under_load(cluster, cluster.ports, command, "--connections", max(100, count))
        row["MB a node after the load"] = sum(map(resident_bytes, pids)) / count / MB
        row["suspicions"] = sum(int(line.partition(":")[2]) for port in cluster.ports
                                for line in servers.redis_cli(port, "INFO", "kindred").splitlines()
                                if line.startswith("gossip_suspicions:"))
        return row


def keys(count):
    """Measures one RocksDB node whose files stay in the page cache."""
    with cluster_of(1) as cluster:
        cluster.start()
        node, = cluster.nodes
        row = {"filled a second": count / seconds_of(lambda: measure.fill(cluster, 100, count)),
               "MB of memory after the fill": resident_bytes(node.pid) / MB}
        node.kill()
        row["start after a kill, s"] = seconds_of(cluster.start)
        row |= under_load(cluster, cluster.ports, "get", "--keys", count)
        row["MB of memory after the reads"] = resident_bytes(node.pid) / MB
        row["stop, s"] = seconds_of(node.stop)
        row["MB on disk"] = disk_bytes(node.data) / MB
        row["start after a stop, s"] = seconds_of(cluster.start)
        return row


def connections(count):
    """Measures connections to one of three RocksDB nodes, first idle and then active."""
    with cluster_of(3, {"maxclients": max(10000, count)}) as cluster:
        cluster.start()
        node = cluster.nodes[0]
        measure.fill(cluster, 100)
        before = resident_bytes(node.pid)
        with contextlib.ExitStack() as clients:
            for _ in range(count):
                client = clients.enter_context(socket.create_connection(("127.0.0.1", node.port)))
                client.sendall(b"PING\r\n")
                if (reply := client.recv(100)) != b"+PONG\r\n":
                    raise RuntimeError(f"a connection was refused: {reply}")
            row = {"MB more while quiet": (resident_bytes(node.pid) - before) / MB}
        for command in ("get", "set"):
            servers.wait_until(lambda: "connected_clients:1" in servers.redis_cli(
                node.port, "INFO", "clients").splitlines(), TIMEOUT_S, "the clients are gone")
            row |= under_load(cluster, [node.port], command, "--connections", count)
        row["MB more after the load"] = (resident_bytes(node.pid) - before) / MB
        return row


KINDS = {"nodes": (nodes, (3, 10, 30)), "keys": (keys, (1_000_000, 3_000_000)),
         "connections": (connections, (50, 10_000))}


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench scale", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kind", choices=KINDS)
    parser.add_argument("counts", type=int, nargs="*", help="sizes to measure (default: the documented sizes)")
    options = parser.parse_args()
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    run, counts = KINDS[options.kind]
    for count in options.counts or counts:
        print(f"{count:,} {options.kind}", flush=True)
        for name, value in run(count).items():
            print(f"  {name:32}{value:12,.{2 if value % 1 and value < 100 else 0}f}", flush=True)


if __name__ == "__main__":
    main()
