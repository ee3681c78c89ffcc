"""Measures clusters that span data centres, with `quorum-scope local` and a simulated WAN.
The exit code is 1 if a client saw an error.

  local    the latency of reads and mergeable writes, in WAN round trips
  atomic   the latency of atomic commands when all sites use the same key, in WAN round trips
  traffic  the WAN bytes for a SET of 100 random bytes, against a Redis replica
"""

import argparse
import collections
import functools
import os
import random
import statistics
import time

import servers
from harness.clients import connect, connect_to, merge_counters, race
from harness.wait import wait_until
from harness.wan import WanCluster, parse_sites

LOCAL_COMMANDS = {
    "SET": lambda client, n: client.set(f"string:{n}", "value"),
    "GET": lambda client, n: client.get(f"string:{n}"),
    "EXPIRE": lambda client, n: client.expire(f"string:{n}", 600),
    "DEL": lambda client, n: client.delete(f"string:{n}"),
    "DPUT": lambda client, n: client.execute_command("DPUT", f"versions:{n}", "", "value"),
    "HSET": lambda client, n: client.hset(f"hash:{n % 10}", n, "value"),
    "HGETALL": lambda client, n: client.hgetall(f"hash:{n % 10}"),
    "SADD": lambda client, n: client.sadd("set", n),
    "ZADD": lambda client, n: client.zadd("sorted", {n: n}),
    "RPUSH": lambda client, n: client.rpush("list", n),
    "MULTI": lambda client, n: client.pipeline().hset(f"session:{n}", "user", "ada").expire(f"session:{n}", 600).execute(),
    "INCR, merged": lambda client, n: client.incr("merged:counter"),
    "INCRBYFLOAT, merged": lambda client, n: client.incrbyfloat("merged:float", 0.1),
    "HINCRBY, merged": lambda client, n: client.hincrby("merged:hash", n % 10),
    "ZINCRBY, merged": lambda client, n: client.zincrby("merged:board", 1, n),
    "rate limiter script, merged": lambda client, n: client.eval(
        "redis.call('SET', KEYS[1], 0, 'EX', 1, 'NX') return redis.call('INCR', KEYS[1])", 1, "merged:limit"),
}
ATOMIC_COMMANDS = {
    "INCR": lambda client: client.incr("atomic:counter"),
    "script": lambda client: client.eval("return redis.call('HINCRBY', KEYS[1], 'n', 1)", 1, "atomic:hash"),
    "RPUSH, LPOP": lambda client: (client.rpush("atomic:queue", "job"), client.lpop("atomic:queue")),
}
LOCAL_SAMPLES = 500
ATOMIC_SAMPLES = 15
TRAFFIC_SETS = 20_000
TRAFFIC_CLIENTS = 20


def elapsed_ms(function, *arguments):
    began = time.perf_counter()
    function(*arguments)
    return (time.perf_counter() - began) * 1000


def bytes_per_set(ports, depth, sent_bytes, replicas):
    def write(port):
        client = connect_to("127.0.0.1", port)
        for _ in range(TRAFFIC_SETS // TRAFFIC_CLIENTS // depth):
            pipeline = client.pipeline(transaction=False)
            for _ in range(depth):
                pipeline.set(f"key:{random.randrange(10**6):012}", os.urandom(100))
            pipeline.execute()

    before = sent_bytes()
    race(*(functools.partial(write, ports[number % len(ports)]) for number in range(TRAFFIC_CLIENTS)))
    connect_to("127.0.0.1", ports[0]).pipeline(transaction=False).set("last", 1).wait(replicas, 0).execute()
    return (sent_bytes() - before) / TRAFFIC_SETS


@functools.cache
def redis_bytes_per_set():
    redis_servers = servers.RedisServers(replicas=1)
    try:
        redis_servers.start()
        client = connect_to("127.0.0.1", redis_servers.ports[0])
        return bytes_per_set(redis_servers.ports, 20, lambda: client.info("replication")["master_repl_offset"], 1)
    finally:
        redis_servers.destroy()


class Benchmarks:
    def __init__(self, cluster, sites, round_trip_ms):
        self._cluster, self._sites, self._round_trip_ms = cluster, sites, round_trip_ms

    def local(self):
        print(f"  {'Round trips; the goal for p99 is 0.25':48}{'p50':>8}{'p99':>8}")
        clients = [connect(node, decode_responses=False) for node in self._cluster.nodes]
        merge_counters(self._cluster.nodes, "merged:*")
        for name, command in LOCAL_COMMANDS.items():
            self._row(name, [elapsed_ms(command, clients[n % len(clients)], n) for n in range(LOCAL_SAMPLES)])

    def atomic(self):
        def sample(command, node):
            client = connect(node)
            command(client)
            return [elapsed_ms(command, client) for _ in range(ATOMIC_SAMPLES)]

        self._lead_from_east()
        print(f"  {'Round trips; the goals are 1 and 2':48}{'p50':>8}{'p99':>8}")
        nodes = self._cluster.nodes * 2
        for name, command in ATOMIC_COMMANDS.items():
            times = collections.defaultdict(list)
            for node, samples in zip(nodes, race(*(functools.partial(sample, command, node) for node in nodes))):
                times["the leader's site" if node in self._cluster.site("east") else "another site"] += samples
            for origin, samples in times.items():
                self._row(f"{name} from {origin}", samples)

    def traffic(self):
        print(f"  {'WAN bytes per SET and site; the goal is twice':48}{'Kindred':>8}{'Redis':>8}{'ratio':>8}")
        ports = [node.port for node in self._cluster.site("east")]
        remote_sites = len(self._sites) - 1
        for depth in (1, 20):
            ours = bytes_per_set(ports, depth, self._cluster.wan_bytes, min(len(ports), 3) * remote_sites) / remote_sites
            print(f"    {f'pipelines of {depth}':46}{ours:8.0f}{redis_bytes_per_set():8.0f}{ours / redis_bytes_per_set():8.2f}", flush=True)

    def _lead_from_east(self):
        clients = [connect(node) for node in self._cluster.nodes]
        clients[0].execute_command("KEYSPACE", "SET", "atomic:*", "LEADER-DATACENTER", "east")
        wait_until(lambda: not any(client.execute_command("RING", "TRANSFERS") for client in clients), 120, "the ring has settled")

    def _row(self, name, times_ms):
        percentiles = statistics.quantiles([ms / self._round_trip_ms for ms in times_ms], n=100, method="inclusive")
        print(f"    {name:46}{percentiles[49]:8.2f}{percentiles[98]:8.2f}", flush=True)


def main():
    known = ("local", "traffic", "atomic")
    parser = argparse.ArgumentParser(prog="./kindred bench datacenters", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these benchmarks")
    parser.add_argument("--sites", nargs="+", type=parse_sites, default=[parse_sites("2x3"), parse_sites("3x1")],
                        help="sites x nodes in each; the default is 2x3 3x1")
    parser.add_argument("--round-trip-ms", nargs="+", type=int, default=[60, 150])
    options = parser.parse_args()
    if unknown := set(options.names) - set(known):
        parser.error(f"unknown benchmark {unknown.pop()}; choose from {', '.join(known)}")
    for sites in options.sites:
        for round_trip_ms in options.round_trip_ms:
            print(f"\n{len(sites)} sites of {sites['east']}, with a round trip of {round_trip_ms} ms", flush=True)
            with WanCluster(sites, round_trip_ms, {"cluster-secret": os.urandom(16).hex()}) as cluster:
                for name in options.names or known:
                    getattr(Benchmarks(cluster, sites, round_trip_ms), name)()


if __name__ == "__main__":
    main()
