"""Clients at all nodes take one lock by SET NX PX, and release it by the usual script."""

import asyncio
import itertools
import random

from client import Failed

CLIENTS = 9
TTL_MS = 2000
DRIFT_MS = 20  # Like lock libraries, holders allow 1 % of the TTL for clock drift.
HOLD_S_MAX = 0.1
RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"


class Locks:
    def __init__(self, trial):
        self._trial = trial
        self._tokens = itertools.count()
        self._held = []  # The (start, end) periods in which a client validly held the lock.
        self._vanished = []
        self._released_by_another = []

    async def work(self):
        await self._trial.repeat(self._try, CLIENTS)

    async def _try(self, client):
        token, now_s = next(self._tokens), self._trial.now_s
        valid_until_s = now_s() + (TTL_MS - DRIFT_MS) / 1000
        release = ("EVAL", RELEASE, 1, "lock", token)
        try:
            if await client.ask("SET", "lock", token, "NX", "PX", TTL_MS):
                taken_s = now_s()
                await asyncio.sleep(random.uniform(0, HOLD_S_MAX))
                if taken_s < valid_until_s:
                    self._held.append((taken_s, min(now_s(), valid_until_s)))
                if not await client.ask(*release) and now_s() < valid_until_s:
                    self._vanished.append(f"at {now_s():.2f} s")
            elif token % 10 == 0 and await client.ask(*release):
                self._released_by_another.append(f"at {now_s():.2f} s")
        except Failed:
            pass

    async def check(self):
        trial = self._trial
        trial.check_none([f"at {taken_s:.2f} s" for (_, until_s), (taken_s, _)
                          in itertools.pairwise(sorted(self._held)) if taken_s < until_s], "times held twice")
        trial.check_none(self._vanished, "times gone before its holder released it")
        trial.check_none(self._released_by_another, "times released by a client that was refused it")
        trial.check_progress([taken_s for taken_s, _ in self._held], 30, 30, "times taken")
