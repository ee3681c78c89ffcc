"""Tracks the expected contents of hashes and sets in each storage layout."""

import redis
from harness.placement import as_map
from harness.wait import wait_until

SMALL = 5  # The collection is stored in one record.
LARGE = 3000  # The elements are stored in separate records.
HUGE = 70_000  # Storage and replication use different code paths from 65,536 elements on.
BATCH = 5000


def _client(node):
    return redis.Redis(port=node.port, decode_responses=True, socket_timeout=60)


class KnownCollections:
    """A hash and a set of each size, written through `node`; from HUGE on a hash alone, to save time."""

    def __init__(self, node, sizes=(SMALL, LARGE), prefix=""):
        self._hashes = {f"{prefix}hash:{size}": size for size in sizes}
        sets = {f"{prefix}set:{size}": size for size in sizes if size < HUGE}
        self.keys = [*self._hashes, *sets]
        self._elements = {key: {} for key in self.keys}  # a member's value is empty, as DGET shows it
        self._changes = 0
        for key, size in {**self._hashes, **sets}.items():
            for begin in range(0, size, BATCH):
                self._add(_client(node), key, [f"old:{number}" for number in range(begin, min(size, begin + BATCH))])

    def change(self, node, may_be_unknown=False):
        """Adds, rewrites and removes one element in each key. With `may_be_unknown`, retries a
        change whose outcome is unknown, which can happen while N decreases to W
        (docs/keyspaces.md).
        """
        client = _client(node)
        self._changes += 1
        for key in self.keys:
            try:
                self._change_key(client, key)
            except redis.ResponseError as error:
                if not (may_be_unknown and str(error).startswith("NOQUORUM write")):
                    raise
                self._change_key(client, key)

    def _change_key(self, client, key):
        self._add(client, key, ["old:0", f"new:{self._changes}"])
        name = f"old:{self._changes}"
        (client.hdel if key in self._hashes else client.srem)(key, name)
        self._elements[key].pop(name, None)

    def assert_read_through(self, node):
        """Verifies all elements with ordinary reads, which may trigger read repair."""
        client = _client(node)
        for key, wanted in self._elements.items():
            found = client.hgetall(key) if key in self._hashes else dict.fromkeys(client.smembers(key), "")
            if found != wanted:
                wrong = sorted(found.items() ^ wanted.items())
                raise AssertionError(f"{key} at {node.name} differs in {len(wrong)} elements: {wrong[:5]}")

    def held_by(self, node):
        """Returns the keys whose replica on that node has the last change, without read repair."""
        client = _client(node)
        return [key for key in self.keys if self._is_held(client, key)]

    def wait_for_replicas(self, nodes, copies=None):
        """Waits until the given number of nodes, by default all, hold equal replicas of each key."""
        copies = copies or len(nodes)
        clients = [_client(node) for node in nodes]
        for key in self.keys:
            wait_until(lambda: sum(self._is_held(client, key) for client in clients) == copies
                       and (copies == 1 or as_map(clients[0].execute_command("DEXPLAIN", key))["agree"]), 60,
                       f"{copies} of {[node.name for node in nodes]} hold {key}")

    def _add(self, client, key, names):
        elements = {name: f"{name} {self._changes}" if key in self._hashes else "" for name in names}
        if key in self._hashes:
            client.hset(key, mapping=elements)
        else:
            client.sadd(key, *names)
        self._elements[key].update(elements)

    def _is_held(self, client, key):
        def local(*words):
            return client.execute_command("DGET", key, "LOCAL", *words)[1]

        wanted = self._elements[key]
        try:
            return all(
                local("FIELD", name) == ([wanted[name]] if name in wanted else [])
                for name in {"old:0", f"old:{self._changes}", f"new:{self._changes}"})
        except redis.ResponseError:  # The node has no replica of the key.
            return False
