"""Runs real programs against three nodes under random faults. Checks their results, and that memory,
disk space and file descriptors stay level. The first third of the run is the warm-up, which needs
about three minutes. A failed run keeps its logs and measurements.
"""

import argparse
import collections
import contextlib
import json
import os
import pathlib
import random
import shutil
import signal
import statistics
import sys
import tempfile
import time
import traceback

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import redis  # noqa: E402
from churn import disk_bytes  # noqa: E402
from harness.cluster import ROOT, redis_cli  # noqa: E402
from harness.memory import resident_bytes  # noqa: E402
from harness.network_partitions import PartitionableCluster  # noqa: E402
from harness.packages import missing_node_packages  # noqa: E402
from harness.process import ServerFailed, free_port  # noqa: E402
from harness.wait import wait_for_time, wait_until  # noqa: E402
from programs.program_case import APPS, INTERPRETERS, NODE_PACKAGES, Program  # noqa: E402
from trial import Trial, repeated  # noqa: E402

MB = 1 << 20
DIRECTIVES = {"storage-engine": "rocksdb", "memory-budget": "128mb"}
# Each program's file, and its rounds per second.
PROGRAMS = {"bullmq": ("soak_services.js", 20), "limiter": ("soak_services.js", 10), "sidekiq": ("sidekiq_jobs.rb", 20),
            "sessions": ("soak_shop.py", 10), "locks": ("soak_shop.py", 5), "carts": ("soak_shop.py", 10),
            "catalog": ("soak_shop.py", 10)}
SIDEKIQ_THREADS = 2
FAULTS = ("kill", "kill the leader", "restart", "drain and restart", "drain", "hang", "cut off")
DOWNTIME_S = (0.5, 2, 5, 15)
QUIET_S = 10
RECOVERY_S = 60
FINISH_S = 120  # BullMQ takes up to 90 s to retry a stalled job.
GROWTH_MAX = {"allocated MB": 8, "resident MB": 12, "disk MB": 20, "descriptors": 12, "non-client descriptors": 5}


def ring(node, *words):
    with redis.Redis(node.host, node.port, socket_timeout=RECOVERY_S) as client:
        client.execute_command("RING", *words)


def report(node, *words):
    return json.loads(redis_cli(node.port, "--json", "RING", "REPORT", *words))


def info(node):
    with redis.Redis(node.host, node.port, socket_timeout=RECOVERY_S) as client:
        return client.info("everything")


def poll(condition, what):
    """Like wait_until(), for a condition that is too costly to test many times a second."""
    return wait_until(lambda: condition() or wait_for_time(time.time() + 0.5), RECOVERY_S, what)


class Soak(Trial):
    def __init__(self, cluster, folder, options):
        super().__init__(cluster, options.minutes * 60, rate=None)
        self._folder, self._options = folder, options
        self._random = random.Random(options.seed)
        self._processes = {}
        self._workers = {}  # For each program, the process that reports its work as done.
        self._survivor = None  # This node is never restarted.
        self._faults = collections.Counter()
        self._recoveries_s = []
        self._levels = collections.defaultdict(list)  # The samples, by node name and measure.
        self._leaked = []

    def run(self):
        self._start_programs()
        self._await_recovery()
        self._survivor = self._leader()
        self._began = time.monotonic()
        self._log(f"{self._survivor.name} leads, and is never restarted")
        faults = []
        while not self.over():
            faults = faults or self._random.sample(FAULTS, len(FAULTS))
            self._inject(faults.pop())
            self._recoveries_s.append(self._await_recovery())
            self._observe()
        self.check(set(self._faults) == set(FAULTS), f"all programs and nodes recovered within {max(self._recoveries_s):.1f} s "
                   f"of the end of each of {self._faults.total()} faults, which include every kind: {dict(self._faults)}")
        self._check_levels()
        self._check_programs()
        self._check_cluster()

    def close(self):
        for process in self._processes.values():
            process.kill()
        for node in self._cluster.nodes:
            shutil.copy(node.log_path, self._folder / f"{node.name}.log")

    def _start_programs(self):
        port, ports = free_port(), self._cluster.ports
        environment = {"NODE_PATH": NODE_PACKAGES / "node_modules", "PYTHONPATH": ROOT / "tests",
                       "REDIS_URL": f"redis://127.0.0.1:{port}",
                       "REDIS_URLS": ",".join(f"redis://127.0.0.1:{each}" for each in ports)}

        def start(name, *command, **settings):
            process = self._processes[name] = Program(name, command, self._folder / name, environment | settings)
            process.start()
            return process

        text = (ROOT / "conf" / "haproxy.cfg").read_text()
        for old, new in zip((22122, 7001, 7002, 7003), (port, *ports)):
            text = text.replace(f":{old}", f":{new}")
        (self._folder / "haproxy.cfg").write_text(text)
        start("haproxy", "haproxy", "-db", "-f", self._folder / "haproxy.cfg")
        poll(lambda: self._healthy() and redis_cli(port, "PING") == "PONG", "the cluster answers through haproxy")
        for name, (file, rate) in PROGRAMS.items():
            self._workers[name] = start(name, INTERPRETERS[(APPS / file).suffix], APPS / file, name, ROUNDS_PER_S=rate)
        self._workers["sidekiq"] = start("sidekiq-worker", "sidekiq", "-r", APPS / "sidekiq_jobs.rb", "-c", SIDEKIQ_THREADS)

    def _leader(self, other_than=None):
        nodes = {node.name: node for node in self._cluster.nodes if node is not other_than}
        return poll(lambda: nodes.get(report(self._cluster.nodes[0], "PARTITIONS")["partitions"][0]["leader"]),
                    f"one of {list(nodes)} leads")

    def _inject(self, fault):
        restarts = "kill" in fault or "restart" in fault
        node = self._random.choice([node for node in self._cluster.nodes if not restarts or node is not self._survivor])
        away_s = self._random.choice(DOWNTIME_S)
        self._check_running()
        with contextlib.ExitStack() as undo:
            if fault == "kill the leader":
                ring(self._survivor, "DRAIN")
                node = self._leader(other_than=self._survivor)
            self._log(f"{fault}: {node.name} for {away_s} s, at {time.strftime('%T')}")
            if "drain" in fault:
                ring(node, "DRAIN")
            if restarts:
                if "kill" in fault:
                    node.kill()
                elif node.stop() != 0:
                    raise ServerFailed(f"{node.name} {node.condition()}:\n{node.log()[-3000:]}")
                undo.callback(node.start)
            elif fault == "hang":
                node.pause()
                undo.callback(node.resume)
            elif fault == "cut off":
                self._cluster.isolate([node])
                undo.callback(self._cluster.heal)
            else:
                undo.callback(ring, node, "UNDRAIN")
            if fault == "kill the leader":
                ring(self._survivor, "UNDRAIN")
            wait_for_time(time.time() + away_s)
        node.wait_ready()
        self._faults[fault] += 1

    def _check_running(self):
        for process in (*self._cluster.nodes, *self._processes.values()):
            if not process.alive():
                raise ServerFailed(f"{process.name} {process.condition()}:\n{process.log()[-3000:]}")

    def _healthy(self):
        self._check_alive()
        return all((state["members_up"], state["ready"], state["hints_pending"]) == (3, 1, 0)
                   for state in map(info, self._cluster.nodes))

    def _await_recovery(self):
        """Returns the seconds until the nodes are ready, and every program has done more work after that."""
        began = time.monotonic()
        poll(self._healthy, "all nodes are ready and have delivered their hints")
        for worker, size in [(worker, worker.log_path.stat().st_size) for worker in self._workers.values()]:
            with worker.log_path.open("rb") as log:
                log.seek(size)
                poll(lambda: self._check_running() or any(line.startswith(b"done ") for line in log),
                     f"{worker.name} makes progress")
        return time.monotonic() - began

    def _observe(self):
        for _ in range(QUIET_S):
            wait_for_time(time.time() + 1)
            self._check_running()
            if self._options.leak:
                self._leak()
            sample = self._measure()
            for key, value in sample.items():
                self._levels[key].append(value)
        figures = ", ".join(f"{value:.0f} {measure}" for (name, measure), value in sample.items() if name == self._survivor.name)
        self._log(f"  recovered in {self._recoveries_s[-1]:.1f} s; {self._survivor.name} has {figures}")

    def _measure(self):
        """Clients move between the nodes, so their descriptors are level only in the cluster's total."""
        sample = collections.Counter()
        for node in self._cluster.nodes:
            descriptors = len(os.listdir(f"/proc/{node.pid}/fd"))
            sample["cluster", "descriptors"] += descriptors
            sample[node.name, "disk MB"] = disk_bytes(node.data) / MB
            if node is self._survivor:
                state = info(node)
                sample[node.name, "allocated MB"] = state["allocator_allocated"] / MB
                sample[node.name, "resident MB"] = resident_bytes(node.pid) / MB
                sample[node.name, "non-client descriptors"] = descriptors - state["connected_clients"]
        with (self._folder / "levels.csv").open("a") as file:
            file.writelines(f"{self.now_s():.0f},{name},{measure},{value:.1f}\n" for (name, measure), value in sample.items())
        return sample

    def _leak(self):
        """Leaves behind a key, and a connection with an unfinished transaction."""
        client = redis.Redis(self._survivor.host, self._survivor.port, single_connection_client=True)
        self._leaked.append(client)
        client.set(f"leak:{len(self._leaked)}", os.urandom(MB))
        for words in (("CLIENT", "NO-EVICT", "ON"), ("MULTI",), ("ECHO", os.urandom(MB // 3))):
            client.execute_command(*words)

    def _check_levels(self):
        """Compares the sixth after the warm-up with the last one. Means even out flushes and compactions."""
        for (name, measure), values in sorted(self._levels.items()):
            sixth = len(values) // 6
            early, late = statistics.mean(values[2 * sixth:3 * sixth]), statistics.mean(values[-sixth:])
            self.check(late - early <= GROWTH_MAX[measure], f"{name}, {measure}: {early:.1f} after the warm-up, {late:.1f} "
                       f"at the end (at most {GROWTH_MAX[measure]} more), peak {max(values):.0f}")

    def _check_programs(self):
        self._log("the programs finish their work and verify their data")
        for name in PROGRAMS:
            self._processes[name].notify("enough")
        for name in PROGRAMS:
            program = self._processes[name]
            wait_until(lambda: not program.alive(), FINISH_S, f"{name} finishes")
            failure = f"; it {program.condition()}:\n{program.log()[-2000:]}" if program.wait_for_exit() else ""
            self.check(not failure, f"{name}: {len(self._workers[name].reported('done'))} rounds done, "
                                    f"{len(program.reported('unsure'))} interrupted{failure}")
        poll(lambda: redis_cli(self._survivor.port, "LLEN", "queue:default") == "0", "Sidekiq's queue is empty")
        self._workers["sidekiq"].stop()
        self._check_jobs("bullmq", lost_max=0)
        # As with Redis, a job is lost if the connection breaks while BRPOP delivers it.
        self._check_jobs("sidekiq", lost_max=len(self._workers["sidekiq"].reported("broken")))

    def _check_jobs(self, name, lost_max):
        queued, unsure = (set(self._processes[name].reported(word)) for word in ("queued", "unsure"))
        done = self._workers[name].reported("done")
        lost, twice, unknown = sorted(queued - set(done)), repeated(done), set(done) - queued - unsure
        self.check(len(lost) <= lost_max and len(twice) <= self._faults.total() and not unknown,
                   f"{name}: {len(queued)} jobs queued, {len(lost)} lost (at most {lost_max}), "
                   f"{len(twice)} done twice (at most {self._faults.total()}), {len(unknown)} unknown")

    def _check_cluster(self):
        for process in self._processes.values():
            process.kill()
        for client in self._leaked:
            client.connection_pool.disconnect()
        idle = {"connected_clients": 1, "blocked_clients": 0, "hints_pending": 0, "prepared_transactions": 0,
                "checksum_failures_disk": 0, "damaged_keys": 0, "lost_keys": 0}

        def problems():
            found = [f"{node.name}: {problem['title']}" for node in self._cluster.nodes for problem in report(node)["problems"]]
            return found + [f"{state['node_name']}: {field} is {state[field]}" for state in map(info, self._cluster.nodes)
                            for field in idle if state[field] != idle[field]]

        with contextlib.suppress(TimeoutError):  # The check below names the problems.
            poll(lambda: not problems(), "the cluster is healthy")
        self.check_none(problems(), "problems or leftover clients in the cluster")
        codes = self._cluster.stop()
        self.check(not any(codes), f"no node exited by itself, and they stop with the codes {codes}")


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=60, help="duration, by default 60")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000), help="selects the faults")
    parser.add_argument("--leak", action="store_true", help="leak memory, keys and connections, so that the run must fail")
    parser.add_argument("--keep", action="store_true", help="keep the logs and measurements of a successful run too")
    options = parser.parse_args()
    if options.minutes <= 0:
        parser.error("--minutes must be positive")
    if reason := missing_node_packages(APPS, NODE_PACKAGES):
        sys.exit(f"BullMQ cannot run: {reason}. Put Node.js 26 or later and npm on the PATH.")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Stop the nodes and programs, as for Ctrl-C.
    folder = pathlib.Path(tempfile.mkdtemp(prefix="kindred-soak-"))
    print(f"Soaking for {options.minutes:g} minutes with --seed {options.seed}, logging to {folder}", flush=True)
    cluster = PartitionableCluster(3, DIRECTIVES)
    soak = Soak(cluster, folder, options)
    try:
        with cluster, contextlib.closing(soak):
            soak.run()
    except (AssertionError, OSError, ServerFailed, redis.RedisError):
        soak.check(False, f"the run ended early:\n{traceback.format_exc()}")
    failed = soak.verdicts.count(False)
    if failed or options.keep:
        print(f"The logs and measurements are in {folder}")
    else:
        shutil.rmtree(folder)
    print(f"{len(soak.verdicts) - failed} passed, {failed} failed")
    return failed


if __name__ == "__main__":
    sys.exit(main())
