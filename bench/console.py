"""Measures what hot key counting and ten open consoles cost: ./kindred bench console.

Short runs with and without them alternate on one cluster, so that both see the same machine. The
consoles are simulated by their HTTP requests, because browsers would compete for the processors.
"""

import argparse
import concurrent.futures
import contextlib
import http.client
import json
import statistics
import sys
import threading
import time

import measure
import servers
from harness.cluster import Cluster, redis_cli
from harness.process import free_port

CONSOLES = 10
VALUE_BYTES = 100
PIPELINE = 16
COST_MAX = 0.05
RUN_SECONDS = 2
REPORT = [["RING", "REPORT"]]
LOAD_VIEW = [["RING", name] for name in ("HOTKEYS", "HOTPARTITIONS", "BIGKEYS", "SLOWLOG")]
LOAD_VIEW += [["KEYSPACE", "ADVICE"]]


def post(connection, commands):
    connection.request("POST", "/api/commands", json.dumps({"db": 0, "commands": commands}),
                       {"Content-Type": "application/json"})
    response = connection.getresponse()
    body = response.read()
    if response.status != 200 or b'"$error"' in body:
        raise RuntimeError(f"the console's request failed with status {response.status}: {body[:300]}")


def poll(port, delay_s, stop):
    """Acts as a console on the Load view, which asks for the most: the report every second, and
    the rankings every other second.
    """
    start = time.monotonic() + delay_s
    second = 0
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        while not stop.wait(max(0, start + second - time.monotonic())):
            post(connection, REPORT)
            if second % 2 == 0:
                post(connection, LOAD_VIEW)
            second += 1


def run(cluster, admin_ports, command, is_observed):
    for port in cluster.ports:
        redis_cli(port, "CONFIG", "SET", "hotkeys-tracking", "yes" if is_observed else "no")
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(CONSOLES) as pool:
        consoles = [pool.submit(poll, admin_ports[number % len(admin_ports)], number / CONSOLES, stop)
                    for number in range(CONSOLES if is_observed else 0)]
        try:
            found = measure.measure(cluster, servers.SPREAD, command, PIPELINE, VALUE_BYTES, RUN_SECONDS)
        finally:
            stop.set()
    for console in consoles:
        console.result()
    if found["errors"]:
        raise RuntimeError(f"{found['errors']} requests failed, the first with {found['first_error']}")
    return found


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench console", description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--pairs", type=int, default=14, help="pairs of two-second runs")
    parser.add_argument("--command", choices=("get", "set"), default="get")
    options = parser.parse_args()
    cluster = Cluster(options.nodes, dict(servers.engine("memory", "none")))
    admin_ports = [free_port() for _ in cluster.nodes]
    for node, port in zip(cluster.nodes, admin_ports):
        node.set_option("admin-port", port)
    costs, cpu_costs = [], []
    with cluster:
        measure.fill(cluster, VALUE_BYTES)
        print(f"{'without, ops/s':>16}{'with, ops/s':>14}{'cost':>8}")
        for pair in range(options.pairs):
            runs = {is_observed: run(cluster, admin_ports, options.command, is_observed)
                    for is_observed in ((False, True) if pair % 2 else (True, False))}
            plain, observed = (runs[side]["operations"] / RUN_SECONDS for side in (False, True))
            costs.append(1 - observed / plain)
            cpu_costs.append(runs[True]["cpu_us"] / runs[False]["cpu_us"] - 1)
            print(f"{plain:16,.0f}{observed:14,.0f}{costs[-1]:8.1%}", flush=True)
    cost = statistics.median(costs)
    print(f"The median cost is {cost:.1%} of throughput (limit {COST_MAX:.0%}), "
          f"and {statistics.median(cpu_costs):.1%} of server CPU time for each request.")
    return 0 if cost < COST_MAX else 1


if __name__ == "__main__":
    sys.exit(main())
