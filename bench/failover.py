"""Restarts, kills and hangs one of three default nodes, then one of five, under moderate load. Reports the errors and
the longest waits that clients of the other nodes see. The exit code is 1 after an error or a missed target."""

import argparse
import statistics
import sys

import servers
from harness.failover import FAULTS, Failover

ATOMIC_MAX_MS = 500
PLAIN_MAX_MS = 250


def report(name, clients, target_ms):
    """Prints one row and returns whether the target was met."""
    latencies = [1000 * seconds for client in clients for seconds in client.latencies_s]
    met = max(latencies) <= target_ms
    print(f"   {name:16}{len(latencies):7,} requests, {sum(len(client.problems) for client in clients)} errors, "
          f"median {statistics.median(latencies):.1f} ms, longest {max(latencies):.0f} ms"
          + ("" if met else f"   above {target_ms} ms"), flush=True)
    return met


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench failover", description=__doc__)
    parser.add_argument("--nodes", type=int, choices=(3, 5), action="append", help="only this cluster size")
    parser.add_argument("--fault", choices=FAULTS, action="append", help="only this fault")
    parser.add_argument("--seconds", type=float, default=6, help="load before, during and after each fault (6)")
    options = parser.parse_args()
    results = []
    for size in options.nodes or (3, 5):
        with servers.Subject("failover", (), nodes=size).servers() as cluster:
            for fault in options.fault or FAULTS:
                print(f"{fault} of one of {size} nodes", flush=True)
                failover = Failover(cluster, fault, options.seconds)
                problems = failover.run()
                results += [not problems, report("atomic commands", failover.atomic, ATOMIC_MAX_MS),
                            report("GET and SET", failover.plain, PLAIN_MAX_MS)]
                for problem in problems[:5]:
                    print(f"   {problem}")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
