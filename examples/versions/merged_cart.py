"""A shopping cart that uses DGET and DPUT to merge concurrent changes.

    python3 merged_cart.py --nodes 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 --rounds 1000

In every round two shoppers put different items into the same cart at the same time, through
different nodes. Both writes stay as versions; the next reader merges them.
"""

import argparse
import concurrent.futures
import json
import pathlib
import secrets
import sys
import threading

import redis

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "redis-py"))  # An installed helper needs no path.
from kindred_versions import Versions  # noqa: E402


def merge(carts):
    """Returns the union of the carts, with the largest quantity of each item."""
    return {item: max(cart.get(item, 0) for cart in carts) for item in set().union(*carts)}


def add_together(shoppers, pool, key, items):
    """Each shopper adds one item. Neither writes before both have read, so the writes always conflict."""
    both_have_read = threading.Barrier(2, timeout=60)

    def add(shopper, item):
        def change(cart):
            both_have_read.wait()
            return {**cart, item: cart.get(item, 0) + 1}
        shopper.update(key, change)

    list(pool.map(add, shoppers, items))


def run(nodes, rounds, rounds_per_cart=20):
    clients = [redis.Redis(host, port, socket_timeout=3) for host, port in nodes]
    prefix = f"cart:{secrets.token_hex(4)}:"
    shoppers = [Versions(order, merge, prefix=prefix, encode=json.dumps, decode=json.loads)
                for order in (clients, clients[1:] + clients[:1])]
    count_versions = Versions(clients, len, prefix=prefix).get
    concurrent_versions, wanted = 0, {}
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for number in range(1, rounds + 1):
            key, items = str((number - 1) // rounds_per_cart), {f"apples-{number}": 1, f"pears-{number}": 1}
            add_together(shoppers, pool, key, items)
            concurrent_versions += count_versions(key) >= 2
            wanted.setdefault(key, {}).update(items)
            if number % 100 == 0:
                print(f"round {number}", flush=True)
    for key, items in wanted.items():
        found = shoppers[1].get(key)
        if found != items:
            raise SystemExit(f"{prefix}{key}: wanted {items}, found {found}")
    print(f"{rounds} rounds, two versions seen in {concurrent_versions}, no item lost")


def address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", default="127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003")
    parser.add_argument("--rounds", type=int, default=1000)
    arguments = parser.parse_args()
    run([address(text) for text in arguments.nodes.split(",")], arguments.rounds)


if __name__ == "__main__":
    sys.exit(main())
