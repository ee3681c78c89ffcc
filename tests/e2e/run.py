#!/usr/bin/python3
"""Runs the end-to-end tests. The last line is 'N passed, N failed, N skipped'."""

import argparse
import concurrent.futures
import pathlib
import re
import subprocess
import sys
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parent)]

from gate import tally  # noqa: E402
from harness.cluster import Cluster  # noqa: E402

FILES = "*_test.py"
# A plain `./kindred test` runs these files, which cover each main feature in a minute or two.
CORE_FILES = {f"{name}_test.py" for name in """
    atomic_transactions backup crash databases engines functions guarantees isolation lifecycle lists liveness
    operator pipeline_order pubsub python_clients reaping redis_commands scripts streams tls transactions watch
    workers""".split()}
# These files need all processors and run alone. A node that gets no processor time cannot be told from a hung one.
EXCLUSIVE_FILES = {"large_transactions_test.py"}
# These files take minutes, and start early so that the run does not end with one of them alone.
LONG_FILES = {"stored_data_test.py", "disk_space_test.py"}
# CI would take too long with the tests whose names contain one of these, so only the release check runs them.
RELEASE_TESTS = """
    backup_into_three_nodes churn_test. command_costs_test. disk_space_test. test_an_interrupted_import_resumes
    test_benchmark_with_threads test_bytes_flipped_in_the_files_of_a_stopped_node test_redis_benchmark_as_it_is
    test_random_reads_of_three_times_the_memory_budget test_what_failed_before_the_interruption_is_tried_again
    test_word_list_in_by_one_node ThreeNodesToolsTest.test_benchmark_one_request_at_a_time""".split()


class Result(unittest.TextTestResult):
    """Prints each test's duration. Counts passes explicitly, because a class-level error belongs to no test."""

    passed = 0

    def addSuccess(self, test):
        super().addSuccess(test)
        self.passed += 1

    def startTest(self, test):
        self._started = time.monotonic()
        super().startTest(test)

    def stopTest(self, test):
        super().stopTest(test)
        self.stream.writeln(f"   {test.id()}: {time.monotonic() - self._started:.1f} s")


def each_test(suite):
    for one in suite:
        yield from each_test(one) if isinstance(one, unittest.TestSuite) else [one]


def group_of(test, file):
    if any(text in test.id() for text in RELEASE_TESTS):
        return "release"
    return "core" if file in CORE_FILES else "extended"


def discover(patterns, folder, files, group=None):
    """With a group, `files` must name one file."""
    loader = unittest.TestLoader()
    loader.testNamePatterns = [f"*{pattern}*" for pattern in patterns] or None
    tests = each_test(loader.discover(str(folder), pattern=files))
    return unittest.TestSuite(test for test in tests if group in (None, group_of(test, files)))


def run_here(patterns, folder, files, group=None):
    Cluster.DEFAULT_DIRECTIVES = {"workers": 2}  # Requests must pass between workers, even on a small machine.
    runner = unittest.TextTestRunner(stream=sys.stdout, verbosity=2, resultclass=Result)
    result = runner.run(discover(patterns, folder, files, group))
    return tally.Tally(result.passed, len(result.failures) + len(result.errors), len(result.skipped))


def run_in_parallel(patterns, jobs, group):
    """Runs each file in a process of its own. The failures are repeated at the end."""
    def run(name):
        command = [sys.executable, __file__, "--file", name, *(["--group", group] if group else []), *patterns]
        return subprocess.run(command, check=False, text=True,
                              errors="replace", stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    names = [path.name for path in sorted(HERE.glob(FILES))
             if discover(patterns, HERE, path.name, group).countTestCases()]
    total, failures = tally.Tally(), []
    pool = concurrent.futures.ThreadPoolExecutor(jobs)
    try:
        futures = {}
        for name in sorted(names, key=lambda name: (name not in EXCLUSIVE_FILES, name not in LONG_FILES)):
            futures[pool.submit(run, name)] = name
            if name in EXCLUSIVE_FILES:
                concurrent.futures.wait(futures)
        for number, future in enumerate(concurrent.futures.as_completed(futures), 1):
            done = future.result()
            result = tally.of_closing_line(done.returncode, done.stdout)
            total += result
            print(done.stdout, end="")
            if result.failed:
                failures.append(done.stdout[max(done.stdout.find(Result.separator1), 0):])
            print(f"[{number}/{len(names)}] {futures[future]}: {result}", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
        headlines = re.findall(r"^(?:FAIL: |ERROR: |[\w.]+Error\b).{0,400}", "".join(failures), re.MULTILINE)
        print(*failures, *headlines, sep="\n")
    return total


def report(total, may_skip_all=False):
    """Prints the closing line and returns the exit code."""
    print(f"{total.passed} passed, {total.failed} failed, {total.skipped} skipped")
    return 0 if total.failed == 0 and (total.passed > 0 or (may_skip_all and total.skipped > 0)) else 1


def main(patterns, folder=HERE):
    return report(run_here(patterns, folder, FILES))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help="run tests whose name contains this text")
    parser.add_argument("--jobs", type=int, default=1, help="files that run at once (1)")
    parser.add_argument("--file", help="only this file, such as ring_test.py")
    parser.add_argument("--group", choices=("core", "extended", "release"), help="only the tests of this stage")
    options = parser.parse_args()
    if options.file:
        sys.exit(report(run_here(options.patterns, HERE, options.file, options.group), may_skip_all=True))
    if options.jobs > 1 or options.group:
        sys.exit(report(run_in_parallel(options.patterns, options.jobs, options.group)))
    sys.exit(main(options.patterns))
