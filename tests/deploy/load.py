"""Clients that check every reply and never retry a request."""

import collections
import threading
import time

import redis
from deploy.pods import PASSWORD
from harness.clients import connect_to
from harness.wait import wait_for_time, wait_until

COUNTERS = 32  # With this many partitions in use, every node leads some of them.
PAUSE_S = 0.005  # between the iterations of one client
SCRIPT = "return redis.call('INCR', KEYS[1])"


def connect(pod):
    return connect_to(pod.address, 6379, password=PASSWORD)


class Client(threading.Thread):
    """Writes new keys and increments shared counters through one pod, until it is stopped or a request fails."""

    def __init__(self, pod):
        super().__init__(daemon=True)
        self.keys = []
        self.increments = []  # (counter, reply)
        self.error = None
        self.stopped = False
        self._redis = connect(pod)
        self.start()

    def run(self):
        try:
            while not self.stopped:
                self._iterate(f"{self.name}:{len(self.keys)}", f"counter:{len(self.keys) % COUNTERS}")
                wait_for_time(time.time() + PAUSE_S)
        except (redis.RedisError, AssertionError) as error:
            self.error = error

    def _iterate(self, key, counter):
        self._redis.set(key, key)
        self.keys.append(key)
        assert self._redis.get(key) == key, f"GET {key} missed the preceding SET"
        self.increments.append((counter, self._redis.incr(counter)))
        self.increments.append((counter, self._redis.eval(SCRIPT, 1, counter)))
        pair = (counter, f"other-{counter}")  # These keys are usually in different partitions.
        self.increments += zip(pair, self._redis.pipeline().incr(pair[0]).incr(pair[1]).execute())


class Load:
    """One client for each pod in service. The methods raise AssertionError for any error or lost write."""

    def __init__(self, pods):
        self._running = {}  # by pod
        self._finished = []
        for pod in pods:
            self.add(pod)

    def add(self, pod):
        self._running[pod] = Client(pod)

    def remove(self, pod, killed=False):
        client = self._running.pop(pod)
        client.stopped = True
        client.join()
        self._finished.append(client)
        assert killed or not client.error, f"a client of {pod.name} failed: {client.error!r}"

    def visit_all_counters(self):
        for pod, client, goal in [(pod, client, len(client.keys) + COUNTERS) for pod, client in self._running.items()]:
            wait_until(lambda: len(client.keys) > goal or client.error, 120, f"the client of {pod.name} makes progress")
            assert not client.error, f"a client of {pod.name} failed: {client.error!r}"

    def replace_one_by_one(self, statefulset):
        """Performs a rolling update. A pod has a client from its first successful probe until just before SIGTERM."""
        for ordinal, old in sorted(statefulset.pods.items(), reverse=True):
            old.pre_stop()
            self.remove(old)
            old.terminate()
            statefulset.remove(ordinal)
            self.visit_all_counters()
            new = statefulset.create(ordinal)
            new.wait_ready()
            self.add(new)
        self.visit_all_counters()

    def verify(self, pod):
        """Stops the clients, checks the acknowledged writes through the pod, and returns their number."""
        for running in list(self._running):
            self.remove(running)
        reader, replies = connect(pod), collections.defaultdict(list)
        for client in self._finished:
            for key in client.keys:
                assert reader.get(key) == key, f"{key} was lost"
            for counter, reply in client.increments:
                replies[counter].append(reply)
        unanswered = sum(client.error is not None for client in self._finished)
        for counter, values in replies.items():
            stored = reader.incrby(counter, 0)
            assert len(set(values)) == len(values), f"{counter} returned a number twice"
            assert max(values) <= stored <= len(values) + unanswered, f"{len(values)} increments left {stored} in {counter}"
        return sum(len(client.keys) + len(client.increments) for client in self._finished)
