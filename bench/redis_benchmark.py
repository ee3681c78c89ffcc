"""Debian's redis-benchmark as a source of load."""

import csv
import subprocess


def redis_benchmark(port, *arguments):
    """Returns requests per second by test name. Raises if a request failed."""
    done = subprocess.run(["redis-benchmark", "-p", str(port), "--csv", *map(str, arguments)],
                          check=False, text=True, capture_output=True)
    if done.returncode != 0 or "rror" in done.stderr:
        raise RuntimeError(f"redis-benchmark {arguments}: {done.stderr}")
    rows = csv.DictReader(line for line in done.stdout.splitlines() if line.startswith('"'))
    return {row["test"].split()[0]: float(row["rps"]) for row in reversed(list(rows))}
