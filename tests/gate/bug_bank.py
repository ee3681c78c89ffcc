"""Checks that each planted bug is caught as tests/mutations/caught_by.txt says (docs/bug-bank.md).

The test or simulation must fail with the bug and pass without it. Only the programs in build/bug-bank have the bugs.
"""

import concurrent.futures
import os
import subprocess

from runner import ROOT
from tally import Tally

CAUGHT_BY = ROOT / "tests" / "mutations" / "caught_by.txt"
BUILD = ROOT / "build" / "bug-bank" / "build" / "release"
SIMULATOR = BUILD / "kindred-sim"
TIMEOUT_S = 120
SEARCHED_SEEDS = range(1, 1001)
CHECKER_FAILED = 1  # The simulator's exit code if a checker rejects the history.


def entries():
    """Returns the words of each line: BUG SEED [CLIENTS], or BUG test PROGRAM FILTER."""
    return [line.split() for line in CAUGHT_BY.read_text().splitlines() if line and not line.startswith("#")]


def test_programs():
    return sorted({words[2] for words in entries() if words[1] == "test"})


def execute(command, bug=""):
    """Returns the exit code and the output. An endless loop has the exit code None."""
    try:
        done = subprocess.run(command, cwd=ROOT, env=dict(os.environ, KINDRED_BUG=bug), text=True, errors="replace",
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        return None, f"no end after {TIMEOUT_S} s"
    return done.returncode, done.stdout


def check_test(bug, program, tests):
    command = [next((BUILD / "tests").rglob(program)), f"--gtest_filter={tests}", "--gtest_brief=1"]
    code, output = execute(command)
    if code != 0 or "[  PASSED  ] 0 tests" in output:
        return False, f"FAILS WITHOUT THE BUG, or does not exist: {tests}\n{output}"
    is_caught = execute(command, bug)[0] != 0
    return is_caught, f"{'caught' if is_caught else 'NOT CAUGHT'} by {tests}"


def check_seed(bug, recorded, clients=None):
    """Tries the recorded seed first. A code change can alter what a seed does, so it then searches for another."""
    for seed in [int(recorded), *SEARCHED_SEEDS]:
        command = [SIMULATOR, "--seeds", "1", "--first-seed", str(seed), "--keep-going", "--no-sites",
                   *(["--clients", clients] if clients else [])]
        if execute([*command, "--bug", bug])[0] == CHECKER_FAILED:
            code, output = execute(command)
            if code != 0:
                return False, f"seed {seed} FAILS WITHOUT THE BUG\n{output}"
            return True, f"caught by seed {seed}" + ("" if seed == int(recorded) else f", instead of the stale {recorded}")
    return False, f"NOT CAUGHT by any seed up to {SEARCHED_SEEDS[-1]}; write a test for it"


def check(words):
    return check_test(words[0], *words[2:]) if words[1] == "test" else check_seed(*words)


def run(log):
    """Returns a tally with one result for each entry, and a failure for each bug without one."""
    total, known = Tally(), entries()
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for words, (is_good, text) in zip(known, pool.map(check, known)):
            log.write(f"{words[0]:36} {text}")
            total += Tally(passed=1) if is_good else Tally(failed=1)
    planted = {line.split()[0] for line in execute([SIMULATOR, "--list-bugs"])[1].splitlines()}
    for bug in sorted(planted ^ {words[0] for words in known}):
        log.write(f"{bug:36} MUST BE in both bug_bank.h and {CAUGHT_BY.name}")
        total += Tally(failed=1)
    return total
