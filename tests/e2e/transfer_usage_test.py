"""Transfers leave the order of eviction alone. KINDRED_REDIS74, KINDRED_REDIS8 and KINDRED_VALKEY9 have NO-TOUCH."""

import subprocess

from harness import transferring
from harness.following import NEWER_SOURCES, Export, Import, run_all
from harness.transferring import address

KEYS = [f"key:{number}" for number in range(50)]
# For each policy: the option of RESTORE and OBJECT, and the distance between the values of two keys.
USAGES = {"allkeys-lru": ("IDLETIME", 1000), "allkeys-lfu": ("FREQ", 1)}


class TransferUsageTest(transferring.TransferTest):
    def prepare(self, policy, source, *others):
        """Empties the servers, and gives each key of `source` its own usage."""
        self.option, self.step = USAGES[policy]
        for client in (source, *others):
            # Every access would raise a frequency, and none decays.
            client.execute_command(*f"CONFIG SET maxmemory-policy {policy} lfu-log-factor 0 lfu-decay-time 0".split())
            client.flushall()
        # The string is no number, because Redis shares those, and their usage, between keys.
        payloads = run_all(source, ["SET s v", "HSET h f 1", "DUMP s", "DUMP h", "DEL s h"])[2:4]
        run_all(source, [("RESTORE", key, 0, payloads[number % 2], self.option, (10 + number) * self.step)
                         for number, key in enumerate(KEYS)])

    def assert_usage(self, *clients):
        for client in clients:
            found = run_all(client, [("OBJECT", self.option, key) for key in KEYS])
            self.assertEqual([round(value / self.step) for value in found], list(range(10, 60)))

    def finish(self, tool):
        self.addCleanup(tool.kill)
        tool.result()

    def test_the_way_out_keeps_the_usage_on_both_sides(self):
        server = self.start_redis(program=(*NEWER_SOURCES, "redis-server")[0])
        for policy in USAGES:
            self.prepare(policy, self.client, server.client)
            self.ctl("export", self.folder / "dump.rdb")
            loaded = self.start_redis("--dir", self.folder, "--maxmemory-policy", policy, "--lfu-decay-time", 0)
            self.ctl("copy", address(self.node), address(server))
            self.assert_usage(self.client, loaded.client, server.client)
            unchecked = () if NEWER_SOURCES else ("--no-compare", "--drop-siblings")
            self.finish(Export(self.folder, self.node.port, server.port, "--overwrite", "--finish", *unchecked))
            self.assert_usage(self.client, server.client)

    def test_a_fetched_file_has_the_usage(self):
        for policy in USAGES:
            self.prepare(policy, self.client)
            subprocess.run(["redis-cli", "-p", str(self.node.port), "--rdb", self.folder / "dump.rdb"],
                           capture_output=True, timeout=60, check=True)
            loaded = self.start_redis("--dir", self.folder, "--maxmemory-policy", policy, "--lfu-decay-time", 0)
            self.assert_usage(self.client, loaded.client)

    def test_the_way_in_keeps_the_usage(self):
        server = self.start_redis(program=("redis-server", *NEWER_SOURCES)[-1])
        for policy in USAGES:
            for way in ("import", "copy", "follow"):
                with self.subTest(policy=policy, way=way):
                    self.prepare(policy, server.client, self.client)
                    if way == "import":
                        server.run("SAVE")
                        self.ctl("import", server.folder / "dump.rdb")
                    elif way == "copy":
                        printed = self.ctl("copy", address(server), address(self.node))
                        self.assertEqual("counts the keys that are read as used" in printed, not NEWER_SOURCES)
                    else:
                        self.finish(Import(self.folder, server.port, self.node.port, "--finish"))
                    self.assert_usage(self.client, *([server.client] if NEWER_SOURCES else []))
