"""Runs the long campaigns in rotation, with fresh seeds, until the time budget is used up.

The rotation starts at a random place, so that short budgets cover every campaign over time. Building does not count
towards the budget. The output ends with the command that repeats each failure, and 'N passed, N failed'.
"""

import argparse
import dataclasses
import math
import os
import random
import re
import shlex
import sys
import time

import gate
import runner
import tally
from runner import ROOT
from tally import Tally

SEED_LIMIT = 1 << 31
# A run that takes this much longer than expected has hung, and fails.
TIMEOUT_FACTOR = 4
TIMEOUT_EXTRA_S = 600
SERVER = ("release", ("kindred-server", "kindred-ctl"))
DIFFERENTIAL_MODES = ("--resp 2", "--resp 3", "--scripted", "--functions", "--large", "--databases", "--events",
                      "--watched")


@dataclasses.dataclass(frozen=True)
class Size:
    """The option that sizes a run, its smallest useful value, its full value, and the time that each unit takes."""

    option: str
    least: int
    full: int
    unit_s: float


@dataclasses.dataclass(frozen=True)
class Campaign:
    name: str
    words: str
    fixed_s: float  # The time that a run takes whatever its size. All times are estimates for two idle cores.
    size: Size | None = None
    seed_option: str | None = "--seed"
    builds: tuple = (SERVER,)  # Pairs of a preset and its targets.

    def seconds(self, units):
        return self.fixed_s + (units * self.size.unit_s if self.size else 0)

    @property
    def least_s(self):
        return self.seconds(self.size and self.size.least)

    @property
    def full_s(self):
        return self.seconds(self.size and self.size.full)

    def units_within(self, seconds):
        if self.size is None:
            return None
        return min(max(math.floor((seconds - self.fixed_s) / self.size.unit_s), self.size.least), self.size.full)

    def command(self, seed, units):
        return [*shlex.split(self.words), *([self.size.option, str(units)] if self.size else []),
                *([self.seed_option, str(seed)] if self.seed_option else [])]


def named(*words):
    return "-".join(re.findall(r"[a-z0-9]+", " ".join(words)))


def minutes(least, full):
    return Size("--minutes", least, full, 60)


def simulator(seeds, options):
    """Named after its first clients and its other options. A full run has 20 times the seeds of the CI stage."""
    name = named("simulator", *(option.split(",")[0] for option in options if option != "--clients"))
    return Campaign(name if options else "simulator-default", shlex.join(["./kindred", "sim", *options]), 5,
                    Size("--seeds", seeds, 20 * seeds, 0.6), "--first-seed", (("release", ("kindred-sim",)),))


def fuzzer(name, target, size):
    return Campaign(f"fuzz-{name}", f"./kindred fuzz {name}", 30, size, builds=(("asan-ubsan", (target,)),))


def differential(mode, command_s):
    return Campaign(named("differential", mode), f"{gate.PYTHON} tests/differential/run.py {mode}", 5,
                    Size("--commands", 20_000, 200_000, command_s))


def endurance(name, fixed_s, size, **others):
    return Campaign(f"endure-{name}", f"./kindred endure {name}", fixed_s, size, **others)


def all_campaigns():
    decoders = len(list(ROOT.glob("tests/fuzz/*/CMakeLists.txt")))
    return [
        *(simulator(seeds, options) for seeds, options in gate.SIMULATOR_RUNS),
        *(fuzzer(name, "kindred-server", Size("--seconds", 60, 600, 1)) for name in ("commands", "counters", "lua")),
        fuzzer("decoders", "fuzzers", Size("--seconds", 20, 120, decoders)),
        Campaign("sanitizers", f"env GTEST_FILTER={gate.LONG_TESTS} ./kindred test asan-ubsan", 800, seed_option=None,
                 builds=(("asan-ubsan", ()),)),
        *(differential(mode, 0.0003) for mode in DIFFERENTIAL_MODES),
        differential("--nodes 3 --engine rocksdb", 0.001),
        Campaign("programs", "./kindred programs", 620, seed_option=None),
        # These two judge latency percentiles, which shorter runs would make unreliable.
        Campaign("attacks", f"{gate.PYTHON} tests/attacks/run.py", 270, seed_option=None),
        Campaign("chaos", "./kindred chaos", 330),
        *(endurance(name, 60, minutes(2, 10)) for name in ("counters", "locks", "queue", "transactions")),
        endurance("datacenters", 140, minutes(3, 10)),
        endurance("counter-outage", 100, minutes(3, 10)),
        endurance("churn", 60, Size("--jobs", 2_000_000, 100_000_000, 63e-6), seed_option=None),
        endurance("large-requests", 30, Size("--elements", 200_000, 2_000_000, 270e-6), seed_option=None),
        endurance("memory", 60, Size("--megabytes", 512, 2048, 2.8), seed_option=None),
        endurance("restore", 40, Size("--keys", 100_000, 1_000_000, 460e-6)),
        endurance("follow", 60, Size("--keys", 100_000, 1_000_000, 300e-6), seed_option=None),
        endurance("round-trip", 120, Size("--keys", 100_000, 1_000_000, 2200e-6), seed_option=None),
        endurance("restart", 60, Size("--keys", 1_000_000, 10_000_000, 180e-6), seed_option=None),
        endurance("worker-kills", 10, Size("--kills", 10, 74, 6), seed_option=None),
        endurance("nodes", 200, None, seed_option=None),
        endurance("crashes", 20, Size("--rounds", 50, 1000, 2.2), builds=(SERVER, ("release", ("kindred_disk_shim",)))),
        endurance("soak", 120, minutes(10, 60)),  # Its first third is a warm-up, which needs three minutes.
        *(Campaign(f"readme-{suite}", f"{gate.PYTHON} tests/deploy/installation.py --from-source {suite}", 1800,
                   seed_option=None, builds=()) for suite in ("bookworm", "trixie")),
    ]


@dataclasses.dataclass
class Run:
    campaign: Campaign
    seed: int
    units: int | None
    has_passed: bool = False
    output: str = ""

    @property
    def log_name(self):
        return f"campaign-{self.campaign.name}-{self.seed}"

    @property
    def command(self):
        return self.campaign.command(self.seed, self.units)

    def describe_failure(self):
        seed, command = self.seed, self.command
        # The simulator runs many seeds, and names the one that failed.
        if self.campaign.seed_option == "--first-seed" and (found := re.search(r"^seed (\d+)[,:]", self.output, re.M)):
            seed, command = found[1], self.campaign.command(found[1], 1)
        # A decoder's input depends on its corpus as well as its seed, so the input itself is saved.
        commands = re.findall(r"^repeat with: (.*)", self.output, re.M) or [shlex.join(command)]
        return "\n".join([f"FAILED {self.campaign.name}" + (f" with seed {seed}" if self.campaign.seed_option else ""),
                          *(f"   repeat: {one}" for one in commands),
                          f"   log: {runner.RESULTS.relative_to(ROOT)}/{self.log_name}.log"])


class Machine:
    """Builds and runs campaigns."""

    clock = staticmethod(time.monotonic)

    def __init__(self):
        self._is_built = {SERVER: True} if "KINDRED_SERVER" in os.environ else {}

    def prepare(self, campaign):
        """Returns the name of the build's log if the build failed."""
        for build in campaign.builds:
            preset, targets = build
            name = named("campaign-build", preset, *targets)
            if build not in self._is_built:
                self._is_built[build] = not gate.run_stage(name, lambda log, build=build: tally.of_exit_code(
                    0 if gate.build(log, *build) else 1)).failed
            if not self._is_built[build]:
                return name
        return None

    def execute(self, run):
        def stage(log):
            timeout_s = round(TIMEOUT_FACTOR * run.campaign.seconds(run.units) + TIMEOUT_EXTRA_S)
            code, run.output = runner.run(log, run.command, timeout_s=timeout_s)
            log.write(f"The exit code was {code}." + (f" The limit of {timeout_s} s was reached." * (code == 124)))
            return tally.of_closing_line(code, run.output)

        result = gate.run_stage(run.log_name, stage)
        run.has_passed = result.passed > 0 and result.failed == 0


class Rotation:
    """Gives each campaign the same fraction of its full time. One that fails does not run again."""

    def __init__(self, campaigns, budget_s, seed, machine):
        self._random = random.Random(seed)
        start = self._random.randrange(len(campaigns))
        self._campaigns = campaigns[start:] + campaigns[:start]
        self._fraction = budget_s / sum(campaign.full_s for campaign in campaigns)
        self._left_s = budget_s
        self._machine = machine
        self._passed = []
        self._failures = {}

    def run(self):
        waiting = list(self._campaigns)
        while waiting:
            campaign = waiting.pop(0)
            if campaign.least_s <= self._left_s and self._run_once(campaign):
                waiting.append(campaign)

    def _run_once(self, campaign):
        if log_name := self._machine.prepare(campaign):
            self._failures[campaign.name] = (f"FAILED {campaign.name}, which could not be built\n"
                                             f"   log: {runner.RESULTS.relative_to(ROOT)}/{log_name}.log")
            return False
        units = campaign.units_within(min(self._fraction * campaign.full_s, self._left_s))
        run = Run(campaign, self._random.randrange(1, SEED_LIMIT), units)
        print(f"{self._left_s / 60:.1f} minutes left; about {campaign.seconds(units) / 60:.1f} for "
              f"{shlex.join(run.command)}", flush=True)
        started = self._machine.clock()
        self._machine.execute(run)
        self._left_s -= self._machine.clock() - started
        if run.has_passed:
            self._passed.append(campaign.name)
        else:
            self._failures[campaign.name] = run.describe_failure()
        return run.has_passed

    def report(self):
        """Prints the results, and returns the exit status."""
        left_out = [one for one in self._campaigns if one.name not in {*self._passed, *self._failures}]
        if left_out:
            print("Left out for lack of time, with the minutes that each needs:",
                  ", ".join(f"{one.name} ({math.ceil(one.least_s / 60)})" for one in left_out))
        print(*self._failures.values(), Tally(len(self._passed), len(self._failures)), sep="\n")
        return 0 if self._passed and not self._failures else 1


def main():
    parser = argparse.ArgumentParser(prog="./kindred campaigns", description=__doc__)
    parser.add_argument("--minutes", type=float, default=60, help="the time budget (60)")
    parser.add_argument("--seed", type=int, default=random.randrange(SEED_LIMIT),
                        help="selects the first campaign and the seeds of the runs (random)")
    parser.add_argument("--list", action="store_true", help="only show the campaigns and how long they take")
    parser.add_argument("names", nargs="*", metavar="NAME", help="a campaign, or a group such as endure (all)")
    options = parser.parse_args()
    if not 0 < options.minutes < math.inf:
        parser.error("--minutes must be a positive number")
    campaigns, selected = all_campaigns(), set()
    for name in options.names:
        matches = ([one for one in campaigns if one.name == name]
                   or [one for one in campaigns if one.name.startswith(f"{name}-")])
        if not matches:
            parser.error(f"unknown campaign {name}; --list shows them all")
        selected.update(matches)
    campaigns = [one for one in campaigns if one in selected or not options.names]
    if options.list:
        print(f"{'Campaign':40}Minutes, least and full")
        for one in campaigns:
            print(f"{one.name:40}{math.ceil(one.least_s / 60):7}{math.ceil(one.full_s / 60):7}")
        return 0
    gate.provide_tools()
    print(f"Running campaigns for {options.minutes:g} minutes with --seed {options.seed}", flush=True)
    rotation = Rotation(campaigns, options.minutes * 60, options.seed, Machine())
    try:
        rotation.run()
    except KeyboardInterrupt:
        print("\nInterrupted.")
        rotation.report()
        return 130
    return rotation.report()


if __name__ == "__main__":
    sys.exit(main())
