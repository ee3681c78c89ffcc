"""Shopping carts as hashes, which two shoppers change at the same time through different nodes.

    python3 cart.py --nodes 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 --rounds 1000

In every round both shoppers of a cart add an item each, and one of them removes an earlier item.
At the end the program checks the contents of every cart.
"""

import argparse
import concurrent.futures
import secrets
import sys

import redis

ATTEMPTS = 60


class Shopper:
    """A client that fails over to the next node. Its commands are idempotent, so retries are safe."""

    def __init__(self, nodes, first):
        self._clients = [redis.Redis(host, port, socket_timeout=3, decode_responses=True)
                         for host, port in nodes[first:] + nodes[:first]]

    def _execute(self, name, *arguments):
        for attempt in range(1, ATTEMPTS + 1):
            try:
                return getattr(self._clients[0], name)(*arguments)
            except (redis.ConnectionError, redis.TimeoutError, redis.ResponseError) as error:
                if attempt == ATTEMPTS or not is_retryable(error):
                    raise
                self._clients.append(self._clients.pop(0))

    def add(self, cart, item, quantity=1):
        self._execute("hset", cart, item, quantity)

    def take_out(self, cart, item):
        self._execute("hdel", cart, item)

    def items(self, cart):
        return self._execute("hgetall", cart)


def is_retryable(error):
    """Returns whether the error is transient, so that a retry may succeed."""
    if not isinstance(error, redis.ResponseError):
        return True
    return str(error).startswith(("NOQUORUM", "NOREPLICAS", "TRYAGAIN", "LOADING"))


def run(nodes, rounds, rounds_per_cart=20):
    shoppers = [Shopper(nodes, 0), Shopper(nodes, 1 % len(nodes))]
    wanted, run_id = {}, secrets.token_hex(4)
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        for number in range(1, rounds + 1):
            cart = f"cart:{run_id}:{(number - 1) // rounds_per_cart}"
            items = wanted.setdefault(cart, set())
            work = [pool.submit(shopper.add, cart, f"{name}-{number}")
                    for shopper, name in zip(shoppers, ("apples", "pears"))]
            if f"pears-{number - 1}" in items:
                work.append(pool.submit(shoppers[0].take_out, cart, f"pears-{number - 1}"))
                items.remove(f"pears-{number - 1}")
            for done in work:
                done.result()
            items.update((f"apples-{number}", f"pears-{number}"))
            if number % 100 == 0:
                print(f"round {number}", flush=True)
    for cart, items in wanted.items():
        found = set(shoppers[1].items(cart))
        if found != items:
            raise SystemExit(f"{cart}: wanted {sorted(items)}, found {sorted(found)}")
    print(f"{rounds} rounds, every cart is as its shoppers left it")


def address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", default="127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003")
    parser.add_argument("--rounds", type=int, default=1000)
    parser.add_argument("--sloppy", action="store_true", help="keep carts writable without a majority")
    arguments = parser.parse_args()
    nodes = [address(text) for text in arguments.nodes.split(",")]
    if arguments.sloppy:
        redis.Redis(*nodes[0]).execute_command("KEYSPACE", "SET", "cart:*", "SLOPPY", "on")
    try:
        run(nodes, arguments.rounds)
    except redis.ResponseError as error:
        sys.exit(f"a cart is unavailable: {error}")


if __name__ == "__main__":
    sys.exit(main())
