"""Runs a cache workload on three nodes and on Redis, and compares their hit rates.

Clients read keys with a Zipf distribution, and write each key that they miss. All keys together are
ten times as large as maxmemory. One node is killed after a third of the run and then restarted.
Redis receives the same requests at the same time, and its limit is adjusted so that it holds as
many keys. The run fails if the hit rates differ by more than five points or a request fails.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import pathlib
import random
import socket
import sys
import threading
import time

import matplotlib.figure
import redis
import servers

MB = 1 << 20
CLIENTS = 4
BATCH = 100  # The number of requests in a client's pipeline.
SAMPLE_S = 5
ZIPF_EXPONENT = 0.9
HIT_POINTS_MAX = 5
PICTURE = servers.ROOT / "docs" / "img" / "cache.svg"
PANELS = {"live": "Live data (MB)", "tombstones": "Tombstones", "disk": "Disk (MB)",
          "rss": "Resident memory (MB)"}


class CacheClient:
    """A minimal client, because redis-py would use more CPU time than the servers."""

    def __init__(self, name, port, value):
        self._name, self._value = name, value
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self._replies = self._socket.makefile("rb")

    def fetch(self, keys, counts):
        self._socket.sendall(b"".join(b"GET key:%09d\r\n" % key for key in keys))
        missed = [key for key in keys if not self._read(counts)]
        write = b"*3\r\n$3\r\nSET\r\n$13\r\nkey:%09d\r\n$%d\r\n%s\r\n"
        self._socket.sendall(b"".join(write % (key, len(self._value), self._value) for key in missed))
        for _ in missed:
            self._read(counts)
        counts[self._name] += len(keys) - len(missed)

    def _read(self, counts):
        """Reads a reply, and returns whether it is a value."""
        line = self._replies.readline()
        if not line:
            raise ConnectionError(f"{self._name} closed the connection")
        if line.startswith(b"-"):
            counts["errors"] += 1
            print(f"{self._name}: {line.decode().strip()}", file=sys.stderr)
        return line.startswith(b"$") and line != b"$-1\r\n" and self._replies.read(int(line[1:]) + 2)


class Workload:
    def __init__(self, options):
        self._value = random.Random(0).randbytes(options.value_bytes)
        self._keys = range(10 * options.maxmemory_mb * MB // options.value_bytes)
        self._weights = list(itertools.accumulate((key + 1) ** -ZIPF_EXPONENT for key in self._keys))
        self._lock = threading.Lock()
        self._counts = collections.Counter()
        self.stop = threading.Event()

    def run(self, seed, ports):
        clients = [CacheClient(name, port, self._value) for name, port in ports.items()]
        choose = random.Random(seed).choices
        while not self.stop.is_set():
            keys = choose(self._keys, cum_weights=self._weights, k=BATCH)
            counts = collections.Counter(reads=BATCH)
            for client in clients:
                client.fetch(keys, counts)
            with self._lock:
                self._counts += counts

    def take_counts(self):
        with self._lock:
            counts, self._counts = self._counts, collections.Counter()
        return counts


def hit_rate(counts, name):
    return 100 * counts[name] / max(1, counts["reads"])


def disk_bytes(folder):
    total = 0
    for path in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # Compactions delete files at any time.
            total += path.stat().st_size
    return total


def sample_node(node):
    if not node.alive():
        return dict.fromkeys(PANELS, float("nan"))
    info = redis.Redis(port=node.port).info("everything")
    return {"live": info["live_data_bytes"] / MB, "tombstones": info["tombstones"],
            "disk": disk_bytes(node.folder) / MB, "rss": info["used_memory_rss"] / MB}


def match_key_count(kindred, reference):
    """Once Kindred is full, sets Redis's limit so that it holds as many keys."""
    own, other = kindred.info("everything"), reference.info()
    if own["evicted_keys"] != 0:
        fixed = other["used_memory_startup"]
        scale = own["db0"]["keys"] / other["db0"]["keys"]
        reference.config_set("maxmemory", int(fixed + (other["used_memory"] - fixed) * scale))


def observe(cluster, reference, workload, seconds):
    """Samples the nodes until the time is up, and restarts the last one on the way."""
    samples, began, steps = [], time.monotonic(), int(seconds / SAMPLE_S)
    for step in range(1, steps + 1):
        time.sleep(max(0, began + step * SAMPLE_S - time.monotonic()))
        counts, nodes = workload.take_counts(), [sample_node(node) for node in cluster.nodes]
        samples.append({"minute": step * SAMPLE_S / 60, "counts": counts, "nodes": nodes})
        match_key_count(redis.Redis(port=cluster.ports[0]), reference)
        most = {name: max(node[name] for node in nodes) for name in PANELS}
        print(f"{step * SAMPLE_S:4}/{seconds:.0f} s {counts['reads'] // SAMPLE_S:7,} reads/s  hits "
              f"{hit_rate(counts, 'Kindred'):4.1f}% (Redis {hit_rate(counts, 'Redis'):4.1f}%)  "
              f"live {most['live']:5.1f} MB  disk {most['disk']:4.0f} MB  RSS {most['rss']:4.0f} MB  "
              f"{most['tombstones']:8,} tombstones", flush=True)
        if step == steps // 3:
            print("Killing the third node", flush=True)
            cluster.nodes[-1].kill()
        elif step == steps // 3 + 2:
            print("Restarting it", flush=True)
            cluster.nodes[-1].start()
            cluster.nodes[-1].wait_ready()
    return samples


def run(options):
    workload = Workload(options)
    directives = {"maxmemory": options.maxmemory_mb * MB, "maxmemory-policy": options.policy,
                  "storage-engine": options.engine, "memory-budget": options.memory_budget}
    with contextlib.ExitStack() as stack:
        cluster = servers.Subject("cache", (), nodes=3).servers(directives=directives)
        single = servers.RedisServers(0)
        for subject in (cluster, single):
            stack.callback(subject.destroy)
            subject.start()
        reference = redis.Redis(port=single.ports[0])
        reference.config_set("maxmemory-policy", options.policy)
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(CLIENTS))
        stack.callback(workload.stop.set)
        clients = [pool.submit(workload.run, n, {"Kindred": cluster.ports[n % 2], "Redis": single.ports[0]})
                   for n in range(CLIENTS)]
        samples = observe(cluster, reference, workload, options.minutes * 60)
        print(f"Keys held: Kindred {redis.Redis(port=cluster.ports[0]).dbsize():,}, "
              f"Redis {reference.dbsize():,}")
    for client in clients:
        client.result()
    return samples


def draw(samples, path):
    matplotlib.rcParams.update({"svg.hashsalt": "kindred", "svg.fonttype": "none"})
    figure = matplotlib.figure.Figure(figsize=(9, 9), layout="tight")
    hits, *others = figure.subplots(1 + len(PANELS), sharex=True)
    minutes = [sample["minute"] for sample in samples]
    for name, colour in (("Kindred", "black"), ("Redis", "crimson")):
        hits.plot(minutes, [hit_rate(sample["counts"], name) for sample in samples], colour, label=name)
    for axes, name in zip(others, PANELS):
        for n, label in enumerate(("Node 1", "Node 2", "Node 3 (restarted)")):
            axes.plot(minutes, [sample["nodes"][n][name] for sample in samples], label=label)
    for axes, title in zip(figure.axes, ("Hit rate (%)", *PANELS.values())):
        axes.set_title(title, loc="left", fontsize=10)
        axes.set_ylim(0, 1.1 * axes.get_ylim()[1])
        axes.spines[["top", "right"]].set_visible(False)
    for axes in (hits, others[0]):
        axes.legend(frameon=False, ncol=3, loc="lower right")
    others[-1].set_xlabel("Minutes")
    figure.savefig(path, metadata={"Date": None})


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--maxmemory-mb", type=int, default=20)
    parser.add_argument("--value-bytes", type=int, default=500)
    parser.add_argument("--policy", default="allkeys-lru",
                        choices=("allkeys-lru", "allkeys-lfu", "allkeys-random"))
    parser.add_argument("--engine", default="rocksdb")
    parser.add_argument("--memory-budget", default="256mb")
    parser.add_argument("--save", nargs="?", type=pathlib.Path, const=PICTURE, metavar="SVG",
                        help="draw the run, by default into docs/img/cache.svg")
    options = parser.parse_args()
    if options.minutes < 0.5:
        parser.error("--minutes must be at least 0.5")
    samples = run(options)
    if options.save:
        draw(samples, options.save)
    late = sum((sample["counts"] for sample in samples[len(samples) // 2:]), collections.Counter())
    own, other = hit_rate(late, "Kindred"), hit_rate(late, "Redis")
    errors = sum(sample["counts"]["errors"] for sample in samples)
    print(f"Hit rate in the second half: Kindred {own:.1f}%, Redis {other:.1f}%. Errors: {errors}.")
    return 0 if errors == 0 and abs(own - other) <= HIT_POINTS_MAX else 1


if __name__ == "__main__":
    sys.exit(main())
