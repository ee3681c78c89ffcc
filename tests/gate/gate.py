"""Runs the tests in stages: ./kindred test [--all | --release | --list | STAGE ...].

docs/design/testing.md describes the stages. The last line of output is 'N passed, N failed', and the exit status is
non-zero if anything failed.
"""

import argparse
import concurrent.futures
import json
import os
import shutil
import subprocess
import sys
import threading
import time

import bug_bank
import runner
import tally
from runner import ROOT, RESULTS
from tally import Tally

sys.path.insert(0, str(ROOT / "tests"))

from harness import conda  # noqa: E402

PYTHON = "/usr/bin/python3"
FORMATTER = "clang-format-14"  # Other versions format some code differently.
# The number of seeds for each mix of clients.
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
ASAN = "asan-ubsan"
THREADED = ["--label-regex", "^threads$"]
# The programs that Debian 12 lacks: the variable that names each one, its file and its conda-forge package.
TOOLS = {
    "KINDRED_REDIS74": ("redis-server", "redis-server=7.4"),
    "KINDRED_REDIS8": ("redis-server", "redis-server=8"),
    "KINDRED_VALKEY9": ("valkey-server", "valkey-server=9"),
    "KINDRED_REDIS_PY": ("python", "redis-py=6"),
}
DIFFERENTIAL_MODES = ("", "--resp 3", "--scripted", "--functions", "--large", "--databases", "--events", "--watched",
                      "--nodes 3 --engine rocksdb")
REDIS_SOURCE = "build/redis-7.4.1"
# Under the sanitizers these repetitive tests take as long as all others together, so a campaign runs them there.
LONG_TESTS = ("BalancedClaimProperty.*:CounterHistories.*:CounterWindows.*:FormationByName.AHundred*:FormationRandom.*:"
              "MigratingCounters.*:Pipelines.*:RingChangeRandom.*")
SANITIZED_TESTS = {"GTEST_FILTER": os.environ.get("GTEST_FILTER", f"-*SmallWorlds*:{LONG_TESTS}")}
SANITIZER_ENV = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1",
    "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1",
}


def tracked(*patterns):
    out = subprocess.run(["git", "ls-files", "-z", "--", *patterns], cwd=ROOT, check=True,
                         text=True, stdout=subprocess.PIPE).stdout
    return [name for name in out.split("\0") if name and (ROOT / name).exists()]


def provide_tools():
    """Installs each program of TOOLS, unless its variable names one already."""
    for variable, (name, package) in TOOLS.items():
        if variable not in os.environ:
            folder = conda.provide(package.replace("=", "-"), package)
            if folder is None:
                raise RuntimeError(f"Install micromamba, or set {variable} to the program {name} of {package}.")
            os.environ[variable] = str(folder / name)


def configure(log, preset, strict=True):
    """With `strict`, warnings are errors."""
    return runner.run(log, ["cmake", "--preset", preset, f"-DKINDRED_WERROR={strict}", "--log-level=WARNING"])[0] == 0


def build(log, preset, targets=(), strict=True):
    """Configures and builds; True if that worked. More compilers than cores would only compete for the caches."""
    return (configure(log, preset, strict)
            and runner.run(log, ["ninja", "-C", f"build/{preset}", "-j", os.cpu_count(), *targets])[0] == 0)


def script(log, path, *arguments, env=None):
    """Runs a Python program that ends with its tally."""
    return tally.of_closing_line(*runner.run(log, [PYTHON, path, *arguments], env=env))


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return sum(pool.map(function, items), Tally())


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


def build_tsan(log):
    return configure(log, "tsan") and build(log, "tsan", [*ctest_programs("tsan", *THREADED), "kindred-server"])


def build_bug_bank(log):
    """The options are those of the release build, so that the compiler cache has the files without planted bugs."""
    steps = ([PYTHON, "tests/mutations/instrument.py"],
             ["cmake", "-S", "build/bug-bank", "--preset", "release", "-DKINDRED_WERROR=True", "--log-level=WARNING"],
             ["ninja", "-C", bug_bank.BUILD, "-j", os.cpu_count(), "kindred-sim", *bug_bank.test_programs()])
    return all(runner.run(log, step)[0] == 0 for step in steps)


def build_asan(log):
    return build(log, ASAN)


def build_in_idle_time(builds):
    """Runs each function of `builds` at the lowest priority, and sets its event. Its stage reports any error."""
    # This affects only this thread and its children. A merely nice compiler would delay each reply of a server.
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    log = runner.Log("idle-builds", is_shown=False)
    try:
        for function, has_ended in builds.items():
            function(log)
            has_ended.set()
    finally:
        log.close()
        for has_ended in builds.values():
            has_ended.set()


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
    """Builds everything, with warnings as errors."""
    return tally.of_exit_code(0 if build(log, "release") else 1)


def stage_lint(log):
    """Lints and type-checks the files that were added after version 1.0."""
    return script(log, "tests/lint/run.py")


def stage_units(log):
    """Runs the unit, conformance and structure tests, and a short simulation."""
    # Users run the core stages, and a warning that only their system causes should not stop them.
    if not build(log, "release", ["core-tests"], strict=False):
        return Tally(failed=1)
    return ctest(log, "release", "--label-exclude", "extended")


def stage_units_extended(log):
    """Runs the C++ tests that take long to build or to run, such as the scenarios."""
    if not build(log, "release"):
        return Tally(failed=1)
    return ctest(log, "release", "--label-regex", "extended")


def stage_simulator(log):
    """Simulates a cluster with faults for 500 seeds."""
    if not build(log, "release", ["kindred-sim"]):
        return Tally(failed=1)
    return in_parallel(lambda run: simulate(log, "release", ["--seeds", run[0], "--seconds", 30, *run[1]]),
                       SIMULATOR_RUNS)


def end_to_end(log, group):
    return script(log, "tests/e2e/run.py", "--jobs", E2E_JOBS, "--group", group)


def stage_e2e_core(log):
    """Runs the core end-to-end tests, with real servers and clients."""
    if not build(log, "release", ["kindred-server", "kindred-ctl", "kindred_disk_shim"], strict=False):
        return Tally(failed=1)
    return end_to_end(log, "core")


def stage_e2e_extended(log):
    """Runs most other end-to-end tests."""
    if not build(log, "release"):
        return Tally(failed=1)
    return end_to_end(log, "extended")


def stage_e2e_release(log):
    """Runs the end-to-end tests that take too long for CI."""
    if not build(log, "release"):
        return Tally(failed=1)
    return end_to_end(log, "release")


def stage_instructions(log):
    """Compares instructions and system calls per operation with the baseline."""
    if not build(log, "release"):
        return Tally(failed=1)
    return script(log, "bench/instructions.py", "--check", ROOT / "bench" / "baselines" / "instructions.json")


def fuzz(log, seconds, cases, *names, env=None):
    """The seed is fixed, so that a failure is a regression. ./kindred campaigns explores other seeds."""
    return script(log, "tests/fuzz/run.py", "--seconds", seconds, "--cases", cases, "--seed", 1, *names, env=env)


def fuzz_server(log, preset):
    if not build(log, preset, ["kindred-server"]):
        return Tally(failed=1)
    return fuzz(log, 60, 1000, "commands", "counters", "lua",
                env={"KINDRED_SERVER": str(program(preset, "kindred-server"))})


def stage_fuzz(log):
    """Sends generated commands and scripts to servers."""
    return fuzz_server(log, "release")


def stage_fuzz_sanitized(log):
    """Sends generated commands and scripts to servers with address and UB sanitizers."""
    return fuzz_server(log, ASAN)


def stage_fuzz_decoders(log):
    """Runs each decoder's libFuzzer program."""
    if not build(log, ASAN, ["fuzzers"]):
        return Tally(failed=1)
    return fuzz(log, 15, 20_000, "decoders")


def stage_asan(log):
    """Runs the C++ tests, and a few seeds of each simulation, under the address and UB sanitizers."""
    if not build_asan(log):
        return Tally(failed=1)
    return (ctest(log, ASAN, "--label-exclude", "tree", "--exclude-regex", "^sim_", environment=SANITIZED_TESTS)
            + in_parallel(lambda run: simulate(log, ASAN, ["--seeds", 4, "--seconds", 10, *run[1]]), SIMULATOR_RUNS))


def stage_tsan(log):
    """Runs the tests labelled `threads`, and nodes of many workers, under the thread sanitizer."""
    if not build_tsan(log):
        return Tally(failed=1)
    env = dict(SANITIZER_ENV, KINDRED_SERVER=str(program("tsan", "kindred-server")))
    return ctest(log, "tsan", *THREADED) + script(log, "tests/e2e/run.py", "WorkersTest", env=env)


def stage_bug_bank(log):
    """Checks that each planted bug is caught by a test or a simulator seed."""
    if not build_bug_bank(log):
        return Tally(failed=1)
    return bug_bank.run(log)


def stage_model(log):
    """Checks the models with Spin, and that they fail without each rule."""
    return script(log, "tests/model/check.py")


def stage_upgrade(log):
    """Upgrades a cluster from the baseline release, with one stop of all nodes."""
    if not build(log, "release", ["kindred-server"]):
        return Tally(failed=1)
    return script(log, "tests/upgrade/run.py")


def stage_differential(log):
    """Sends the same random commands to Kindred and to Redis, and compares the replies."""
    if not build(log, "release", ["kindred-server"]):
        return Tally(failed=1)
    return in_parallel(lambda mode: script(log, "tests/differential/run.py", "--commands", 50_000, *mode.split()),
                       DIFFERENTIAL_MODES)


def stage_redis_suite(log):
    """Runs the tests of Redis 7.4 against a node."""
    provide_tools()
    clone = ["git", "clone", "--depth=1", "--branch=7.4.1", "https://github.com/redis/redis", REDIS_SOURCE]
    has_source = (ROOT / REDIS_SOURCE).exists() or runner.run(log, clone)[0] == 0
    if not has_source or not build(log, "release", ["kindred-server"]):
        return Tally(failed=1)
    return script(log, "tests/redis_suite/run.py", REDIS_SOURCE)


def stage_installation(log):
    """Installs the packages and the tarball on fresh systems."""
    if runner.run(log, ["./kindred", "package"])[0] != 0:
        return Tally(failed=1)
    return script(log, "tests/deploy/installation.py")


def stage_deploy(log):
    """Checks the workflows, the Helm chart and the Compose file with tools that micromamba installs."""
    if not build(log, "release", ["kindred-server"]):
        return Tally(failed=1)
    return script(log, "tests/deploy/run.py")


CORE_STAGES = {"units": stage_units, "e2e-core": stage_e2e_core}
CI_STAGES = {
    "format": stage_format,
    "docs": stage_docs,
    "build": stage_build,
    "lint": stage_lint,
    **CORE_STAGES,
    "units-extended": stage_units_extended,
    "simulator": stage_simulator,
    "e2e-extended": stage_e2e_extended,
    "instructions": stage_instructions,
    "fuzz": stage_fuzz,
}
STAGES = {
    **CI_STAGES,
    "e2e-release": stage_e2e_release,
    "model": stage_model,
    "upgrade": stage_upgrade,
    "differential": stage_differential,
    "redis-suite": stage_redis_suite,
    "installation": stage_installation,
    "deploy": stage_deploy,
    "fuzz-sanitized": stage_fuzz_sanitized,
    "fuzz-decoders": stage_fuzz_decoders,
    ASAN: stage_asan,
    "tsan": stage_tsan,
    "bug-bank": stage_bug_bank,
}
# The stages that need another build than the release build.
OWN_BUILDS = {"fuzz-sanitized": build_asan, "fuzz-decoders": build_asan, ASAN: build_asan, "tsan": build_tsan,
              "bug-bank": build_bug_bank}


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


def run_stages(names):
    """Many stages leave the processors idle for much of their time, which serves the builds of later ones."""
    is_long = ASAN in names and len(names) > 1
    builds = {OWN_BUILDS[name]: threading.Event() for name in names if is_long and name in OWN_BUILDS}
    if builds:
        threading.Thread(target=build_in_idle_time, args=(builds,), daemon=True).start()
    results = {}
    for name in names:
        if (has_ended := builds.get(OWN_BUILDS.get(name))) and not has_ended.is_set():
            print(f"== waiting for the build of {name}; see build/test-results/idle-builds.log", flush=True)
            has_ended.wait()
        results[name] = run_stage(name, STAGES[name])
    return results


def main(arguments):
    parser = argparse.ArgumentParser(prog="./kindred test", description="Without arguments, runs the core stages.")
    parser.add_argument("--all", action="store_true", help="run the stages of CI")
    parser.add_argument("--release", action="store_true", help="run every stage, as ./kindred release-check does")
    parser.add_argument("--list", action="store_true", help="only show the stages")
    parser.add_argument("stages", nargs="*", metavar="STAGE", help="run only these stages")
    options = parser.parse_args(arguments)
    if options.list:
        for name, stage in STAGES.items():
            group = "core" if name in CORE_STAGES else "--all" if name in CI_STAGES else "release"
            print(f"{name:16}{group:9}{stage.__doc__}")
        return 0
    if unknown := [name for name in options.stages if name not in STAGES]:
        parser.error(f"unknown stage {unknown[0]}; choose from: {' '.join(STAGES)}")
    if options.release:
        provide_tools()  # Without them, the tests that compare with newer servers are skipped.
    started = time.monotonic()
    names = options.stages or (STAGES if options.release else CI_STAGES if options.all else CORE_STAGES)
    results = run_stages(names)
    total = sum(results.values(), Tally())
    if failed := [name for name, result in results.items() if result.failed]:
        print(f"To repeat what failed: ./kindred {'release-check' if options.release else 'test'} {' '.join(failed)}")
    print(f"The stages took {(time.monotonic() - started) / 60:.0f} min.\n{total}")
    return 0 if total.failed == 0 and total.passed > 0 else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
