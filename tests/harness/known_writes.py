"""Clients that write through all nodes, and know what each key may hold."""

import itertools
import random
import threading
import time

import redis
from harness.wait import wait_for_time

KEYS_PER_CLIENT = 30
SIBLINGS_MAX = 3
TIMEOUT_S = 10.0  # This is longer than a node takes to report a failure.
UNCHECKED = [("INCR", "{}:counter"), ("APPEND", "{}:text", "x"), ("SET", "{}:lock", "me", "NX", "PX", "50"),
             ("GETDEL", "{}:text"), ("EXPIRE", "{}:counter", "100"), ("STRLEN", "{}:text"),
             ("MSET", "{}:m1", "1", "{}:m2", "2"), ("MGET", "{}:m1", "{}:m2"), ("DEL", "{}:m1", "{}:m2")]


class _Key:
    """The possible sibling sets of a key that has a single writer."""

    def __init__(self, name, is_versioned):
        self.name = name
        self.is_versioned = is_versioned
        self.may_hold = {frozenset()}

    def holds(self):
        return next(iter(self.may_hold))

    def check(self, client):
        """Reads the key and describes any mismatch. The result is empty if the value is valid."""
        siblings = frozenset(client.execute_command("DGET", self.name)[1])
        if siblings in self.may_hold:
            return ""
        return f"{self.name} holds {sorted(siblings)}, not one of {[sorted(each) for each in self.may_hold]}"


class Writer(threading.Thread):
    """Sends `rate` requests per second on its own keys to random nodes, mostly SET, DEL, DPUT and
    reads.

    `away` maps restarting nodes to the time.monotonic() of their exit, or math.inf before it.
    Requests sent or forwarded to them may fail with an unknown outcome, after which the key is not
    written again.
    """

    def __init__(self, number, nodes, away, rate):
        super().__init__(daemon=True)
        self._nodes = nodes
        self._away = away
        self._name = f"w{number}"
        self._random = random.Random(number)
        self._interval_s = 1.0 / rate
        self._clients = {}
        self._asked = ()  # The last request, for error messages.
        self._numbers = itertools.count()
        self._written = [self._new_key() for _ in range(KEYS_PER_CLIENT)]
        self._uncertain = []  # Keys whose last write has an unknown outcome.
        self._stopping = threading.Event()
        self.requests = 0
        self.forgiven = 0
        self.slowest_s = 0.0
        self.failures = []  # Wrong replies, and errors that no restart explains.

    def _new_key(self):
        number = next(self._numbers)
        return _Key(f"{self._name}:{number}", is_versioned=number % 3 == 0)

    def keys(self):
        """Returns the writer's keys. Call this only after it has stopped."""
        return self._written + self._uncertain

    def stop(self):
        self._stopping.set()
        self.join()

    def run(self):
        due = time.time()
        while not self._stopping.is_set():
            wait_for_time(due)
            due = max(due + self._interval_s, time.time() - 1.0)
            place = self._random.randrange(len(self._written))
            key = self._written[place]
            if not self._request(lambda client, key=key: self._step(client, key)):
                self._uncertain.append(key)
                self._written[place] = self._new_key()

    def _client(self, node):
        if node not in self._clients:
            self._clients[node] = redis.Redis(port=node.port, socket_timeout=TIMEOUT_S, retry_on_timeout=False)
        return self._clients[node]

    def _request(self, action):
        """Sends a request and returns False if it failed."""
        node = self._random.choice(self._nodes)
        may_fail = node in self._away
        began = time.monotonic()
        self.requests += 1
        try:
            action(self._client(node))
        except redis.RedisError as error:
            if (may_fail or node in self._away
                    or self._was_forwarded(began, error)):
                self.forgiven += 1
            else:
                self.failures.append(f"{' '.join(self._asked)} at {node.name}, {time.monotonic() - began:.3f} s: "
                                     f"{type(error).__name__} {error}")
            return False
        self.slowest_s = max(self.slowest_s, time.monotonic() - began)
        return True

    def _was_forwarded(self, began, error):
        """Returns whether the write may have been forwarded to a node that then stopped. Such a
        write is not retried.
        """
        return "acked=0" in str(error) and any(began < ended for ended in list(self._away.values()))

    def _ask(self, client, *words):
        self._asked = words[:2]
        return client.execute_command(*words)

    def _step(self, client, key):
        chance = self._random.random()
        if chance < 0.3:
            self._asked = ("DGET", key.name)
            wrong = key.check(client)
            if wrong:
                self.failures.append(wrong)
        elif chance < 0.4:
            words = self._random.choice(UNCHECKED)
            self._ask(client, *(word.format(self._name) for word in words))
        elif key.is_versioned:
            self._put(client, key)
        else:
            self._set(client, key)

    def _write(self, key, siblings, action):
        """Runs a write. Whatever the outcome, the key must hold its old or its new siblings."""
        before = key.may_hold
        key.may_hold = before | {siblings}
        action()
        key.may_hold = {siblings}

    def _set(self, client, key):
        if self._random.random() < 0.2:
            self._write(key, frozenset(), lambda: self._ask(client, "DEL", key.name))
            return
        value = self._random.randbytes(self._random.choice((10, 100, 3000)))
        self._write(key, frozenset([value]), lambda: self._ask(client, "SET", key.name, value))

    # A blind write adds a sibling, one with the context that was read replaces them all.
    def _put(self, client, key):
        value = self._random.randbytes(20)
        if len(key.holds()) < SIBLINGS_MAX:
            self._write(key, key.holds() | {value},
                        lambda: self._ask(client, "DPUT", key.name, "", value))
            return
        context, _ = self._ask(client, "DGET", key.name)
        self._write(key, frozenset([value]), lambda: self._ask(client, "DPUT", key.name, context, value))
