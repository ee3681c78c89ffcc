"""Repeatedly kills three nodes under load, simulates power failures and damages their files. No
acknowledged write may be lost. The seed determines the faults, but not the requests in flight.
"""

import argparse
import collections
import pathlib
import random
import shutil
import sys
import time

import redis

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from endure.ledger import WRITERS, Ledger, Load, ask, is_quorum_error, abbreviate  # noqa: E402
from endure.log_damage import DAMAGES, damage, damage_files, logs_of  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.disk import ShimmedDisk  # noqa: E402
from harness.process import ServerFailed  # noqa: E402
from harness.redis_backend import RedisBackend  # noqa: E402
from harness.wait import wait_for_time, wait_until  # noqa: E402

# The relative frequency of each fault.
FAULT_WEIGHTS = {"kill-one": 3, "kill-all": 2, "power-one": 3, "power-all": 8, "files": 6,
                 **dict.fromkeys(DAMAGES, 1)}
# The shim cannot restore the pages that LMDB overwrites, and `redis` promises nothing after a power failure. With
# `memory`, a write survives only if at most one node crashes.
FAULTS_OF_ENGINE = {"rocksdb": tuple(FAULT_WEIGHTS), "lmdb": ("kill-one", "kill-all", "files"),
                    "redis": ("kill-one", "kill-all", "files"), "memory": ("kill-one", "files")}
# Redis writes each batch to its file before it replies. Frequent rewrites put a part of the data into the base file.
REDIS_OPTIONS = ("--appendonly", "yes", "--appendfsync", "no", "--auto-aof-rewrite-min-size", "1mb")
SCRIPT = "return 1"
BUFFER_BYTES = (4096, 16384, 65536, 64 << 20)
# Anti-entropy is off, because it would repair a loss before the test could detect it.
DIRECTIVES = {"request-timeout-ms": 10000, "ring-partitions": 16, "anti-entropy-interval-ms": 0}
WRITE_QUORUM = 2
TIMEOUT_S = 60
GUARANTEES = {
    "runs": "nodes start, accept writes and never exit unexpectedly",
    "copies": "after each start, two replicas hold every acknowledged write (one while a node repairs itself)",
    "reads": "reads and increments show what was acknowledged, from the start on",
    "repair": "repair makes all replicas equal and keeps acknowledged writes",
    "agree": "the engine alone, after an orderly stop, holds what engine and log showed together",
    "sound": "no replica holds a value that was never written, and no crash is mistaken for corruption",
    "libraries": "all nodes return to the latest function library and keep a loaded script",
    "reported": "a node names the log that was damaged",
}
Finding = collections.namedtuple("Finding", "guarantee fault text")


class Crashes:
    """A context manager for a cluster and its ledger, which are reused until a check fails."""

    def __init__(self, seed, durability, tally, buffer_bytes, engine):
        self._seed, self._tally, self._buffer_bytes, self._engine = seed, tally, buffer_bytes, engine
        self._chance = random.Random(seed)
        self.cluster = Cluster(3, {**DIRECTIVES, "durability": durability, "storage-engine": engine})
        self._nodes = self.cluster.nodes
        self._disks = {node: ShimmedDisk(node) for node in self._nodes}
        self._backends = {node: RedisBackend(node.folder / "redis", REDIS_OPTIONS)
                          for node in self._nodes if engine == "redis"}
        self._ledger = self._script = None
        self._fault = self._damaged_log = self._how_damaged = self._lost_identity = None
        self._findings = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for backend in self._backends.values():
            backend.kill()
        self.cluster.destroy()

    def round(self, number, faults):
        """Runs one round and returns the problems found."""
        self._chance = random.Random(f"{self._seed}:{number}")
        self._fault, = self._chance.choices(faults, [FAULT_WEIGHTS[fault] for fault in faults])
        self._findings, self._how_damaged = [], None
        try:
            if self._ledger is None:
                self._start(self._nodes)
                self._ledger = Ledger()
                self._ledger.fill(self._nodes[0], random.Random(self._seed))
                self._script, = ask(self._nodes[0], ("SCRIPT", "LOAD", SCRIPT))
                wait_until(lambda: all((node.data / "scripts").exists() for node in self._nodes), TIMEOUT_S,
                           "all nodes have saved the script")
            self._play(f"{self._seed}:{number}")
        except (ServerFailed, TimeoutError, redis.RedisError) as error:
            self._find("runs", [f"{type(error).__name__}: {error}"])
        self._tally[self._fault] += 1
        return self._findings

    def _play(self, name):
        victims = self._chance.sample(self._nodes, 1 if self._fault.endswith("-one") or self._engine == "memory" else 3)
        self._load_library(name)
        earlier_lines = {line for node in self._nodes for line in node.log().splitlines()}
        self._crash_under_load(victims, [random.Random(f"{name}:{writer}") for writer in range(WRITERS)])
        damaged = self._damage(victims, random.Random(f"{name}:damage"))
        if self._chance.random() < 0.2 and not damaged:
            self._crash_while_starting(victims)
        self._start(victims)
        self._check_replicas(damaged, victims[0] if self._engine == "memory" else damaged, earlier_lines)
        if self._fault == "files":
            self._repair()  # Damage that the node finds only now makes it restart.
        watched = damaged or victims[0]
        self._check_reads(watched)
        self._check_libraries(name)
        copies = self._check_repair()
        if self._engine != "memory":
            self._check_engine_alone(watched, copies)
        for node in self._nodes:
            for quarantined in node.data.glob("*.damaged-*"):
                shutil.rmtree(quarantined)

    def _find(self, guarantee, cases):
        if cases:
            more = f" (and {len(cases) - 1} more)" if len(cases) > 1 else ""
            cause = f"; after {self._how_damaged}" if self._how_damaged else ""
            self._findings.append(Finding(guarantee, self._fault, cases[0] + more + cause))

    def _load_library(self, name):
        library = f"#!lua name=round\nredis.register_function('round', function() return '{name}' end)"
        wait_until(lambda: ask(self._nodes[0], ("FUNCTION", "LOAD", "REPLACE", library)) == [b"round"], TIMEOUT_S,
                   "a library is loaded")

    # ---- faults ----

    def _launch(self, node):
        """Starts a node with new settings. Without the read cache, flushed data is read from the
        engine.
        """
        setting, choose = "--storage-engine-setting", self._chance.choice
        settings = [setting, "buffer-bytes", str(choose(self._buffer_bytes)),
                    setting, "read-cache-bytes", str(choose((0, 128 << 20)))]
        if self._fault == "files" and choose((True, False)):
            settings += [setting, "file-value-bytes", "2000"]
        settings = settings if self._engine == "rocksdb" else []
        if backend := self._backends.get(node):
            settings = [setting, "url", backend.url]
            if not backend.alive():
                backend.start_despite_damage()
        node.start([*settings, "--workers", str(choose((1, 1, 2)))])

    def _wait_ready(self, node):
        """A node without a valid identity file may refuse to start. It then gets an empty directory, as the manual
        says.
        """
        has_lost_identity = node is self._lost_identity
        if has_lost_identity:
            self._lost_identity = None
        try:
            node.wait_ready(TIMEOUT_S)
        except ServerFailed:
            if not has_lost_identity or node.wait_for_exit() != 1:
                raise
            self._tally["directories replaced"] += 1
            shutil.rmtree(node.data)
            self._launch(node)
            node.wait_ready(TIMEOUT_S)

    def _start(self, nodes):
        for node in nodes:
            self._launch(node)
        for node in nodes:
            self._wait_ready(node)
        self._despite_restarts(self.cluster.settle)

    def _despite_restarts(self, action):
        """Repeats an action that the restart of a node with damaged files has interrupted."""
        def attempt():
            try:
                return [action()]
            except redis.ConnectionError:
                if self._fault != "files" or not all(node.alive() for node in self._nodes):
                    raise
                return None
        return wait_until(attempt, TIMEOUT_S, "the damaged node has restarted")[0]

    def _crash(self, nodes):
        self._find("runs",
                   [f"{node.name} exited unexpectedly: {node.log()[-1000:]}" for node in nodes if not node.alive()])
        for node in filter(lambda node: node.alive(), nodes):
            node.pause()  # Pausing first makes all nodes stop at the same moment.
        for node in nodes:
            node.kill()
            if node in self._backends and (self._fault == "files" or self._chance.random() < 0.5):
                self._backends[node].kill()

    def _cut_power(self, nodes):
        """Discards unsynced data, including any that survived a kill in an earlier round."""
        if self._fault.startswith("power") or self._fault in DAMAGES:
            self._tally["power failures that lost bytes"] += sum(
                self._disks[node].lose_unsynced(self._chance.choice((None, self._chance))) > 0 for node in nodes)

    def _crash_under_load(self, victims, chances):
        """Crashes nodes under load. In half of the rounds one crashes early, so later writes have
        no spare replica.
        """
        load = Load(self._ledger, self._nodes, chances)
        try:
            load.wait_for(self._chance.randint(20, 400))
            ahead = victims[-1:] if self._chance.random() < 0.5 else []
            if ahead:
                self._crash(ahead)
                load.wait_for(self._chance.randint(10, 100))
            self._crash([node for node in victims if node not in ahead])
        finally:
            load.stop()
        self._cut_power(victims)
        self._find("reads", load.wrong_replies)
        self._tally["writes"] += load.acknowledged
        self._tally["crashes"] += len(victims)
        self._tally["crashes in a hand-over"] += sum(len(logs_of(node)) > 1 for node in victims)

    def _crash_while_starting(self, nodes):
        for node in nodes:
            self._launch(node)
        wait_for_time(time.time() + self._chance.uniform(0.01, 0.08))
        self._crash(nodes)
        self._cut_power(nodes)
        self._tally["crashes at a start"] += len(nodes)

    def _damage(self, nodes, chance):
        """Damages the first node that has the files for the fault, and returns that node."""
        if self._fault == "files":
            node = nodes[0]
            directories = [node.data, *([self._backends[node].append_only_files] if self._backends else ())]
            done = damage_files(node.folder, directories, chance)
            self._tally.update(f"times {kind}" for kind in done)
            self._how_damaged = ", ".join(done.values())
            self._lost_identity = node if "data/node" in done else None
            return node
        if self._fault not in DAMAGES:
            return None
        for node in nodes:
            if done := damage(node, self._fault, chance):
                self._damaged_log, self._how_damaged = done
                return node
        self._fault = "power-all"
        return None

    # ---- checks ----

    def _local_values(self):
        """Returns the three replicas' values for each key or field."""
        return list(zip(*(self._ledger.read(node, "LOCAL") for node in self._nodes)))

    @staticmethod
    def _case(cell, *found):
        return (f"{cell.name} is {', '.join(map(abbreviate, found))}, "
                f"and should be {' or '.join(sorted(map(abbreviate, cell.may_hold)))}")

    def _check_replicas(self, damaged, incomplete, earlier_lines):
        """Checks the replicas before read repair can change them. The node `incomplete` may have lost data."""
        has_noticed = self._has_noticed_damage(incomplete)  # A bootstrap may end during the reads.
        copies = list(zip(self._ledger.cells, self._despite_restarts(self._local_values)))
        has_noticed = has_noticed or self._has_noticed_damage(incomplete)
        self._tally["damage noticed at once"] += has_noticed
        self._find("copies", [self._case(cell, *held) for cell, held in copies
                              if sum(each in cell.may_hold for each in held) < WRITE_QUORUM - has_noticed])
        self._find("sound", [self._case(cell, *held) for cell, held in copies
                             if any((value,) not in cell.ever_sent
                                    for each in held if isinstance(each, tuple) for value in each)])
        self._find("sound", [f"{node.name}: {line}" for node in self._nodes if node is not damaged
                             for line in node.log().splitlines()
                             if "damaged" in line.lower() and line not in earlier_lines])
        if self._fault in DAMAGES and self._damaged_log not in damaged.log():
            self._find("reported", [f"{damaged.name} did not report {self._damaged_log}"])

    def _has_noticed_damage(self, node):
        if node is None:
            return False
        figures = self._despite_restarts(lambda: redis.Redis(port=node.port, socket_timeout=TIMEOUT_S).info("everything"))
        return figures["checksum_failures_disk"] + figures["filling_copies"] > 0 or "Damaged files" in node.log()

    def _check_libraries(self, name):
        def are_current():
            return all(ask(node, ("FCALL", "round", 0), ("EVALSHA", self._script, 0)) == [name.encode(), 1]
                       for node in self._nodes)
        try:
            wait_until(are_current, TIMEOUT_S, "all nodes have the library and the script")
        except TimeoutError as error:
            self._find("libraries", [str(error)])

    def _check_reads(self, node):
        found = self._ledger.read(node)
        if any(map(is_quorum_error, found)):
            self._tally["reads retried"] += 1
            self.cluster.settle()
            found = [again if is_quorum_error(first) else first
                     for first, again in zip(found, self._ledger.read(node))]
        self._find("reads", [f"at {node.name} " + self._case(cell, held)
                             for cell, held in zip(self._ledger.cells, found)
                             if held not in cell.may_hold])

    def _repair(self):
        def is_repaired():
            replies = [ask(node, ("RING", "REPAIR"))[0] for node in self._nodes]
            return all(isinstance(reply, list) and all(b"complete" in row for row in reply) for reply in replies)
        self._despite_restarts(lambda: wait_until(is_repaired, TIMEOUT_S, "RING REPAIR completes"))

    def _check_repair(self):
        """Checks that the replicas converge and returns their contents."""
        self._repair()
        copies = self._local_values()
        self._find("repair", [self._case(cell, *held) for cell, held in zip(self._ledger.cells, copies)
                              if len(set(held)) > 1 or held[0] not in cell.may_hold])
        return copies

    def _check_engine_alone(self, node, copies):
        if (code := node.stop()) != 0 or logs_of(node):
            self._find("agree", [f"{node.name} stopped with {code} and left {len(logs_of(node))} logs"])
        self._start([node])
        column = self._nodes.index(node)
        self._find("agree", [f"at {node.name} {cell.name} was {abbreviate(before[column])} and is {abbreviate(held)}"
                             for cell, before, held in zip(self._ledger.cells, copies,
                                                           self._ledger.read(node, "LOCAL"))
                             if held != before[column]])


def play(seed, rounds, tally, faults=tuple(FAULT_WEIGHTS), durability="group", buffer_bytes=BUFFER_BYTES, keep=None,
         engine="rocksdb"):
    """Yields the problems of each round, and starts a new cluster after a failed round. `keep` is a
    directory in which to save a failed round's files.
    """
    number = 0
    while number < rounds:
        with Crashes(seed, durability, tally, buffer_bytes, engine) as crashes:
            findings = []
            while number < rounds and not findings:
                number += 1
                findings = crashes.round(number, faults)
                if findings and keep:
                    crashes.cluster.kill()
                    shutil.copytree(crashes.cluster.nodes[0].folder.parent, keep / f"{seed}-{number}",
                                    dirs_exist_ok=True)
                yield findings


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure crashes", description=__doc__)
    parser.add_argument("--rounds", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--fault", choices=FAULT_WEIGHTS, action="append",
                        help="inject only this fault; may be repeated")
    parser.add_argument("--engine", choices=FAULTS_OF_ENGINE, default="rocksdb")
    parser.add_argument("--durability", choices=("group", "async", "none"), default="group",
                        help="durability mode; power failures lose writes unless it is group")
    parser.add_argument("--keep", type=pathlib.Path, help="a directory for the files of rounds that fail")
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    tally, broken, began = collections.Counter(), collections.defaultdict(collections.Counter), time.monotonic()
    faults = options.fault or FAULTS_OF_ENGINE[options.engine]
    if unsupported := set(faults) - set(FAULTS_OF_ENGINE[options.engine]):
        parser.error(f"the fault {unsupported.pop()} does not apply to {options.engine}")
    for number, findings in enumerate(play(options.seed, options.rounds, tally, faults, options.durability,
                                           keep=options.keep, engine=options.engine), 1):
        for finding in findings:
            print(f"round {number}, {finding.fault}: FAILED {finding.guarantee}: {finding.text}", flush=True)
        for guarantee, fault in {finding[:2] for finding in findings}:
            broken[guarantee][fault] += 1
        if number % 25 == 0:
            print(f"{number:6} rounds in {time.monotonic() - began:4.0f} s, {tally['writes']:,} writes", flush=True)
    print(f"seed {options.seed}: " + ", ".join(f"{count} {what}" for what, count in sorted(tally.items())))
    for guarantee, text in GUARANTEES.items():
        rounds = ", ".join(f"{count} {fault}" for fault, count in sorted(broken.get(guarantee, {}).items()))
        print(f"FAILED  {text} (rounds: {rounds})" if rounds else f"ok      {text}")
    print(f"{len(GUARANTEES) - len(broken)} passed, {len(broken)} failed")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
