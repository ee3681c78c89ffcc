"""Builds and runs the fuzzers: ./kindred fuzz [--seconds N] [NAME ...].

`commands`, `counters` and `lua` generate requests for servers that are built with sanitizers, or for KINDRED_SERVER. `decoders`
stands for all libFuzzer programs. What those find goes to build/fuzz/findings, and inputs that reach new code go to
build/fuzz/corpus/<name>, so that a later run goes on from there. The kept corpus is only read.
"""

import argparse
import os
import pathlib
import random
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[0] = str(ROOT / "tests")

from fuzz.commands import Commands  # noqa: E402
from fuzz.counters import Counters  # noqa: E402
from fuzz.lua import Lua  # noqa: E402

BUILD = ROOT / "build" / "fuzz"
GENERATORS = {"commands": Commands, "counters": Counters, "lua": Lua}


def build(preset, target):
    subprocess.run(["cmake", "--preset", preset, "-Wno-dev", "--log-level=WARNING"], cwd=ROOT, check=True)
    subprocess.run(["ninja", "-C", str(ROOT / "build" / preset), target], check=True)


def generate(name, seconds, seed):
    """True if `seconds` of generated requests found nothing."""
    if "KINDRED_SERVER" not in os.environ:
        build("asan-ubsan", "kindred-server")
        os.environ["KINDRED_SERVER"] = str(ROOT / "build" / "asan-ubsan" / "kindred-server")
    print(f"== {name}: {seconds} s with --seed {seed}", flush=True)
    return GENERATORS[name](seed).run(seconds)


def fuzzers():
    """{name: (program, folder of its kept corpus)}"""
    programs = {path.name: path for path in BUILD.rglob("*") if path.is_file()
                and os.access(path, os.X_OK)}
    lines = (BUILD / "fuzzers.txt").read_text().splitlines()
    return {name: (programs[name], ROOT / "tests" / "fuzz" / module / "corpus")
            for name, module in (line.split() for line in lines)}


def fuzz(name, program, kept, seconds):
    """True if `seconds` of fuzzing found nothing."""
    grown, findings = BUILD / "corpus" / name, BUILD / "findings" / name
    for folder in (grown, findings):
        folder.mkdir(parents=True, exist_ok=True)
    words = [f"-dict={path}" for path in kept.parent.glob("*.dict")]
    command = [program, *words, f"-max_total_time={seconds}", "-rss_limit_mb=2048", "-malloc_limit_mb=128",
               "-timeout=10", "-print_final_stats=1", f"-artifact_prefix={findings}/", grown]
    if kept.is_dir():
        command.append(kept)
    print(f"== {name}: {seconds} s", flush=True)
    return subprocess.run([str(word) for word in command], cwd=ROOT).returncode == 0


def main():
    parser = argparse.ArgumentParser(prog="./kindred fuzz")
    parser.add_argument("--seconds", type=int, default=60, help="run time for each fuzzer")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="the generators' seed (random)")
    parser.add_argument("name", nargs="*", default=[*GENERATORS, "decoders"], help="commands, counters, lua, decoders, or one decoder")
    arguments = parser.parse_args()
    known, names = {}, arguments.name
    if set(names) - set(GENERATORS):
        build("fuzz", "fuzzers")
        known = fuzzers()
        names = [one for name in names for one in (known if name == "decoders" else [name])]
    unknown = [name for name in names if name not in {**GENERATORS, **known}]
    if unknown:
        parser.error(f"no fuzzer {unknown[0]}; there are: {' '.join([*GENERATORS, *known])}")
    results = {name: generate(name, arguments.seconds, arguments.seed) if name in GENERATORS
               else fuzz(name, *known[name], arguments.seconds) for name in names}
    for name, clean in results.items():
        print(f"{name}: {'no finding' if clean else 'FOUND SOMETHING'}")
    passed = sum(results.values())
    print(f"{passed} passed, {len(results) - passed} failed")
    return 0 if results and passed == len(results) else 1


if __name__ == "__main__":
    sys.exit(main())
