"""A rate limiter and a leaderboard that two sites share, and that keep working when the WAN fails.

    python3 counters.py --east 127.0.0.1:7001 --west 127.0.0.1:7006
"""

import argparse
import secrets
import time

import redis

# One script creates the window and counts the request, so no counter is ever left without a TTL.
TAKE = """
redis.call('SET', KEYS[1], 0, 'EX', ARGV[1], 'NX')
return redis.call('INCR', KEYS[1])
"""


class RateLimit:
    """Allows `count` requests in each window of `window_s` seconds."""

    def __init__(self, client, count, window_s):
        self._take, self._count, self._window_s = client.register_script(TAKE), count, window_s

    def take(self, name):
        return self._take([f"counted:limit:{name}"], [self._window_s]) <= self._count


class Leaderboard:
    """The sum of each player's points."""

    def __init__(self, client, name):
        self._client, self._key = client, f"counted:board:{name}"

    def add(self, player, points):
        self._client.zincrby(self._key, points, player)

    def best(self, count):
        return {player: int(score) for player, score in self._client.zrange(self._key, 0, count - 1, desc=True, withscores=True)}


def connect(address):
    host, port = address.rsplit(":", 1)
    return redis.Redis(host, int(port), decode_responses=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--east", default="127.0.0.1:7001", help="a node in one site")
    parser.add_argument("--west", default="127.0.0.1:7006", help="a node in the other site")
    options = parser.parse_args()
    east, west = connect(options.east), connect(options.west)
    for client in (east, west):
        if "merge" not in (client.execute_command("KEYSPACE", "GET", "counted:*") or ()):
            client.execute_command("KEYSPACE", "SET", "counted:*", "COUNTERS", "merge")

    run = secrets.token_hex(4)
    limits = [RateLimit(client, 10, 60) for client in (east, west)]
    boards = [Leaderboard(client, run) for client in (east, west)]
    allowed = [0, 0]
    for _ in range(15):
        for site, player in enumerate(("ada", "grace")):
            allowed[site] += limits[site].take(run)
            boards[site].add(player, site + 1)
            boards[site].add("alan", 2)
            time.sleep(0.1)  # Requests arrive further apart than the sites are.
    print(f"Of 30 requests with a limit of 10, the east allowed {allowed[0]} and the west {allowed[1]}.")
    print(f"The east's leaderboard is {boards[0].best(3)}.")
    print(f"The west's leaderboard is {boards[1].best(3)}.")


if __name__ == "__main__":
    main()
