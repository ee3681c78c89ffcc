"""The steps of docs/plugins.md, executed as it prints them. Only the ports differ."""

import pathlib
import tempfile
import unittest

from harness.clients import connect_to
from harness.cluster import READY, READY_TIMEOUT_S, ROOT, server_program
from harness.process import Process, free_port
from harness.runbook import run_block, sections

STEPS = sections("plugins.md")
PASSED = r"PASSED +\] [1-9]"


class PluginGuideTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-")))
        (self.root / "build").mkdir()
        (self.root / "build/release").symlink_to(pathlib.Path(server_program()).resolve().parent)
        (self.root / "examples").symlink_to(ROOT / "examples")
        self.port = free_port()

    def start(self, command):
        command = f"exec {command.strip()} --port {self.port} --peer-port {free_port()}"
        self.node = Process("node", ["bash", "-c", command], self.root)
        self.addCleanup(self.node.kill)
        self.node.start()
        self.node.wait_for_log(READY, READY_TIMEOUT_S)
        return self.enterContext(connect_to("127.0.0.1", self.port))

    def test_the_engine_compiles_conforms_and_stores_keys(self):
        install, build, start, conform = STEPS["In C++"] + STEPS["Testing an engine"]
        run_block(install, self.root)
        for name, language in {"CMakeLists.txt": "cmake", "mine.cc": "cpp"}.items():
            (self.root / "mine" / name).write_text(sections("plugins.md", language)["In C++"][0])
        run_block(build, self.root)
        client = self.start(start)
        self.assertIn("with the mine engine", self.node.log())
        client.set("key", "value")
        self.assertEqual((client.keys(), client.get("key")), (["key"], "value"))
        self.assertRegex(run_block(conform, self.root), PASSED)

    def test_the_resolver_compiles_conforms_and_resolves(self):
        build, start, choose = STEPS["Writing a resolver"]
        self.assertRegex(run_block(build, self.root), PASSED)
        client = self.start(start)
        run_block(choose.replace("redis-cli", f"redis-cli -p {self.port}"))
        for value in ("the longest", "newest"):
            client.execute_command("DPUT", "draft:1", "", value)
        self.assertEqual(client.get("draft:1"), "the longest")
