"""A cluster that spans several data centres, with a simulated WAN between them."""

from harness.network_partitions import PartitionableCluster

SITE_NAMES = ("east", "west", "north", "south")


def parse_sites(text):
    """Converts "2x3" into the `sites` of a WanCluster with two sites of three nodes."""
    sites, nodes = map(int, text.split("x"))
    if not 2 <= sites <= len(SITE_NAMES) or nodes < 1:
        raise ValueError(f"expected 2 to {len(SITE_NAMES)} sites with at least one node each")
    return dict.fromkeys(SITE_NAMES[:sites], nodes)


class WanCluster(PartitionableCluster):
    """`sites` maps the name of each data centre to its number of nodes. By default, the quorum scope
    is local and each site holds up to three replicas. To add a node, name its site:
    add_node({"datacenter": "north"}).
    """

    def __init__(self, sites, round_trip_ms=60, directives=None, megabits=None, **options):
        self._first_sites = [site for site, size in sites.items() for _ in range(size)]
        self._site_of = {}
        defaults = {"replicas": sum(min(size, 3) for size in sites.values()), "quorum-scope": "local"}
        super().__init__(len(self._first_sites), {**defaults, **(directives or {})}, **options)
        self.shape(round_trip_ms, megabits)

    def site(self, name):
        """Returns the nodes of a data centre. Passing them to isolate() starts a WAN outage."""
        return [node for node in self.nodes if self._site_of[node] == name]

    def shape(self, round_trip_ms, megabits=None):
        """Changes the round-trip time and the bandwidth between the sites."""
        self._relay.shape(round_trip_ms, megabits)

    def wan_bytes(self):
        """Returns the bytes that have passed between the sites, in both directions."""
        return self._relay.wan_bytes()

    def _make_node(self, number, port, peer_port, seeds, directives):
        site = directives.get("datacenter") or self._first_sites[number - 1]
        node = super()._make_node(number, port, peer_port, seeds, {**directives, "datacenter": site})
        self._site_of[node] = site
        return node
