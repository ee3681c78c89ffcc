"""Tests the test harness."""

import pathlib
import subprocess
import sys
import unittest

TESTS = pathlib.Path(__file__).resolve().parents[1]
# These processes share a random seed, so they try the same ports. Each holds its port until stdin closes.
TAKE_A_PORT = ("import random, sys; from harness.process import free_port; "
               "random.seed(1); print(free_port(), flush=True); sys.stdin.read()")


class HarnessTest(unittest.TestCase):
    def take_a_port(self):
        taker = self.enterContext(subprocess.Popen([sys.executable, "-c", TAKE_A_PORT], cwd=TESTS, text=True,
                                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        return int(taker.stdout.readline())

    def test_ports_are_reserved_across_processes_without_a_listener(self):
        self.assertNotEqual(self.take_a_port(), self.take_a_port())
