"""Moves keys of all types from Redis to Kindred and back under writes, and checks the result without kindred-ctl."""

import contextlib
import itertools
import os
import pathlib
import shutil
import subprocess
import time

from harness.cluster import SECRET, Cluster, ctl_program
from harness.following import DATABASES, Export, Import, Source, differences, fill, raw_client, run_all, writing
from harness.wait import wait_until

LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
NEWER_SERVERS = [os.environ[name] for name in ("KINDRED_REDIS8", "KINDRED_VALKEY9") if name in os.environ]


class RoundTrip(contextlib.ExitStack):
    """`program` is the server at both ends. `report` receives the duration of each step."""

    def __init__(self, keys, rate, program="redis-server", directives=None, report=lambda line: None):
        super().__init__()
        self.keys, self.rate, self.program, self.report = keys, rate, program, report
        self.timeout_s = 90 + keys / 250
        self.cluster = self.enter_context(Cluster(3, {**SECRET, "request-timeout-ms": 10000, **(directives or {})}))
        self.node, self.written, self.victim = self.cluster.nodes
        self.folder = self.node.folder.parent

    def run(self):
        source, target = self._server(self.program), self._server(self.program)
        has_field_ttls = source.run("COMMAND INFO HEXPIRE") != [[None]]
        self._move_in(source)
        if not has_field_ttls:
            raw_client(self.written.port).execute_command(*"ACL SETUSER default -hexpire -hpexpire -hsetex -hgetex".split())
        self._move_out(target)
        self._check_files(target, has_field_ttls)
        self._assert_equal(target)  # This comes last, because its PFCOUNT changes the digest.

    @contextlib.contextmanager
    def _step(self, what):
        start = time.monotonic()
        yield
        self.report(f"{what}: {time.monotonic() - start:.1f} s")

    def _own(self, process):
        self.callback(process.kill)
        return process

    def _server(self, program, *options):
        return self._own(Source(self.folder, "--enable-debug-command", "yes", *options, program=program, timeout_s=self.timeout_s))

    def _assert_equal(self, server):
        with self._step("compared without the tool"):
            found = list(itertools.islice(differences(server.port, self.written.port, DATABASES), 10))
        assert not found, found
        assert server.client.dbsize() > self.keys / 2

    def _move_in(self, source):
        with self._step(f"created {self.keys} keys"):
            fill(source.port, self.keys)
            source.run(("FUNCTION", "LOAD", LIBRARY))
        with writing(source.port, self.keys, self.rate), self._step("imported, with a node killed and restarted"):
            tool = self._own(Import(self.folder, source.port, self.node.port, timeout_s=self.timeout_s))
            tool.expect("Caught up")
            self.victim.kill()
            source.run("INCR while-down")
            tool.wait_for_writes(source)
            self.victim.start()
            self.victim.wait_ready(self.timeout_s)
        with self._step("finished the import, with the writers stopped"):
            tool.finish()
        self._assert_equal(source)
        source.kill()

    def _move_out(self, target):
        with writing(self.written.port, self.keys, self.rate):
            with self._step("exported and compared"):
                tool = self._own(Export(self.folder, self.node.port, target.port, timeout_s=self.timeout_s))
                tool.expect("Caught up")
            with self._step("caught up after a node was killed"):
                logged = len(tool.log())
                run_all(raw_client(self.victim.port), [f"SET last-words:{number} 1" for number in range(100)])
                self.victim.kill()

                def has_caught_up():
                    assert tool.alive(), tool.log()[-3000:]
                    return tool.log()[logged:].partition('"comparing"')[2].rpartition('"comparing"')[2].count('"following"') > 1
                wait_until(has_caught_up, self.timeout_s, "the export compares again, and then keeps following")
        with self._step("finished the export, with the writers stopped"):
            assert tool.finish()["comparison"]["keys"] > self.keys / 2
        assert target.run("FCALL f 0") == [1]

    def _check_files(self, target, has_field_ttls):
        """Digests depend on the server's version, so only the target's own program can reproduce its digest."""
        def summary(server, with_digest):
            return ({name: (counts["keys"], counts["expires"]) for name, counts in server.client.info("keyspace").items()},
                    server.run("FCALL f 0", "DEBUG DIGEST" if with_digest else "PING"))

        expected = {with_digest: summary(target, with_digest) for with_digest in (False, True)}
        programs = {self.program, *NEWER_SERVERS}
        valkeys = {program for program in programs if has_field_ttls and "valkey" in pathlib.Path(program).name}
        file = self.folder / "exported.rdb"
        for tool, words, readers in ((ctl_program(), ["export"], programs - valkeys), ("redis-cli", ["--rdb"], programs - valkeys),
                                     (ctl_program(), ["export", "--valkey"], valkeys)):
            if readers:
                with self._step("wrote a file with " + " ".join(words)):
                    self._run(tool, "-p", self.node.port, *words, file)
            for program in readers:
                path = pathlib.Path(shutil.which(program))
                with self._step(f"checked and loaded it with {path}"):
                    self._run(path.with_name(path.name.replace("server", "check-rdb")), file)
                    server = self._server(program, "--dir", self.folder, "--dbfilename", file.name)
                    actual = summary(server, program == self.program)
                    assert actual == expected[program == self.program], (words, program, actual, expected)
                    server.kill()

    def _run(self, *command):
        done = subprocess.run(list(map(str, command)), capture_output=True, timeout=self.timeout_s, check=False)
        assert done.returncode == 0, (command, done.stdout[-2000:], done.stderr[-2000:])
