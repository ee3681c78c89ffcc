"""Controls the duration, request rate, faults and checks of one endurance run."""

import asyncio
import collections
import itertools
import math
import time

from client import MAYBE_APPLIED, NOT_APPLIED, Client
from harness.wait import wait_for_time

FAULTS = {"restart": ("stop", "start"), "kill": ("kill", "start"), "halt": ("pause", "resume")}
QUIET_S = 6
SHOWN_ERRORS_MAX = 10  # for each kind
DOWNTIME_S = (3, 8, 0.5, 4)


class Trial:
    def __init__(self, cluster, seconds, rate):
        self.rate = rate
        self.verdicts = []
        self._cluster, self._seconds = cluster, seconds
        self._began = time.monotonic()
        self._running_since = dict.fromkeys(cluster.nodes, self._began)
        self._asked = collections.Counter()  # Requests sent to running nodes, per minute.
        self._answered = collections.Counter()
        self._failures = collections.Counter()

    def now_s(self):
        return time.monotonic() - self._began

    def over(self):
        return self.now_s() >= self._seconds

    def give_up(self):
        """Stops injecting new faults."""
        self._seconds = 0

    def clients(self, count):
        nodes = self._cluster.nodes
        return [Client(nodes[number % len(nodes)], self._record) for number in range(count)]

    async def repeat(self, step, clients):
        """Each client does step(client) until the time is over: at the rate, whether the step before
        has ended or not, or without a rate one after the other."""
        async def drive(client):
            while not self.over():
                if self.rate:
                    tasks.create_task(step(client))
                    await asyncio.sleep(-self.now_s() % (1 / self.rate))
                else:
                    await step(client)

        async with asyncio.TaskGroup() as tasks:
            for client in self.clients(clients):
                tasks.create_task(drive(client))

    def inject_faults(self, faults):
        """Injects each fault into each node in turn, repeatedly. Call this on a separate thread."""
        nodes = self._cluster.nodes
        for turn, away_s in enumerate(itertools.cycle(DOWNTIME_S)):
            if self.now_s() + QUIET_S + away_s > self._seconds:
                return
            wait_for_time(time.time() + QUIET_S)
            lap, place = divmod(turn, len(nodes))
            self._interrupt(nodes[place], faults[(lap + place) % len(faults)], away_s)
            self._check_alive()
            self._cluster.settle()

    def _interrupt(self, node, fault, away_s):
        begin, end = (getattr(node, name) for name in FAULTS[fault])
        self._log(f"{fault} {node.name}, away for {away_s} s")
        self._check_alive()
        self._running_since[node] = math.inf
        begin()
        wait_for_time(time.time() + away_s)
        end()
        node.wait_ready()
        self._running_since[node] = time.monotonic()

    def _log(self, text):
        print(f"{self.now_s():6.1f} s  {text}", flush=True)

    def check(self, held, text):
        self.verdicts.append(bool(held))
        print(f"{'ok    ' if held else 'FAILED'}  {text}", flush=True)

    def check_none(self, cases, text):
        self.check(not cases, f"{len(cases)} {text}" + (f", such as {sorted(cases)[:5]}" if cases else ""))

    def check_progress(self, moments_s, least, window_s, text):
        counts = collections.Counter(int(moment_s // window_s) for moment_s in moments_s)
        fewest = min(counts[window] for window in range(max(1, int(self._seconds // window_s))))
        self.check(fewest >= least, f"{len(moments_s)} {text}, {fewest} in the worst {window_s} s")

    def check_replies(self, least):
        share = min(self._answered[minute] / asked for minute, asked in self._asked.items())
        self.check(share >= least, f"{self._asked.total()} requests to running nodes, "
                                   f"{share:.2%} without an error in the worst minute")

    def check_errors(self):
        self._check_alive()
        self.check(set(self._failures) <= {*NOT_APPLIED, *MAYBE_APPLIED},
                   f"errors are of the expected kinds: {dict(self._failures)}")

    def _check_alive(self):
        for node in self._cluster.nodes:
            assert node.alive(), f"{node.name} exited unexpectedly:\n{node.log()[-3000:]}"

    def _record(self, node, asked, failure):
        if failure:
            self._failures[failure.kind] += 1
            if failure.kind not in (*NOT_APPLIED, *MAYBE_APPLIED) and self._failures[failure.kind] <= SHOWN_ERRORS_MAX:
                self._log(f"unexpected error from {node.name} after {time.monotonic() - asked:.1f} s: {failure}")
        if self._running_since.get(node, math.inf) <= asked < self._began + self._seconds:
            minute = (asked - self._began) // 60
            self._asked[minute] += 1
            self._answered[minute] += failure is None


def repeated(things):
    return [thing for thing, count in collections.Counter(things).items() if count > 1]
