"""Kindred nodes on loopback."""

import itertools
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from harness.process import Process, free_port
from harness.wait import wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
READY = "Ready to accept connections"
RELOADED = "Finished reloading"
READY_TIMEOUT_S = 30
SECRET = {"cluster-secret": "the secret of a test cluster"}  # Several nodes need one to have users.


def server_program():
    return os.environ.get("KINDRED_SERVER") or str(ROOT / "build" / "release" / "kindred-server")


def ctl_program():
    return str(pathlib.Path(server_program()).with_name("kindred-ctl"))


def redis_cli(port, *arguments, stdin=None, timeout_s=60):
    """The output of redis-cli, without its last line break."""
    done = subprocess.run(["redis-cli", "-p", str(port), *map(str, arguments)], input=stdin,
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=timeout_s)
    return done.stdout.rstrip("\n")


class Node(Process):
    """One Kindred server with a directory, ports and seeds that stay the same until it is moved."""

    def __init__(self, name, folder, port, peer_port, seeds, directives, prefix=()):
        self.host = "127.0.0.1"
        self.port = port
        self.peer_port = peer_port
        self.data = pathlib.Path(folder) / "data"
        self.data.mkdir(parents=True, exist_ok=True)
        self._program = server_program()
        command = [*prefix, self._program, "--port", port, "--peer-port", peer_port,
                   "--dir", self.data, "--node-name", name]
        for seed in seeds:
            command += ["--seed", f"127.0.0.1:{seed}"]
        for directive, value in directives.items():
            command += ["--" + directive, *(value if isinstance(value, tuple) else (value,))]
        super().__init__(name, command, folder)

    @property
    def program(self):
        return self._program

    def use_program(self, program):
        """Sets the server binary to use from the next start."""
        self.command[self.command.index(self._program)] = self._program = str(program)

    def set_option(self, name, *values):
        """Replaces a one-word option from the next start. It is given once for each of the values."""
        while "--" + name in self.command:
            at = self.command.index("--" + name)
            del self.command[at:at + 2]
        for value in values:
            self.command += ["--" + name, str(value)]

    def move(self, port=None, peer_port=None, host=None):
        """Gives a stopped node another address. The ports default to free ones."""
        self.port = port or free_port()
        self.peer_port = peer_port or free_port()
        self.set_option("port", self.port)
        self.set_option("peer-port", self.peer_port)
        if host:
            self.host = host
            self.set_option("bind", host)

    def set_seeds(self, nodes):
        """Makes the nodes' current addresses the seeds from the next start."""
        self.set_option("seed", *(f"{node.host}:{node.peer_port}" for node in nodes))

    def reload(self):
        """Sends SIGHUP and waits until the node has read its files again."""
        before = self.log().count(RELOADED)
        os.kill(self.pid, signal.SIGHUP)
        wait_until(lambda: self.log().count(RELOADED) > before, READY_TIMEOUT_S, f"{self.name} reloads")

    def wait_ready(self, timeout_s=READY_TIMEOUT_S):
        self.wait_for_log(READY, timeout_s)


class Cluster:
    """`size` nodes that name each other as seeds. A context manager: leaves nothing behind.

    directives: names as in a configuration file, such as {"storage-engine": "memory"}; a tuple where
    one takes several words.
    prefix: a command that runs the server, such as valgrind and its options.
    ports: the client port and the peer port of each node; free ones by default.
    """

    DEFAULT_DIRECTIVES = {}  # The default directives for all clusters in this process.

    def __init__(self, size, directives=None, prefix=(), ready_timeout_s=READY_TIMEOUT_S, ports=None):
        self._folder = pathlib.Path(tempfile.mkdtemp(prefix="kindred-"))
        self._ready_timeout_s = ready_timeout_s
        self._directives = {**self.DEFAULT_DIRECTIVES, **(directives or {})}
        if int(self._directives.get("workers", 0)) > 1:
            # With one log group, a single worker would serve all partitions.
            self._directives.setdefault("log-groups", 16384)
        if int(self._directives.get("log-groups", 1)) > 1:
            # Colocation would take away the transactions across groups that such tests exercise.
            self._directives.setdefault("auto-colocation", "no")
        self._prefix = prefix
        self._added_numbers = itertools.count(size + 1)
        ports = ports or [(free_port(), free_port()) for _ in range(size)]
        seeds = [peer for _, peer in ports] if size > 1 else []
        self.nodes = [self._make_node(number, port, peer, seeds, {})
                      for number, (port, peer) in enumerate(ports, 1)]

    def _make_node(self, number, port, peer_port, seeds, directives):
        name = f"node-{number}"
        return Node(name, self._folder / name, port, peer_port, seeds,
                    {**self._directives, **directives}, self._prefix)

    def allow_growth(self):
        """Restarts the only node with a seed, so that it admits others. Call it before storing data."""
        node, = self.nodes
        # An unused node would give up its cluster and wait for the seed, which never answers.
        if (reply := redis_cli(node.port, "FLUSHALL")) != "OK":
            raise RuntimeError(f"FLUSHALL failed: {reply}")
        node.stop()
        node.set_option("seed", f"127.0.0.1:{free_port()}")
        self.start()

    def add_node(self, directives=None):
        """Adds a node whose seed is the first node, without starting it."""
        node = self._make_node(next(self._added_numbers), free_port(), free_port(),
                               [self.nodes[0].peer_port], directives or {})
        self.nodes.append(node)
        return node

    def move(self, nodes=None):
        """Gives the stopped nodes, by default all, new ports, and updates every node's seeds."""
        for node in self.nodes if nodes is None else nodes:
            node.move()
        for node in self.nodes:
            node.set_seeds(self.nodes)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.destroy()

    @property
    def ports(self):
        return [node.port for node in self.nodes]

    def start(self):
        """Starts the stopped nodes, and waits until all are ready and see each other."""
        for node in self.nodes:
            if not node.alive():
                node.start()
        for node in self.nodes:
            node.wait_ready(self._ready_timeout_s)
        self.settle()

    def settle(self):
        """Waits until each node sees every other up: then all give the same answers on the ring."""
        wait_until(self._all_see_all, self._ready_timeout_s, "every node sees every other")

    def wait_for_members(self, node, count):
        """Waits until the node sees the given number of members up. The timeout error describes
        every node's state.
        """
        try:
            wait_until(lambda: f"members_up:{count}" in redis_cli(node.port, "INFO", "kindred").splitlines(), 30,
                       f"{node.name} sees {count} members up")
        except TimeoutError as error:
            logs = "".join(f"\n{one.name} {one.condition()}:\n{one.log()[-1500:]}"
                           for one in self.nodes)
            raise TimeoutError(f"{error}\n{redis_cli(node.port, 'RING', 'MEMBERS')}{logs}") from None

    def _all_see_all(self):
        seen = f"members_up:{len(self.nodes)}"
        return all(seen in redis_cli(node.port, "INFO", "kindred").splitlines()
                   for node in self.nodes)

    def kill(self):
        for node in self.nodes:
            node.kill()

    def stop(self):
        """Stops all nodes gracefully and returns their exit codes."""
        return [node.stop() for node in self.nodes]

    def destroy(self):
        self.kill()
        try:
            for node in self.nodes:
                node.check_no_crash()
        finally:
            self.discard()

    def discard(self):
        """Like destroy(), for a caller that has already examined how the nodes ended."""
        self.kill()
        shutil.rmtree(self._folder, ignore_errors=True)
