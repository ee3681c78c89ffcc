"""Checks the models of log groups and blocked clients with Spin: ./kindred test model.

Each search is exhaustive within its bounds. A model must hold in all its searches, and must fail in one of them when
any single rule is removed.
"""

import concurrent.futures
import pathlib
import re
import subprocess
import sys
import tempfile

SEARCHES_AT_ONCE = 2  # Each may use 8 GB.
# The bounds of each search, the smallest first.
LOG_SEARCHES = {
    "one log with a restart": dict(LAST_CONFIG=0, RESTARTS=1, ELECTIONS=2),
    "a DPUT and a restart": dict(LAST_CONFIG=0, PUTS=1, COMMANDS=1, RESTARTS=1, ELECTIONS=2),
    "a DPUT beside a trusting leader": dict(LAST_CONFIG=0, PUTS=1, TRUST=1, COMMANDS=1, ELECTIONS=2),
    "one log with a data loss": dict(LAST_CONFIG=0, LOSSES=1, ELECTIONS=2),
    "a transfer with a DPUT": dict(PUTS=1, COMMANDS=0, ELECTIONS=2),
    "a transfer with R = 1 and a restart": dict(SMALL_READS=1, RESTARTS=1, COMMANDS=1, ELECTIONS=2),
    "a transfer with a move": dict(MOVES=1, COMMANDS=1, ELECTIONS=2),
    "a transfer between two commands": dict(ELECTIONS=3),
}
SEARCHES = {"log_groups.pml": LOG_SEARCHES, "blocked_clients.pml": {"a blocked client": dict(ELECTIONS=2)}}


def path_of(model):
    return pathlib.Path(__file__).with_name(model).resolve()


def search(model, bounds, without=0):
    """Returns whether an assertion failed, and the number of states."""
    defines = [f"-D{name}={value}" for name, value in {**bounds, "WITHOUT": without}.items()]
    with tempfile.TemporaryDirectory() as directory:
        def run(*command):
            return subprocess.run(command, cwd=directory, check=True, text=True, stdout=subprocess.PIPE).stdout

        run("spin", "-a", *defines, path_of(model))
        run("cc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=8192", "-o", "pan", "pan.c")
        output = run("./pan", "-n", "-m100000", "-w25")
    is_violated = "assertion violated" in output
    if not is_violated and ("errors: 0" not in output or "not completed" in output or "too small" in output):
        raise RuntimeError(f"the search did not finish:\n{output}")
    return is_violated, int(float(re.search(r"(\S+) states, stored", output)[1]))


def holds(model, name):
    is_violated, states = search(model, SEARCHES[model][name])
    print(f"{name}: {'FAILED' if is_violated else 'holds'} in {states:,} states", flush=True)
    return not is_violated


def is_needed(model, rule, number):
    failing = next((name for name, bounds in SEARCHES[model].items() if search(model, bounds, number)[0]), None)
    print(f"without {rule}: " + (f"fails in {failing}" if failing else "FAILED, because it holds"), flush=True)
    return failing is not None


def main():
    checks = []
    with concurrent.futures.ThreadPoolExecutor(SEARCHES_AT_ONCE) as pool:
        for model, searches in SEARCHES.items():
            rules = re.findall(r"#define (\w+) (\d+) +/\* [A-Z]", path_of(model).read_text().split("#ifndef")[0])
            checks += [pool.submit(holds, model, name) for name in searches]
            checks += [pool.submit(is_needed, model, *rule) for rule in rules]
    results = [check.result() for check in checks]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
