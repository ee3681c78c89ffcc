#!/usr/bin/python3
"""Runs the upgrade tests: run.py [PATTERN ...]. See docs/design/membership.md."""

import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path.insert(0, str(HERE.parent))

from e2e import run  # noqa: E402


def build_baseline():
    """Builds the server of the commit in baseline.txt, unless that has been done, and returns its path."""
    name = (HERE / "baseline.txt").read_text().strip()
    found = subprocess.run(["git", "rev-parse", "--verify", name + "^{commit}"], cwd=ROOT, text=True,
                           capture_output=True, check=False)
    if found.returncode != 0:
        sys.exit(f"The baseline commit {name} is not in this copy of the repository. Use a full clone "
                 "(git fetch --unshallow), or set KINDRED_BASELINE_SERVER to a kindred-server of that version.")
    commit = found.stdout.strip()
    source = ROOT / "build" / "baseline" / commit
    server = source / "build" / "release" / "kindred-server"
    if not server.exists():
        source.mkdir(parents=True, exist_ok=True)
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)
        # A build type without options is not optimised, which takes a third of the time.
        subprocess.run(["cmake", "--preset", "release", "-DCMAKE_BUILD_TYPE=None", "-DKINDRED_TESTS=OFF",
                        "-DKINDRED_BENCH=OFF"], cwd=source, check=True)
        subprocess.run(["ninja", "-C", server.parent, server.name], check=True)
    return server


if __name__ == "__main__":
    if not os.environ.get("KINDRED_BASELINE_SERVER"):
        os.environ["KINDRED_BASELINE_SERVER"] = str(build_baseline())
    sys.exit(run.report(run.run_here(sys.argv[1:], HERE, run.FILES)))
