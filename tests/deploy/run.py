#!/usr/bin/python3
"""Runs the deployment tests that need tools such as Helm: run.py [PATTERN ...]. See docs/containers.md."""

import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

from deploy import tools  # noqa: E402
from e2e import run  # noqa: E402

if __name__ == "__main__":
    tools.install()
    sys.exit(run.report(run.run_here(sys.argv[1:], HERE, run.FILES), may_skip_all=True))
