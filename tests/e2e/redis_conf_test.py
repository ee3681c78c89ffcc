"""Nodes that start with the configuration files and command lines of Redis."""

import os
import pathlib
import signal
import socket
import subprocess
import tempfile
import unittest

import redis
from deploy.containers import isolated
from harness.cluster import SECRET, Cluster, redis_cli, server_program
from harness.console_api import ConsoleApi
from harness.process import Process, free_port
from harness.wait import wait_until

DEBIAN_CONF = "/etc/redis/redis.conf"
OTHER_SERVERS = ("KINDRED_REDIS74", "KINDRED_REDIS8", "KINDRED_VALKEY9")
TIMEOUT_S = 60


class ServerTestCase(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-conf-")))
        self.port, self.peer_port = free_port(), free_port()
        self.ports = ["--port", self.port, "--peer-port", self.peer_port]

    def run_server(self, *arguments, stdin=""):
        return subprocess.run([server_program(), *map(str, arguments)], input=stdin, text=True, cwd=self.folder,
                              capture_output=True, timeout=TIMEOUT_S)

    def launch(self, *command):
        process = Process("server", command, self.folder)
        self.addCleanup(process.kill)
        process.start()
        process.wait_for_log("eady to accept", TIMEOUT_S)
        return process

    def start_daemon(self, *arguments):
        pidfile = self.folder / "pid"
        done = self.run_server(*arguments, *self.ports, "--dir", self.folder, "--pidfile", pidfile,
                               "--logfile", self.folder / "daemon.log", "--supervised", "no")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.addCleanup(wait_until, lambda: not pidfile.exists(), TIMEOUT_S, "the daemon removes its pidfile")
        self.addCleanup(os.kill, int(pidfile.read_text()), signal.SIGTERM)
        return done


class FilesTest(ServerTestCase):
    @unittest.skipUnless(os.access(DEBIAN_CONF, os.R_OK), "only root and the redis group can read the file")
    def test_the_file_of_debian_starts_a_durable_node(self):
        self.start_daemon(DEBIAN_CONF)
        self.assertEqual(redis_cli(self.port, "SET", "k", "v"), "OK")
        self.assertEqual(redis_cli(self.port, "CONFIG", "GET", "durability"), "durability\ngroup")
        line, = (line for line in (self.folder / "daemon.log").read_text().splitlines() if "appendfsync" in line)
        self.assertIn("rdbchecksum", line)

    def test_all_defaults_and_rewritten_files_of_other_servers_are_accepted(self):
        for program in ("redis-server", *filter(None, map(os.environ.get, OTHER_SERVERS))):
            with self.subTest(program):
                file = self.folder / "redis.conf"
                file.write_text(f'port {self.port}\nbind 127.0.0.1\nsave ""\n')
                server = self.launch(program, file)
                with redis.Redis(port=self.port) as client:
                    client.config_rewrite()
                    defaults = client.config_get("*")
                server.kill()
                done = self.run_server("--check-config", file, "-",
                                       stdin="".join(f'{name} "{value}"\n' for name, value in defaults.items()))
                self.assertEqual((done.stderr, done.returncode), ("", 0))

    def test_check_config_reports_all_problems_and_writes_nothing(self):
        text = "daemonize yes\ndir data\nlogfile log\npidfile pid\nunixsocket s\n"
        self.assertEqual(self.run_server("-", "--check-config", stdin=text).returncode, 0)
        wrong = ["requirepas x", "replicaof a 1", "aclfile none", "storage-engine none", "tls-port 1", "bind 192.0.2.7"]
        done = self.run_server("--check-config", "-", stdin=text + "\n".join(wrong))
        self.assertEqual((done.returncode, len(done.stderr.splitlines())), (1, len(wrong)), done.stderr)
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_the_data_of_redis_is_reported_and_kept(self):
        (self.folder / "old.rdb").write_text("REDIS")
        (self.folder / "appendonlydir").mkdir()
        done = self.start_daemon("--daemonize yes", "--save", "", "--appendonly", "yes", "--dbfilename", "old.rdb")
        self.assertIn(f"import {self.folder}/old.rdb", done.stderr)
        self.assertIn("appendonlydir", done.stderr)
        self.assertEqual({path.name: path.read_text() for path in self.folder.glob("*.rdb*")}, {"old-old.rdb.1": "REDIS"})


class ProcessTest(ServerTestCase):
    def test_a_daemon_does_not_wait_for_its_seeds_but_reports_a_failure(self):
        self.start_daemon("--daemonize", "yes", "--seed", f"127.0.0.1:{free_port()}")
        done = self.run_server(*self.ports, "--daemonize", "yes", "--dir", "other", "--logfile", "other.log")
        self.assertEqual(done.returncode, 1)
        self.assertIn("Address already in use", done.stderr)

    def test_a_supervised_node_stays_in_the_foreground(self):
        node = self.launch("env", "UPSTART_JOB=k", "NOTIFY_SOCKET=/none", server_program(), *self.ports,
                           "--daemonize", "yes", "--supervised", "upstart")
        wait_until(lambda: os.waitid(os.P_PID, node.pid, os.WSTOPPED | os.WNOHANG), TIMEOUT_S, "the node stops itself")
        node.resume()
        self.assertIn("process_supervised:upstart", redis_cli(self.port, "INFO", "server"))


class ListenersTest(ServerTestCase):
    def test_a_unix_socket_serves_clients_and_is_cleaned_up(self):
        path = self.folder / "s"
        flags = ["--port", 0, "--unixsocket", path, "--unixsocketperm", 660, "--workers", 2]
        self.launch(server_program(), *flags).kill()
        node = self.launch(server_program(), *flags)
        self.assertEqual(path.stat().st_mode & 0o777, 0o660)
        self.assertIn("already in use", self.run_server(*flags, "--dir", "other").stdout)
        first, second = (self.enterContext(redis.Redis(unix_socket_path=str(path))) for _ in range(2))
        first.set("k", b"v" * 2_000_000)
        self.assertEqual(len(second.get("k")), 2_000_000)
        self.assertEqual({(each["addr"], each["flags"]) for each in first.client_list()}, {(f"{path}:0", "U")})
        with first.monitor() as monitor:
            second.ping()
            self.assertEqual(monitor.next_command()["client_type"], "unix")
        self.assertEqual(node.stop(), 0)
        self.assertFalse(path.exists())
        path.write_text("not a socket")
        self.assertEqual(self.run_server(*flags).returncode, 1)
        self.assertEqual(path.read_text(), "not a socket")

    @isolated
    def test_all_addresses_without_a_secret_leave_the_peer_port_closed(self):
        self.assertEqual(self.run_server(*self.ports, "--bind", "*").returncode, 1)
        self.launch(server_program(), "--port", self.port, "--bind", "*", "-::*", "--admin-port", free_port())
        with redis.Redis(host="127.0.0.9", port=self.port) as client:
            self.assertEqual(client.incr("n"), 1)
            self.assertEqual(client.config_get("bind"), {"bind": "* -::*"})
        self.assertRaises(ConnectionRefusedError, socket.create_connection, ("127.0.0.1", self.port + 10000))


class RenameCommandTest(unittest.TestCase):
    def test_the_names_of_the_clients_node_apply_wherever_commands_run(self):
        cluster = Cluster(3, {**SECRET, "storage-engine": "memory", "workers": 2, "request-timeout-ms": 10000})
        node, admin_port = cluster.nodes[0], free_port()
        node.set_option("admin-port", admin_port)
        for old, new in (("DEL", ""), ("INCR", "up"), ("EVAL", "lua"), ("PUBLISH", "say"), ("CONFIG", "hidden"),
                         ("MONITOR", "spy")):
            node.command += ["--rename-command", old, new]
        self.enterContext(cluster)
        renamed, plain = (self.enterContext(redis.Redis(port=port)) for port in cluster.ports[:2])
        run = renamed.execute_command
        for key in range(20):  # These keys have leaders on all nodes.
            self.assertEqual(run("UP", key), 1)
            self.assertEqual(renamed.pipeline().execute_command("up", key).get(key).execute(), [2, b"2"])
            self.assertEqual(run("lua", "redis.call('say', 'c', 'm') return redis.call('up', KEYS[1])", 1, key), 3)
            for name in ("del", "incr", ""):
                self.assertRaisesRegex(redis.ResponseError, "Unknown", run, "lua", "redis.call(ARGV[1], KEYS[1])", 1, key, name)
            self.assertEqual(plain.eval("return redis.call('del', KEYS[1])", 1, key), 1)
        self.assertRaisesRegex(redis.ResponseError, "unknown command", renamed.pipeline().delete("k").execute)
        self.assertEqual(renamed.command_count(), plain.command_count() - 1)
        self.assertEqual(redis_cli(node.port, "COMMAND", "INFO", "incr"), "")
        self.assertEqual(redis_cli(node.port, "COMMAND", "GETKEYS", "up", "k"), "k")
        run("hidden", "set", "timeout", 0)
        self.assertNotIn("hidden", node.log().lower())
        console = ConsoleApi(admin_port)
        self.assertIn("unknown command", console.run("DEL", "k")["$error"])
        self.assertRaisesRegex(Exception, "connection of its own", console.run, "spy")
        run("ACL", "SETUSER", "default", "-incr")
        self.assertRaises(redis.exceptions.NoPermissionError, run, "up", "k")
