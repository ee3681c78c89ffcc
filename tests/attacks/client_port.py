"""Measures how unauthenticated connections affect authenticated clients."""

import pathlib
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import redis
from harness.cluster import Cluster
from harness.memory import resident_bytes
from harness.process import Process, free_port
from harness.wait import wait_for_time, wait_until

ATTACKERS = pathlib.Path(__file__).resolve().parent / "attackers.py"
PASSWORD = "a long password of the clients"
CLIENTS = 4
# Each client has a fixed rate, so the load is the same with and without attackers.
REQUESTS_PER_SECOND = 100
CONNECT_S = 5
BYTES_PER_ATTACKER = 64 << 10
SLACK_BYTES = 16 << 20


def latencies_ms(port, seconds):
    """Returns the latency of each request of a fixed-rate load. Raises on a wrong reply."""
    found, errors = [], []

    def load(number):
        client = redis.Redis(port=port, password=PASSWORD, socket_timeout=10)
        client.set(f"key-{number}", number)
        begun = time.time()
        try:
            for request in range(int(seconds * REQUESTS_PER_SECOND)):
                wait_for_time(begun + request / REQUESTS_PER_SECOND)
                started = time.monotonic()
                if client.get(f"key-{number}") != str(number).encode():
                    raise AssertionError("another answer")
                found.append((time.monotonic() - started) * 1000)
        except (redis.RedisError, AssertionError) as error:
            errors.append(error)

    threads = [threading.Thread(target=load, args=(number,)) for number in range(CLIENTS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
    return found


def p99(values):
    return statistics.quantiles(values, n=100)[98]


def connected(client):
    return client.info("clients")["connected_clients"]


class Findings:
    """`p99_ms` holds each round's latency as (without attackers, with attackers). `slowest_ms` is
    the overall maximum.
    """

    def __init__(self):
        self.p99_ms = []
        self.slowest_ms = 0.0
        self.grown_bytes = 0
        self.crowd = ""

    def median_p99_ms(self):
        """Returns the medians of all rounds, without and with attackers."""
        return [statistics.median(side) for side in zip(*self.p99_ms)]


def one_round(pid, port, connections, seconds, findings):
    client = redis.Redis(port=port, password=PASSWORD)
    before = resident_bytes(pid)
    calm = latencies_ms(port, seconds)
    # The attackers connect before the measurement starts. At any time, up to a third have been disconnected.
    crowd = subprocess.Popen([sys.executable, ATTACKERS, str(port), str(connections),
                              str(seconds + CONNECT_S)], text=True, stdout=subprocess.PIPE)
    try:
        wait_until(lambda: connected(client) > connections * 0.6, 60, "the attackers have connected")
        under_attack = latencies_ms(port, seconds)
        findings.grown_bytes = max(findings.grown_bytes, resident_bytes(pid) - before)
        findings.crowd = crowd.communicate(timeout=60)[0].strip()
    finally:
        crowd.kill()
    findings.p99_ms.append((p99(calm), p99(under_attack)))
    findings.slowest_ms = max(findings.slowest_ms, *under_attack)
    wait_until(lambda: connected(client) <= CLIENTS + 1, 60, "the attackers have disconnected")


def attack(connections, seconds, rounds):
    """Attacks one node in rounds. A quiet period of equal length precedes each round."""
    findings = Findings()
    cluster = Cluster(1, {"storage-engine": "memory", "requirepass": PASSWORD})
    try:
        node = cluster.nodes[0]
        node.start()
        node.wait_ready()
        for _ in range(rounds):
            one_round(node.pid, node.port, connections, seconds, findings)
    finally:
        cluster.destroy()
    return findings


def attack_redis(connections, seconds, rounds):
    """Attacks Redis in the same way."""
    findings, port = Findings(), free_port()
    with tempfile.TemporaryDirectory() as folder:
        server = Process("redis", ["redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "",
                                   "--requirepass", PASSWORD], pathlib.Path(folder))
        server.start()
        try:
            server.wait_for_log("Ready to accept connections", 30)
            for _ in range(rounds):
                one_round(server.pid, port, connections, seconds, findings)
        finally:
            server.kill()
    return findings
