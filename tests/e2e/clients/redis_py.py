"""Kindred from Python, by redis-py: redis_py.py plain|cluster PROTOCOL PORT ..."""

import sys
import time

import redis
from kindred_versions import Versions
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException

KEYS = 60
WAIT_TIMEOUT_S = 20


# snippet
def any_node(ports):
    """Connects to the first node that responds. Any node can serve any key."""
    for port in ports:
        client = redis.Redis("127.0.0.1", port, socket_timeout=2, decode_responses=True)
        try:
            client.ping()
            return client
        except redis.ConnectionError:
            client.close()
    raise redis.ConnectionError("no node answers")


def cluster(ports):
    """Returns a cluster client, which sends each command to a node that holds the key."""
    nodes = [ClusterNode("127.0.0.1", port) for port in ports]
    return RedisCluster(startup_nodes=nodes, socket_timeout=2, decode_responses=True)


def add_to_cart(client, item):
    """Reads all versions of the cart, merges them, adds the item and writes the result."""
    carts = Versions(client, lambda siblings: set().union(*siblings),
                     decode=str.split, encode=lambda items: " ".join(sorted(items)))
    carts.update("cart", lambda items: items | {item})
# end of snippet


def check(value, wanted):
    if value != wanted:
        raise AssertionError(f"{value!r} is not {wanted!r}")


def crud(client):
    check(client.set("py", "1"), True)
    check(client.get("py"), "1")
    check(client.incrby("py", 41), 42)
    check(client.set("py", "x", nx=True), None)
    check(client.delete("py"), 1)
    check(client.get("py"), None)


def pipeline(client):
    steps = client.pipeline(transaction=False)
    for number in range(100):
        steps.set(f"py:{number}", number)
    check(steps.execute(), [True] * 100)


def transaction(client):
    if isinstance(client, RedisCluster):  # Cluster client pipelines are never transactions.
        client = client.get_redis_connection(client.get_node_from_key("{py}a"))
    steps = client.pipeline(transaction=True).set("{py}a", "1").incr("{py}a").get("{py}a")
    check(steps.execute(), [True, 2, "2"])


def expiry(client):
    client.set("py", "1", ex=100)
    check(client.ttl("py") in range(90, 101), True)
    client.pexpire("py", 1)
    deadline = time.monotonic() + WAIT_TIMEOUT_S
    while client.exists("py"):
        check(time.monotonic() < deadline, True)


def scan(client):
    check(set(client.scan_iter(match="py:*", count=50)), {f"py:{number}" for number in range(100)})


def versions(client):
    client.execute_command("DPUT", "cart", "", "apples")
    client.execute_command("DPUT", "cart", "", "pears")
    add_to_cart(client, "plums")
    check(client.execute_command("DGET", "cart")[1], ["apples pears plums"])
    client.delete("cart")


def survive(client, connect, ports):
    """Keeps writing after the client's node is killed, retrying failed requests."""
    errors, started = 0, time.monotonic()
    for number in range(KEYS):
        while True:
            try:
                client.set(f"py:after:{number}", number)
                break
            except (redis.RedisError, RedisClusterException) as error:
                errors += 1
                if time.monotonic() - started > WAIT_TIMEOUT_S:
                    raise
                print(f"tried again after: {error}")
                # redis-py 4.3 may fail to refresh its node list if it queries the dead node first.
                if connect is any_node or isinstance(error, RedisClusterException):
                    client = connect(ports)
    for number in range(KEYS):
        check(client.get(f"py:after:{number}"), str(number))
    print(f"survived: {errors} errors, {(time.monotonic() - started) * 1000:.0f} ms", flush=True)


def main(mode, _protocol, *ports):
    ports = [int(port) for port in ports]
    connect = cluster if mode == "cluster" else any_node
    client = connect(ports)
    print("connect", flush=True)
    for step in (crud, pipeline, transaction, expiry, scan, versions):
        step(client)
        print(step.__name__, flush=True)
    print("lose a node", flush=True)
    sys.stdin.readline()
    survive(client, connect, ports)


if __name__ == "__main__":
    main(*sys.argv[1:])
