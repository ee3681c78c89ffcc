"""The release check resumes from its page, and trusts no result whose inputs have changed."""

import pathlib
import subprocess
import sys
import tempfile
import unittest

from gate.release_page import Page
from gate.tally import Tally
from harness.cluster import ROOT


class ReleaseCheckTest(unittest.TestCase):
    def test_only_current_results_count(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run("git init -q && mkdir docs src && touch src/a && git add . && "
                       "git -c user.name=a -c user.email=a@example.org commit -qm a", shell=True, cwd=root, check=True)
        inputs = {"all": ["."], "source": ["src"]}

        def states():
            return list(map(Page(root, inputs).state, inputs))
        page = Page(root, inputs)
        for commit, result, state in ((page.head(), Tally(5, 1), "failed"), (page.head(), Tally(), "failed"),
                                      (page.head(), Tally(skipped=1), "skipped"), ("0123456789", Tally(1), "outdated"),
                                      (page.head(), Tally(1, 0, 1), "passed")):
            page.record("all", commit, 1.5, result, "test_a ... skipped 'needs root'\n")
            self.assertEqual(states(), [state, "not run"])
        Page(root, inputs).record("source", page.head(), 1, Tally(1), "")
        self.assertRegex((root / Page.NAME).read_text(), "(?s)All 2 checks have passed.*needs root")
        (root / "new").touch()
        self.assertEqual(states(), ["outdated", "passed"])
        (root / "src/a").write_text("changed")
        self.assertEqual(states(), ["outdated", "outdated"])

    def test_every_endurance_run_is_a_check(self):
        checks = subprocess.check_output([sys.executable, "-c", "import release_check; print(*release_check.CHECKS)"],
                                         cwd=ROOT / "tests/gate", text=True).split()
        for line in subprocess.check_output([ROOT / "kindred", "endure", "--list"], text=True).splitlines()[1:]:
            self.assertIn("endure-" + line.split()[2], checks)
