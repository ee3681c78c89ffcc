"""Restarts, kills and hangs one of three default nodes, then one of five, under moderate load. Reports the errors and
the longest waits that clients of the other nodes see. The fault `slow` instead delays all messages of a leader's node by
50 ms while atomic commands run, and reports the p99 of DGET and DPUT on other keys through the other nodes.
The exit code is 1 after an error or a missed target."""

import argparse
import statistics
import sys
import time

import servers
from harness.failover import FAULTS, AtomicClient, Failover, VersionedClient, run_clients
from harness.network_partitions import PartitionableCluster
from harness.placement import Placement
from harness.wait import wait_for_time

ATOMIC_MAX_MS = 500
PLAIN_MAX_MS = 250
SLOW_MS = 50
VERSIONED_P99_MAX_MS = 10


def report(name, clients, longest_max_ms=float("inf"), p99_max_ms=float("inf"), requests=slice(None)):
    """Prints one row for this slice of each client's requests, and returns whether the targets were met."""
    latencies = sorted(1000 * seconds for client in clients for seconds in client.latencies_s[requests])
    p99, longest = latencies[len(latencies) * 99 // 100], latencies[-1]
    missed = [limit for value, limit in ((longest, longest_max_ms), (p99, p99_max_ms)) if value > limit]
    print(f"   {name:16}{len(latencies):7,} requests, {sum(len(client.problems) for client in clients)} errors, "
          f"median {statistics.median(latencies):.1f} ms, p99 {p99:.1f} ms, longest {longest:.0f} ms"
          + "".join(f"   above {limit} ms" for limit in missed), flush=True)
    return not missed


def report_problems(problems):
    for problem in problems[:5]:
        print(f"   {problem}")
    return not problems


def fail_a_node(cluster, fault, seconds):
    print(f"{fault} of one of {len(cluster.nodes)} nodes", flush=True)
    failover = Failover(cluster, fault, seconds)
    problems = failover.run()
    return [report("atomic commands", failover.atomic, ATOMIC_MAX_MS), report("GET and SET", failover.plain, PLAIN_MAX_MS),
            report_problems(problems)]


def slow_a_node(size, seconds):
    """The first phase has no delay. It elects the leaders, and shows what the relay between the nodes costs."""
    results = []
    with PartitionableCluster(size) as cluster:
        victim = Placement(cluster).replicas("{0}")[0]
        for delay_ms, duration in ((0, seconds / 2), (SLOW_MS, 2 * seconds)):
            print(f"one of {size} nodes slowed by {delay_ms} ms", flush=True)
            atomic = [AtomicClient(node, "slow") for node in cluster.nodes]
            versioned = [VersionedClient(node, "slow") for node in cluster.nodes if node is not victim]
            cluster.slow_down([victim], delay_ms)
            with run_clients(atomic + versioned):
                wait_for_time(time.time() + duration)
            target = VERSIONED_P99_MAX_MS if delay_ms else float("inf")
            results += [report("atomic commands", atomic),
                        report("DGET", versioned, p99_max_ms=target, requests=slice(0, None, 2)),
                        report("DPUT", versioned, p99_max_ms=target, requests=slice(1, None, 2)),
                        report_problems([problem for client in atomic + versioned for problem in client.problems])]
    return results


def main():
    known = (*FAULTS, "slow")
    parser = argparse.ArgumentParser(prog="./kindred bench failover", description=__doc__)
    parser.add_argument("--nodes", type=int, choices=(3, 5), action="append", help="only this cluster size")
    parser.add_argument("--fault", choices=known, action="append", help="only this fault")
    parser.add_argument("--seconds", type=float, default=6, help="load before, during and after each fault (6)")
    options = parser.parse_args()
    faults, results = options.fault or known, []
    for size in options.nodes or (3, 5):
        if failures := [fault for fault in faults if fault in FAULTS]:
            with servers.Subject("failover", (), nodes=size).servers() as cluster:
                for fault in failures:
                    results += fail_a_node(cluster, fault, options.seconds)
        if "slow" in faults:
            results += slow_a_node(size, options.seconds)
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
