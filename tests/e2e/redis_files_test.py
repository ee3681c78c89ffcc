"""A node that takes over Redis's directory leaves no old data for a backup job to copy, and loses none."""

import shutil
import subprocess

from harness import transferring
from harness.following import Source, run_all


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class RedisFilesTest(transferring.TransferTest):
    def start_in_the_directory(self):
        server = Source(self.folder, "--dir", self.node.data, "--appendonly", "yes", "--appendfsync", "always")
        self.addCleanup(server.kill)
        server.run("SET saved 1", "SAVE", "SET appended 1")
        return server

    def restart_node(self):
        self.node.stop()
        self.node.start()
        self.node.wait_ready()

    def test_the_files_are_renamed_at_the_start_and_imported_by_their_old_names(self):
        self.start_in_the_directory().kill()
        dump, directory = self.node.data / "dump.rdb", self.node.data / "appendonlydir"
        single = shutil.copy(next(directory.glob("*.incr.aof")), self.node.data / "appendonly.aof")
        contents = dump.read_bytes(), files_in(directory)
        self.restart_node()
        self.assertEqual([*self.node.data.glob("dump*"), *self.node.data.glob("append*")], [])
        for path, keys in ((dump, 1), (directory, 2), (f"{directory}/", 2), (single, 2),
                           (directory / "appendonly.aof.manifest", 2)):
            self.client.flushall()
            self.assertIn("a node has renamed", self.ctl("import", path))
            self.assertEqual(len(self.client.keys()), keys)

        dump.write_bytes(b"another")
        self.restart_node()
        self.assertIn("renamed several times", self.ctl("import", dump, code=1))
        self.assertEqual(((self.node.data / "old-dump.rdb.1").read_bytes(),
                          files_in(self.node.data / "old-appendonlydir.1")), contents)

    def test_the_files_of_a_running_redis_are_left_alone(self):
        self.start_in_the_directory()
        self.assertIn("a running redis-server", str(run_all(self.client, ["BGSAVE"])[0]))
        self.node.stop()
        done = subprocess.run(self.node.command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              timeout=60, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("give this node another 'dir'", done.stdout)
        self.assertEqual(list(self.node.data.glob("old-*")), [])
