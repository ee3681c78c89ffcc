"""An export harms neither its reader nor the previous file. KINDRED_REDIS8 and KINDRED_VALKEY9 name further servers."""

import fcntl
import os
import stat
import subprocess
import unittest

from harness import transferring
from harness.cluster import ctl_program
from harness.following import NEWER_SOURCES, Export, run_all
from harness.transferring import address

# Releases differ in the listpack trailers of the second and the last of these lengths.
VALUES = [b"x" * size for size in (16_377, 16_378, 16_379, 2_097_146)]
ENTRIES = [[b"%d-1" % number, [b"f", value, b"g", b"after"]] for number, value in enumerate(VALUES)]
ADD_ENTRIES = [("XADD", "s", entry, *fields) for entry, fields in ENTRIES]


class ExportSafetyTest(transferring.TransferTest):
    def assert_has_entries(self, client):
        self.assertTrue(run_all(client, ["XRANGE s - +", "XREVRANGE s + -"]) == [ENTRIES, ENTRIES[::-1]])
        self.assertEqual(client.keys(), [b"s"])

    def test_streams_move_in_both_directions_with_either_trailer(self):
        for program in ("redis-server", *NEWER_SOURCES):
            with self.subTest(program):
                server = self.start_redis(program=program)
                server.run(*ADD_ENTRIES, "SAVE")
                file = server.folder / "dump.rdb"
                for arguments in (("import", file), ("copy", address(server), address(self.node))):
                    self.client.flushall()
                    self.ctl(*arguments)
                    self.assert_has_entries(self.client)
                server.run("FLUSHALL")
                self.ctl("copy", address(self.node), address(server))
                self.assert_has_entries(server.client)
                tool = Export(self.folder, self.node.port, server.port, "--overwrite", "--finish")
                self.addCleanup(tool.kill)
                tool.result()
                self.assert_has_entries(server.client)

    def test_a_file_has_the_trailers_that_were_asked_for(self):
        run_all(self.client, ADD_ENTRIES)
        for program in ("redis-server", *NEWER_SOURCES):
            probe = self.start_redis("--rdbcompression", "no", program=program)
            is_short = b"x\x7f\xff" in probe.run(ADD_ENTRIES[1], "DUMP s")[1]
            self.ctl("export", self.folder / "dump.rdb", "--trailers", "short" if is_short else "long")
            self.assert_has_entries(self.start_redis("--dir", self.folder, program=program).client)

    def test_lists_move_between_releases(self):
        old = self.start_redis()
        old.run(("RPUSH", "list", *VALUES))
        for program in ("redis-server", *NEWER_SOURCES):
            new = self.start_redis(program=program)
            self.ctl("copy", address(old), address(new))
            self.assertTrue(new.client.lrange("list", 0, -1) == VALUES, program)

    def test_a_value_is_not_sent_to_a_reader_whose_trailers_are_unknown(self):
        run_all(self.client, [*ADD_ENTRIES, "SET other 1"])
        server = self.start_redis()
        server.run("ACL SETUSER default -xadd")
        self.assertRegex(self.ctl("copy", address(self.node), address(server), code=1), "failed: s: .*NOPERM")
        self.assertEqual(server.client.keys(), [b"other"])
        self.client.delete("other")
        self.assertIn("failed: s: no RDB file", self.ctl("export", self.folder / "dump.rdb", code=1))
        self.assert_has_entries(self.start_redis("--dir", self.folder, "--dbfilename", "dump.rdb.part").client)
        fetched = self.folder / "fetched.rdb"
        done = subprocess.run(["redis-cli", "-p", str(self.node.port), "--rdb", fetched], capture_output=True,
                              timeout=60, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn(b"--trailers", done.stderr + (fetched.read_bytes() if fetched.exists() else b""))

    def test_libraries_are_told_apart_however_their_names_are_introduced(self):
        for name in "ab":
            self.client.function_load(f"#!lua NAME={name}\nredis.register_function('{name}', function() end)")
        server = self.start_redis()
        self.ctl("copy", address(self.node), address(server))
        self.assertEqual(len(server.run("FUNCTION LIST")[0]), 2)

    @unittest.skipUnless(os.getuid() == 0, "only root can make a file of a foreign group")
    def test_the_rights_of_a_group_do_not_pass_to_another(self):
        file = self.folder / "dump.rdb"
        file.touch()
        file.chmod(0o640)
        os.chown(file, 12345, 12345)
        for groups, expected in (("--groups=12345", (12345, 0o640)), ("--clear-groups", (os.getgid(), 0o600))):
            subprocess.run(["setpriv", "--bounding-set=-chown", groups, ctl_program(), "-p", str(self.node.port),
                            "export", file], capture_output=True, timeout=60, check=True)
            self.assertEqual((file.stat().st_gid, stat.S_IMODE(file.stat().st_mode)), expected)

    def test_only_a_complete_export_replaces_the_file(self):
        file, link = self.folder / "dump.rdb", self.folder / "latest.rdb"
        file.write_bytes(b"previous")
        file.chmod(0o640)
        link.symlink_to(file.name)
        run_all(self.client, ["SET a 1", "ACL SETUSER default -dump"])
        for path in (file, link):
            self.assertIn("dump.rdb.part", self.ctl("export", path, code=1))
            self.assertEqual(file.read_bytes(), b"previous")
        run_all(self.client, ["ACL SETUSER default +dump"])
        with (self.folder / "dump.rdb.part").open() as part:
            fcntl.flock(part, fcntl.LOCK_EX)
            self.assertIn("another export", self.ctl("export", file, code=1))
        self.ctl("export", link)
        self.assertEqual((link.is_symlink(), stat.S_IMODE(file.stat().st_mode)), (True, 0o640))
        self.assertEqual(self.start_redis("--dir", self.folder).client.keys(), [b"a"])
        self.assertIn("done: 1 keys", self.ctl("export", "/dev/stdout"))
