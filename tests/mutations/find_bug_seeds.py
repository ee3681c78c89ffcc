#!/usr/bin/env python3
"""Refreshes the seeds in caught_by.txt after a change to the product or the simulator.

A seed that still catches its bug is kept. Otherwise the search tries seeds in ascending order, with
the clients that the line names. The file is saved after each bug, so the search can be interrupted.
"""

import argparse
import itertools
import pathlib
import subprocess
import sys
import time

SEEDS = pathlib.Path(__file__).with_name("caught_by.txt")
RUN_SECONDS_MAX = 20


def catches(simulator, bug, seed, clients):
    """Whether a checker rejects the seed with the bug and accepts it without. A crash does not count."""
    command = [simulator, "--seeds", "1", "--first-seed", str(seed), "--keep-going", "--no-sites"]
    command += ["--clients", *clients] if clients else []

    def exit_code(*more):
        return subprocess.run([*command, *more], capture_output=True, timeout=RUN_SECONDS_MAX,
                              check=False).returncode

    try:
        return exit_code("--bug", bug) == 1 and exit_code() == 0
    except subprocess.TimeoutExpired:
        return False


def search(options, bug, known_seed, clients):
    deadline = time.monotonic() + options.seconds_per_bug
    for seed in itertools.chain([known_seed], itertools.count(options.first_seed)):
        if catches(options.simulator, bug, seed, clients):
            print(f"{bug}: seed {seed}", flush=True)
            return seed
        if time.monotonic() > deadline:
            break
    print(f"{bug}: NOT FOUND up to seed {seed}", flush=True)
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("simulator", help="a kindred-sim with the planted bugs compiled in")
    parser.add_argument("bugs", nargs="*", help="bugs to refresh (default: all that have a seed)")
    parser.add_argument("--seconds-per-bug", type=float, default=30)
    parser.add_argument("--first-seed", type=int, default=1)
    options = parser.parse_args()
    missing = 0
    for line in SEEDS.read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        bug, known_seed, *clients = line.split()
        if not known_seed.isdigit() or (options.bugs and bug not in options.bugs):
            continue
        seed = search(options, bug, int(known_seed), clients)
        if seed is None:
            missing += 1
        else:
            found = " ".join([bug, str(seed), *clients])
            SEEDS.write_text(SEEDS.read_text().replace(f"\n{line}\n", f"\n{found}\n"))
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
