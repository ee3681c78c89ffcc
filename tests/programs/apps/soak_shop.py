"""The Python programs of the soak: soak_shop.py sessions | locks | carts | catalog.

Each runs until the file "enough" exists, and exits with an error when it sees a wrong result.
"""

import collections
import concurrent.futures
import itertools
import os
import random
import sys
import time

import flask
import flask_session
import redis
from harness.wait import wait_for_time
from rounds import say

TRANSIENT = ("NOQUORUM", "NOREPLICAS", "TRYAGAIN")
store = redis.Redis.from_url(os.environ["REDIS_URL"])


def repeat(step):
    for number in itertools.count(1):
        if os.path.exists("enough"):
            return
        due = time.time() + 1 / float(os.environ["ROUNDS_PER_S"])
        try:
            step(number)
            say("done", number)
        except (redis.ConnectionError, redis.TimeoutError, redis.ResponseError) as error:
            if isinstance(error, redis.ResponseError) and not any(word in str(error) for word in TRANSIENT):
                raise
            say("error", str(error).rpartition("caused error: ")[2])
            say("unsure", number)
        wait_for_time(due)


class Expected:
    """A key holds its last acknowledged value, or that of a failed write, which may take effect late."""

    def __init__(self):
        self.acknowledged, self.unsure = None, set()

    def acknowledge(self, value):
        self.unsure.discard(value)
        self.acknowledged = value

    def check(self, key, found):
        assert found == self.acknowledged or found in self.unsure, (
            f"{key} holds {found}, but {self.acknowledged} was acknowledged and {self.unsure} failed")


def sessions(visitors=200):
    app = flask.Flask(__name__)
    app.config.update(SESSION_TYPE="redis", SESSION_REDIS=store, TESTING=True)
    flask_session.Session(app)

    @app.put("/page/<int:page>")
    def visit(page):
        previous, flask.session["page"] = flask.session.get("page"), page
        return {"previous": previous}

    @app.post("/logout")
    def log_out():
        flask.session.clear()
        return ""

    browsers = collections.defaultdict(lambda: (app.test_client(), Expected()))

    def step(number):
        visitor = number % visitors
        browser, expected = browsers[visitor]
        expected.unsure.add(number)
        expected.check(f"session {visitor}", browser.put(f"/page/{number}").json["previous"])
        expected.acknowledge(number)
        if number % 11 == 0:
            del browsers[visitor]
            browser.post("/logout")

    repeat(step)


def locks(holders=2, ttl_s=3):
    held = []  # The periods in which a thread could rely on the lock.

    def step(_):
        lock = store.lock("lock", timeout=ttl_s)
        while True:
            valid_until = time.time() + ttl_s * 0.99
            if lock.acquire(blocking=False):
                break
            wait_for_time(time.time() + 0.05)
        taken = time.time()
        wait_for_time(taken + 0.05)
        if taken < valid_until:
            held.append((taken, min(time.time(), valid_until)))
        try:
            lock.release()
        except redis.exceptions.LockNotOwnedError:
            assert time.time() >= valid_until, f"the lock vanished at {time.ctime()}"

    with concurrent.futures.ThreadPoolExecutor(holders) as pool:
        list(pool.map(repeat, [step] * holders))
    for (_, until), (taken, _) in itertools.pairwise(sorted(held)):
        assert taken >= until, f"the lock had two holders at {time.ctime(taken)}"


def carts(items_per_cart=20, open_carts=30):
    """Shoppers bypass the proxy, so that they also use a node that is cut off."""
    nodes = [redis.Redis.from_url(url, socket_timeout=2) for url in os.environ["REDIS_URLS"].split(",")]
    added = collections.defaultdict(set)

    def read(node, cart):
        context, versions = node.execute_command("DGET", cart)
        return context, {item for version in versions for item in version.split()}

    def check_out(cart):
        """A read may be stale during a fault, so an incomplete cart stays open."""
        context, items = read(store, cart)
        if added[cart] <= items:
            del added[cart]
            store.execute_command("DDEL", cart, context)

    def step(number):
        node, cart, item = nodes[number % len(nodes)], f"cart:{number // items_per_cart}", b"%d" % number
        context, items = read(node, cart)
        node.execute_command("DPUT", cart, context, b" ".join(items | {item}))
        added[cart].add(item)
        if len(added) > open_carts:
            check_out(next(iter(added)))

    repeat(step)
    for cart, items in added.items():
        assert not (lost := items - read(store, cart)[1]), f"{cart} lost {lost}"


def catalog(size=8000, value_bytes=4000, batch=10):
    """Rewrites strings and hash fields, which together exceed every cache of a node."""
    expected = [Expected() for _ in range(size)]

    def value(item, version):
        return b"%d " % version + random.Random(version * size + item).randbytes(value_bytes)

    def command(verb, item):
        return (verb, f"product:{item}") if item % 2 else ("H" + verb, f"shelf:{item % 8}", item)

    def write(items, version):
        pipeline = store.pipeline(transaction=False)
        for item in items:
            expected[item].unsure.add(version)
            pipeline.execute_command(*command("SET", item), value(item, version))
        pipeline.execute()
        for item in items:
            expected[item].acknowledge(version)

    def verify(items):
        pipeline = store.pipeline(transaction=False)
        for item in items:
            pipeline.execute_command(*command("GET", item))
        for item, found in zip(items, pipeline.execute()):
            version = found and int(found.partition(b" ")[0])
            expected[item].check(command("GET", item), version)
            assert found == value(item, version), f"{command('GET', item)} returned a damaged value"

    def step(number):
        items = random.sample(range(size), batch)
        verify(items)
        write(items, number)

    everything = [range(first, first + 50) for first in range(0, size, 50)]
    for items in everything:
        write(items, 0)
    for items in everything:
        verify(items)
    repeat(step)
    for items in everything:
        verify(items)


{"sessions": sessions, "locks": locks, "carts": carts, "catalog": catalog}[sys.argv[1]]()
