"""Moves keys of all types from Redis into three nodes and back, under continuous writes and with a node killed on each
way. It then loads the exported RDB files, also into the servers that KINDRED_REDIS8 and KINDRED_VALKEY9 name."""

import argparse
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from harness.round_trip import RoundTrip  # noqa: E402


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure round-trip", description=__doc__)
    parser.add_argument("--server", default="redis-server", help="the server program at both ends")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--rate", type=int, default=500, help="writes per second (default 500)")
    options = parser.parse_args()
    with RoundTrip(options.keys, options.rate, options.server, {"storage-engine": "rocksdb"},
                   lambda line: print(line, flush=True)) as trip:
        trip.run()
    print("All copies are equal.")


if __name__ == "__main__":
    main()
