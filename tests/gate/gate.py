"""Runs the tests in stages: ./kindred test [--all | --slow | --list | STAGE ...].

docs/design/testing.md describes the stages. The last line of output is 'N passed, N failed', and the exit status is
non-zero if anything failed.
"""

import concurrent.futures
import json
import os
import shutil
import subprocess
import sys
import time

import bug_bank
import runner
import tally
import tidy
from runner import ROOT, RESULTS
from tally import Tally

PYTHON = "/usr/bin/python3"
CI_GCC_VERSION = "12"
FORMATTER = "clang-format-14"  # Other versions format some code differently.
# The seeds of the default stage, and the clients. The stage simulator-long runs five times as many.
SIMULATOR_RUNS = (
    (140, []),
    (60, ["--clients", "serial"]),
    (60, ["--clients", "bank"]),
    (20, ["--clients", "serial,bank", "--address-changes"]),
    (40, ["--clients", "counters,fields,carts,queues,boards,visitors"]),
    (40, ["--clients", "transactions,scripts,moves"]),
    (20, ["--clients", "locks,resets"]),
    (20, ["--clients", "tokens"]),
    (40, ["--clients", "merges"]),
    (40, ["--clients", "sums"]),
    (20, ["--clients", "sums", "--sites"]),
)
E2E_JOBS = 3  # The tests wait for about half of their time, and each has its own ports and directories.
SIMULATOR_SHORT = ["--seeds", "20", "--seconds", "10"]
ASAN = "asan-ubsan"
# Tests of the tree itself run once, in the release build.
NOT_OF_THE_TREE = ["--label-exclude", "tree"]
NOT_SANITIZED = {"GTEST_FILTER": "-*SmallWorlds*"}
SANITIZER_ENV = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1",
    "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1",
}


def tracked(*patterns):
    out = subprocess.run(["git", "ls-files", "-z", "--", *patterns], cwd=ROOT, check=True,
                         text=True, stdout=subprocess.PIPE).stdout
    return [name for name in out.split("\0") if name and (ROOT / name).exists()]


def configure(log, preset):
    """Warnings are errors only with CI's compiler, because each GCC version has its own false positives."""
    strict = subprocess.check_output(["c++", "-dumpversion"], text=True).strip() == CI_GCC_VERSION
    return runner.run(log, ["cmake", "--preset", preset, f"-DKINDRED_WERROR={strict}", "-Wno-dev", "--log-level=WARNING"])[0]


def build(log, preset, targets=()):
    """Configures and builds; True if that worked."""
    if configure(log, preset) != 0:
        return False
    return runner.run(log, ["ninja", "-C", f"build/{preset}", *targets])[0] == 0


def known_targets(log, preset):
    code, output = runner.run(log, ["ninja", "-C", f"build/{preset}", "-t", "targets", "all"])
    return {line.split(":")[0] for line in output.splitlines()} if code == 0 else set()


def ctest_programs(preset, *selection):
    """The names of the registered tests that `selection` (CTest options) keeps."""
    out = subprocess.run(["ctest", "--test-dir", f"build/{preset}", "--show-only=json-v1",
                          *selection], cwd=ROOT, check=True, text=True,
                         stdout=subprocess.PIPE).stdout
    return [test["name"] for test in json.loads(out)["tests"]]


def ctest(log, preset, *selection, environment=None):
    reports = RESULTS / f"ctest-{preset}"
    shutil.rmtree(reports, ignore_errors=True)
    reports.mkdir(parents=True)
    junit = reports / "junit" / "ctest.xml"
    junit.parent.mkdir()
    env = dict(SANITIZER_ENV, GTEST_OUTPUT=f"xml:{reports}/", GTEST_COLOR="no",
               **(environment or {}))
    code, _ = runner.run(log, ["ctest", "--test-dir", f"build/{preset}", "-j", os.cpu_count(),
                               "--output-on-failure", "--no-tests=error", "--output-junit", junit,
                               *selection], env=env)
    if not junit.exists():
        return Tally(failed=1)
    for reason in tally.skip_reasons(reports):
        log.write(f"skipped {reason!r}")
    total = tally.of_ctest(junit, reports)
    if code != 0 and total.failed == 0:
        total.failed = 1
    return total


def program(preset, name):
    return ROOT / "build" / preset / name


def simulate(log, preset, arguments):
    env = dict(SANITIZER_ENV)
    code, output = runner.run(log, [program(preset, "kindred-sim"), *arguments], env=env)
    return tally.of_closing_line(code, output)


# ---- stages ----

def stage_format(log):
    """clang-format over every C++ file, shellcheck over the scripts."""
    total = Tally()
    cpp = tracked("*.cc", "*.h")
    if not shutil.which(FORMATTER):
        log.write(f"{FORMATTER} is not installed, so the C++ files are not checked.")
        total += Tally(skipped=1)
    elif cpp:
        total += tally.of_exit_code(
            runner.run(log, [FORMATTER, "--dry-run", "-Werror", *cpp])[0])
    scripts = ["kindred", ".ci/run", *tracked("*.sh", "conf/container/bin")]
    return total + tally.of_exit_code(runner.run(log, ["shellcheck", *scripts])[0])


def stage_docs(log):
    """Builds the documentation into build/site, and fails on links to missing pages."""
    return tally.of_exit_code(runner.run(log, [PYTHON, "-m", "mkdocs", "build", "--strict"])[0])


def stage_build(log):
    """The release build."""
    return tally.of_exit_code(0 if build(log, "release") else 1)


def stage_units(log):
    """Runs the unit, conformance, scenario and structure tests, and a short simulation."""
    if not build(log, "release"):
        return Tally(failed=1)
    return ctest(log, "release")


def stage_tidy(log):
    """clang-tidy over the product."""
    clean, dirty = tidy.run(log)
    return Tally(passed=clean, failed=dirty)


def stage_simulator(log, factor=1):
    """Simulates a cluster with faults for 500 seeds."""
    if not build(log, "release", ["kindred-sim"]):
        return Tally(failed=1)
    runs = [["--seeds", seeds * factor, "--seconds", 30, *clients] for seeds, clients in SIMULATOR_RUNS]
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return sum(pool.map(lambda arguments: simulate(log, "release", arguments), runs), Tally())


def stage_simulator_long(log):
    """Runs the simulator with five times as many seeds."""
    return stage_simulator(log, factor=5)


def stage_compilers(log):
    """The server compiles with g++-13 and g++-14, or KINDRED_COMPILERS; skipped without them."""
    if configure(log, "release") != 0:
        return Tally(failed=1)
    return tally.of_closing_line(*runner.run(log, [PYTHON, "tests/gate/compilers.py", "build/release"]))


def stage_deploy(log):
    """Checks the workflows, the Helm chart and the Compose file with tools that micromamba installs."""
    if not build(log, "release", ["kindred-server"]):
        return Tally(failed=1)
    return tally.of_closing_line(*runner.run(log, [PYTHON, "tests/deploy/run.py"]))


def stage_upgrade(log):
    """Upgrades a cluster from the baseline release, one node at a time and under load."""
    if not build(log, "release", ["kindred-server"]):
        return Tally(failed=1)
    return tally.of_closing_line(*runner.run(log, [PYTHON, "tests/upgrade/run.py"]))


def stage_model(log):
    """Checks the model of log groups with Spin, and that it fails without each rule."""
    return tally.of_closing_line(*runner.run(log, [PYTHON, "tests/model/check.py"]))


def stage_bug_bank(log):
    """Checks that each planted bug is caught by a test or a simulator seed."""
    steps = ([PYTHON, "tests/mutations/instrument.py"],
             ["cmake", "-S", "build/bug-bank", "--preset", "release", "--log-level=WARNING"],
             ["ninja", "-C", bug_bank.BUILD, "kindred-sim", *bug_bank.test_programs()])
    if any(runner.run(log, step)[0] != 0 for step in steps):
        return Tally(failed=1)
    return bug_bank.run(log)


def end_to_end(log, group):
    if not build(log, "release"):
        return Tally(failed=1)
    return tally.of_closing_line(*runner.run(log, [PYTHON, "tests/e2e/run.py", "--jobs", E2E_JOBS, "--group", group]))


def stage_e2e_core(log):
    """Runs the core end-to-end tests, with real servers and clients."""
    return end_to_end(log, "core")


def stage_e2e_extended(log):
    """Runs the remaining end-to-end tests."""
    return end_to_end(log, "extended")


def stage_instructions(log):
    """Compares instructions and system calls per operation with the baseline."""
    if not build(log, "release"):
        return Tally(failed=1)
    baseline = ROOT / "bench" / "baselines" / "instructions.json"
    code, output = runner.run(log, [PYTHON, "bench/instructions.py", "--check", baseline])
    return tally.of_closing_line(code, output)


def fuzz(log, seconds, *names, env=None):
    """The seed is fixed, so that a failure is a regression. ./kindred fuzz explores other seeds."""
    command = [PYTHON, "tests/fuzz/run.py", "--seconds", seconds, "--seed", 1, *names]
    return tally.of_closing_line(*runner.run(log, command, env=env))


def stage_fuzz(log):
    """Sends generated commands and scripts to servers with address and UB sanitizers."""
    preset = "asan-dev"  # Compiling takes longer than these short runs.
    if not build(log, preset, ["kindred-server"]):
        return Tally(failed=1)
    return fuzz(log, 90, "commands", "counters", "lua", env={"KINDRED_SERVER": str(program(preset, "kindred-server"))})


def stage_fuzz_decoders(log):
    """Runs each decoder's libFuzzer program."""
    return fuzz(log, 20, "decoders")


def asan_targets(log):
    """What the stage asan-ubsan builds; empty where the preset can't be configured."""
    if configure(log, ASAN) != 0:
        return []
    everything = known_targets(log, ASAN)
    return [name for name in [*ctest_programs(ASAN, *NOT_OF_THE_TREE), "kindred-sim"]
            if name in everything]


def stage_asan(log):
    """Units and a short simulation, built with clang, under its memory and UB sanitizers."""
    targets = asan_targets(log)
    if not targets or not build(log, ASAN, targets):
        return Tally(failed=1)
    return (ctest(log, ASAN, *NOT_OF_THE_TREE, environment=NOT_SANITIZED)
            + simulate(log, ASAN, SIMULATOR_SHORT))


def stage_tsan(log):
    """The tests labelled `threads`, and nodes of many workers, under the thread sanitizer."""
    preset, selection = "tsan", ["--label-regex", "^threads$"]
    if configure(log, preset) != 0:
        return Tally(failed=1)
    names = ctest_programs(preset, *selection)
    if not names:
        return Tally(skipped=1)
    if not build(log, preset, [*names, "kindred-server"]):
        return Tally(failed=1)
    env = dict(SANITIZER_ENV, KINDRED_SERVER=str(program(preset, "kindred-server")))
    code, output = runner.run(log, [PYTHON, "tests/e2e/run.py", "WorkersTest"], env=env)
    return ctest(log, preset, *selection) + tally.of_closing_line(code, output)


CORE_STAGES = {"build": stage_build, "units": stage_units, "e2e-core": stage_e2e_core}
CI_STAGES = {
    "format": stage_format,
    "docs": stage_docs,
    **CORE_STAGES,
    "simulator": stage_simulator,
    "e2e-extended": stage_e2e_extended,
    "instructions": stage_instructions,
    "fuzz": stage_fuzz,
}
SLOW_STAGES = {
    "compilers": stage_compilers,
    "deploy": stage_deploy,
    "upgrade": stage_upgrade,
    "tidy": stage_tidy,
    "simulator-long": stage_simulator_long,
    "model": stage_model,
    "bug-bank": stage_bug_bank,
    ASAN: stage_asan,
    "tsan": stage_tsan,
    "fuzz-decoders": stage_fuzz_decoders,
}
STAGES = {**CI_STAGES, **SLOW_STAGES}
GROUPS = {"--all": CI_STAGES, "--slow": SLOW_STAGES}


def run_stage(name, stage):
    print(f"== {name}", flush=True)
    started = time.monotonic()
    log = runner.Log(name)
    try:
        result = stage(log)
    except Exception as error:  # A stage that breaks is a failed stage, not the end of the run.
        log.write(f"the stage itself failed: {error!r}")
        result = Tally(failed=1)
    log.close()
    if result.failed:
        print("\n".join(log.tail()))
        print(f"   full log: {log.path.relative_to(ROOT)}")
    print(f"   {name}: {result} in {time.monotonic() - started:.0f} s", flush=True)
    return result


def main(arguments):
    if arguments == ["--list"]:
        for name, stage in STAGES.items():
            option = "" if name in CORE_STAGES else "--all" if name in CI_STAGES else "--slow"
            print(f"{name:16}{option:8}{stage.__doc__}")
        return 0
    arguments = [name for argument in arguments for name in GROUPS.get(argument, [argument])]
    unknown = [name for name in arguments if name not in STAGES]
    if unknown:
        print(f"unknown stage {unknown[0]}; choose from: {' '.join(STAGES)}", file=sys.stderr)
        return 2
    total = Tally()
    for name in arguments or CORE_STAGES:
        total += run_stage(name, STAGES[name])
    print(total)
    return 0 if total.failed == 0 and total.passed > 0 else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
