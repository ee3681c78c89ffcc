#!/usr/bin/python3
"""Runs the end-to-end tests: tests/e2e/run.py [PATTERN ...]. Closes with 'N passed, N failed'."""

import pathlib
import sys
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parent)]

from harness.cluster import Cluster  # noqa: E402


class Result(unittest.TextTestResult):
    """Prints each test with its time, and counts those that passed: an error of a whole class is a
    failure of no test."""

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


def main(patterns, folder=HERE):
    Cluster.USUAL = {"workers": 2}  # also on a small machine, requests are to pass from worker to worker
    loader = unittest.TestLoader()
    loader.testNamePatterns = [f"*{pattern}*" for pattern in patterns] or None
    suite = loader.discover(str(folder), pattern="*_test.py")
    result = unittest.TextTestRunner(stream=sys.stdout, verbosity=2, resultclass=Result).run(suite)
    failed = len(result.failures) + len(result.errors)
    skipped = len(result.skipped)
    print(f"{result.passed} passed, {failed} failed, {skipped} skipped")
    return 0 if failed == 0 and result.passed > 0 else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
