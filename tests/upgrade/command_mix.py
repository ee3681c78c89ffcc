"""A client that runs every kind of command, and knows each reply."""

import os

import redis

PAGED_FIELDS = 1000  # A collection of this size stores its elements in separate records.
LARGE_VALUE = os.urandom(300_000)  # A value of this size travels in parts.
SCRIPT = "redis.call('INCR', KEYS[1]); return redis.call('INCR', KEYS[2])"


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


class CommandMix:
    """Runs rounds of commands. No command may fail."""

    def __init__(self, node):
        self.rounds = 0
        redis.Redis(port=node.port).hset("hash", mapping={f"field:{number}": number for number in range(PAGED_FIELDS)})

    def run_round(self, node):
        self.rounds += 1
        with redis.Redis(port=node.port, socket_timeout=30) as client:
            for step, (reply, expected) in enumerate(_run_round(client, self.rounds)):
                assert reply == expected, f"command {step} of a round at {node.name} returned {reply}, not {expected}"

    def rounds_stored(self, client):
        """Returns the number of rounds that each key reflects."""
        return [*(abs(int(value)) for value in client.mget("counter", "debit", "credit", "left", "right")),
                client.hlen("hash") - PAGED_FIELDS, client.scard("set"), client.zcard("sorted"),
                client.xlen("stream"), int(client.get("large").removeprefix(LARGE_VALUE))]
