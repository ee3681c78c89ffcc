"""A leaderboard and a rate limiter, built on sorted sets.

    python3 leaderboard.py --nodes 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
"""

import argparse
import secrets
import sys
import time

import redis


class Leaderboard:
    """Each player's best score."""

    def __init__(self, client, key):
        self._client, self._key = client, key

    def post(self, player, score):
        """Records the score and returns True if it is the player's new best."""
        return self._client.zadd(self._key, {player: score}, gt=True, ch=True) == 1

    def best(self, count):
        return [(player.decode(), int(score)) for player, score
                in self._client.zrange(self._key, 0, count - 1, desc=True, withscores=True)]

    def place(self, player):
        """Returns the player's rank, starting at 1, or None if the player has no score."""
        rank = self._client.zrevrank(self._key, player)
        return None if rank is None else rank + 1


class RateLimit:
    """Allows `count` requests in any `within_s` seconds, using a sorted set of request times."""

    def __init__(self, client, count, within_s):
        self._client, self._count, self._within_s = client, count, within_s

    def take(self, name):
        """Returns whether a request by `name` is allowed. Rejected requests also count towards the limit."""
        key, now = f"limit:{name}", time.time()
        with self._client.pipeline() as steps:  # redis-py wraps the pipeline in MULTI and EXEC.
            steps.zremrangebyscore(key, "-inf", now - self._within_s)
            steps.zadd(key, {secrets.token_bytes(8): now})
            steps.zcard(key)
            steps.expire(key, self._within_s)
            return steps.execute()[2] <= self._count


def address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", default="127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003")
    nodes = [redis.Redis(*address(text)) for text in parser.parse_args().nodes.split(",")]
    key = f"scores:{secrets.token_hex(4)}"
    boards = [Leaderboard(node, key) for node in nodes]
    limits = [RateLimit(node, count=5, within_s=60) for node in nodes]
    for turn, (player, score) in enumerate([("ada", 70), ("grace", 95), ("ada", 120), ("alan", 80), ("ada", 60)]):
        boards[turn % len(boards)].post(player, score)
    print(f"best: {boards[0].best(3)}")
    print(f"alan's place: {boards[-1].place('alan')}")
    allowed = [limits[turn % len(limits)].take(key) for turn in range(7)]
    print(f"allowed: {allowed.count(True)} of {len(allowed)}")


if __name__ == "__main__":
    sys.exit(main())
