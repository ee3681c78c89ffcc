"""Tests that the programs in the Debian package run and find their configuration."""

import pathlib
import subprocess
import tempfile
import unittest

from harness.cluster import READY, READY_TIMEOUT_S, ROOT, redis_cli
from harness.process import Process, free_port

TIMEOUT_S = 300


def output_of(*command):
    return subprocess.run(command, check=True, text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_S).stdout


class PackageTest(unittest.TestCase):
    def setUp(self):
        made = output_of(ROOT / "kindred", "package")
        self.package = next(line for line in made.splitlines() if line.endswith(".deb"))
        folder = tempfile.TemporaryDirectory(prefix="kindred-package-")
        self.addCleanup(folder.cleanup)
        self.root = pathlib.Path(folder.name)
        output_of("dpkg-deb", "--extract", self.package, self.root)

    def test_the_packaged_node_runs_as_the_systemd_unit_specifies(self):
        unit = (self.root / "lib/systemd/system/kindred.service").read_text()
        start, = (line for line in unit.splitlines() if line.startswith("ExecStart="))
        program, config, *rest = start.removeprefix("ExecStart=").split()
        self.assertEqual(rest, ["--dir", "/var/lib/kindred"])
        data = self.root / "var/lib/kindred"
        data.mkdir(parents=True)
        port = free_port()
        node = Process("kindred-server", [f"{self.root}{program}", f"{self.root}{config}", "--dir", str(data),
                                          "--port", str(port), "--peer-port", str(free_port())],
                       self.root / "log")
        self.addCleanup(node.kill)
        node.start()
        node.wait_for_log(READY, READY_TIMEOUT_S)
        self.assertEqual(redis_cli(port, "SET", "k", "v"), "OK")
        self.assertEqual(redis_cli(port, "GET", "k"), "v")
        self.assertIn("one version", output_of(self.root / "usr/bin/kindred-ctl", "-p", str(port), "explain", "k"))

    def test_the_programs_are_hardened(self):
        for program in ("kindred-server", "kindred-ctl"):
            described = output_of("readelf", "--wide", "--dynamic", "--segments", "--dyn-syms", self.root / "usr/bin" / program)
            for mark in ("BIND_NOW", "Flags: NOW PIE", "GNU_RELRO", "__stack_chk_fail", "__glibcxx_assert_fail"):
                self.assertIn(mark, described)
            self.assertRegex(described, r"GNU_STACK .* RW ")

    def test_declares_its_dependencies_and_configuration_files(self):
        needed = output_of("dpkg-deb", "--field", self.package, "Depends")
        for library in ("librocksdb", "libuv1", "libhiredis"):
            self.assertIn(library, needed)
        self.assertEqual(output_of("dpkg-deb", "--info", self.package, "conffiles"),
                         "/etc/kindred/kindred.conf\n/etc/logrotate.d/kindred\n")
        for script in ("postinst", "prerm", "postrm"):
            output_of("sh", "-n", ROOT / "conf" / "debian" / script)


if __name__ == "__main__":
    unittest.main()
