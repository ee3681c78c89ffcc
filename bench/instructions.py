"""Counts instructions and system calls per operation, which are more repeatable than timings.

    bench/instructions.py                 prints them
    bench/instructions.py --save          and stores them as the baseline
    bench/instructions.py --check FILE    fails if a count exceeds the baseline by more than 5 %

Each figure is the difference between two runs of different length, summed over all servers, so that
start and stop cancel out. The load uses one connection. With more, requests would queue, and the polls
and retries that they cause would depend on the machine's speed.
"""

import argparse
import json
import pathlib
import re
import sys
import tempfile

import measure
import servers
from servers import ONE, ROOT, redis_cli, wait_until

from harness.placement import Placement

BASELINE = ROOT / "bench" / "baselines" / "instructions.json"
TOLERANCE = 0.05
RETRIES = 2
VALUE_BYTES = 100
# A node is many times slower under valgrind, which must not cause timeouts or slow log entries.
LONG_TIMEOUT_DIRECTIVES = {"request-timeout-ms": "60000", "slowlog-log-slower-than": "-1", "workers": "1"}


def subject(name):
    return next(subject for subject in servers.SUBJECTS if subject.name == name)


METRICS = {  # figure: (set of servers, command)
    "one_node_set": ("kindred 1 memory", "set"),
    "one_node_get": ("kindred 1 memory", "get"),
    "three_nodes_set": ("kindred 3 memory", "set"),
    "three_nodes_get": ("kindred 3 memory", "get"),
}
REFERENCE = {"redis_set": ("redis", "set"), "redis_get": ("redis", "get")}


class Cachegrind:
    """Counts the instructions of pipelined requests.

    Timers add work for every second that a run takes, so this uses the fastest tool that can count.
    The cost of starting three nodes varies by about 20 million instructions. The runs must be long
    enough to make that about 1 % of their difference, which takes more of the cheaper GETs.
    """

    suffix = "instructions"
    pipeline, requests = 16, {"set": (16000, 48000), "get": (16000, 144000)}

    @staticmethod
    def prefix(folder):
        return ["valgrind", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={folder}/%p.out"]

    @staticmethod
    def count(folder, running, hedged_reads):
        return sum(int(re.search(r"I +refs: +([\d,]+)", node.log()).group(1).replace(",", "")) for node in running.nodes)


class Strace:
    """Counts the system calls of all threads, without pipelining.

    Waits that time out and calls for hedged reads are excluded, because their number depends on the
    machine's speed.
    """

    suffix = "syscalls"
    pipeline, requests = 1, {"set": (500, 2500), "get": (500, 2500)}
    CALL = re.compile(r"^\d+ +\w+\(", re.MULTILINE)
    TIMED_OUT = re.compile(r"epoll_p?wait\b.*\[\], \d+, [1-9]\d*\b.*= 0$", re.MULTILINE)
    CALLS_PER_HEDGED_READ = 6  # One write, wait and read each for the request and the reply.

    @staticmethod
    def prefix(folder):
        # -D keeps the server this process's own child, which can then be stopped by its pid.
        return ["strace", "-D", "-f", "-s", "0", "-o",
                f"|cat > {folder}/$$.part && mv {folder}/$$.part {folder}/$$.trace"]

    @classmethod
    def count(cls, folder, running, hedged_reads):
        def traces():
            found = list(pathlib.Path(folder).glob("*.trace"))
            return found if len(found) == len(running.nodes) else None

        text = "".join(path.read_text() for path in wait_until(traces, 30, "strace has ended"))
        return (len(cls.CALL.findall(text)) - len(cls.TIMED_OUT.findall(text))
                - cls.CALLS_PER_HEDGED_READ * hedged_reads)


def hedged_reads(port):
    """Returns the node's hedged reads since startup. redis-server has none."""
    found = re.search(r"^hedged_reads:(\d+)", redis_cli(port, "INFO", "everything"), re.MULTILINE)
    return int(found.group(1)) if found else 0


def count_of_run(tool, subject_name, command, requests):
    """Returns the total count from server startup to shutdown for the given number of requests."""
    chosen = subject(subject_name)
    with tempfile.TemporaryDirectory(prefix="kindred-count-") as folder:
        running = chosen.servers(tool.prefix(folder), LONG_TIMEOUT_DIRECTIVES)
        try:
            running.start()
            if len(running.ports) > 1:
                # Pipelined SETs cost less at the leader, which is a random node. Always use a follower.
                leader = Placement(running).replicas("key")[0]
                running.nodes.sort(key=lambda node: node is leader)
            found = measure.load(running, ONE, command, tool.pipeline, VALUE_BYTES, "--requests",
                                 requests, connections=1)
            if found["errors"]:
                raise RuntimeError(f"{subject_name}: {found['first_error']}")
            hedged = hedged_reads(running.ports[0])
            running.stop()
            return tool.count(folder, running, hedged)
        finally:
            running.destroy()


def per_operation(tool, subject_name, command):
    short, long = tool.requests[command]
    few, many = (count_of_run(tool, subject_name, command, requests) for requests in (short, long))
    return round((many - few) / (long - short), 2)


def take(metrics):
    counts = {}
    for tool in (Cachegrind, Strace):
        for name, (subject_name, command) in metrics.items():
            counts[f"{name}_{tool.suffix}"] = per_operation(tool, subject_name, command)
            print(f"{name}_{tool.suffix}: {counts[f'{name}_{tool.suffix}']}", flush=True)
    return counts


def remeasure(counts, metrics, baseline):
    """Remeasures counts that are too high and keeps the minimum, because timers fire more often on
    a slow machine.
    """
    for tool in (Cachegrind, Strace):
        for name, (subject_name, command) in metrics.items():
            figure = f"{name}_{tool.suffix}"
            for _ in range(RETRIES):
                if counts[figure] > baseline[figure] * (1 + TOLERANCE):
                    counts[figure] = min(counts[figure], per_operation(tool, subject_name, command))


def stored():
    """Returns the baseline counts, which are empty if none were saved."""
    return json.loads(BASELINE.read_text()) if BASELINE.exists() else {}


def check(counts, baseline):
    """Prints the change in each count and returns how many passed and failed."""
    failed = 0
    for name, count in counts.items():
        change = count / baseline[name] - 1
        failed += change > TOLERANCE
        verdict = "too many" if change > TOLERANCE else "fine"
        if change < -TOLERANCE:
            verdict = "fewer: store the new baseline with --save"
        print(f"{name}: {count} against {baseline[name]} ({change:+.1%}), {verdict}")
    return len(counts) - failed, failed


def main(arguments):
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--check", type=pathlib.Path, metavar="FILE")
    parser.add_argument("--save", action="store_true")
    parser.add_argument("--redis", action="store_true", help="measure redis-server instead")
    options = parser.parse_args(arguments)
    counts = take(REFERENCE if options.redis else METRICS)
    if options.save:
        BASELINE.write_text(json.dumps(counts, indent=1) + "\n")
    if options.check:
        baseline = json.loads(options.check.read_text())
        remeasure(counts, METRICS, baseline)
        passed, failed = check(counts, baseline)
        print(f"{passed} passed, {failed} failed")
        return 1 if failed else 0
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
