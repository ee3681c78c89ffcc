"""A client that runs every kind of command, and knows each reply."""

import os
import threading

import redis

PAGED_FIELDS = 1000  # A collection of this size stores its elements in separate records.
LARGE_VALUE = os.urandom(300_000)  # A value of this size travels in parts.
SCRIPT = "redis.call('INCR', KEYS[1]); return redis.call('INCR', KEYS[2])"
PAUSE_S = 0.1


def _run_round(client, number):
    """Yields each reply with its expected value. Rounds are numbered from 1."""
    text = str(number).encode()
    yield client.incr("counter"), number
    yield client.hset("hash", number, number), 1
    yield client.sadd("set", number), 1
    yield client.hincrby("overwritten", "field"), number
    yield client.hgetall("overwritten"), {b"field": text}
    yield client.sadd("repeated", "member"), int(number == 1)
    yield client.smembers("repeated"), {b"member"}
    yield client.zadd("sorted", {number: number}), 1
    yield client.rpush("list", number), 1
    yield client.blpop("list", 10), (b"list", text)
    yield client.xadd("stream", {"round": number}, id=f"{number}-1"), text + b"-1"
    yield client.pipeline().incr("debit").decr("credit").execute(), [number, -number]
    yield client.eval(SCRIPT, 2, "left", "right"), number
    yield client.set("large", LARGE_VALUE + text, ex=3600), True
    yield list(client.scan_iter("counter", count=10_000)), [b"counter"]


class CommandMix(threading.Thread):
    """Runs rounds of commands through one node at a time. No command may fail."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self.rounds = 0
        self.failures = []
        self.move_to(node)
        self._client.hset("hash", mapping={f"field:{number}": number for number in range(PAGED_FIELDS)})

    def move_to(self, node):
        with self._lock:
            self._client = redis.Redis(port=node.port, socket_timeout=30)

    def stop(self):
        self._stopping.set()
        self.join()

    def run(self):
        while not self.failures and not self._stopping.wait(PAUSE_S):
            with self._lock:
                try:
                    for step, (reply, expected) in enumerate(_run_round(self._client, self.rounds + 1)):
                        if reply != expected:
                            self.failures.append(f"command {step} of a round returned {reply}, not {expected}")
                except redis.RedisError as error:
                    self.failures.append(repr(error))
                self.rounds += 1

    def rounds_stored(self, client):
        """Returns the number of rounds that each key reflects."""
        return [*(abs(int(value)) for value in client.mget("counter", "debit", "credit", "left", "right")),
                client.hlen("hash") - PAGED_FIELDS, client.scard("set"), client.zcard("sorted"),
                client.xlen("stream"), int(client.get("large").removeprefix(LARGE_VALUE))]
