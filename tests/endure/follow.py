"""Moves keys of all types from Redis or Valkey into three nodes with `kindred-ctl import --follow`, under continuous
writes. It breaks the link, kills a node and kills the tool, and finally compares both sides without the tool."""

import argparse
import contextlib
import itertools
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from harness.cluster import Cluster  # noqa: E402
from harness.following import DATABASES, Import, Source, differences, fill, writing  # noqa: E402


@contextlib.contextmanager
def timed(what):
    start = time.monotonic()
    yield
    print(f"{what}: {time.monotonic() - start:.1f} s", flush=True)


def inject_faults(source, tool, node):
    source.run("CLIENT KILL TYPE replica")
    tool.wait_for_writes(source)
    for process in (node, tool):
        process.kill()
        source.run("INCR while-down")
        process.start()
        tool.wait_for_writes(source)


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure follow", description=__doc__)
    parser.add_argument("--source", default="redis-server", help="the source's server program")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--rate", type=int, default=1000, help="writes per second (default 1000)")
    parser.add_argument("--live-compare", action="store_true", help="also compare while the writes continue")
    options = parser.parse_args()
    with Cluster(3, {"storage-engine": "rocksdb"}) as cluster, contextlib.ExitStack() as processes:
        node = cluster.nodes[0]
        source = Source(node.folder.parent, program=options.source)
        processes.callback(source.kill)
        with timed(f"created {options.keys} keys"):
            fill(source.port, options.keys)
        with writing(source.port, options.keys, options.rate):
            with timed("loaded the snapshot"):
                tool = Import(node.folder.parent, source.port, node.port, timeout_s=3600)
                processes.callback(tool.kill)
                tool.expect("Loaded a snapshot")
            with timed("caught up"):
                tool.expect("Caught up")
            with timed("survived a broken link, a killed node and a killed tool"):
                inject_faults(source, tool, node)
            if options.live_compare:
                with timed("compared under writes"):
                    tool.compare()
        with timed("compared and finished"):
            result = tool.finish()
        with timed("compared without the tool"):
            found = list(itertools.islice(differences(source.port, cluster.ports[1], DATABASES), 20))
        snapshots = source.client.info()["sync_full"]
    print(*found, f"{result['comparison']['keys']} keys, {result['offset']} bytes of stream, {snapshots} snapshots, {len(found)} differences", sep="\n")
    return 1 if found or snapshots != 1 else 0


if __name__ == "__main__":
    sys.exit(main())
