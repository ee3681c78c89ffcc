"""Finds keys by the nodes that store them."""

from redis.crc import key_slot

from harness.clients import connect

CANDIDATES_MAX = 10_000


def as_map(reply):
    return dict(zip(reply[::2], reply[1::2]))


def do_replicas_agree(explanation, count=3):
    """Evaluates the reply to DEXPLAIN, which repairs nothing."""
    *_, replicas, _, agree = explanation
    return len(replicas) == count and agree == 1


class Placement:
    def __init__(self, cluster):
        self._client = connect(cluster.nodes[0])
        nodes = {node.name: node for node in cluster.nodes}
        rows = [as_map(row) for row in self._client.execute_command("RING", "OWNERS")]
        self.groups = [row["group"] for row in rows]
        self._replicas = [[nodes[name] for name in rows[group]["nodes"]] for group in self.groups]

    def partition(self, key):
        return key_slot(self._client.get_encoder().encode(key)) * len(self._replicas) // 16384

    def replicas(self, key):
        """The first replica leads the key's log group while it is healthy."""
        return self._replicas[self.partition(key)]

    def keys(self, prefix, count, accepts=lambda replicas: True, different_groups=False):
        """Returns `count` keys of different partitions, or log groups, whose lists of replicas satisfy `accepts`."""
        found = {}
        for number in range(CANDIDATES_MAX):
            key = f"{prefix}:{number}"
            partition = self.partition(key)
            if accepts(self._replicas[partition]):
                found.setdefault(self.groups[partition] if different_groups else partition, key)
            if len(found) == count:
                return list(found.values())
        raise LookupError(f"fewer than {count} partitions have such replicas")
