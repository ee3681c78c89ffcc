"""One node fails and returns while clients of the other nodes check every reply."""

import collections
import concurrent.futures
import contextlib
import time

import redis
from harness.clients import connect
from harness.placement import Placement
from harness.wait import wait_for_time, wait_until

FAULTS = ("restart", "kill", "hang")
TAGS = 32  # With this many partitions in use, every leader has some of them.
PAUSE_S = 0.01  # between the iterations of one client
TIMEOUT_S = 120
SCRIPT = "redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])"


class Client:
    """A connection that visits the hash tags in turn and never retries a request."""

    def __init__(self, node, fault):
        self.iterations = 0
        self.latencies_s = []
        self.problems = []
        self.stopped = False
        self._name = node.name
        self._fault = fault
        self._redis = connect(node)

    def run(self):
        while not self.stopped:
            key = f"{{{self.iterations % TAGS}}}{self._fault}"
            try:
                self._iterate(key)
            except redis.RedisError as error:
                self.problems.append(f"{self._name}, {type(self).__name__}, {key}: {error}")
            self.iterations += 1
            wait_for_time(time.time() + PAUSE_S)

    def _timed(self, request, *arguments):
        began = time.monotonic()
        try:
            return request(*arguments)
        finally:
            self.latencies_s.append(time.monotonic() - began)


class AtomicClient(Client):
    """Increments counters that all clients share, by a command, a script and a transaction."""

    def __init__(self, node, fault):
        super().__init__(node, fault)
        self.replies = collections.defaultdict(list)

    def _iterate(self, key):
        replies = self.replies[key]
        replies.append(self._timed(self._redis.incr, key))
        replies.append(self._timed(self._redis.eval, SCRIPT, 2, key, f"{key}:scripts"))
        replies.append(self._timed(self._redis.pipeline().incr(key).incr(f"{key}:transactions").execute)[0])


class PlainClient(Client):
    """Writes and reads keys of its own, in the partitions of the counters."""

    def _iterate(self, key):
        own, value = f"{key}:{self._name}", str(self.iterations)
        self._timed(self._redis.set, own, value)
        if (found := self._timed(self._redis.get, own)) != value:
            self.problems.append(f"{self._name}: GET {own} returned {found} after SET {value}")


class VersionedClient(Client):
    """Reads keys of its own with DGET and replaces them with DPUT, in the partitions of the counters."""

    def __init__(self, node, fault):
        super().__init__(node, fault)
        self._redis = connect(node, decode_responses=False)  # Contexts are binary.
        self._written = {}

    def _iterate(self, key):
        own, value = f"{key}:{self._name}:versioned", b"%d" % self.iterations
        context, found = self._timed(self._redis.execute_command, "DGET", own)
        if own in self._written and found != [self._written[own]]:
            self.problems.append(f"{self._name}: DGET {own} returned {found} after DPUT {self._written[own]}")
        self._timed(self._redis.execute_command, "DPUT", own, context, value)
        self._written[own] = value


@contextlib.contextmanager
def run_clients(clients):
    """Runs each client on a thread of its own until the block ends."""
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        futures = [pool.submit(client.run) for client in clients]
        try:
            yield
        finally:
            for client in clients:
                client.stopped = True
            for future in futures:
                future.result()


class Failover:
    """One fault of a leader. The phases before, during and after it last at least `phase_s` each."""

    def __init__(self, cluster, fault, phase_s=0):
        victim = Placement(cluster).replicas("{0}")[0]  # It leads that key while it is healthy.
        self._cluster, self._victim, self._fault, self._phase_s = cluster, victim, fault, phase_s
        others = [node for node in cluster.nodes if node is not victim]
        self.atomic = [AtomicClient(node, fault) for node in others]
        self.plain = [PlainClient(node, fault) for node in others]
        self._clients = self.atomic + self.plain

    def run(self):
        """Returns a description of each error and wrong reply."""
        with run_clients(self._clients):
            self._inject_fault()
        return [problem for client in self._clients for problem in client.problems] or list(self._wrong_counters())

    def _inject_fault(self):
        self._run_phase()
        wait_until(lambda: connect(self._victim).info("everything")["led_partitions"], TIMEOUT_S, "the victim is a leader")
        {"restart": self._victim.stop, "kill": self._victim.kill, "hang": self._victim.pause}[self._fault]()
        if self._fault != "restart":
            self._run_phase()
        if self._fault == "hang":
            self._victim.resume()
        self._cluster.start()
        self._run_phase()

    def _run_phase(self):
        goals = {client: client.iterations + 2 * TAGS for client in self._clients}
        wait_for_time(time.time() + self._phase_s)
        wait_until(lambda: all(client.iterations >= goal or client.problems for client, goal in goals.items()),
                   TIMEOUT_S, "every client has visited every hash tag twice")

    def _wrong_counters(self):
        reader = connect(self._victim)
        for key in self.atomic[0].replies:
            replies = sorted(reply for client in self.atomic for reply in client.replies[key])
            count = len(replies)
            if replies != list(range(1, count + 1)):
                yield f"{key}: {count} increments returned {replies}"
            stored = reader.mget(key, f"{key}:scripts", f"{key}:transactions")
            if stored != [str(count), str(count // 3), str(count // 3)]:
                yield f"{key}: {count} increments left {stored}"
