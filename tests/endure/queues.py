"""20 producers fill two queues. 20 consumers empty one by BLMOVE, and 20 the other by BRPOP.

Pushes are never retried and jobs are never requeued, so no job may run twice.
"""

import asyncio
import collections
import itertools
import random

from client import Failed

PRODUCERS = 20
CONSUMERS = 20
WAITING_MAX = 2000  # Producers pause when the backlog exceeds this size.
DRAIN_TIMEOUT_S = 120


class Queue:
    def __init__(self, key):
        self.key = key
        self.pushed, self.unsure = set(), set()
        self.done = collections.defaultdict(list)  # for each job, when and how it came

    def do(self, job, now_s, how):
        self.done[int(job)].append((round(now_s, 2), how))

    def lost(self):
        return self.pushed.difference(self.done)


class Queues:
    def __init__(self, trial):
        self._trial = trial
        self._moved, self._popped = Queue("{moved}"), Queue("popped")
        self._jobs = itertools.count()
        self._broken_pops = 0
        self._consumers = None
        self._draining = False

    async def work(self):
        clients = self._trial.clients
        self._consumers = asyncio.gather(*map(self._move, clients(CONSUMERS), range(CONSUMERS)),
                                         *map(self._pop, clients(CONSUMERS)))
        await self._trial.repeat(self._push, PRODUCERS)

    async def _push(self, client):
        queue, job = random.choice((self._moved, self._popped)), next(self._jobs)
        if len(queue.pushed) - len(queue.done) > WAITING_MAX:
            await asyncio.sleep(0.01)
            return
        try:
            await client.ask("LPUSH", queue.key, job)
            queue.pushed.add(job)
        except Failed as failure:
            if failure.maybe_applied:
                queue.unsure.add(job)

    async def _move(self, client, number):
        own = f"{self._moved.key}:{number}"
        while True:
            last = self._draining
            try:
                job = await client.ask("BLMOVE", self._moved.key, own, "RIGHT", "LEFT", 1)
            except Failed:
                job, last = None, False
            # A move that was not answered may have left a job in the consumer's list.
            jobs = [job] if job else await client.insist("LRANGE", own, 0, -1)
            how = f"{'moved to' if job else 'found in'} {own}"
            for job in jobs:
                self._moved.do(job, self._trial.now_s(), how)
                await client.insist("LREM", own, 1, job)
            if last and not jobs:
                return

    async def _pop(self, client):
        while True:
            last = self._draining
            try:
                if reply := await client.ask("BRPOP", self._popped.key, 1):
                    self._popped.do(reply[1], self._trial.now_s(), "popped")
                elif last:
                    return
            except Failed as failure:
                self._broken_pops += failure.kind == "broken"

    async def check(self):
        trial, self._draining = self._trial, True
        await asyncio.wait_for(self._consumers, DRAIN_TIMEOUT_S)
        [client] = trial.clients(1)
        trial.check_none(await client.insist("KEYS", "*"), "lists left when consumers found nothing more")
        for command, queue in (("BLMOVE", self._moved), ("BRPOP", self._popped)):
            jobs = queue.done.values()
            trial.check_progress([times[0][0] for times in jobs], 1, 10, f"jobs done by {command}")
            trial.check_none([times for times in jobs if len(times) > 1], "of them done twice")
            trial.check_none(set(queue.done) - queue.pushed - queue.unsure, "of them refused when pushed")
        trial.check_none(self._moved.lost(), "jobs lost by BLMOVE")
        lost = len(self._popped.lost())
        trial.check(lost <= self._broken_pops,
                    f"{lost} jobs lost by BRPOP, with {self._broken_pops} broken connections")
