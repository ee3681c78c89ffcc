"""Kills or cuts off the primary of Kindred or of Redis with Sentinel, and measures what the clients lose.

Three loopback addresses stand for three machines. Each has a server and some of the clients, and for Redis a Sentinel.
The caller needs the right to change nftables, which it has in a network namespace of its own.
"""

import contextlib
import dataclasses
import itertools
import socket
import time

import servers
from chaos.firewall import Firewall
from closed_loop import encode
from harness.clients import connect
from harness.failover import run_clients
from harness.placement import Placement
from harness.process import Process, free_port
from harness.sentinel import agreed_entry_node
from harness.wait import wait_for_time, wait_until

HOSTS = ("127.0.0.11", "127.0.0.12", "127.0.0.13")
FAULTS = ("killed", "cut off")
SERVICE = "mymaster"
CLIENTS_PER_HOST = 4
WRITE_INTERVAL_S = 0.01
CLIENT_TIMEOUT_S = 0.25
STEADY_WRITES = 100  # Each client completes this many before the fault, and each surviving one again after it.
CUT_S = 5
DOWN_AFTER_MS = 1000
FAILOVER_TIMEOUT_MS = 2000  # After a split vote, the Sentinels wait twice this long.
FORMATIONS_MAX = 50
TIMEOUT_S = 60


class WatchedRedis(servers.RedisServers):
    """A primary and two replicas that sync every write, and three Sentinels."""

    def __init__(self, options):
        super().__init__(2, syncs=True, hosts=HOSTS, options=options)
        self.sentinels = [self._sentinel(host) for host in HOSTS]

    def _sentinel(self, host):
        sentinel = Process(f"sentinel-{host}", ["redis-server", "sentinel.conf", "--sentinel"], self._folder / host)
        sentinel.host, sentinel.port = host, free_port()
        (sentinel.folder / "sentinel.conf").write_text(
            f"port {sentinel.port}\nbind {host} 127.0.0.1\nbind-source-addr {host}\n"
            f"sentinel monitor {SERVICE} {HOSTS[0]} {self.ports[0]} 2\n"
            f"sentinel down-after-milliseconds {SERVICE} {DOWN_AFTER_MS}\n"
            f"sentinel failover-timeout {SERVICE} {FAILOVER_TIMEOUT_MS}\n")
        return sentinel

    def start(self):
        super().start()
        for sentinel in self.sentinels:
            sentinel.start()
        wait_until(lambda: all(sentinel.log().count(event) >= 2 for sentinel in self.sentinels
                               for event in ("+sentinel ", "+slave ")),
                   TIMEOUT_S, "each Sentinel knows the others and both replicas")

    def primary(self):
        return agreed_entry_node(self.nodes, self.sentinels)

    def destroy(self):
        for sentinel in self.sentinels:
            sentinel.kill()
        super().destroy()


class Kindred(servers.Cluster):
    """Three default nodes, which are their own Sentinels."""

    def __init__(self):
        super().__init__(len(HOSTS))
        self.sentinels = self.nodes
        for node, host in zip(self.nodes, HOSTS):
            node.host = host
            node.command += ["--bind", host, "127.0.0.1", "--announce-host", host]
        for node in self.nodes:
            node.set_seeds(self.nodes)

    def leader(self):
        return Placement(self).replicas("any key")[0]

    def primary(self):
        leader = self.leader()
        wait_until(lambda: connect(leader).info("everything")["led_partitions"], TIMEOUT_S, f"{leader.name} leads")
        if agreed_entry_node(self.nodes) is not leader:
            raise RuntimeError("Sentinel clients are not sent to the leader, so its failure would flatter Kindred")
        return leader


@dataclasses.dataclass(frozen=True)
class Setup:
    title: str
    is_kindred: bool = False
    asks_sentinel: bool = True
    waits: bool = False
    redis_options: tuple = ()


SETUPS = (
    Setup("Kindred, clients of the local node", is_kindred=True, asks_sentinel=False),
    Setup("Kindred, Sentinel clients", is_kindred=True),
    Setup("Redis with Sentinel"),
    Setup("Redis, min-replicas-to-write 1", redis_options=("--min-replicas-to-write", 1, "--min-replicas-max-lag", 1)),
    Setup("Redis, WAIT 1 after each write", waits=True),
)


class Writer:
    """Creates keys with SET NX, which needs Kindred's leader. After an error or a timeout, it looks for a server again."""

    def __init__(self, host, number, setup, sentinels):
        self.host = host
        self.acknowledged = {}  # The time of the reply, by key.
        self.stopped = False
        self._setup = setup
        self._sentinels = sorted(sentinels, key=lambda sentinel: sentinel.host != host)
        self._keys = (f"{host}:{number}:{count}" for count in itertools.count())

    def run(self):
        while not self.stopped:
            with contextlib.suppress(OSError):  # A failure shows as a gap between acknowledgements.
                self._write_to(self._find_server())
            wait_for_time(time.time() + WRITE_INTERVAL_S)

    def longest_gap_s(self, since):
        return max(end - start for start, end in itertools.pairwise(self.acknowledged.values()) if end > since)

    @contextlib.contextmanager
    def _connect(self, address):
        with socket.create_connection(address, CLIENT_TIMEOUT_S, (self.host, 0)) as link, link.makefile("rb") as replies:
            yield link, replies

    def _find_server(self):
        for sentinel in self._sentinels:
            address = sentinel.host, sentinel.port
            with contextlib.suppress(OSError), self._connect(address) as (link, replies):
                if not self._setup.asks_sentinel:
                    return address
                link.sendall(encode(["SENTINEL", "GET-MASTER-ADDR-BY-NAME", SERVICE]))
                if replies.readline() == b"*2\r\n":
                    _, host, _, port = (replies.readline().decode().strip() for _ in range(4))
                    return host, int(port)
        raise ConnectionError("no server was found")

    def _write_to(self, address):
        wait = encode(["WAIT", 1, 0]) if self._setup.waits else b""
        with self._connect(address) as (link, replies):
            while not self.stopped:
                key, began = next(self._keys), time.time()
                link.sendall(encode(["SET", key, "v" * 100, "NX"]) + wait)
                if replies.readline() != b"+OK\r\n" or (wait and replies.readline() not in (b":1\r\n", b":2\r\n")):
                    return
                self.acknowledged[key] = time.monotonic()
                wait_for_time(began + WRITE_INTERVAL_S)


@contextlib.contextmanager
def worst_case_kindred():
    """Yields a cluster that sends Sentinel clients to its leader. That depends on random ids, and holds in one of three."""
    for _ in range(FORMATIONS_MAX):
        with Kindred() as cluster:
            if agreed_entry_node(cluster.nodes) is cluster.leader():
                yield cluster
                return
    raise RuntimeError(f"none of {FORMATIONS_MAX} clusters sent Sentinel clients to its leader")


def wait_for_service(writers):
    goals = {writer: len(writer.acknowledged) + STEADY_WRITES for writer in writers}
    wait_until(lambda: all(len(writer.acknowledged) >= goal for writer, goal in goals.items()), TIMEOUT_S,
               f"each client has completed {STEADY_WRITES} more writes")


def measure(setup, fault):
    """Runs one fault on new servers. A write is lost if the primary on which all Sentinels agree afterwards lacks it."""
    running = worst_case_kindred() if setup.is_kindred else WatchedRedis(setup.redis_options)
    with running as system, Firewall("outage") as firewall:
        writers = [Writer(host, number, setup, system.sentinels) for host in HOSTS for number in range(CLIENTS_PER_HOST)]
        with run_clients(writers):
            wait_for_service(writers)
            victim = system.primary()
            survivors = [writer for writer in writers if writer.host != victim.host]
            began = time.monotonic()
            if fault == "killed":
                victim.kill()
                wait_for_service(survivors)
            else:
                others = "{ " + ", ".join(host for host in HOSTS if host != victim.host) + " }"
                firewall.drop(victim.host, others)
                firewall.drop(others, victim.host)
                end = time.time() + CUT_S
                wait_for_service(survivors)
                wait_for_time(end)
        firewall.heal()
        reader = connect(agreed_entry_node(system.nodes, [one for one in system.sentinels if one.alive()]))
        lost = {writer: reader.mget(list(writer.acknowledged)).count(None) for writer in writers}
        return {"acknowledged": sum(len(writer.acknowledged) for writer in writers), "lost": sum(lost.values()),
                "lost_by_survivors": sum(lost[writer] for writer in survivors),
                "outage_s": round(max(writer.longest_gap_s(began) for writer in survivors), 3)}
