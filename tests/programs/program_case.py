"""The shared fixture for application tests: three nodes behind haproxy, and the programs in apps/.
"""

import contextlib
import importlib.util
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import unittest

import redis
from harness.cluster import READY, ROOT, Cluster, redis_cli
from harness.packages import missing_node_packages, succeeds
from harness.process import Process, free_port
from harness.sentinel import agreed_entry_node
from harness.wait import wait_until

APPS = pathlib.Path(__file__).resolve().parent / "apps"
NODE_PACKAGES = ROOT / "build" / "program-packages"
INTERPRETERS = {".py": sys.executable, ".js": "node", ".rb": "ruby"}
DIRECTIVES = {"request-timeout-ms": 10000}  # A long timeout allows for a busy machine.
TIMEOUT_S = 120


class Program(Process):
    """A process that reports progress in lines such as 'done 17'. Killing it also kills its children."""

    def __init__(self, name, command, folder, environment):
        settings = [f"{variable}={value}" for variable, value in environment.items()]
        super().__init__(name, ["setsid", "env", *settings, *command], folder)

    def reported(self, word):
        """The numbers that it has printed after this word, in all its runs."""
        log = self.log_path.read_text(errors="replace")
        return [int(number) for number in re.findall(rf"^{word} (\d+)\n", log, re.MULTILINE)]

    def notify(self, event):
        """Signals the program by creating a file with this name."""
        (self.folder / event).touch()

    def kill(self):
        if self.alive():
            with contextlib.suppress(ProcessLookupError):  # The process group does not exist yet.
                os.killpg(self.pid, signal.SIGKILL)
        super().kill()


class ProgramCase(unittest.TestCase):
    on_redis = False

    def setUp(self):
        self.folder = pathlib.Path(
            self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-programs-")))
        self.environment = {"NODE_PATH": NODE_PACKAGES / "node_modules", "NO_COLOR": 1,
                            "PYTHONPATH": f"{APPS}:{ROOT}/tests"}
        self.nodes = []

    def need_program(self, name):
        if not shutil.which(name):
            self.skipTest(f"{name} is not installed")

    def need_python(self, module):
        if not importlib.util.find_spec(module):
            self.skipTest(f"Python's {module} is not installed")

    def need_ruby(self, *gems):
        for gem in gems:
            if not succeeds("ruby", "-e", f"gem '{gem}'"):
                self.skipTest(f"Ruby's {gem} is not installed")

    def need_npm(self):
        if reason := missing_node_packages(APPS, NODE_PACKAGES):
            self.skipTest(reason)

    def start(self, *command, **environment):
        program = Program(" ".join(map(str, command)), command, tempfile.mkdtemp(dir=self.folder),
                          {**self.environment, **environment})
        self.addCleanup(program.kill)
        program.start()
        return program

    def start_app(self, name, *arguments):
        return self.start(INTERPRETERS[(APPS / name).suffix], APPS / name, *arguments)

    def assert_exits_cleanly(self, program):
        with self.logs_on_timeout(program):
            wait_until(lambda: not program.alive(), TIMEOUT_S, f"{program.name} has ended")
        self.assertEqual(program.wait_for_exit(), 0, program.log()[-4000:])

    @contextlib.contextmanager
    def logs_on_timeout(self, *programs):
        try:
            yield
        except TimeoutError as error:
            for program in programs:
                error.add_note(f"-- {program.name}:\n{program.log()[-3000:]}")
            raise

    def start_nodes(self, size=3, workers=2):
        """Returns the URLs of the nodes."""
        if self.on_redis:
            self.nodes = self._start_relays_to_redis()
        else:
            self.cluster = Cluster(size, {**DIRECTIVES, "workers": workers})
            self.addCleanup(self.cluster.destroy)
            self.cluster.start()
            self.nodes = list(self.cluster.nodes)
        return self.urls()

    def urls(self):
        return [f"redis://127.0.0.1:{node.port}" for node in self.nodes]

    def put_leader_first(self, key):
        """Moves the node that leads the key's partition to the front of self.nodes."""
        if not self.on_redis:
            port = self._port_that_serves(key)
            self.nodes.sort(key=lambda node: node.port != port)

    def client(self, number, **options):
        client = redis.Redis("127.0.0.1", self.nodes[number].port, socket_timeout=TIMEOUT_S,
                             decode_responses=True, **options)
        self.addCleanup(client.connection_pool.disconnect)
        return client

    def start_behind_proxy(self, key="any", together=None):
        """Three nodes behind haproxy, which programs find by REDIS_URL. All connections go to the
        first of self.nodes while it lives; that is the one which has the slot of `key`.

        together: the pattern and the number of KEYSPACE SET ... TOGETHER.
        """
        self.start_nodes()
        if together and not self.on_redis:
            self._colocate(*together)
        self.put_leader_first(key)
        wait_until(lambda: self.on_redis or "ready:1" in redis_cli(self.nodes[0].port, "INFO", "kindred"),
                   TIMEOUT_S, "the first node passes haproxy's check")
        proxy = self._start_haproxy([node.port for node in self.nodes])
        self.environment["REDIS_URL"] = f"redis://127.0.0.1:{proxy.port}"

    def start_as_sentinels(self):
        """Three nodes, which programs find by SENTINEL_PORTS. The first of self.nodes is the master."""
        if self.on_redis:
            self.skipTest("a single Redis has no Sentinels")
        self.start_nodes()
        entry = agreed_entry_node(self.nodes)
        self.nodes.sort(key=lambda node: node is not entry)
        self.environment["SENTINEL_PORTS"] = ",".join(str(node.port) for node in self.nodes)

    def kill_node_midway(self, program):
        """Kills the node of a running program that uses apps/rounds.*."""
        with self.logs_on_timeout(program):
            program.wait_for_log("midway", TIMEOUT_S)
        self.nodes[0].kill()
        program.notify("killed")

    def assert_outlives_its_node(self, app, key="any"):
        self.start_behind_proxy(key)
        program = self.start_app(app)
        self.kill_node_midway(program)
        self.assert_exits_cleanly(program)
        print(program.log().splitlines()[-1], flush=True)

    def _colocate(self, pattern, parts):
        self.client(0).execute_command("KEYSPACE", "SET", pattern, "TOGETHER", parts)
        wait_until(lambda: len({redis_cli(node.port, "KEYSPACE", "LIST") for node in self.nodes}) == 1,
                   TIMEOUT_S, "every node knows the keyspace")

    def _port_that_serves(self, key):
        client = self.client(0)
        slot = client.execute_command("CLUSTER", "KEYSLOT", key)
        return next(first[1] for begin, end, first, *_ in client.execute_command("CLUSTER", "SLOTS")
                    if begin <= slot <= end)

    def _start_haproxy(self, ports):
        self.need_program("haproxy")
        port = free_port()
        text = (ROOT / "conf" / "haproxy.cfg").read_text()
        changes = {":22122": f":{port}", "balance leastconn": "balance first",
                   "timeout check 1s": "timeout check 10s",
                   **{f":700{number}": f":{node}" for number, node in enumerate(ports, 1)}}
        for old, new in changes.items():
            self.assertIn(old, text)
            text = text.replace(old, new)
        if self.on_redis:  # Redis does not report readiness.
            text = "".join(line for line in text.splitlines(keepends=True) if "tcp-check" not in line)
        path = self.folder / f"haproxy-{port}.cfg"
        path.write_text(text)
        proxy = self.start("haproxy", "-db", "-f", path)
        proxy.port = port
        wait_until(lambda: redis_cli(port, "PING") == "PONG", TIMEOUT_S, "haproxy answers")
        return proxy

    def _start_relays_to_redis(self):
        """Starts relays to Redis that act as nodes. Killing one breaks its connections but loses no
        data.
        """
        port = free_port()
        server = self.start("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "")
        server.wait_for_log(READY, TIMEOUT_S)
        return [self._start_haproxy([port] * 3) for _ in range(3)]
