"""The commands, options and replies that Redis and Valkey have added since Redis 7.0."""

import functools
import pathlib
import re
import shlex
import unittest

import redis
from differential.run import Server
from harness.clients import connect, race
from harness.cluster import SECRET, Cluster
from harness.wait import wait_until

TRANSCRIPT = pathlib.Path(__file__).parent / "fixtures" / "newer_commands.txt"


def plain(reply):
    kind, content = reply
    if content is None or kind == b"*":
        return content and [plain(item) for item in content]
    if kind == b"-":
        return "-" + re.sub(r" script: \w+, on.*", "", content.decode())
    return int(content) if kind == b":" else content.decode()


class NewerCommandsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, {**SECRET, "workers": 2, "request-timeout-ms": 10000}))

    def setUp(self):
        self.client = connect(self.cluster.nodes[0])
        self.server = Server(self.cluster.ports[1], 2)
        self.addCleanup(self.server.close)
        self.client.flushall()

    def ask(self, *lines):
        """Sends the commands in one pipeline."""
        return list(map(plain, self.server.ask([[word.encode() for word in shlex.split(line)] for line in lines])))

    def test_replies_match_the_transcript(self):
        for section in TRANSCRIPT.read_text().split("\n\n")[1:]:
            commands, expected = zip(*(line.split(" => ") for line in section.splitlines()[1:]))
            for replies in (self.ask("FLUSHALL", *commands)[1:], self.ask("FLUSHALL", "MULTI", *commands, "EXEC")[-1]):
                for command, reply, wanted in zip(commands, replies, expected, strict=True):
                    with self.subTest(command):
                        self.assertEqual(str(reply), wanted)

    def test_the_announced_version_enables_client_side_caching(self):
        self.assertRegex(self.client.info("server")["redis_version"], r"^7\.4\.")
        self.assertEqual(self.ask("HELLO")[0][:4], ["server", "redis", "version", self.client.info()["redis_version"]])

    def test_compare_and_set_loses_no_update(self):
        def count(node):
            client, done = connect(node), 0
            while done < 10:
                old = int(client.get("n"))
                done += bool(client.execute_command("SET", "n", old + 1, "IFEQ", old))

        self.client.set("n", 0)
        race(*(functools.partial(count, node) for node in self.cluster.nodes * 2))
        self.assertEqual(self.client.get("n"), "60")

    def test_comparisons_read_a_split_string(self):
        value = "x" * 2_000_000
        self.client.mset({"plain": value + "y", "split": value})
        self.client.append("split", "y")
        self.client.copy("split", "other")
        digest, = self.ask("DIGEST plain")
        self.assertEqual(self.client.execute_command("DELIFEQ", "split", value + "z"), 0)
        self.assertEqual(self.ask("DIGEST split", f"SET split 1 IFDEQ {digest}", "GET split"), [digest, "OK", "1"])
        self.assertEqual(self.client.execute_command("DELIFEQ", "other", value + "y"), 1)

    def test_comparisons_need_a_majority(self):
        with Cluster(3, {"request-timeout-ms": 500, "storage-engine": "memory"}) as cluster:
            for node in cluster.nodes[1:]:
                node.kill()
            client = connect(cluster.nodes[0])
            wait_until(lambda: client.info("kindred")["members_up"] == 1, 30, "the failures are detected")
            for command in ("SET k 1 IFNE 0", "DELIFEQ k 1", "MSETEX 1 k 1 NX"):
                with self.assertRaisesRegex(redis.ResponseError, "NOREPLICAS|NOQUORUM|TRYAGAIN"):
                    client.execute_command(*command.split())

    def test_waitaof_counts_only_synced_writes(self):
        self.assertEqual(self.ask("SET k 1", "WAITAOF 1 2 0"), ["OK", [1, 2]])
        self.addCleanup(self.ask, "CONFIG SET durability group")
        *_, unsynced, refused = self.ask("CONFIG SET durability async", "SET k 2", "WAITAOF 0 1 0", "WAITAOF 1 0 0")
        self.assertEqual(unsynced, [0, 0])
        self.assertIn("durability group", refused)

    def test_a_consumer_becomes_active_when_it_receives_an_entry(self):
        self.ask("XGROUP CREATE s g $ MKSTREAM", "XREADGROUP GROUP g c BLOCK 1 STREAMS s >")
        self.assertEqual(self.client.xinfo_consumers("s", "g")[0]["inactive"], -1)
        self.ask("XADD s * a b", "XREADGROUP GROUP g c STREAMS s >")
        self.assertGreaterEqual(self.client.xinfo_consumers("s", "g")[0]["inactive"], 0)

    def test_a_blocked_client_loses_a_revoked_permission(self):
        def revoke_and_push():
            wait_until(lambda: self.client.info("clients")["blocked_clients"] == 1, 10, "it waits")
            self.client.execute_command("ACL", "SETUSER", "u", "resetkeys")
            self.client.rpush("l", "x")

        self.client.execute_command(*"ACL SETUSER u on >pw ~* +@all".split())
        user = connect(self.cluster.nodes[0], username="u", password="pw")
        race(revoke_and_push, lambda: self.assertRaises(redis.exceptions.NoPermissionError, user.blpop, "l"))
        self.assertEqual(self.client.llen("l"), 1)

    def test_client_info_has_the_new_fields(self):
        info = self.ask("CLIENT NO-TOUCH ON", "CLIENT SETINFO LIB-NAME x", "WATCH a b", "CLIENT INFO")[-1]
        self.assertRegex(info, "flags=T .* watch=2 .* lib-name=x lib-ver=")
        self.assertIn("flags=N", self.ask("RESET", "CLIENT INFO")[-1])

    def test_absent_commands_are_explained(self):
        for reply in self.ask("JSON.GET k", "FT.SEARCH i q", "VADD k", "XNACK k", "XADD s IDMP p i * a b"):
            self.assertIn("Kindred does not support", reply)
