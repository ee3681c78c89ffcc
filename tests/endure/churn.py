"""Checks that a day's worth of queue jobs does not increase disk or memory use on three nodes.
Usage is measured after a restart, to exclude bounded logs and caches. If the run is long enough to
fill those, its second half is also compared with its first.
"""

import argparse
import contextlib
import pathlib
import socket
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from differential.replies import command  # noqa: E402
from harness.cluster import Cluster, redis_cli  # noqa: E402
from harness.memory import resident_bytes  # noqa: E402
from harness.wait import wait_until  # noqa: E402

BACKLOG = 50  # the queue is never empty, and so never deleted
WAVE = 50_000  # The number of jobs in a wave.
BURST_JOBS = 5_000  # The jobs that each wave pushes before it pops any.
AT_ONCE = 50  # The batch size in which the remaining jobs are pushed and popped.
PUSH, POP = command([b"LPUSH", b"mylist", b"j" * 100]), command([b"RPOP", b"mylist"])
GROWTH_MAX = 1.25
JOBS_TO_FILL_CACHES = 25_000_000
LEFT_BYTES_MAX = 32 << 20


def disk_bytes(folder):
    total = 0
    for path in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # A compaction deleted the file.
            total += path.stat().st_blocks * 512
    return total


def footprint(cluster):
    """Returns the highest disk and memory use among the nodes, in bytes."""
    return (max(disk_bytes(node.folder) for node in cluster.nodes),
            max(resident_bytes(node.pid) for node in cluster.nodes))


def footprint_at_rest(cluster):
    """Restarts the nodes, and measures them without the memory that they used and freed during startup."""
    # Entries that are still in a log would be stored, loaded and replayed while the nodes are measured.
    wait_until(lambda: all("log_entries:0" in redis_cli(port, "INFO", "everything").split() for port in cluster.ports),
               60, "the logs are truncated")
    cluster.stop()
    cluster.start()
    for port in cluster.ports:
        redis_cli(port, "MEMORY", "PURGE")  # Otherwise jemalloc keeps freed pages for about a second.
    return footprint(cluster)


def send(connection, replies, requests):
    connection.sendall(requests + command([b"PING"]))
    for line in iter(replies.readline, b"+PONG\r\n"):
        if line[:1] in (b"", b"-"):
            raise RuntimeError(f"a request failed: {line}")


def churn(cluster, jobs):
    """Yields the footprint after each wave."""
    port = cluster.ports[0]
    redis_cli(port, "LPUSH", "mylist", *["job"] * BACKLOG)
    for _ in range(jobs // WAVE):
        with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
            replies = connection.makefile("rb")
            send(connection, replies, PUSH * BURST_JOBS + POP * BURST_JOBS)
            send(connection, replies, (PUSH * AT_ONCE + POP * AT_ONCE) * ((WAVE - BURST_JOBS) // AT_ONCE))
        if (left := int(redis_cli(port, "LLEN", "mylist"))) != BACKLOG:
            raise RuntimeError(f"{left} jobs are left, not {BACKLOG}")
        yield footprint(cluster)


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure churn", description=__doc__)
    parser.add_argument("--jobs", type=int, default=100_000_000, help="number of jobs to push and pop")
    jobs = parser.parse_args().jobs
    if jobs < 20 * WAVE:
        parser.error(f"fewer than {20 * WAVE} jobs show nothing")
    sizes, began = [], time.monotonic()
    with Cluster(3, {"request-timeout-ms": 10000}) as cluster:
        before = footprint_at_rest(cluster)
        for disk, memory in churn(cluster, jobs):
            sizes.append((disk, memory))
            if len(sizes) % (jobs // WAVE // 20) == 0:
                print(f"{len(sizes) * WAVE:12,} jobs in {time.monotonic() - began:5.0f} s: "
                      f"{disk >> 20} MB on disk, {memory >> 20} MB in memory", flush=True)
        after = footprint_at_rest(cluster)
    failed = 0
    for name, first, series, last in zip(("disk", "memory"), before, zip(*sizes), after):
        early, late = max(series[:len(series) // 2]), max(series[len(series) // 2:])
        grows = jobs >= 2 * JOBS_TO_FILL_CACHES and late > early * GROWTH_MAX
        failed += grows or last > first + LEFT_BYTES_MAX
        print(f"{name}: {first >> 20} MB before, at most {early >> 20} in the first half and {late >> 20} in the "
              f"second, {last >> 20} after a restart")
    print(f"{2 - failed} passed, {failed} failed")
    return failed


if __name__ == "__main__":
    sys.exit(main())
