"""Runs real programs on three nodes. The last line is 'N passed, N failed, N skipped'."""

import argparse
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parent)]

from e2e.run import main  # noqa: E402
from program_case import ProgramCase  # noqa: E402

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="./kindred programs", description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help="run tests whose name contains this text")
    parser.add_argument("--redis", action="store_true",
                        help="run against one redis-server instead, for comparison")
    options = parser.parse_args()
    ProgramCase.on_redis = options.redis
    sys.exit(main(options.patterns, HERE))
