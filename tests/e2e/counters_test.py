"""Half a minute of tests/endure/counters.py: no increment is lost, no number is answered twice, and no lock
has two owners, while one node is restarted, the next one killed and the third paused."""

import pathlib
import subprocess
import sys
import unittest

ENDURE = pathlib.Path(__file__).resolve().parent.parent / "endure" / "run.py"


class CountersTest(unittest.TestCase):
    def test_while_nodes_are_restarted_killed_and_paused(self):
        # Without a target rate, no check depends on the machine's speed.
        done = subprocess.run([sys.executable, ENDURE, "counters", "--minutes", "0.6", "--rate", "0"],
                              capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


if __name__ == "__main__":
    unittest.main()
