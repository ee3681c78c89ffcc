"""Measures how large values affect other clients.

Usage: bench/large_values.py [--megabytes N] [--rounds N]

Small GETs and SETs run at a steady rate on all nodes but the last. After a quiet phase, the last
node is paused while clients write and read three large values. The node then resumes and catches
up. Prints the small requests' latencies in each phase and the nodes' memory use.
"""

import argparse
import collections
import multiprocessing
import os
import pathlib
import socket
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))
from harness.cluster import Cluster  # noqa: E402
from harness.memory import resident_bytes  # noqa: E402
from harness.wait import wait_for_time, wait_until  # noqa: E402

WRITERS = 3
SMALL_KEYS = 1000
SMALL_BYTES = 100
PACE_S = 0.01  # The interval between the small requests of one client.
QUIET_S = 10
WAIT_TIMEOUT_S = 60

Sample = collections.namedtuple("Sample", "sent took_s command error")


class Refused(Exception):
    """The server replied with an error."""


class Connection:
    """A minimal RESP client, whose overhead does not distort the measurement."""

    def __init__(self, port):
        self._socket = socket.create_connection(("127.0.0.1", port))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._replies = self._socket.makefile("rb", buffering=1 << 20)

    def ask(self, *words):
        parts = [b"*%d\r\n" % len(words)]
        for word in words:
            parts += [b"$%d\r\n" % len(word), word, b"\r\n"]
        if sum(map(len, parts)) < 1 << 16:
            self._socket.sendall(b"".join(parts))
        else:
            for part in parts:
                self._socket.sendall(part)
        reply = self._replies.readline()
        if not reply:
            raise RuntimeError(f"{words[0].decode()}: connection closed")
        if reply.startswith(b"-"):
            raise Refused(reply.decode().strip())
        if not reply.startswith(b"$") or reply == b"$-1\r\n":
            return reply.strip()
        return self._replies.read(int(reply[1:]) + 2)[:-2]


def send_small(port, command, ends, samples):
    """Sends small requests, either at a fixed rate or as fast as they are answered."""
    connection = Connection(port)
    value = b"v" * SMALL_BYTES
    due = time.time()
    number = 0
    while not ends.is_set():
        due = max(due + PACE_S, time.time())
        wait_for_time(due)
        sent = time.time()
        number = (number + 7) % SMALL_KEYS
        key = b"small-%d" % number
        error = ""
        try:
            connection.ask(*((b"GET", key) if command == "GET" else (b"SET", key, value)))
        except Refused as refused:
            error = str(refused)
        samples.append(Sample(sent, time.time() - sent, command, error))


def small_clients(ports, ends, found):
    samples = []
    threads = [threading.Thread(target=send_small, args=(port, command, ends, samples))
               for port in ports for command in ("GET", "SET")]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    found.put(samples)


def large_client(port, key, value_bytes, starts, found):
    """Stores a value and reads it back, waiting for the other clients before each step."""
    os.nice(19)  # Keep this client's CPU use from distorting the measurement.
    value = os.urandom(value_bytes)
    connection = Connection(port)
    starts.wait()
    begun = time.time()
    outcome = "is the same"
    try:
        connection.ask(b"SET", key, value)
    except Refused as refused:
        outcome = str(refused)
    set_s = time.time() - begun
    starts.wait()
    begun = time.time()
    try:
        if connection.ask(b"GET", key) != value:
            outcome += ", READ A DIFFERENT VALUE"
    except Refused as refused:
        outcome += ", " + str(refused)
    found.put((set_s, time.time() - begun, outcome))
    starts.wait()


def percentile_ms(samples, share):
    times = sorted(sample.took_s for sample in samples)
    return times[min(len(times) - 1, int(len(times) * share))] * 1000


def show(phases, samples):
    quiet_p99 = {}
    spans = [(name, begin, end) for (name, begin), (_, end) in zip(phases, phases[1:])]
    for name, begin, end in (*spans, ("in all", dict(phases)["halted"], phases[-1][1])):
        for command in ("GET", "SET"):
            within = [one for one in samples if begin <= one.sent < end and one.command == command]
            if not within:
                continue
            errors = sum(one.error != "" for one in within)
            p50, p99, most = (percentile_ms(within, share) for share in (0.5, 0.99, 1))
            quiet_p99.setdefault(command, p99)
            print(f"  {name:8} {end - begin:5.1f} s  {command}  p50 {p50:7.2f}  p99 {p99:7.1f}  "
                  f"most {most:7.1f} ms   p99 x {p99 / quiet_p99[command]:5.1f}"
                  + (f"   {errors} of {len(within)} refused" if errors else ""), flush=True)


def hints_pending(connections):
    return sum(int(line.split(b":")[1]) for connection in connections
               for line in connection.ask(b"INFO", b"replication").splitlines()
               if line.startswith(b"hints_pending:"))


def resident_mb(nodes):
    return [resident_bytes(node.pid) >> 20 for node in nodes]


def run_round(cluster, number, value_bytes, quiet_s):
    *serving, halted = cluster.nodes
    context = multiprocessing.get_context("fork")
    ends, found = context.Event(), context.Queue()
    small = context.Process(target=small_clients, args=([n.port for n in serving], ends, found))
    starts, stored = context.Barrier(WRITERS + 1), context.Queue()
    writers = [context.Process(target=large_client,
                               args=(serving[i % len(serving)].port, b"large-%d-%d" % (number, i),
                                     value_bytes, starts, stored)) for i in range(WRITERS)]
    memory = resident_mb(cluster.nodes)
    for process in (*writers, small):
        process.start()
    phases = [("quiet", time.time() + 1)]
    wait_for_time(phases[0][1] + quiet_s)
    phases.append(("halted", time.time()))
    halted.pause()
    wait_for_time(time.time() + quiet_s / 2)
    starts.wait()
    phases.append(("storing", time.time()))
    starts.wait()
    phases.append(("reading", time.time()))
    starts.wait()
    phases.append(("mending", time.time()))
    halted.resume()
    connections = [Connection(node.port) for node in cluster.nodes]
    try:
        wait_until(lambda: hints_pending(connections) == 0, WAIT_TIMEOUT_S, "all hints are delivered")
    except TimeoutError as error:
        print(f"  {error}")
    phases.append(("after", time.time()))
    wait_for_time(time.time() + quiet_s / 2)
    phases.append(("", time.time()))
    ends.set()
    samples = found.get()
    times = [stored.get() for _ in writers]
    for process in (*writers, small):
        process.join()
    show(phases, samples)
    for set_s, get_s, outcome in times:
        print(f"  SET {set_s:.1f} s, GET {get_s:.1f} s: {outcome}")
    print(f"  resident MB before {memory}, now {resident_mb(cluster.nodes)}", flush=True)
    downs = [line for node in serving for line in node.log().splitlines()
             if " is down" in line and halted.name not in line]
    for line in downs:
        print("  " + line)
    return samples


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--megabytes", type=int, default=100)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--quiet-seconds", type=float, default=QUIET_S)
    options = parser.parse_args()
    with Cluster(options.nodes, {"durability": "group"}) as cluster:
        for number in range(options.rounds):
            print(f"round {number + 1}", flush=True)
            run_round(cluster, number, options.megabytes << 20, options.quiet_seconds)
        print(f"resident MB at the end {resident_mb(cluster.nodes)}")


if __name__ == "__main__":
    main()
