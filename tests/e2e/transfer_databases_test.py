"""Transfers find out which databases a server really has, and let no key overwrite another."""

import socket
import socketserver
import threading

from harness import transferring
from harness.cluster import Cluster
from harness.following import raw_client, run_all
from harness.process import free_port
from harness.transferring import address


class OneDatabase(socketserver.ThreadingTCPServer):
    """A proxy for a Redis that turns SELECT below `limit` into SELECT 0. Like Kvrocks, it may accept any number."""

    daemon_threads = True

    def __init__(self, redis_port, limit):
        self.port, self._redis_port, self._limit = free_port(), redis_port, limit
        super().__init__(("127.0.0.1", self.port), None)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def finish_request(self, request, _):
        with socket.create_connection(("127.0.0.1", self._redis_port)) as server, request.makefile("rb") as requests:
            replies = threading.Thread(target=self._pass_back, args=(server, request))
            replies.start()
            while header := requests.readline():
                words = [requests.read(int(requests.readline()[1:]) + 2)[:-2] for _ in range(int(header[1:]))]
                if words[0] == b"SELECT" and int(words[1]) < self._limit:
                    words[1] = b"0"
                server.sendall(header + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
            server.shutdown(socket.SHUT_WR)
            replies.join()

    @staticmethod
    def _pass_back(server, request):
        while data := server.recv(1 << 16):
            request.sendall(data)


def contents(server):
    clients = [raw_client(server.port, database) for database in range(16)]
    return {(number, key.decode()): int(client.get(key)) for number, client in enumerate(clients)
            for key in client.keys()}


class TransferDatabasesTest(transferring.TransferTest):
    def proxy_for(self, server, limit):
        proxy = self.enterContext(OneDatabase(server.port, limit))
        self.addCleanup(proxy.shutdown)
        return proxy

    def test_a_source_that_ignores_select_has_one_database(self):
        server = self.start_redis()
        self.assertIn("done: 0 keys", self.ctl("copy", address(self.proxy_for(server, 2**63)), address(self.node)))
        server.run("SET k 1")
        for limit, denied in ((2**63, "-info -client"), (16, "-client"), (16, "-info")):
            server.run(f"ACL SETUSER default +@all {denied}")
            source = address(self.proxy_for(server, limit))
            self.client.flushall()
            self.ctl("copy", source, address(self.node))
            self.assertIn("only one database", self.ctl("copy", source, address(self.node), "--database", 3, code=1))
            self.assertEqual(contents(self.node), {(0, "k"): 1})

    def test_equal_databases_are_all_copied(self):
        server = self.start_redis()
        server.run("SET k 1", "COPY k k DB 1", "COPY k k DB 2")
        for denied in ("", "-info", "-info -client"):
            server.run(f"ACL SETUSER default +@all {denied}")
            self.client.flushall()
            self.ctl("copy", address(server), address(self.node))
            self.assertEqual(contents(self.node), {(0, "k"): 1, (1, "k"): 1, (2, "k"): 1})

    def test_a_target_that_ignores_select_gets_only_database_zero(self):
        self.client.set("k", 1)
        raw_client(self.node.port, 3).set("k", 2)
        self.ctl("export", self.folder / "dump.rdb")
        server = self.start_redis()
        target = self.proxy_for(server, 2**63)
        for arguments, named in ((("copy", address(self.node), address(target)), self.node),
                                 (("import", self.folder / "dump.rdb"), target),
                                 (("export", "--follow", address(target), "--finish"), self.node)):
            server.run("FLUSHALL")
            printed = self.ctl(*arguments, server=named, code=1)
            self.assertIn("database 3: the target accepts SELECT, but has only one", printed)
            self.assertEqual(contents(server), {(0, "k"): 1})
        server.run("ACL SETUSER default -client")
        self.ctl("copy", address(self.node), address(server))
        self.assertEqual(contents(server), {(0, "k"): 1, (3, "k"): 2})

    def test_merged_databases_overwrite_no_key(self):
        server = self.start_redis()
        server.run("MSET same 1 first 1", "SELECT 2", "MSET same 2 second 2", "SAVE")
        file = server.folder / "dump.rdb"
        for arguments, stdin in ((("copy", address(server), address(self.node)), b""), (("import", file), b""),
                                 (("import",), file.read_bytes())):
            self.client.flushall()
            printed = self.ctl(*arguments, "--to-database", 5, stdin=stdin, code=1)
            self.assertIn("1 failed failed: same: the key of database 2 would overwrite that of database 0", printed)
            self.assertEqual(contents(self.node), {(5, "same"): 1, (5, "first"): 1, (5, "second"): 2})

    def test_a_restore_into_one_database_overwrites_no_key(self):
        source = self.enterContext(Cluster(1, {"storage-engine": "rocksdb"})).nodes[0]
        run_all(raw_client(source.port), ["MSET same 1 first 1 gone 1", "DEL gone", "SELECT 2",
                                          "MSET same 1 second 2 gone 2", "RING BACKUP one"])
        printed = self.ctl("restore", source.data / "backups" / "one", "--work-dir", self.folder, "--to-database", 5,
                           "--existing", "replace", code=1)
        self.assertRegex(printed, "1 failed failed: same: the key of database . would overwrite that of database")
        self.assertEqual(contents(self.node), {(5, "same"): 1, (5, "first"): 1, (5, "second"): 2, (5, "gone"): 2})

    def test_a_server_is_not_copied_onto_itself(self):
        for server in (self.node, self.start_redis()):
            run_all(raw_client(server.port), ["SET k 1", "SELECT 1", "SET k 2"])
            for options in ((), ("--to-database", 1)):
                printed = self.ctl("copy", address(server), address(server), *options, code=1)
                self.assertIn("the source is the target", printed)
            self.ctl("copy", address(server), address(server), "--database", 0, "--to-database", 2)
            self.assertEqual(contents(server), {(0, "k"): 1, (1, "k"): 2, (2, "k"): 1})
