"""Tests the web console's HTTP API and attacks on it, without a browser."""

import contextlib
import http.client
import json
import select
import socket
import unittest

import redis
from deploy.containers import SCRATCH, isolated, run
from harness.cluster import Cluster
from harness.console_api import TIMEOUT_S, ConsoleApi
from harness.process import free_port
from harness.wait import wait_until
from tls_test import Authority

BATCHES_MAX = 64
CONNECTIONS_MAX = 128
WRITE = [["SET", "attacked", "1"]]


def raw_request(commands, token=""):
    body = json.dumps({"commands": commands})
    return (f"POST /api/commands HTTP/1.1\r\nContent-Type: application/json\r\nX-Kindred-Token: {token}\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}").encode()


class ApiTestCase(unittest.TestCase):
    def setUp(self):
        self.port = free_port()
        cluster = self.enterContext(Cluster(1, {"storage-engine": "memory", "workers": 2, "admin-port": self.port,
                                                "request-timeout-ms": 5000}))
        self.node = cluster.nodes[0]
        self.client = self.enterContext(redis.Redis(port=self.node.port, decode_responses=True))
        self.api = ConsoleApi(self.port, source="127.0.0.7")

    def connect(self, sent):
        connection = self.enterContext(socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S))
        with contextlib.suppress(ConnectionError):  # The node may evict the connection.
            connection.sendall(sent)
        return connection

    def set_user(self, rules):
        self.client.execute_command("ACL", "SETUSER", *rules.split())


class CommandsTest(ApiTestCase):
    def test_values_survive_json(self):
        for value in ("", 'é😀"\\\r\n</script>', '",[' * 400_000, *({"$base64": text} for text in ("/wA=", "7aCA", "wIA="))):
            self.assertEqual(self.api.batch([["SET", "k", value], ["GET", "k"]]), ["OK", value])
        self.assertEqual(self.api.run("INCRBY", "n", 2**53), {"$integer": str(2**53)})
        self.assertEqual(self.api.batch([["ZINCRBY", "z", "0.1", "a"], ["ZINCRBY", "z", "-inf", "a"], ["GET", "none"]]),
                         [0.1, {"$double": "-inf"}, None])
        self.assertEqual(self.api.run("EVAL", "return {double=0/0}", 0), {"$double": "nan"})
        self.client.hset("plain", "a", "b")
        self.client.hset("forged", "$error", "b")
        self.assertEqual(self.api.run("HGETALL", "plain"), {"a": "b"})
        self.assertEqual(self.api.run("HGETALL", "forged"), {"$map": [["$error", "b"]]})
        self.assertIn("WRONGTYPE", self.api.run("GET", "plain")["$error"])

    def test_each_batch_has_its_own_session(self):
        self.assertEqual(self.api.batch([["MULTI"], ["INCR", "n"], ["EXEC"], ["MULTI"]], db=3), ["OK", "QUEUED", [1], "OK"])
        self.assertEqual([self.api.run("GET", "n", db=db) for db in (0, 3)], [None, "1"])
        self.assertEqual(self.api.batch([["INCR", "m"]] * 1000), list(range(1, 1001)))
        wait_until(lambda: self.client.info()["connected_clients"] == 1, TIMEOUT_S, "the sessions are closed")

    def test_a_transaction_runs_entirely_or_not_at_all(self):
        transaction = [["multi"], ["SET", "k", "v"], ["EXPIRE", "k", 1000], ["EXEC"]]
        for command in ("multi", "set", "expire", "exec"):
            self.set_user(f"app reset on >pw ~* +@all -{command}")
            self.api.login("app", "pw")
            replies = self.api.batch(transaction)
            self.assertEqual((len(replies), self.client.exists("k")), (4, 0), command)
            self.assertRegex(replies[-1]["$error"], "NOPERM|EXECABORT")
        self.set_user("app +exec")
        self.assertEqual(self.api.batch(transaction)[-1], ["OK", 1])

    def test_later_commands_run_only_after_the_expected_replies(self):
        def send(expect):
            return self.api.post("commands", {"expect": expect, "commands": [
                ["WATCH", "h"], ["HPEXPIRETIME", "h", "FIELDS", 1, "f"], ["STRLEN", "h"], ["INCR", "n"]]})

        for expect in (["OK", [-1]], ["OK", -2], ["OK", [-2], 10]):
            self.assertEqual([reply["$error"][:7] for reply in json.loads(send(expect).text)["replies"]], ["CHANGED"] * 4)
        for expect in ([], "OK", ["PONG"], [[[1]]], ["OK", [-2], 0, 1]):
            self.assertEqual(send(expect).status, 400, expect)
        self.assertEqual(json.loads(send(["OK", ["-2"], 0]).text)["replies"], ["OK", [-2], 0, 1])
        self.client.hset("h", "f", 1)
        self.assertIn("WRONGTYPE", json.loads(send(["OK", [-1], 0]).text)["replies"][3]["$error"])
        self.assertEqual(self.client.get("n"), "1")

    def test_nothing_runs_after_a_multi_that_is_renamed(self):
        port = free_port()
        cluster = Cluster(1, {"storage-engine": "memory", "admin-port": port})
        cluster.nodes[0].command += ["--rename-command", "multi", "begin"]
        self.enterContext(cluster)
        api = ConsoleApi(port)
        for opening in (["MULTI"], ["BEGIN", "wrongly"]):
            self.assertIn("ERR", api.batch([opening, *WRITE, ["EXEC"]])[1]["$error"])
        self.assertEqual(api.run("DBSIZE"), 0)

    def test_a_node_at_maxclients_serves_the_console(self):
        self.client.config_set("maxclients", 1)
        self.assertEqual(self.api.run("PING"), "PONG")

    def test_commands_that_need_a_connection_are_refused(self):
        for command in ("BLPOP l 0", "XREAD block 0 STREAMS s $", "WAIT 5 0", "subscribe c", "SUNSUBSCRIBE a b", "MONITOR",
                        "AUTH default x", "HELLO 2", "RESET", "QUIT", "CLIENT REPLY OFF", "CLIENT TRACKING ON"):
            self.assertEqual(self.api.send([*WRITE, command.split()]).status, 400, command)
        self.assertEqual(self.client.dbsize(), 0)
        self.assertIsNone(self.api.run("XREAD", "STREAMS", "s", "0"))

    def test_malformed_bodies_are_refused(self):
        nested = b"[" * 19_000 + b"]" * 19_000
        for body in (b"", b"\xff", b"[]", b"{}", nested, b'{"commands":%s}' % nested, b'{"commands":[["\\ud800"]]}',
                     *({"commands": [one]} for one in ([], "GET", [None], [1.5], [{"$base64": "?"}], [{"$base64": 1}])),
                     *({"db": db, "commands": WRITE} for db in (-1, 16, 256, "0")), {"commands": WRITE * 1001}):
            self.assertEqual(self.api.post("commands", body).status, 400, str(body)[:80])
        for body in (b"", b"1", {"user": "default"}, {"user": [], "password": 1}):
            self.assertEqual(self.api.post("login", body).status, 400, body)

    def test_sizes_are_bounded(self):
        self.assertEqual(self.api.send([["ECHO", "x" * (3 << 20)]]).status, 413)
        self.assertEqual(self.api.login("default", "x" * 10_000), 413)
        self.assertEqual(self.api.send([["DEL", *range(20_000)]]).status, 400)
        self.client.set("large", "x" * (5 << 20))
        self.assertEqual(self.api.send([["GET", "large"]] * 100).status, 413)
        wait_until(lambda: self.client.info()["connected_clients"] == 1, TIMEOUT_S, "the session is closed")

    def test_the_console_can_be_disabled(self):
        self.client.config_set("admin-console", "no")
        self.assertEqual([self.api.send(WRITE).status, self.api.get("/").status, self.api.get("/metrics").status],
                         [403, 403, 200])


class LoginTest(ApiTestCase):
    ALICE = "alice reset on >secret ~alice:* +get +set +flushdb"

    def setUp(self):
        super().setUp()
        self.set_user(self.ALICE)
        self.assertEqual(self.api.login("alice", "secret"), 200)

    def test_a_password_requires_a_login(self):
        stranger = ConsoleApi(self.port)
        self.assertEqual(json.loads(stranger.post("session").text),
                         {"user": "default", "logged_in": False, "databases": 16})
        self.client.config_set("requirepass", "right")
        for stranger.token in ("", "0" * 64):
            self.assertEqual(json.loads(stranger.post("session").text), {"user": None, "logged_in": False})
            self.assertEqual(stranger.send(WRITE).status, 401)
        self.assertEqual(stranger.login("default", "right"), 200)
        self.assertEqual(stranger.run("ACL", "WHOAMI"), "default")
        self.assertEqual(stranger.post("logout").status, 200)
        self.assertEqual(stranger.send(WRITE).status, 401)

    def test_permissions_apply_and_logs_name_the_browser(self):
        self.assertEqual(self.api.run("SET", "alice:1", "v"), "OK")
        self.assertIn("NOPERM", self.api.run("GET", "bob:1")["$error"])
        self.assertRegex(self.client.acl_log()[0]["client-info"]["addr"], r"^127\.0\.0\.7:")
        self.assertEqual(self.api.send([["GET", "alice:1"]], db=1).status, 403)
        self.assertEqual(self.api.run("FLUSHDB"), "OK")
        self.node.wait_for_log("Audit: user=alice addr=127.0.0.7:", TIMEOUT_S)
        self.set_user("alice -get")
        self.assertIn("NOPERM", self.api.run("GET", "alice:1")["$error"])

    def test_connections_without_a_login_are_replaced_first(self):
        own = self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)))
        for _ in range(2):
            own.request("POST", "/api/session", "{}", {"Content-Type": "application/json", "X-Kindred-Token": self.api.token})
            self.assertTrue(json.load(own.getresponse())["logged_in"])
            for _ in range(200):
                self.enterContext(socket.create_connection(("127.0.0.1", self.port)))
            self.assertEqual(self.api.get("/healthz").status, 200)

    def test_a_revoked_login_does_not_return_with_its_user(self):
        for change in ("SETUSER alice off", "SETUSER alice resetpass >other", "DELUSER alice"):
            self.assertEqual(self.api.login("alice", "secret"), 200)
            self.client.execute_command("ACL", *change.split())
            self.set_user(self.ALICE)
            self.assertEqual(self.api.send(WRITE).status, 401, change)

    def test_revocation_applies_to_a_request_that_is_still_arriving(self):
        request = raw_request([["SET", "alice:1", "v"]], self.api.token)
        connection = self.connect(request[:-1])
        self.set_user("alice off")
        connection.sendall(request[-1:])
        self.assertEqual(connection.recv(12), b"HTTP/1.1 401")

    def test_guessing_is_throttled_and_logged(self):
        self.assertEqual(self.api.login("eve\nforged line", "guessed"), 401)
        self.node.wait_for_log(r'user="eve\nforged line" addr=127.0.0.7:', TIMEOUT_S)
        self.assertEqual({self.api.login("alice", "guessed") for _ in range(100)}, {401, 429})
        entry = self.client.acl_log()[0]
        self.assertEqual((entry["reason"], entry["username"]), ("auth", "alice"))
        self.assertNotIn("guessed", self.node.log())
        self.assertIsNone(self.api.run("GET", "alice:1"))
        self.assertEqual(ConsoleApi(self.port).login("alice", "secret"), 200)


class AttackTest(ApiTestCase):
    """The node has no password, so each defence must work without one."""

    def test_cross_site_requests(self):
        own = f"http://127.0.0.1:{self.port}"
        for origin in ("http://evil.example", "null", "http://127.0.0.1:1", own + ".evil.example"):
            for name in ("commands", "login", "logout", "session"):
                self.assertEqual(self.api.post(name, {"commands": WRITE}, {"Origin": origin}).status, 403, origin)
        self.assertEqual(self.api.send(WRITE, {"Sec-Fetch-Site": "same-site"}).status, 403)
        for kind in ("", "text/plain", "text/plain; application/json", "application/x-www-form-urlencoded"):
            self.assertEqual(self.api.send(WRITE, {"Content-Type": kind}).status, 415, kind)
        for method in ("GET", "OPTIONS"):
            response = self.api.request(method, "/api/commands", {"Origin": "http://evil.example"})
            self.assertEqual((response.status, response.headers["Access-Control-Allow-Origin"]), (405, None))
        self.assertEqual(self.client.dbsize(), 0)
        self.assertEqual(self.api.send(WRITE, {"Origin": own, "Sec-Fetch-Site": "same-origin"}).status, 200)

    def test_the_body_of_a_refused_request_is_not_a_request(self):
        hidden = raw_request(WRITE)
        for path in (b"/api/commands", b"/healthz", b"/", b"/nothing"):
            connection = self.connect(b"POST %s HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s" % (path, len(hidden), hidden))
            with connection.makefile("rb") as responses:
                self.assertEqual(responses.read().count(b"HTTP/1.1 "), 1)
        self.assertEqual(self.client.dbsize(), 0)

    def test_dns_rebinding(self):
        self.client.config_set("admin-hosts", "DB.example .corp.example")
        for name in ("evil.example", "127.0.0.1.evil.example", "localhost.evil.example", "evildb.example",
                     "evilcorp.example", "a.db.example"):
            host = {"Host": f"{name}:{self.port}"}
            self.assertEqual(self.api.send(WRITE, {**host, "Origin": "http://" + host["Host"]}).status, 403, name)
            for path, status in {"/": 403, "/ring": 403, "/healthz": 200, "/metrics": 200}.items():
                self.assertEqual(self.api.get(path, host).status, status, path)
            self.assertEqual(self.api.get("/metrics", {**host, "Accept-Language": "en"}).status, 403)
        self.assertEqual(self.client.dbsize(), 0)
        for name in ("localhost:1", "[::1]", "[::1]:80", "10.1.2.3", "db.EXAMPLE.:443", "a.corp.example"):
            self.assertEqual(self.api.send([], {"Host": name}).status, 200, name)

    def test_responses_forbid_framing_sniffing_and_inline_scripts(self):
        for response in (self.api.get("/"), self.api.get("/<script>"), self.api.send([["ECHO", "<script>"]])):
            policy = response.headers["Content-Security-Policy"]
            self.assertIn("default-src 'none'", policy)
            self.assertIn("frame-ancestors 'none'", policy)
            self.assertNotIn("unsafe-inline", policy)
            self.assertEqual(response.headers["X-Content-Type-Options"], "nosniff")
        for path in ("/../../../etc/passwd", "/vendor/../api.js", "/vendor/"):
            self.assertEqual(self.api.get(path).status, 404, path)

    def test_slow_clients_do_not_starve_probes(self):
        for sent in (raw_request(WRITE)[:-1], b"GET /nothing HTTP/1.1\r\n\r\n", b"GET /vendor/chart.js HTTP/1.1\r\n\r\n" * 40):
            for _ in range(140):
                self.connect(sent)
            self.assertEqual(self.api.get("/healthz").status, 200)
            self.assertEqual(self.api.run("PING"), "PONG")

    def test_slow_commands_do_not_starve_probes_or_shutdown(self):
        self.client.execute_command("CLIENT", "PAUSE", 600_000, "WRITE")
        for _ in range(BATCHES_MAX):
            self.connect(raw_request(WRITE))
        wait_until(lambda: self.client.info()["connected_clients"] == BATCHES_MAX + 1, TIMEOUT_S, "the batches wait")
        for _ in range(100):
            self.assertEqual(self.connect(raw_request(WRITE)).recv(12), b"HTTP/1.1 503")
        self.assertEqual(self.api.get("/healthz").status, 200)
        self.assertEqual(self.node.stop(), 0)

    def test_pipelining_clients_do_not_starve_probes(self):
        for connection in [self.connect(b"HEAD /ring HTTP/1.1\r\n\r\n" * 500) for _ in range(CONNECTIONS_MAX)]:
            self.assertEqual(connection.recv(12), b"HTTP/1.1 200")
        self.assertEqual(self.api.get("/healthz").status, 200)

    def test_pipelined_requests_are_read_only_as_fast_as_they_are_answered(self):
        request = b"HEAD /ring HTTP/1.1\r\n\r\n"
        connection = self.connect(b"")
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 17)
        sent = answered = 0
        while answered < 1000:
            readable, writable, _ = select.select([connection], [connection], [], TIMEOUT_S)
            if writable:
                sent += connection.send((request * 5000)[sent % len(request):])
            else:
                self.assertTrue(readable)
                answered += connection.recv(1 << 16).count(b"HTTP/1.1 200")
        self.assertLess(sent, 2 << 20)

    def test_unfinished_bodies_share_a_memory_limit(self):
        request = raw_request([["ECHO", "x" * 2_000_000]])
        connections = [self.connect(request[:-1]) for _ in range(30)]
        wait_until(lambda: len(select.select(connections, [], [], 0)[0]) >= 14, TIMEOUT_S, "the oldest are closed")
        connections[-1].sendall(request[-1:])
        self.assertEqual(connections[-1].recv(12), b"HTTP/1.1 200")


class RemoteClientTest(unittest.TestCase):
    @isolated
    def test_protected_mode_and_plain_http(self):
        run("ip address add 192.0.2.1/32 dev lo")
        port = free_port()
        node = self.enterContext(Cluster(1, {"admin-port": port, "request-timeout-ms": 5000})).nodes[0]
        local, remote = ConsoleApi(port), ConsoleApi(port, source="192.0.2.1")
        self.assertIn("Protected mode", remote.send(WRITE).text)
        self.assertEqual(remote.login("default", ""), 403)
        self.assertEqual(local.run("ACL", "SETUSER", "default", ">right"), "OK")
        self.assertEqual(remote.login("default", "right"), 200)

        node.stop()
        certificate, key = Authority(SCRATCH, "authority").sign("node")
        node.start(["--admin-tls-port", str(free_port()), "--tls-auth-clients", "no",
                    "--tls-cert-file", str(certificate), "--tls-key-file", str(key)])
        node.wait_ready()
        self.assertIn("only with TLS", remote.get("/").text)
        self.assertEqual([remote.login("default", "right"), local.login("default", "right")], [403, 200])
        self.assertEqual(remote.get("/healthz").status, 200)
