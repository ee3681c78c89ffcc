"""Bank transfers and list appends over keys of random partitions, by scripts and by WATCH with MULTI."""

import asyncio
import collections
import contextlib
import itertools
import json
import random

from client import Failed
from serializability import ABORTED, COMMITTED, UNKNOWN, Append, Read, Transaction, find_anomalies

CLIENTS = 20
BANK_CLIENTS = 8  # The others use the lists, so they do not wait behind audits.
ACCOUNTS = [f"account:{number}" for number in range(20)]  # Balances start at 0 and may be negative.
ACTIVE_LISTS = 24
APPENDS_PER_LIST = 40
LARGE_SUFFIX, LARGE_ELEMENT_BYTES = "0", 1500  # A tenth of the lists grow too large to be copied to a coordinator.
PROGRESS_WINDOW_S = 10

TRANSFER = """local source, target = redis.call('GET', ARGV[1]) or 0, redis.call('GET', ARGV[2]) or 0
redis.call('SET', ARGV[1], source - ARGV[3])
return redis.call('SET', ARGV[2], target + ARGV[3])"""
AUDIT = "return redis.call('MGET', unpack(KEYS))"
RUN_COMMANDS = """local replies = {}
for i, command in ipairs(cjson.decode(ARGV[1])) do replies[i] = redis.call(unpack(command)) end
return replies"""


def command_of(operation):
    if isinstance(operation, Read):
        return ["LRANGE", operation.key, "0", "-1"]
    width = LARGE_ELEMENT_BYTES if operation.key.endswith(LARGE_SUFFIX) else 0
    return ["RPUSH", operation.key, str(operation.element).ljust(width)]


def declare_some(keys):
    """Returns the key arguments of EVAL. The server learns of the other keys only while the script runs."""
    declared = random.sample(keys, random.randint(0, len(keys)))
    return [len(declared), *declared]


async def watch_and_read(client, keys, reads):
    return (await client.ask_all([["UNWATCH"], ["WATCH", *keys], *reads]))[2:]


async def execute_watched(client, commands):
    """Returns None if a watched key has changed. A new connection would have lost the WATCH."""
    return (await client.ask_all([["MULTI"], *commands, ["EXEC"]], may_reconnect=False))[-1]


class Transactions:
    def __init__(self, trial):
        self._trial = trial
        self._history = []
        self._elements = itertools.count()
        self._names = (f"list:{number}" for number in itertools.count())
        self._active = list(itertools.islice(self._names, ACTIVE_LISTS))
        self._appends = collections.Counter()
        self._wrong_totals = []
        self._bank_steps = [self._transfer_by_script, self._transfer_by_watch] * 2 + [self._audit]
        self._list_steps = [self._lists_by_script, self._lists_by_watch]
        self._commit_times = {step: [] for step in self._bank_steps + self._list_steps}

    async def work(self):
        await asyncio.gather(*map(self._drive, range(CLIENTS)))

    async def _drive(self, number):
        """WATCH belongs to a connection, so each client runs one transaction at a time."""
        trial = self._trial
        while not trial.over():
            step = random.choice(self._bank_steps if number < BANK_CLIENTS else self._list_steps)
            with contextlib.suppress(Failed):  # The trial counts and checks the errors.
                if await step(trial.client(number)):
                    self._commit_times[step].append(trial.now_s())
            if trial.rate:
                await asyncio.sleep(-trial.now_s() % (1 / trial.rate))

    async def _transfer_by_script(self, client):
        pair = random.sample(ACCOUNTS, 2)
        return await client.ask("EVAL", TRANSFER, *declare_some(pair), *pair, random.randint(1, 1000))

    async def _transfer_by_watch(self, client):
        pair, amount = random.sample(ACCOUNTS, 2), random.randint(1, 1000)
        balances = await watch_and_read(client, pair, [["GET", key] for key in pair])
        return await execute_watched(client, [["SET", key, int(balance or 0) + change]
                                              for key, balance, change in zip(pair, balances, (-amount, amount))])

    async def _audit(self, client):
        self._check_total(await client.ask("EVAL", AUDIT, len(ACCOUNTS), *random.sample(ACCOUNTS, len(ACCOUNTS))))
        return True

    def _check_total(self, balances):
        if total := sum(int(balance or 0) for balance in balances):
            self._wrong_totals.append((round(self._trial.now_s(), 2), total))

    def _random_append(self):
        index = random.randrange(ACTIVE_LISTS)
        key = self._active[index]
        self._appends[key] += 1
        if self._appends[key] == APPENDS_PER_LIST:
            self._active[index] = next(self._names)
        return Append(key, next(self._elements))

    def _random_read(self):
        return Read(random.choice(self._active), [])

    def _begin(self, label):
        """Every transaction starts with a read. It counts as aborted until its writes are sent."""
        makers = [self._random_read, *random.choices((self._random_read, self._random_append), (1, 2), k=random.randint(1, 4))]
        self._history.append(Transaction([make() for make in makers], ABORTED, self._trial.now_s(), label=label))
        return self._history[-1]

    async def _finish(self, transaction, request, earlier_replies=()):
        try:
            replies = await request
        except Failed as failure:
            transaction.outcome = UNKNOWN if failure.maybe_applied else ABORTED
            transaction.label += f": {failure}"
            raise
        if replies is None:
            return False
        transaction.outcome, transaction.ended = COMMITTED, self._trial.now_s()
        for operation, reply in zip(transaction.operations, [*earlier_replies, *replies], strict=True):
            if isinstance(operation, Read):
                operation.elements.extend(map(int, reply))
        return True

    async def _lists_by_script(self, client):
        transaction = self._begin("script")
        keys = declare_some([operation.key for operation in transaction.operations])
        commands = json.dumps(list(map(command_of, transaction.operations)))
        return await self._finish(transaction, client.ask("EVAL", RUN_COMMANDS, *keys, commands))

    async def _lists_by_watch(self, client):
        """The first read precedes MULTI, so only WATCH protects it."""
        transaction = self._begin("watch")
        first, *others = map(command_of, transaction.operations)
        replies = await watch_and_read(client, [transaction.operations[0].key], [first])
        return await self._finish(transaction, execute_watched(client, others), replies)

    async def _final_lists(self):
        keys, final = list({*self._appends, *self._active}), {}

        async def read(client):
            while keys:
                key = keys.pop()
                final[key] = list(map(int, await client.insist("EVAL", "return redis.call('LRANGE', KEYS[1], 0, -1)", 1, key)))

        await asyncio.gather(*(read(self._trial.client(number)) for number in range(CLIENTS)))
        return final

    async def check(self):
        trial = self._trial
        self._check_total(await trial.client(0).insist("EVAL", AUDIT, len(ACCOUNTS), *ACCOUNTS))
        trial.check_none(self._wrong_totals, "audits with a wrong total (time, total)")
        anomalies = find_anomalies(self._history, await self._final_lists())
        outcomes = collections.Counter(transaction.outcome for transaction in self._history)
        trial.check(not anomalies, f"the history of the lists is strictly serializable: {dict(outcomes)}")
        for kind, examples in anomalies.items():
            print(f"        {kind} ({len(examples)}): {str(examples[0])[:3000]}")
        for step, times in self._commit_times.items():
            trial.check_progress(times, 1, PROGRESS_WINDOW_S, "commits of" + step.__name__.replace("_", " "))
