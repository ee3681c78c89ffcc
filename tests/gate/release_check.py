"""Runs every test stage and campaign, and writes the results to docs/release-check.md.

The page is also the record of progress. A check is not repeated if it has passed, and the files that it depends on
have not changed since. A whole run takes many hours, and needs root and an otherwise idle machine.
"""

import argparse
import dataclasses
import functools
import os
import sys
import time
from collections.abc import Callable

import gate
import runner
import tally
from gate import PYTHON
from release_page import Page
from runner import RESULTS, ROOT
from tally import Tally

sys.path.insert(0, str(ROOT / "tests"))

from harness import conda  # noqa: E402

BUILD_FILES = ("CMakeLists.txt", "CMakePresets.json", "conf/*.cmake")
PRODUCT = (*BUILD_FILES, "server", "protocol", "replication", "plugins")
SIMULATED = (*BUILD_FILES, "protocol", "replication", "plugins", "tests/sim", "tests/calls")
CPP_TESTS = (*PRODUCT, "tests/*.cc", "tests/*.h", "tests/*CMakeLists.txt")
EVERYTHING = (".",)
STAGE_INPUTS = {
    "model": ("tests/model",),
    "simulator": SIMULATED,
    "simulator-long": SIMULATED,
    "compilers": PRODUCT,
    "tidy": (*PRODUCT, ".clang-tidy"),
    "bug-bank": (*CPP_TESTS, "tests/mutations"),
    "asan-ubsan": CPP_TESTS,
    "tsan": CPP_TESTS,
    "fuzz-decoders": (*PRODUCT, "tests/fuzz"),
}
# The programs that Debian 12 lacks: the variable that names them, and each one's file and conda-forge package.
TOOLS = {
    "KINDRED_REDIS74": [("redis-server", "redis-server=7.4")],
    "KINDRED_REDIS8": [("redis-server", "redis-server=8")],
    "KINDRED_VALKEY9": [("valkey-server", "valkey-server=9")],
    "KINDRED_REDIS_PY": [("python", "redis-py=6")],
    "KINDRED_COMPILERS": [("g++", "gxx=13"), ("g++", "gxx=14")],
}
DIFFERENTIAL_MODES = ("", "--resp 3", "--scripted", "--functions", "--large", "--databases", "--events", "--watched",
                      "--nodes 3 --engine rocksdb")
ENDURANCE_WORKLOADS = ("counters", "locks", "queue", "transactions")  # These share one script.
ENDURANCE_SCRIPTS = ("datacenters", "counter-outage", "churn", "large-requests", "memory", "restore", "follow",
                     "round-trip", "restart", "nodes", "crashes", "soak")


@dataclasses.dataclass
class Check:
    run: Callable[[runner.Log], Tally]
    inputs: tuple  # Git pathspecs of the files whose changes make a result outdated.


def run_commands(commands, log):
    if not gate.build(log, "release"):
        return Tally(failed=1)
    return sum((tally.of_closing_line(*runner.run(log, command.split())) for command in commands), Tally())


def campaign(folders, *commands):
    return Check(functools.partial(run_commands, commands), (*PRODUCT, "tests/harness", *folders.split()))


def endurance(name):
    """A run does not depend on the scripts of other runs, unless it imports them."""
    shared = ("tests/endure/churn.py", "tests/programs") if name == "soak" else ()
    others = (f"tests/endure/{other.replace('-', '_')}.py" for other in ENDURANCE_SCRIPTS if other != name)
    inputs = ["tests/endure", "examples", *shared, *(f":!{script}" for script in others if script not in shared)]
    return campaign(" ".join(inputs), f"./kindred endure {name}")


def redis_suite(log):
    source = ROOT / "build" / "redis-7.4.1"
    if not source.exists():
        runner.run(log, ["git", "clone", "--depth=1", "--branch=7.4.1", "https://github.com/redis/redis", source])
    if not source.exists() or "KINDRED_REDIS74" not in os.environ:
        log.write("skipped 'needs Redis 7.4, and its source in build/redis-7.4.1'")
        return Tally(skipped=1)
    return run_commands([f"{PYTHON} tests/redis_suite/run.py {source.relative_to(ROOT)}"], log)


CHECKS = {
    **{name: Check(stage, STAGE_INPUTS.get(name, EVERYTHING)) for name, stage in gate.STAGES.items()},
    "simulator-10000": Check(functools.partial(gate.stage_simulator, factor=20), SIMULATED),
    "fuzz-long": campaign("tests/fuzz", "./kindred fuzz --seconds 600 commands counters lua"),
    "differential": campaign("tests/differential", *(f"{PYTHON} tests/differential/run.py --commands 200000 {mode}"
                                                     for mode in DIFFERENTIAL_MODES)),
    "redis-suite": Check(redis_suite, (*PRODUCT, "tests/redis_suite")),
    "programs": campaign("tests/programs", "./kindred programs"),
    "attacks": campaign("tests/attacks", f"{PYTHON} tests/attacks/run.py"),
    "chaos": campaign("tests/chaos", "./kindred chaos"),
    **{f"endure-{name}": endurance(name) for name in (*ENDURANCE_WORKLOADS, *ENDURANCE_SCRIPTS)},
    "installation": campaign("tests/deploy conf kindred", "./kindred package", f"{PYTHON} tests/deploy/installation.py"),
    **{f"readme-{suite}": campaign("tests conf kindred", f"{PYTHON} tests/deploy/installation.py --from-source {suite}")
       for suite in ("bookworm", "trixie")},
}


@functools.cache
def provide_tools():
    """Without micromamba, the tests that need these programs are skipped, and the page says so."""
    for variable, programs in TOOLS.items():
        if variable not in os.environ:
            paths = [str(folder / name) for name, package in programs
                     if (folder := conda.provide(package.replace("=", "-"), package))]
            if paths:
                os.environ[variable] = " ".join(paths)


def run_check(name, page):
    commit = page.head()
    if changed := page.changes_since(commit, name):
        sys.exit(f"Results belong to a commit, so commit or remove this change first: {changed[0]}")
    provide_tools()
    started = time.monotonic()
    result = gate.run_stage(name, CHECKS[name].run)
    page.record(name, commit, time.monotonic() - started, result, (RESULTS / f"{name}.log").read_text())


def main():
    parser = argparse.ArgumentParser(prog="./kindred release-check", description=__doc__)
    parser.add_argument("--list", action="store_true", help="only show the state of each check")
    parser.add_argument("names", nargs="*", metavar="CHECK", help="run these checks, even if they have passed")
    options = parser.parse_args()
    if unknown := set(options.names) - set(CHECKS):
        parser.error(f"unknown check {min(unknown)}; --list shows them all")
    page = Page(ROOT, {name: check.inputs for name, check in CHECKS.items()})
    if options.list:
        print("\n".join(f"{name:24}{page.state(name)}" for name in CHECKS))
        return 0
    names = options.names or page.remaining()
    for number, name in enumerate(names, 1):
        print(f"Check {number} of {len(names)}", flush=True)
        run_check(name, page)
    page.write()
    wanted = set(options.names or CHECKS)
    failed = len(wanted.intersection(page.remaining()))
    print(f"{page.verdict()} See {page.NAME}.\n{Tally(len(wanted) - failed, failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
