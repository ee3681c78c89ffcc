"""Starts many nodes at once and checks that they form one cluster in which every node serves requests.
Then kills them all and checks the same after a restart."""

import argparse
import contextlib
import os
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from harness.clients import connect  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.memory import resident_bytes  # noqa: E402
from harness.wait import wait_until  # noqa: E402

WAIT_S = 180


def start_and_use(cluster, run):
    began = time.monotonic()
    cluster.start()
    clients = [connect(node) for node in cluster.nodes]
    for node, client in zip(cluster.nodes, clients):
        wait_until(lambda: client.info("kindred")["ready"] == 1, WAIT_S, f"{node.name} is ready")
    cpu_s = sum(node.cpu_ticks() for node in cluster.nodes) / os.sysconf("SC_CLK_TCK")
    megabytes = max(resident_bytes(node.pid) for node in cluster.nodes) >> 20
    print(f"start {run}: {len(clients)} nodes ready after {time.monotonic() - began:.1f} s, "
          f"with {cpu_s:.0f} s of CPU in total and at most {megabytes} MB each", flush=True)
    assert len({client.info("kindred")["cluster_id"] for client in clients}) == 1
    for number, client in enumerate(clients):
        assert client.incr(f"counter:{number}") == run
        assert client.set(f"key:{number}", run)
        assert clients[number - 1].get(f"key:{number}") == str(run)


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure nodes", description=__doc__)
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--seeds", type=int, help="how many nodes are seeds; one needs --expect (default: all)")
    parser.add_argument("--expect", action="store_true", help="set bootstrap-expect to the number of nodes")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(options.nodes, {"bootstrap-expect": options.nodes} if options.expect else {},
                          ready_timeout_s=WAIT_S)
        stack.callback(cluster.destroy)
        for node in cluster.nodes:
            node.set_seeds(cluster.nodes[:options.seeds])
        for run in (1, 2):
            start_and_use(cluster, run)
            cluster.kill()
    print("passed")


if __name__ == "__main__":
    main()
