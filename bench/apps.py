"""Runs real programs on three default nodes and on one redis-server with `appendfsync always`, and compares the rates.
The clients are spread over all three nodes. The exit code is 1 if a client saw an error.

  bullmq          three producers and three workers under one hash tag, each with 50 jobs at once
  bullmq-backlog  the same, with 20,000 jobs waiting at the start
  bullmq-workers  BullMQ without and with a hash tag, with 3 to 150 jobs running at once
  sidekiq         three producers and three workers of 10 threads
  limiter         a sliding-window rate limiter in MULTI: 48 connections, 100 users
  stream          a consumer group: 48 producers and 48 consumers that acknowledge each entry
  scripts         a script on a shared key and a new key, with 3 to 600 clients
"""

import argparse
import contextlib
import dataclasses
import functools
import os
import signal
import statistics
import sys
import tempfile
import time

import redis
import servers
from harness.packages import missing_node_packages
from harness.process import ServerFailed
from harness.wait import wait_for_time, wait_until
from measure import cpu_seconds
from programs.program_case import APPS, NODE_PACKAGES, Program

NODES = 3
RATIO_MIN = 0.5
SCRIPT = "redis.call('SET', KEYS[2], 'value') return redis.call('INCR', KEYS[1])"
SCRIPT_CLIENTS = (3, 12, 48, 150, 600)
QUICK_SCRIPT_CLIENTS = (3, 150, 600)
SCRIPT_SCALING_MIN = 0.8
BULLMQ_WORKERS = (3, 12, 48, 150)
QUICK_BULLMQ_WORKERS = (3, 150)
READY_TIMEOUT_S = 600
NODE = ("node", servers.ROOT / "bench" / "clients" / "workloads.js")
SIDEKIQ = servers.ROOT / "bench" / "clients" / "sidekiq_jobs.rb"


@dataclasses.dataclass(frozen=True)
class Workload:
    """Each program prints 'ready', waits for SIGUSR2, and then reports its total in lines such as 'done 17'."""

    operations: int
    producer: tuple  # One runs for each node. Its last argument is its share of the operations.
    consumer: tuple = ()  # One runs for each node.
    setup_program: tuple = ()
    setup_command: tuple = ()


BULLMQ = Workload(18_000, (*NODE, "bullmq-producer"), (*NODE, "bullmq-worker", 50))
WORKLOADS = {
    "bullmq": BULLMQ,
    "bullmq-backlog": dataclasses.replace(BULLMQ, setup_program=(*NODE, "bullmq-backlog", 20_000)),
    "sidekiq": Workload(18_000, ("ruby", SIDEKIQ), ("sidekiq", "-r", SIDEKIQ, "-c", 10)),
    "limiter": Workload(72_000, (*NODE, "limiter")),
    "stream": Workload(72_000, (*NODE, "stream-producer"), (*NODE, "stream-consumer"),
                       setup_command=("XGROUP", "CREATE", "events", "group", "$", "MKSTREAM")),
}


class Run(contextlib.ExitStack):
    """The client programs of one measurement, which end with it."""

    def __init__(self, subject):
        super().__init__()
        self.ports = (subject.ports * NODES)[:NODES]
        self.client = redis.Redis(port=self.ports[0], socket_timeout=60)
        self.programs = []
        self._subject = subject

    def start(self, port, *command):
        program = Program(command[0], command, self.enter_context(tempfile.TemporaryDirectory(prefix="kindred-apps-")),
                          {"REDIS_URL": f"redis://127.0.0.1:{port}", "NODE_PATH": NODE_PACKAGES / "node_modules"})
        self.callback(program.kill)
        program.start()
        self.programs.append(program)

    def check_programs(self):
        for program in self.programs:
            if not program.alive() and program.wait_for_exit() != 0:
                raise ServerFailed(f"{program.name} {program.condition()}: {program.log()[-600:].strip()}")

    def measure(self, completed, seconds, operations=float("inf")):
        """Returns operations per second and server CPU microseconds per operation. The run ends at
        whichever limit is reached first.
        """
        first, cpu, began = completed(), cpu_seconds(self._subject), time.monotonic()
        total = first
        while total < operations and time.monotonic() - began < seconds:
            wait_for_time(time.time() + 0.05)
            self.check_programs()
            total = completed()
        if total == first:
            raise TimeoutError(f"no operation completed in {seconds} s")
        return (total - first) / (time.monotonic() - began), (cpu_seconds(self._subject) - cpu) * 1e6 / (total - first)


def run_workload(workload, quick, run):
    operations, seconds = (workload.operations // 6, 10) if quick else (workload.operations, 60)
    if workload.setup_command:
        run.client.execute_command(*workload.setup_command)
    if workload.setup_program:
        run.start(run.ports[0], *workload.setup_program)
    for port in run.ports:
        run.start(port, *workload.producer, operations // NODES)
        if workload.consumer:
            run.start(port, *workload.consumer)
    for program in run.programs:
        program.wait_for_log("ready\n", READY_TIMEOUT_S)
    for program in run.programs:
        os.kill(program.pid, signal.SIGUSR2)
    return run.measure(lambda: sum(max(program.reported("done"), default=0) for program in run.programs), seconds,
                       operations)


def run_scripts(clients, quick, run):
    """redis-benchmark exits at the first error reply, which fails the run."""
    def completed():
        run.check_programs()
        return int(run.client.get("{s}shared") or 0)

    for number, port in enumerate(run.ports):
        run.start(port, "redis-benchmark", "-p", port, "--csv", "-c", clients // NODES, "-n", 10**9, "-r", 2 * 10**9,
                  "EVAL", SCRIPT, 2, "{s}shared", f"{{s}}{number}:__rand_int__")
    wait_until(lambda: completed() > 2 * clients, 60, "the clients are running")
    return run.measure(completed, 1 if quick else 4)


def measure_on(subject, load):
    try:
        subject.start()
        with Run(subject) as run:
            return load(run)
    finally:
        subject.destroy()


def compare(name, load, repetitions, ratio_min=0):
    """Prints one row, with a dot for each finished run. Returns Kindred's median rate, or None after an error."""
    print(f"{name:22}", end="", flush=True)
    rows = []
    try:
        for _ in range(repetitions):
            rate, cpu = measure_on(servers.Subject("apps", (), nodes=NODES).servers(), load)
            print(".", end="", flush=True)
            redis_rate, redis_cpu = measure_on(servers.RedisServers(0, syncs=True), load)
            print(".", end="", flush=True)
            rows.append((rate, redis_rate, rate / redis_rate, cpu, redis_cpu))
    except (ServerFailed, TimeoutError, redis.RedisError) as error:
        print(f" failed: {error}", flush=True)
        return None
    rate, redis_rate, ratio, cpu, redis_cpu = map(statistics.median, zip(*rows))
    print(f"{rate:11,.0f}{redis_rate:11,.0f}{ratio:7.2f}{cpu:16,.0f}{redis_cpu:14,.0f}"
          + ("" if ratio >= ratio_min else f"   below {ratio_min}"), flush=True)
    return rate


def compare_scripts(quick, repetitions):
    rates = [compare(f"scripts, {clients} clients", functools.partial(run_scripts, clients, quick), repetitions)
             for clients in (QUICK_SCRIPT_CLIENTS if quick else SCRIPT_CLIENTS)]
    if None not in rates:
        scaling = rates[-1] / max(rates)
        print(f"scripts: {SCRIPT_CLIENTS[-1]} clients reach {scaling:.2f} of the best rate"
              + ("" if scaling >= SCRIPT_SCALING_MIN else f"   below {SCRIPT_SCALING_MIN}"))
    return rates


def compare_bullmq_workers(quick, repetitions):
    rates = []
    for workers in QUICK_BULLMQ_WORKERS if quick else BULLMQ_WORKERS:
        for name, prefix, jobs in (("untagged", "bull", 1080), ("tagged", "{bull}", 7200)):
            node = ("env", f"BULL_PREFIX={prefix}", *NODE)
            workload = Workload(jobs, (*node, "bullmq-producer"), (*node, "bullmq-worker", workers // NODES))
            rates.append(compare(f"{name}, {workers} workers", functools.partial(run_workload, workload, quick), repetitions))
    return rates


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench apps", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these workloads")
    parser.add_argument("--quick", action="store_true", help="one short run of each workload")
    parser.add_argument("--repetitions", type=int, help="pairs of runs, of which the median counts (3)")
    options = parser.parse_args()
    known = [*WORKLOADS, "bullmq-workers", "scripts"]
    names = options.names or known
    if unknown := set(names) - set(known):
        parser.error(f"unknown workload {unknown.pop()}; choose from {', '.join(known)}")
    if set(names) - {"sidekiq", "scripts"} and (reason := missing_node_packages(APPS, NODE_PACKAGES)):
        parser.error(f"{reason}; only sidekiq and scripts can run")
    repetitions = options.repetitions or (1 if options.quick else 3)
    print(" " * (22 + 2 * repetitions) + "  Kindred/s    Redis/s  ratio  Kindred CPU us  Redis CPU us")
    rates = []
    for name in names:
        if name == "scripts":
            rates += compare_scripts(options.quick, repetitions)
        elif name == "bullmq-workers":
            rates += compare_bullmq_workers(options.quick, repetitions)
        else:
            rates.append(compare(name, functools.partial(run_workload, WORKLOADS[name], options.quick), repetitions, RATIO_MIN))
    return 1 if None in rates else 0


if __name__ == "__main__":
    sys.exit(main())
