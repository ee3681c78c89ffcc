"""Clients for tests that run several connections at once."""

import concurrent.futures
import threading

import redis
from harness.wait import wait_until
from redis.backoff import NoBackoff
from redis.retry import Retry

TIMEOUT_S = 60


def connect(node, **options):
    return connect_to("127.0.0.1", node.port, **options)


def connect_to(host, port, **options):
    """Returns a client that never repeats a request, which redis-py 6 would do by default."""
    options.setdefault("retry", Retry(NoBackoff(), 0))
    return redis.Redis(host, port, **{"decode_responses": True, "socket_timeout": TIMEOUT_S, **options})


def race(*functions):
    """Starts the functions at the same moment, each on its own thread, and returns their results."""
    barrier = threading.Barrier(len(functions))

    def run(function):
        barrier.wait()
        return function()

    with concurrent.futures.ThreadPoolExecutor(len(functions)) as pool:
        return list(pool.map(run, functions))


def repeat_during(work, repeated):
    """Calls `repeated` until `work` has returned and once more after that. Returns the results of those calls."""
    results = []
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        working = pool.submit(work)
        while not working.done():
            results.append(repeated())
        working.result()
    return [*results, repeated()]


def metric(nodes, name):
    """Returns the sum of an INFO field over the nodes."""
    return sum(connect(node).info("everything")[name] for node in nodes)


def merge_counters(nodes, pattern, *options):
    """Makes the counters of a pattern mergeable, and waits until all nodes know that."""
    connect(nodes[0]).execute_command("KEYSPACE", "SET", pattern, "COUNTERS", "merge", *options)
    wait_until(lambda: all("merge" in (connect(node).execute_command("KEYSPACE", "GET", pattern) or ()) for node in nodes),
               TIMEOUT_S, "every node knows the keyspace")
