"""kindred-ctl import of append-only files. KINDRED_REDIS74, KINDRED_REDIS8 and KINDRED_VALKEY9 name further writers."""

import subprocess

from harness import transferring
from harness.following import NEWER_SOURCES, fill, raw_client, run_all, writing
from harness.wait import wait_until

LIBRARY = "#!lua name={0}\nredis.register_function('{0}', function() return 1 end)"


def commands(*lines):
    return "".join(f"*{len(line.split())}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in line.split())
                   for line in lines).encode()


class AppendOnlyTest(transferring.TransferTest):
    def start_writer(self, *options, **program):
        """Returns a server and its append-only directory."""
        server = self.start_redis("--appendonly", "yes", "--appendfsync", "no", *options, **program)
        return server, server.folder / "appendonlydir"

    def rewrite(self, server):
        server.run("BGREWRITEAOF")
        wait_until(lambda: not server.client.info()["aof_rewrite_in_progress"], 60, "the rewrite ends")

    def file_with(self, contents, name="appendonly.aof"):
        (self.folder / name).write_bytes(contents)
        return self.folder / name

    def assert_import_has_ended(self):
        self.assertEqual(self.client.execute_command("CONFIG", "GET", "unfinished-import")[1], b"")

    def test_a_directory_is_imported_with_or_without_a_preamble(self):
        for program in ("redis-server", *NEWER_SOURCES):
            for preamble in ("yes", "no"):
                with self.subTest(program=program, preamble=preamble):
                    run_all(self.client, ["FLUSHALL", "FUNCTION FLUSH"])
                    server, directory = self.start_writer("--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled",
                                                          "yes", "--appendfilename", "with space", program=program)
                    fill(server.port, 120)
                    server.run(("FUNCTION", "LOAD", LIBRARY.format("old")))
                    self.rewrite(server)
                    with writing(server.port, 120, 2000):
                        wait_until(lambda s=server: int(s.client.get("total") or 0) >= 5, 60, "some writes are done")
                    server.run(("FUNCTION", "LOAD", LIBRARY.format("new")), "SWAPDB 3 5")
                    self.wait_for_short_ttls(server)
                    self.ctl("import", directory)
                    self.assert_same_data(server, self.node)
                    self.assertEqual(run_all(self.client, ["FCALL old 0", "FCALL new 0"]), [1, 1])
                    self.assert_import_has_ended()

    def wait_for_short_ttls(self, server):
        server.run("SET last 1 PX 600")
        wait_until(lambda: not server.client.exists("last"), 30, "the short TTLs have passed")

    def test_a_snapshot_followed_by_commands_is_imported_whole(self):
        server, directory = self.start_writer()
        server.run("MSET a 1 b 2")
        self.rewrite(server)
        server.run(*(f"SET {number} v" for number in range(999)))
        server.run("PING")
        [base], [increment] = directory.glob("*.base.rdb"), directory.glob("*.incr.aof")
        self.assertIn("only a part of the data", self.ctl("import", base, code=1))
        whole = base.read_bytes() + increment.read_bytes()
        for arguments, stdin in (([self.file_with(whole)], b""), ([], whole), (directory.glob("*.manifest"), b"")):
            self.client.flushall()
            self.ctl("import", *arguments, stdin=stdin)
            self.assertEqual(len(self.client.keys()), 1001)
            self.assert_same_data(server, self.node)

    def test_a_directory_without_commands_is_an_rdb_file(self):
        server, directory = self.start_writer()
        self.assertIn("done: 0 keys", self.ctl("import", directory))
        server.run("MSET a 1 b 2")
        self.rewrite(server)
        self.ctl("import", directory, "--match", "a", "--prefix", "p:")
        self.assertEqual(self.client.keys(), [b"p:a"])

    def test_commands_see_the_keys_that_have_expired_since(self):
        self.ctl("import", self.file_with(commands(
            "SET renewed 1 PXAT 1000", "INCR renewed", "PERSIST renewed", "SET gone 1 PXAT 1000", "INCR gone")))
        self.assertEqual(self.client.mget("renewed", "gone"), [b"2", None])

    def test_a_file_that_is_cut_short_is_imported_up_to_the_cut(self):
        whole = commands("INCR n") + b"#TS:1\r\n"
        transaction = commands("MULTI", "INCRBY n 10", "EXEC")
        for rest in (b"#TS", *(transaction[:size] for size in (1, 2, 3, 4, 6, 10, 13, 14, 15, 45, -1))):
            with self.subTest(rest):
                self.client.delete("n")
                printed = self.ctl("import", self.file_with(whole + rest), code=1)
                self.assertIn(f"its last {len(rest)} bytes, from byte {len(whole)} on", printed)
                self.assertEqual(self.client.get("n"), b"1")
                self.assert_import_has_ended()

    def test_damage_is_found_before_any_import(self):
        good = commands("SET a 1")
        for damage in (b"\0" * 100, b"SET b 1\r\n" + good, b"*0\r\n", b"*1\r\n$1\r\nab\r\n" + good):
            file = self.file_with(good + damage)
            self.assertRegex(self.ctl("import", file, code=1), "invalid command at byte .* nothing was imported")
            self.assertEqual(self.client.dbsize(), 0)
        self.ctl("import", file, "--unchecked", code=1)
        self.assertEqual(self.client.keys(), [b"a"])

    def test_a_manifest_decides_which_files_count(self):
        for name, contents in (("base", "SET n 1"), ("old", "SET old 1"), ("one", "APPEND n 2"), ("two", "APPEND n 3")):
            self.file_with(commands(contents), name)
        self.file_with(commands("SET n 1")[:-1], "cut")
        self.file_with(b"", "empty.rdb")
        for lines, why in (("file base seq 1 type b\nfile lost seq 1 type i\n", "can't read"),
                           ("file cut seq 1 type b\nfile one seq 1 type i\n", "cut short"),
                           ("file empty.rdb seq 1 type b\nfile one seq 1 type i\n", "it is empty"),
                           ("file two seq 2 type i\nfile one seq 1 type i\n", "line 2"),
                           ("file base seq 1 type b\nfile one seq 1 ty", "line 2"),
                           ("file ../base seq 1 type b\n", "line 1"), ("", "lists no files")):
            self.file_with(lines.encode(), "a.manifest")
            self.assertIn(why, self.ctl("import", self.folder, code=1))
            self.assertEqual(self.client.dbsize(), 0)
        self.file_with(b"# note\nfile old seq 1 type h\nfile one seq 1 type i\nfile base seq 2 type b\n"
                       b"file two seq 2 type i startoffset 5\n", "a.manifest")
        self.ctl("import", self.folder)
        self.assertEqual(self.client.mget("n", "old"), [b"123", None])

    def test_bytes_after_a_snapshot_are_never_ignored(self):
        server = self.start_redis()
        server.run("SET a 1", "SAVE")
        snapshot = (server.folder / "dump.rdb").read_bytes()
        self.assertIn("more data follows", self.ctl("import", self.file_with(snapshot * 2), code=1))
        self.assertEqual(self.client.dbsize(), 0)
        self.assertIn("more data follows", self.ctl("import", stdin=snapshot + commands("SET b 1"), code=1))
        self.client.flushall()
        streamed = subprocess.run(["redis-cli", "-p", str(server.port), "--rdb", "-"], capture_output=True, check=True)
        self.ctl("import", stdin=streamed.stdout)
        self.assert_same_data(server, self.node)

    def test_the_keys_of_the_target_are_not_harmed(self):
        file = self.file_with(commands("SET a 1", "FLUSHALL", "SELECT 1", "INCR n"))
        first, other = raw_client(self.node.port, 1), raw_client(self.node.port, 2)
        first.set("n", 5)
        self.assertIn("already has keys, such as 'n'", self.ctl("import", file, code=1))
        self.assertIn("cannot be filtered", self.ctl("import", file, "--match", "a", code=1))
        self.assertEqual((self.client.keys(), first.get("n")), ([], b"5"))
        self.assert_import_has_ended()
        first.move("n", 2)
        self.ctl("import", file)
        self.assertEqual((self.client.keys(), first.get("n"), other.get("n")), ([], b"1", b"5"))

    def test_a_rejected_command_is_named_and_a_rerun_starts_over(self):
        before = commands(*["INCR n"] * 300)
        rejected = self.file_with(before + commands("JSON.SET doc 1"), "rejected.aof")
        self.assertIn("`JSON.SET doc` in database 0", self.ctl("import", rejected, code=1))
        self.ctl("import", self.file_with(before))
        self.assertEqual(self.client.getdel("n"), b"300")
        self.assertIn("--follow append-only-file:1 --detach", self.ctl("import", rejected, code=1))
        self.ctl("import", "--follow", "append-only-file:1", "--detach")
        self.assert_import_has_ended()
