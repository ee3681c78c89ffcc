"""Checks that the cost of each data command grows no more than the command table declares.

Two databases hold the same keys, one of them with 200 times as many elements. Each case of
command_cost_cases.py runs on both: alone, in a script and in a transaction. Its cost is the change
in the INFO counters of all three nodes, so the test does not depend on the speed of the machine.
"""

import re
import unittest

import command_cost_cases as cases
import redis
from harness.cluster import Cluster
from harness.placement import as_map
from harness.placement import do_replicas_agree
from harness.wait import wait_until

SIZES = (50, 10_000)
MODES = ("alone", "script", "transaction")

# Each counter has the level of Growth (protocol/command/complexity.h) that allows it to grow, and
# the number of units that one element adds to it.
READS, SENDS, WRITES = 1, 2, 3
COUNTERS = {"data_read_elements": (READS, 1), "data_read_bytes": (READS, cases.ELEMENT_BYTES),
            "peer_output_bytes": (SENDS, cases.ELEMENT_BYTES), "total_net_output_bytes": (SENDS, cases.ELEMENT_BYTES),
            "data_written_elements": (WRITES, 1), "data_written_bytes": (WRITES, cases.ELEMENT_BYTES)}
DECLARATIONS = {"may read an entire key": READS, "may read and send an entire key": SENDS,
                "may read, send and write an entire key": WRITES}
# A bounded cost may still grow by a logarithmic factor, and by page boundaries and heartbeats.
FACTOR = 3
SLACK_ELEMENTS = SIZES[-1] // 10

SCRIPT = "return redis.call('HLEN', KEYS[1])"
LIBRARY = """#!lua name=costs
redis.register_function{function_name='length', flags={'no-writes'},
                        callback=function(keys) return redis.call('HLEN', keys[1]) end}"""


def keys_of(case):
    return list(dict.fromkeys(re.findall(r"@(\w+)", case)))


def raw_client(node, database):
    client = redis.Redis(port=node.port, db=database, socket_timeout=120, single_connection_client=True)
    client.response_callbacks.clear()
    return client.execute_command


class CommandTable:
    """The flags and the declared growth of the commands that have keys."""

    def __init__(self, call):
        self.flags = {}
        self.growth = {}
        self._add(call("COMMAND"), as_map(call("COMMAND", "DOCS")))

    def _add(self, rows, docs):
        for name, _, flags, first_key, *_, subcommands in rows:
            doc = as_map(docs[name])
            self._add(subcommands, as_map(doc.get(b"subcommands", [])))
            if (first_key > 0 or b"movablekeys" in flags) and b"pubsub" not in flags:
                self.flags[name.decode()] = {flag.decode() for flag in flags}
                self.growth[name.decode()] = sum(
                    level for text, level in DECLARATIONS.items() if text.encode() in doc[b"complexity"])

    def name_of(self, case):
        first, second = case.removeprefix("!").lower().split()[:2]
        return first if first in self.flags else f"{first}|{second}"

    def allows(self, name, mode):
        if mode == "alone":
            return True
        refusal = "noscript" if mode == "script" else "no_multi"
        return name not in ("watch", "dexplain") and refusal not in self.flags[name]


class Database:
    """The keys of one size. They are created when a case needs them."""

    def __init__(self, cluster, number, size):
        self._calls = [raw_client(node, number) for node in cluster.nodes]
        self._size = size
        self._filled = set()
        call = self._calls[0]
        call("SET", "dumped", "x")
        self._words = {"''": "", "SCRIPT": SCRIPT, "SHA": call("SCRIPT", "LOAD", SCRIPT),
                       "PAYLOAD": call("DUMP", "dumped"), "SPARE_DB": number + len(SIZES)}
        self._spare = raw_client(cluster.nodes[0], self._words["SPARE_DB"])

    def discard(self, keys):
        self._filled -= set(keys)

    def measure(self, case, mode):
        """Runs a case, at a different node for each mode, and returns the changes of the counters."""
        keys = keys_of(case)
        for key in set(keys) - self._filled:
            self._fill(key)
        run = MODES.index(mode)
        words = [self._expand(word, keys) for word in case.removeprefix("!").format(i=run).split()]
        before = self._counters()
        reply = self._execute(self._calls[run], mode, words, keys)
        if isinstance(reply, redis.ResponseError) != case.startswith("!"):
            raise AssertionError(f"{case} ({mode}) returned {reply!r:.200}")
        return self._finish(before, keys)

    def _fill(self, key):
        self._spare("DEL", key)
        for command in [["DEL", key], *cases.fill_commands(key, self._size)]:
            self._calls[0](*command)
        self._wait_for_replicas(key)
        self._filled.add(key)

    def _expand(self, word, keys):
        if word == "CONTEXT":
            return self._calls[0]("DGET", keys[0], "FIELD", cases.element(33))[0]
        if word in self._words:
            return self._words[word]
        return re.sub(r"#(\d+)", lambda match: cases.element(int(match[1])), word.removeprefix("@"))

    @staticmethod
    def _execute(call, mode, words, keys):
        try:
            if mode == "script":
                return call("EVAL", "return redis.call(unpack(ARGV))", len(keys), *keys, *words)
            if mode == "alone":
                return call(*words)
            call("MULTI")
            call(*words)
            return call("EXEC")[0]
        except redis.ResponseError as error:
            return error

    def _finish(self, before, keys):
        for call in self._calls:
            call("EXISTS", *keys)  # A follower applies the writes that it has received before it answers.
        after = self._counters()
        costs = {name: after[name] - before[name] for name in COUNTERS}
        # The rest of a large write must not be charged to the next case. DEXPLAIN reads the entire
        # key, so it is too slow to run after every case.
        if any(costs[name] > SLACK_ELEMENTS * unit for name, (level, unit) in COUNTERS.items() if level == WRITES):
            for key in keys:
                self._wait_for_replicas(key)
        self.discard({"out"} & set(keys))
        return costs

    def wait_for_all_replicas(self):
        for key in self._filled:
            self._wait_for_replicas(key)

    def _wait_for_replicas(self, key):
        wait_until(lambda: do_replicas_agree(self._calls[0]("DEXPLAIN", key)), 60,
                   f"the replicas of {key} to agree")

    def _counters(self):
        text = b"".join(call("INFO", "persistence", "stats") for call in self._calls).decode()
        return {name: sum(map(int, re.findall(rf"\n{name}:(\d+)", text))) for name in COUNTERS}


class CommandCostsTest(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cluster = Cluster(3, {"request-timeout-ms": 60_000, "anti-entropy-interval-ms": 0, "ring-partitions": 16,
                              "durability": "async"})
        cls.addClassCleanup(cluster.destroy)
        cluster.start()
        call = raw_client(cluster.nodes[0], 0)
        call("FUNCTION", "LOAD", LIBRARY)
        cls.table = CommandTable(call)
        cls.databases = [Database(cluster, number, size) for number, size in enumerate(SIZES, 1)]

    def grown(self, case, mode):
        """Returns the counters that grow with the size of the keys, with their changes on both sizes."""
        small, large = (database.measure(case, mode) for database in self.databases)
        return {name: (small[name], large[name]) for name, (_, unit) in COUNTERS.items()
                if large[name] > FACTOR * small[name] + SLACK_ELEMENTS * unit}

    def check(self, some_cases, may_grow, destroys):
        for case in some_cases:
            command = self.table.name_of(case)
            allowed = self.table.growth[command] if may_grow else 0
            for mode in (mode for mode in MODES if self.table.allows(command, mode)):
                with self.subTest(case=case, mode=mode):
                    grown = self.grown(case, mode)
                    self.assertFalse({name: costs for name, costs in grown.items() if COUNTERS[name][0] > allowed},
                                     "these costs grow with the size of the key")
                for database in self.databases if destroys else ():
                    database.discard(keys_of(case))
        for database in self.databases:
            database.wait_for_all_replicas()

    def test_every_data_command_has_a_case(self):
        every_case = cases.BOUNDED + cases.BOUNDED_DESTRUCTIVE + cases.UNBOUNDED + cases.UNBOUNDED_DESTRUCTIVE
        self.assertEqual(set(self.table.flags), {self.table.name_of(case) for case in every_case})

    def test_every_counter_notices_growth(self):
        self.assertEqual({*self.grown("COPY @list @out", "alone"), *self.grown("HGETALL @hash", "alone")}, {*COUNTERS})

    def test_bounded_forms_do_not_grow(self):
        self.check(cases.BOUNDED, may_grow=False, destroys=False)

    def test_deleting_and_overwriting_do_not_grow(self):
        self.check(cases.BOUNDED_DESTRUCTIVE, may_grow=False, destroys=True)

    def test_other_forms_grow_only_as_declared(self):
        self.check(cases.UNBOUNDED, may_grow=True, destroys=False)

    def test_taking_and_moving_grow_only_as_declared(self):
        self.check(cases.UNBOUNDED_DESTRUCTIVE, may_grow=True, destroys=True)
