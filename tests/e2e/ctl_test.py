"""kindred-ctl, run as an operator or a script would. data_transfer_test.py and restore_test.py cover its transfers."""

import base64
import contextlib
import json
import os
import pathlib
import pty
import re
import subprocess
import time
import unittest

import redis
import tls_test
from harness.cluster import Cluster, ctl_program, redis_cli
from harness.process import free_port
from harness.wait import wait_until

FAILED, USAGE, UNREACHABLE, DENIED, WARNING, CRITICAL = range(1, 7)
SUBCOMMANDS = ("status ring explain top can-stop drain join leave remove replace keyspace "
               "repair backup verify support-bundle restore import export copy").split()
HOSTILE = b"\x1b]0;title\x07\r\n\xc2\x9b\xe2\x80\xae\xff" * 20


def command_line(node, *arguments):
    words = [*(["-p", node.port] if node else []), *arguments]
    return [ctl_program(), "-t", "30", *(word if isinstance(word, bytes) else str(word) for word in words)]


def run(node, *arguments, stdin="", **environment):
    return subprocess.run(command_line(node, *arguments), input=stdin, capture_output=True, text=True, timeout=120,
                          env={**os.environ, "LC_ALL": "C.UTF-8", **environment})


def output_on_terminal(node, *arguments):
    ours, theirs = pty.openpty()
    with open(ours, "rb", buffering=0) as screen, subprocess.Popen(
            command_line(node, *arguments), stdout=theirs, stderr=theirs, env={**os.environ, "TERM": "xterm"}):
        os.close(theirs)
        output = b""
        with contextlib.suppress(OSError):  # Reading fails once the program has closed the terminal.
            while chunk := screen.read(4096):
                output += chunk
    return output.decode()


def connect(node, **options):
    return redis.Redis(port=node.port, socket_timeout=60, **options)


def fill(node, count, size=10):
    """Uses DPUT. A SET would go through a leader, whose log takes the place of hints and repair."""
    client = connect(node)
    for number in range(count):
        client.execute_command("DPUT", f"key:{number}", "", os.urandom(size))


class CtlTest(unittest.TestCase):
    def create(self, size, directives=None):
        self.cluster = Cluster(size, {"ring-partitions": 16, "workers": 1, "request-timeout-ms": 10000,
                                      "durability": "async", **(directives or {})})
        self.addCleanup(self.cluster.destroy)
        return self.cluster.nodes

    def start(self, size, directives=None):
        self.create(size, directives)
        self.cluster.start()
        self.await_output(self.cluster.nodes[0], "^OK: ", "status")
        return list(self.cluster.nodes)

    def ctl(self, node, *arguments, code=0, **options):
        done = run(node, *arguments, **options)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertTrue((done.stdout + done.stderr).replace("\n", "").isprintable(), done)
        return done

    def text(self, node, *arguments, **options):
        """Returns the standard output on one line, after checking its width."""
        output = self.ctl(node, *arguments, **options).stdout
        self.assertLessEqual(max(map(len, output.splitlines())), 80, output)
        return " ".join(output.split())

    def json(self, node, *arguments, **options):
        return json.loads(self.ctl(node, *arguments, "--json", **options).stdout)

    def await_output(self, node, pattern, *arguments):
        with contextlib.suppress(TimeoutError):
            return wait_until(lambda: re.search(pattern, run(node, *arguments).stdout), 60, pattern)
        self.fail(f"{pattern} did not appear in {run(node, *arguments)}")

    def test_which_node_is_down_what_waits_for_it_and_whether_another_may_restart(self):
        first, second, third = self.start(3)
        self.assertIn("Yes, node-2 can stop", self.text(first, "can-stop", "node-2"))
        self.assertEqual(self.json(second, "can-stop")["node"], "node-2")
        self.assertIn("no such member", self.json(first, "can-stop", "nobody", code=FAILED)["error"])
        third.kill()
        self.cluster.wait_for_members(first, 2)
        fill(first, 40)
        self.await_output(first, r"WAITING FOR.*\nnode-3 +40 ", "status")
        status = self.text(first, "status", code=WARNING)
        self.assertRegex(status, "^WARNING: Node node-3 is down.*`kindred-ctl remove node-3`")
        self.assertIn(self.json(first, "status", code=WARNING)["problems"][0]["remedy"], status)
        self.assertRegex(self.text(first, "can-stop", "node-2", code=WARNING), "^No, .*node-3")
        self.assertFalse(self.json(first, "can-stop", f"127.0.0.1:{second.port}", code=WARNING)["can_stop"])
        self.assertIn("kindred-ctl remove node-3", self.ctl(first, "leave", "node-3", "--yes", code=FAILED).stderr)
        self.ctl(first, "drain", "node-3", code=UNREACHABLE)
        self.assertEqual(self.json(first, "repair", code=WARNING)["incomplete"], list(range(16)))
        second.kill()
        self.await_output(first, "^CRITICAL", "status")
        self.assertRegex(self.text(first, "status", code=CRITICAL), "`kindred-ctl remove node-[23] node-[23] --force`")

    def test_why_a_key_has_two_versions_and_which_key_is_hot(self):
        first, second, third = self.start(3)
        began_ms = time.time() * 1000
        redis_cli(first.port, "DPUT", "cart:7", "", "apples", "W", 3)  # The next write gets a later timestamp.
        redis_cli(second.port, "DPUT", "cart:7", "", "pears")
        self.assertRegex(self.text(third, "explain", "cart:7"),
                         r'2 versions, because .*:\d\d\.\d{3} node-1 6 B "apples" .*node-2 5 B "pears" .*DPUT')
        self.assertAlmostEqual(self.json(third, "explain", "cart:7")["versions"][0]["time_ms"], began_ms, delta=60_000)
        self.assertIn("does not exist", self.text(third, "explain", "-n", 3, "cart:7"))
        for key in ("status", "[a,b]", "-h", "", "--json"):
            self.assertEqual(json.loads(self.ctl(third, "--json", "explain", "--", key).stdout)["key"], key)
        for node in (first, second):
            redis_cli(node.port, "DPUT", "hash", "", node.name, "FIELD", "milk")
        self.assertIn("milk 2", self.text(third, "explain", "hash"))
        self.assertIn('"node-2"', self.text(third, "explain", "hash", "--field", "milk"))
        redis_cli(second.port, "-r", 500, "GET", "popular")
        self.await_output(third, r"KEY.*\npopular ", "top")
        self.assertEqual([entry["key"] for entry in self.json(third, "top", "--count", 1)["keys"]], ["popular"])
        self.assertIn("node-1", self.text(third, "top", "partitions"))

    def test_how_far_a_new_node_has_got_and_leaving_through_the_node_itself(self):
        first, second, _ = self.start(3)
        fill(first, 400, size=3000)
        self.assertIn("no node is waiting", self.ctl(first, "join", code=FAILED).stderr)
        new = self.cluster.add_node({"auto-join": "no", "background-rate": "64kb"})
        new.start()
        self.await_output(first, "Waiting to join: node-4", "ring")
        self.assertRegex(self.text(first, "join", "--dry-run"), "Plan: join node-4 .* 12 partitions will move")
        self.ctl(first, "join", "node-4", stdin="n\n", code=FAILED)
        self.ctl(first, "join", "node-4", "nobody", "--yes", code=FAILED)
        self.assertEqual(redis_cli(first.port, "RING", "PLAN"), "")
        redis_cli(first.port, "RING", "LEAVE", "node-2")
        self.assertIn("staged: leave node-2", self.json(first, "join", "node-4", "--yes", code=FAILED)["error"])
        self.assertIn("leave node-2", redis_cli(first.port, "RING", "PLAN"))
        redis_cli(first.port, "RING", "CLEAR")

        self.text(first, "join", "node-4", "--no-wait", stdin="y\n")
        self.await_output(second, r"node-4 +\[#+-+\] +\d+% +\d+/12 ", "status")
        new.pause()
        self.assertIn("stalled", self.json(second, "join", "--yes", "--stall-timeout", 0, code=WARNING)["error"])
        new.resume()
        self.cluster.settle()
        self.await_output(second, "node-4 +(joining|up) ", "status")
        connect(new).config_set("background-rate", "64mb")
        self.assertTrue(self.json(second, "join", "node-4", "--yes")["finished"])
        self.assertEqual([node["partitions"] for node in self.json(second, "ring")["nodes"]], [12] * 4)
        self.assertRegex(output_on_terminal(first, "leave", "node-1", "--yes"), r"\r\[[#-]+\] +\d+% .*is complete")
        self.assertEqual(first.wait_for_exit(), 0)
        self.assertEqual(len(connect(new).keys()), 400)

    def test_draining_replacing_and_removing(self):
        first, second, third = self.start(3, {"request-timeout-ms": 3000})
        fill(first, 40)
        self.assertEqual(self.json(first, "drain", "node-2"), {"node": "node-2", "drained": True})
        self.assertEqual([connect(node).info()["ready"] for node in (first, second)], [1, 0])
        self.assertIn("node-2", self.json(first, "drain", "node-3", code=WARNING)["error"])
        self.assertIn("is drained", self.text(first, "drain", "node-3", "--force"))
        for node in (second, third):
            self.assertIn("back in service", self.text(first, "drain", node.name, "--undo"))
        self.await_output(first, "^OK: ", "status")
        self.assertIn("leave node-3", self.ctl(first, "remove", "node-3", "--force", "--yes", code=FAILED).stderr)

        third.kill()
        new = self.cluster.add_node({"auto-join": "no"})
        new.start()
        self.await_output(first, "(?s)node-3 +default +down.*Waiting to join: node-4", "ring")
        self.assertRegex(self.text(first, "replace", "node-3", "node-4", stdin="y\n"),
                         "Plan: replace node-3 .* by node-4 .* is complete")
        self.assertEqual(connect(new).dbsize(), 40)
        second.kill()
        self.await_output(first, "node-2 +default +down", "ring")
        self.assertTrue(self.json(first, "remove", "node-2", "--yes")["finished"])
        new.kill()
        self.await_output(first, "node-4 +default +down", "ring")
        self.assertIn("NOMAJORITY", self.json(first, "remove", "node-4", "--yes", code=FAILED)["error"])
        self.assertFalse(self.json(first, "remove", "node-4", "--force", "--dry-run")["committed"])
        self.assertIn("are lost", self.text(first, "remove", "node-4", "--force", stdin="n\n", code=FAILED))
        self.assertTrue(self.json(first, "remove", "node-4", "--force", "--yes")["finished"])
        self.assertEqual(len(connect(first).keys()), 40)

    def test_removing_a_lost_data_centre(self):
        east, west = self.create(2, {"replicas": 2})
        east.set_option("datacenter", "east")
        west.set_option("datacenter", "west")
        self.cluster.start()
        west.kill()
        self.await_output(east, "node-2 .*down", "status")
        self.assertIn("remove node-2 by force", self.text(east, "remove", "--datacenter", "west", "--force", "--yes"))
        self.assertEqual(connect(east).incr("counter"), 1)

    def test_keyspaces(self):
        node, = self.start(1)
        self.assertRegex(self.text(node, "-n", 2, "keyspace", "set", "a:*", "TTL", 9000, "EVICT", "off"),
                         r"^a:\* .*ttl 9000 evict off$")
        self.assertEqual(self.json(node, "keyspace", "list", "-n", 2)["keyspaces"][0]["ttl"], 9000)
        self.assertIn("no keyspaces", self.text(node, "keyspace"))
        self.ctl(node, "keyspace", "set", "a:*", "COLOUR", "red", code=FAILED)
        self.ctl(node, "keyspace", "delete", "a:*", code=FAILED)
        self.assertEqual(self.json(node, "-n", 2, "keyspace", "delete", "a:*"), {"keyspaces": []})

    def test_evictions_at_another_node_fail_a_copy(self):
        first, second = self.start(2, {"replicas": 1})
        client = connect(first)
        key = next(key for key in range(100) if self.json(first, "explain", key)["nodes"] == [second.name])
        client.set(key, os.urandom(600_000))
        client.config_set("maxmemory", "1mb", "maxmemory-policy", "allkeys-lru")
        url = f"redis://127.0.0.1:{first.port}"
        failure, = self.json(None, "copy", f"{url}/0", f"{url}/1", code=FAILED)["failures"]
        self.assertIn("node node-2 has reached its maxmemory", failure["reason"])

    def test_repair_reaches_the_partitions_of_other_nodes(self):
        nodes = self.start(4, {"anti-entropy-interval-ms": 0, "hint-store-max": 0, "sloppy-quorum": "no"})
        nodes[3].stop()
        self.cluster.wait_for_members(nodes[0], 3)
        client = connect(nodes[0])
        fill(nodes[0], 200)
        self.cluster.start()
        self.await_output(nodes[0], "^OK: ", "status")
        self.assertGreater(self.json(nodes[0], "repair")["keys_repaired"], 0)
        self.assertTrue(all(client.execute_command("DEXPLAIN", f"key:{number}")[-1] for number in range(200)))
        self.assertIn("repaired 0 keys", self.text(nodes[1], "repair", 3, 4))
        self.ctl(nodes[0], "repair", 16, code=USAGE)

    def test_long_and_hostile_names_fit_and_are_escaped(self):
        node, = self.create(1, {"zone": "z" * 60})
        node.set_option("node-name", "n" * 56 + "-29")
        self.cluster.start()
        for _ in range(50):
            connect(node).set(HOSTILE, HOSTILE * 10)
        for view in (["top"], ["top", "large"], ["explain", HOSTILE]):
            self.await_output(node, r"\\x1b", *view)
            self.text(node, *view)
        for view in (["status"], ["ring", "--partitions"]):
            self.assertRegex(self.text(node, *view), r"n\.\.\.n+-29 ")
        self.assertEqual(base64.b64decode(self.json(node, "top")["keys"][0]["key"]["$base64"]), HOSTILE)
        self.json(node, "can-stop", HOSTILE, code=FAILED)

    def test_backup_verify_restore_export_and_import(self):
        node, = self.start(1)
        fill(node, 30)
        backup = pathlib.Path(self.json(node, "backup", "nightly")["parts"][0]["directory"])
        self.json(node, "backup", "nightly", code=FAILED)
        self.assertTrue(self.json(None, "verify", backup.parent)["backups"][0]["ok"])
        export = node.folder / "dump.rdb"
        self.assertEqual(self.json(node, "export", export)["keys"], 30)
        connect(node).execute_command("ACL", "SETUSER", "default", "-dump")
        self.assertEqual(self.json(node, "export", export, code=FAILED)["failed"], 30)  # The good file stays.
        for load in (["import", export], ["restore", backup, "--same-cluster", "--work-dir", node.folder]):
            connect(node).flushall()
            self.assertEqual(self.json(node, *load)["keys"], 30)
            self.assertEqual(len(connect(node).keys()), 30)
        next(backup.glob("*.manifest")).write_text("damaged")
        self.assertIn("FAILED", self.ctl(None, "verify", backup, code=FAILED).stdout)

    def test_logins_permissions_and_silent_nodes(self):
        node, = self.start(1)
        password, file = "p@ss word", node.folder / "password"
        file.write_text(password + "\n")
        redis_cli(node.port, "ACL", "SETUSER", "ann", "on", ">secret", "~ann:*", "+@read")
        redis_cli(node.port, "CONFIG", "SET", "requirepass", password)
        self.assertIn("REDISCLI_AUTH", self.ctl(node, "status", code=DENIED).stderr)
        self.ctl(node, "status", "-a", "wrong", code=DENIED)
        self.ctl(node, "-a", password, "status", "-h", "localhost")
        self.ctl(node, "status", "--password-file", file)
        self.ctl(node, "status", REDISCLI_AUTH=password)
        self.ctl(node, "status", KINDRED_REQUIREPASS_FILE=file)
        self.ctl(node, "status", "-h", "localhost", KINDRED_REQUIREPASS_FILE=file, code=DENIED)
        self.ctl(None, "status", "-u", f"redis://default:p%40ss%20word@127.0.0.1:{node.port}")
        for arguments, code in ((["explain", "ann:1"], 0), (["explain", "bob:1"], DENIED), (["status"], DENIED)):
            self.json(node, *arguments, "--user", "ann", "--pass", "secret", code=code)
        node.pause()
        self.assertIn("no answer within 0.2 s", self.json(node, "status", "-t", 0.2, code=UNREACHABLE)["error"])
        node.kill()
        self.assertIn("refused", self.json(node, "status", code=UNREACHABLE)["error"])

    def test_tls(self):
        port = free_port()
        node, = self.create(1, {"tls-port": port})
        authority = tls_test.Authority(node.folder, "authority")
        certificate, key = authority.sign("node", "IP:127.0.0.1")
        for name, path in (("cert", certificate), ("key", key), ("ca-cert", authority.certificate)):
            node.set_option(f"tls-{name}-file", path)
        self.cluster.start()
        trust, identity = ["--cacert", authority.certificate], ["--cert", certificate, "--key", key]
        secure = ["-p", port, "--tls"]
        self.ctl(None, "repair", *secure, *trust, *identity, "--sni", "node")
        self.ctl(None, "ring", *secure, *identity, "--insecure")
        for wrong in (trust, identity, [*trust, *identity, "--sni", "other"]):
            self.ctl(None, "ring", *secure, *wrong, code=UNREACHABLE)
        fill(node, 2, size=3 << 20)
        url = f"rediss://127.0.0.1:{port}"
        self.ctl(None, "copy", f"{url}/0", f"{url}/1", *trust, *identity)
        self.assertTrue(connect(node, db=1).get("key:1") == connect(node).get("key:1"))

    def test_help_and_wrong_usage(self):
        for subcommand in SUBCOMMANDS:
            self.assertIn(f" {subcommand} ", self.text(None, "-h"))
            self.assertIn(f"kindred-ctl {subcommand}", self.text(None, subcommand, "--help"))
        for wrong in ([], ["stauts"], ["explain"], ["leave"], ["leave", "", "--yes"], ["join"], ["export"],
                      ["status", "-p", 70000], ["status", "-u", "http://a"], ["top", "--by", "colour"],
                      ["import", "-n", 3], ["copy", "a:1", "redis://b/0"], ["drain"], ["remove", "--yes"],
                      ["remove", "a", "--force"], ["replace", "a", "--yes"], ["keyspace", "set"],
                      ["export", "file", "--to-database", 1]):
            self.assertIn("error", self.json(None, *wrong, code=USAGE))


if __name__ == "__main__":
    unittest.main()
