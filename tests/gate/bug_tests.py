"""Checks the planted bugs marked `test` in the seeds file, which the simulator does not catch.

Each names a test program and a filter: with the bug switched on (KINDRED_BUG) it must fail, without
it pass. Only programs of the preset bug-bank have the bugs compiled in.
"""

import os
import re
import subprocess

from runner import ROOT
from tally import Tally

SEEDS = ROOT / "tests" / "sim" / "bug_bank_seeds.txt"
TIMEOUT_S = 120


def known():
    """[(bug, program, filter)]"""
    found = []
    for line in SEEDS.read_text().splitlines():
        words = line.split()
        if len(words) == 4 and words[1] == "test":
            found.append((words[0], words[2], words[3]))
    return found


def without_a_test():
    """Returns the planted script bugs that lack a test. The simulator does not cover them."""
    planted = {bug for path in (ROOT / "server").rglob("*.cc")
               for bug in re.findall(r"KINDRED_SCRIPT_BUG\(\s*(\w+)\)", path.read_text())}
    return sorted(planted - {bug for bug, _, _ in known()})


def run(log, programs):
    """Returns a tally with one result per bug. `programs` maps program names to paths."""
    total = Tally()
    for bug in without_a_test():
        log.write(f"{bug:28} HAS NO TEST")
        total += Tally(failed=1)
    for bug, program, tests in known():
        noticed = not passes(log, programs[program], tests, bug)
        sound = passes(log, programs[program], tests, "")
        good = noticed and sound
        log.write(f"{bug:28} {'caught by' if good else 'NOT CAUGHT by' if sound else 'FAILS WITHOUT IT:'} "
                  f"{tests}")
        total += Tally(passed=1) if good else Tally(failed=1)
    return total


def passes(log, path, tests, bug):
    """Whether the tests ran and passed; a crash or an endless loop is a failure like any other."""
    env = dict(os.environ, KINDRED_BUG=bug)
    try:
        done = subprocess.run([path, f"--gtest_filter={tests}", "--gtest_brief=1"], cwd=ROOT, env=env,
                              text=True, capture_output=True, timeout=TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        return False
    if not bug and done.returncode != 0:
        log.write(done.stdout + done.stderr)
    return done.returncode == 0 and "[  PASSED  ] 0 tests" not in done.stdout
