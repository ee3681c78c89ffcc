"""One server process and its log."""

import atexit
import fcntl
import functools
import os
import pathlib
import random
import signal
import socket
import subprocess
import tempfile

from harness.wait import wait_until

STOP_TIMEOUT_S = 30
_alive = set()
_given_out = set()


@functools.cache
def _reservations():
    """Returns a lock file with one byte per port. Locking a byte reserves that port until the
    process exits.
    """
    path = os.path.join(tempfile.gettempdir(), f"kindred-test-ports-{os.getuid()}")
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)


def free_port():
    """Reserves a free loopback port below the ephemeral range.

    The reservation holds across processes. Otherwise a node could take the port of another test's
    stopped node, which could then not start again.
    """
    while True:
        port = random.randint(12000, 31000)
        if port in _given_out:
            continue
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
                fcntl.lockf(_reservations(), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            except OSError:
                continue
        _given_out.add(port)
        return port


class ServerFailed(Exception):
    """A server exited unexpectedly; the message holds the end of its log."""


class Process:
    """A child process that is killed if it is still running when its parent exits."""

    def __init__(self, name, command, folder):
        self.name = name
        self.command = [str(word) for word in command]
        self.folder = pathlib.Path(folder)
        self.folder.mkdir(parents=True, exist_ok=True)
        self.log_path = self.folder / "log"
        self._child = None
        self._log_start = 0

    @property
    def pid(self):
        return self._child.pid

    def start(self, extra=()):
        """Starts the process, appending to the log of earlier runs."""
        self.check_no_crash()
        with self.log_path.open("ab") as log:
            self._log_start = log.tell()
            self._child = subprocess.Popen(self.command + list(extra), stdin=subprocess.DEVNULL,
                                           stdout=log, stderr=subprocess.STDOUT, cwd=self.folder)
        _alive.add(self)

    def alive(self):
        return self._child is not None and self._child.poll() is None

    def check_no_crash(self):
        """Raises if the last run ended by a failed assertion or a memory error, which failover may have hidden."""
        if self._child is not None and self._child.poll() in (-signal.SIGABRT, -signal.SIGSEGV):
            raise ServerFailed(f"{self.name} {self.condition()}:\n{self.log()[-3000:]}")

    def condition(self):
        """Describes the process's state for an error message."""
        if self._child is None:
            return "was never started"
        return "runs" if self.alive() else f"ended with {self._child.returncode}"

    def log(self):
        """What this run has logged."""
        with self.log_path.open("rb") as log:
            log.seek(self._log_start)
            return log.read().decode("utf-8", "replace")

    def wait_for_log(self, text, timeout_s):
        def seen():
            if text in self.log():
                return True
            if not self.alive():
                raise ServerFailed(f"{self.name} ended with {self._child.returncode}:\n"
                                   + self.log()[-3000:])
            return False
        wait_until(seen, timeout_s, f"{self.name} logs '{text}'")

    def kill(self):
        """Sends SIGKILL and waits for the process to exit."""
        if self.alive():
            self._child.kill()
        if self._child is not None:
            self._child.wait()

    def pause(self):
        os.kill(self.pid, signal.SIGSTOP)

    def resume(self):
        os.kill(self.pid, signal.SIGCONT)

    def stop(self):
        """Stops the process gracefully and returns its exit code. Raises if it does not stop."""
        if self._child is None:
            return None
        if self.alive():
            self._child.terminate()
        try:
            return self._child.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise ServerFailed(f"{self.name} did not stop within {STOP_TIMEOUT_S} s:\n"
                               + self.log()[-3000:]) from None

    def wait_for_exit(self, timeout_s=STOP_TIMEOUT_S):
        """Waits for the process to exit and returns its exit code."""
        return self._child.wait(timeout_s)

    def cpu_ticks(self):
        """User and system clock ticks of all its threads, and of its children that have exited."""
        fields = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return sum(map(int, fields[11:15]))


@atexit.register
def _end_all():
    for process in list(_alive):
        process.kill()
