"""A store of login sessions with a hash for each, as it would be written for Redis.

    python3 sessions.py --nodes 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
"""

import argparse
import secrets
import sys

import redis

LOGINS = 100


class Sessions:
    """Sessions that expire `ttl_s` seconds after they were last used."""

    def __init__(self, client, ttl_s=1800):
        self._client, self._ttl_s = client, ttl_s

    @staticmethod
    def _key(token):
        return f"session:{token}"

    def create(self, user):
        """Creates a session and returns its random token."""
        token = secrets.token_urlsafe(16)
        key = self._key(token)
        self._client.pipeline().hset(key, "user", user).expire(key, self._ttl_s).execute()
        return token

    def load(self, token):
        """Renews the TTL and returns the session's fields, or None if the session has ended."""
        key = self._key(token)
        fields, _ = self._client.pipeline().hgetall(key).expire(key, self._ttl_s).execute()
        return fields if "user" in fields else None

    def save(self, token, **fields):
        """Updates the given fields, which must not include "user". Returns False if the session has ended."""
        key = self._key(token)
        transaction = self._client.pipeline().hset(key, mapping=fields).expire(key, self._ttl_s)
        *_, is_alive = transaction.hexists(key, "user").execute()
        if not is_alive:
            self.end(token)
        return is_alive

    def end(self, token):
        return self._client.delete(self._key(token)) == 1


def log_in(sessions, user, count):
    """Returns the tokens of the logins that found enough replicas."""
    tokens = []
    for _ in range(count):
        try:
            tokens.append(sessions.create(user))
        except redis.ResponseError as error:
            if not str(error).startswith("NOREPLICAS"):
                raise
    return tokens


def address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", default="127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003")
    parser.add_argument("--sloppy", action="store_true", help="keep sessions available without a majority")
    arguments = parser.parse_args()
    nodes = [address(text) for text in arguments.nodes.split(",")]
    if arguments.sloppy:
        redis.Redis(*nodes[0]).execute_command("KEYSPACE", "SET", "session:*", "SLOPPY", "on")
    # Each simulated web server uses a different node. A user's requests may reach any of them.
    servers = [Sessions(redis.Redis(host, port, decode_responses=True)) for host, port in nodes]
    tokens = log_in(servers[0], "ada", LOGINS)
    print(f"{len(tokens)} of {LOGINS} logins succeeded")
    token = tokens[0]
    servers[0].save(token, theme="dark")
    servers[-1].save(token, basket="apples")
    print(f"as every server sees it: {[server.load(token) for server in servers]}")
    servers[0].end(token)
    print(f"after the end: {[server.load(token) for server in servers]}")


if __name__ == "__main__":
    sys.exit(main())
