"""A cluster that can simulate network partitions without root."""

import ipaddress

from harness.cluster import Cluster
from harness.process import free_port
from harness.relay import Relay

FIRST_HOST = ipaddress.ip_address("127.0.0.10")


class PartitionableCluster(Cluster):
    """Peers reach a node through a relay, which identifies them by their source address.
    Clients reach every node all the time."""

    def __init__(self, size, directives=None, **options):
        self._relay_ports = [free_port() for _ in range(size)]
        self._hosts = {}  # by node
        self._relay = Relay()
        super().__init__(size, directives, **options)

    def isolate(self, nodes, spared=()):
        """Silently drops traffic between these nodes and the others, without closing connections.
        The nodes in `spared` still reach both groups.
        """
        self._relay.isolate([self._hosts[node] for node in nodes], [self._hosts[node] for node in spared])

    def slow_down(self, nodes, delay_ms):
        """Delays everything that these nodes send to their peers."""
        self._relay.slow_down([self._hosts[node] for node in nodes], delay_ms)

    def heal(self):
        self._relay.heal()

    def destroy(self):
        try:
            super().destroy()
        finally:
            self._relay.close()

    def _make_node(self, number, port, peer_port, seeds, directives):
        if number <= len(self._relay_ports):
            seeds = self._relay_ports
        else:
            seeds = [relay_port for node, relay_port in zip(self._hosts, self._relay_ports) if node in self.nodes]
            self._relay_ports.append(free_port())
        host, relay_port = str(FIRST_HOST + number - 1), self._relay_ports[number - 1]
        behind_relay = {"bind": (host, "127.0.0.1"), "announce-host": "127.0.0.1", "announce-peer-port": relay_port}
        node = super()._make_node(number, port, peer_port, seeds, {**directives, **behind_relay})
        self._hosts[node] = host
        self._relay.listen(relay_port, host, peer_port, directives.get("datacenter"))
        return node
