"""30 clients increment counters, and race for locks that nobody releases."""

import collections
import itertools
import random

from client import Failed
from trial import repeated

CLIENTS = 30
COUNTERS = [f"counter:{number}" for number in range(12)]
TRIES_PER_LOCK = 5
LOCK_MS = 600_000  # Far longer than any request takes.
ANSWERED_MIN = 0.95


class Counters:
    def __init__(self, trial):
        self._trial = trial
        self._numbers = {key: [] for key in COUNTERS}
        self._unsure = collections.Counter()
        self._tries = itertools.count()
        self._locks = []

    async def work(self):
        steps = (self._increment, self._lock)
        await self._trial.repeat(lambda client: random.choice(steps)(client), CLIENTS)

    async def _increment(self, client):
        key = random.choice(COUNTERS)
        try:
            self._numbers[key].append(await client.ask("INCR", key))
        except Failed as failure:
            self._unsure[key] += failure.maybe_applied

    async def _lock(self, client):
        token = next(self._tries)
        key = f"lock:{token // TRIES_PER_LOCK}"
        try:
            if await client.ask("SET", key, token, "NX", "PX", LOCK_MS):
                self._locks.append(key)
        except Failed:
            pass

    async def check(self):
        trial, wrong = self._trial, set()
        for client, (key, numbers) in itertools.product(trial.clients(3), self._numbers.items()):
            value = int(await client.insist("GET", key) or 0)
            least, most = max([len(numbers), *numbers]), len(numbers) + self._unsure[key]
            if not least <= value <= most:
                wrong.add(f"{key} is {value}, not {least} to {most}")
        increments = sum(map(len, self._numbers.values()))
        trial.check(increments and self._locks, f"{increments} increments, {len(self._locks)} locks")
        trial.check_none([(key, number) for key in COUNTERS for number in repeated(self._numbers[key])],
                         "numbers returned twice")
        trial.check_none(wrong, "counters that lost or gained increments")
        trial.check_none(repeated(self._locks), "locks with two owners")
        if trial.rate:
            trial.check_replies(ANSWERED_MIN)
