"""A Redis server that stores the data of one node with the `redis` engine."""

import shutil
import subprocess

import redis

from harness.process import Process
from harness.wait import wait_until

TIMEOUT_S = 60


class RedisBackend(Process):
    """Listens on a Unix socket in `folder`. `options` are further words for its command line."""

    def __init__(self, folder, options=()):
        socket = folder / "socket"
        self.url = f"unix://{socket}"
        self.append_only_files = folder / "appendonlydir"
        super().__init__("redis", ["redis-server", "--port", 0, "--unixsocket", socket, "--save", "", "--dir", folder,
                                   *options], folder)

    def client(self):
        return redis.Redis.from_url(self.url, socket_timeout=TIMEOUT_S)

    def try_start(self):
        """Starts the server and waits until it has loaded its files. Returns False if it refuses them."""
        def has_decided():
            try:
                return not self.alive() or self.client().ping()
            except redis.ConnectionError:
                return False
        self.start()
        wait_until(has_decided, TIMEOUT_S, "the Redis server has loaded its files")
        return self.alive()

    def start_despite_damage(self):
        """Like an operator, repairs append-only files that the server refuses, or else removes them."""
        if self.try_start():
            return
        subprocess.run(["redis-check-aof", "--fix", self.append_only_files / "appendonly.aof.manifest"], input=b"y\n",
                       capture_output=True, timeout=TIMEOUT_S, check=False)
        if not self.try_start():
            shutil.rmtree(self.append_only_files)
            if not self.try_start():
                raise RuntimeError(f"Redis does not start:\n{self.log()}")
