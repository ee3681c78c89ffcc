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
# The bounds of each search, and the rules without which it must fail.
LOG_SEARCHES = {
    "one log with a restart": (
        dict(LAST_CONFIG=0, RESTARTS=1, ELECTIONS=2),
        "OLD_TERMS_REFUSED LATEST_LOG_ADOPTED LEADER_MERGES RESTART_ENDS_TERM GET_AWAITS_LOG DROP_AFTER_APPLY"),
    "a DPUT and a restart": (
        dict(LAST_CONFIG=0, PUTS=1, COMMANDS=1, RESTARTS=1, ELECTIONS=2),
        "REQUEST_AWAITS_REPORT PUT_SENT_AGAIN NEW_LIST_MERGED NAMED_PUT_KEPT"),
    "a DPUT beside a trusting leader": (
        dict(LAST_CONFIG=0, PUTS=1, TRUST=1, COMMANDS=1, ELECTIONS=2), "FOLLOWER_OBJECTS TRUST_RETRACTED"),
    "one log with a data loss": (dict(LAST_CONFIG=0, LOSSES=1, ELECTIONS=2), "LOST_REPLICA_ABSTAINS"),
    "a transfer with a DPUT": (dict(PUTS=1, COMMANDS=0, ELECTIONS=2), ""),
    "a transfer with R = 1 and a restart": (
        dict(SMALL_READS=1, RESTARTS=1, COMMANDS=1, ELECTIONS=2), "MISSED_TRANSFER_MARKED"),
    "a transfer with a move": (dict(MOVES=1, COMMANDS=1, ELECTIONS=2), "MOVE_COPIES"),
    "a transfer between two commands": (
        dict(ELECTIONS=3),
        "EPOCH_ENDS_TERM SOURCE_STOPS RELEASE_WHEN_DRAINED TARGET_AWAITS_RELEASE GET_CONSULTS_SOURCE END_AFTER_RELEASE"),
}
BLOCKING_SEARCHES = {
    "a blocked client": (
        dict(ELECTIONS=2), "SERVED_IN_PUSH RETRY_FINDS_REPLY REPLY_KEPT NODE_KEEPS_ASKING STOP_AT_LEADER NULL_CONFIRMED"),
}
SEARCHES = {"log_groups.pml": LOG_SEARCHES, "blocked_clients.pml": BLOCKING_SEARCHES}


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
    is_violated, states = search(model, SEARCHES[model][name][0])
    print(f"{name}: {'FAILED' if is_violated else 'holds'} in {states:,} states", flush=True)
    return not is_violated


def is_needed(model, rule, number):
    """Only the search that names the rule is run, because one that holds takes minutes."""
    is_violated = any(search(model, bounds, number)[0]
                      for bounds, rules in SEARCHES[model].values() if rule in rules.split())
    print(f"without {rule}: " + ("fails" if is_violated else "FAILED, because no search fails"), flush=True)
    return is_violated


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
