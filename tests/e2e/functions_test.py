"""Tests that function commands reply as in redis-server, and that all nodes share the same libraries."""

import contextlib
import threading
import time
import unittest

import redis
from harness.cluster import Cluster, redis_cli
from harness.side_by_side import SideBySide
from harness.wait import wait_until
from redis.cluster import ClusterNode, RedisCluster

REGISTER = "redis.register_function"
# Each is a library's code.
LOADS = f"""
x = 1
return math.random()
return redis.call('PING')
return redis.setresp(3)
return redis.nosuch
return _G
return string.format('x')
pcall(1)
redis.x = 1
redis.log(1)
redis.log(redis.LOG_DEBUG, redis.REDIS_VERSION)
foo bar
return 1
return 1 1
local a = 1 + {{}}
{REGISTER}()
{REGISTER}('f1')
{REGISTER}('f1', 'x')
{REGISTER}('f1', function() end, 1)
{REGISTER}(nil, function() end)
{REGISTER}('', function() end)
{REGISTER}('a-b', function() end)
{REGISTER}{{1}}
{REGISTER}{{[{{}}] = 1}}
{REGISTER}{{function_name = {{}}}}
{REGISTER}{{function_name = 'f'}}
{REGISTER}{{callback = function() end}}
{REGISTER}{{callback = 1}}
{REGISTER}{{description = {{}}}}
{REGISTER}{{flags = 'x'}}
{REGISTER}{{flags = {{'x'}}}}
{REGISTER}{{flags = {{{{}}}}}}
{REGISTER}{{nosuch = 1}}
{REGISTER}('f1', function() end) {REGISTER}('f1', function() end)
while true do end
""".strip().split("\n")
# Each is the body of a function of (keys, args), called with two keys and two arguments.
CALLS = """
return {keys, args}
return KEYS
return redis.register_function('x', function() end)
x = 1
_G.x = 1
error('my own')
error({err='MYCODE own'})
return {err='MYCODE own'}
return redis.call('SET', keys[1], args[1])
return redis.call('GET', keys[1])
return redis.call('nosuch')
return redis.pcall('nosuch')
return redis.call('GET')
redis.setresp(3); return redis.call('HGETALL', 'none')
return {map = {a = 1}}
return math.floor(3.7) .. string.rep('x', 3) .. cjson.encode({1})
count = 1
return redis.call('EVAL', 'return 1', 0)
return redis.call('FCALL', 'f', 0)
return redis.call('FUNCTION', 'LIST')
return loadstring('return 5')()
return _G.redis == redis
""".strip().split("\n")
HEADERS = ["#!lua", "#!lua name=a name=b", "#!lua\tname=a  ", "#!lua NAME=a", "#!LuA name='a b'",
           '#!lua name="a', "#! name=a", "#! ", "#!", "!", "#!nosuch name=a", "#!lua name=a x=b",
           "#!lua name=", '#!lua name="a"']


def library(name, code):
    return f"#!lua name={name}\n{code}"


def returning(name, function, value):
    return library(name, f"{REGISTER}('{function}', function() return '{value}' end)")


class RedisCompatibilityTest(unittest.TestCase):
    """Sends the same commands to a node and to redis-server, and expects identical replies."""

    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)

    def compare(self, *words):
        with self.subTest(words=words):
            ours, theirs = self.both.ask(words)
            self.assertEqual(ours, theirs)

    def load(self, code):
        self.compare("FUNCTION", "LOAD", "REPLACE", library("lib", code))

    def compare_all(self, version):
        self.both = self.stack.enter_context(SideBySide())
        self.both.ask(["HELLO", version])
        for code in LOADS:
            self.load(code)
        for body in CALLS:
            self.load(f"{REGISTER}('f', function(keys, args) {body} end)")
            self.compare("FCALL", "F", 2, "{t}a", "{t}b", 7, "x")
        for header in HEADERS:
            self.compare("FUNCTION", "LOAD", "REPLACE",
                         f"{header}\n{REGISTER}('g', function() end)")
            self.compare("FUNCTION", "FLUSH")
        self.load("local n = 0 "
                  f"{REGISTER}('f', function() n = n + 1 return n end) "
                  f"{REGISTER}{{function_name = 5, description = 6, callback = function() end}}")
        for _ in range(3):
            self.compare("FCALL", "f", 0)
        self.compare("FCALL", "5", 0)
        self.compare("FCALL_RO", "f", 0)
        self.compare("FUNCTION", "STATS")
        self.load(f"{REGISTER}{{function_name = 'r', description = 'reads', "
                  "callback = function(keys) return redis.call('SET', keys[1], 1) end, "
                  "flags = {'no-writes', 'ALLOW-OOM', 'allow-stale', 'allow-cross-slot-keys'}}")
        self.compare("FUNCTION", "LIST")
        self.compare("FCALL", "r", 1, "x")
        self.compare("FCALL_RO", "r", 1, "x")
        for words in (["LIST", "WITHCODE", "LIBRARYNAME", "L?b"], ["LIST", "LIBRARYNAME", "x"],
                      ["LIST", "LIBRARYNAME"], ["LIST", "x\r\ny"], ["LIST", "WITHCODE", "withcode"],
                      ["LOAD"], ["LOAD", "x"], ["LOAD", "REPLACE"], ["LOAD", "x", "y"],
                      ["LOAD", library("lib", "")], ["LOAD", returning("other", "R", 1)],
                      ["LOAD", "#!lua name=x"], ["DELETE", "nosuch"], ["DELETE"], ["KILL"],
                      ["FLUSH", "x"], ["FLUSH", "x", "y"], ["STATS", "x"], ["nosuch"], ["DUMP", "x"],
                      ["RESTORE", "x"], ["RESTORE", "x", "y"], ["RESTORE", "x", "y", "z"],
                      ["DELETE", "lib"], ["STATS"], ["FLUSH", "ASYNC"]):
            self.compare("FUNCTION", *words)
        for words in (["FCALL"], ["FCALL", "f"], ["FCALL", "f", "x"], ["FCALL", "f", "0"]):
            self.compare(*words)
        self.load(f"{REGISTER}('f', function() end)")
        for count in ("x", "-1", "1"):
            self.compare("FCALL", "f", count)
        self.compare("COMMAND", "GETKEYS", "FCALL", "f", "1", "x", "y")

    def test_resp2(self):
        self.compare_all(2)

    def test_resp3(self):
        self.compare_all(3)

    def test_dumps_go_to_redis_and_back(self):
        with SideBySide() as both:
            node, theirs = (redis.Redis(port=port) for port in both.ports)
            long_one = returning("long", "h", "x" * 70000)
            for code in (returning("a", "f", 1), returning("b", "g", 2), long_one):
                theirs.function_load(code)
            node.function_restore(theirs.function_dump())
            self.assertEqual([node.fcall(name, 0) for name in "fg"], [b"1", b"2"])
            self.assertEqual(len(node.fcall("h", 0)), 70000)
            theirs.function_flush()
            theirs.function_restore(node.function_dump())
            self.assertEqual([theirs.fcall(name, 0) for name in "fg"], [b"1", b"2"])
            theirs.function_flush()
            theirs.function_load(returning("a", "f", 1))
            alone = theirs.function_dump()
            for client in (node, theirs):
                with self.assertRaisesRegex(redis.ResponseError, "^Library a already exists"):
                    client.function_restore(alone)
                client.function_load(returning("a", "f2", 3), replace=True)
                client.function_load(returning("c", "f", 4))
                with self.assertRaisesRegex(redis.ResponseError, "^Function f already exists"):
                    client.function_restore(alone, "REPLACE")
                self.assertEqual(client.fcall("f", 0), b"4")
                client.function_restore(alone, "FLUSH")
                self.assertEqual(client.fcall("f", 0), b"1")


class FunctionsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, {"workers": 2, "request-timeout-ms": 10000})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.clients = [redis.Redis(port=port) for port in cls.cluster.ports]

    def wait_for_result(self, client, function, value):
        """Waits until the function returns the expected value or, for None, no longer exists."""
        def does():
            try:
                return client.fcall(function, 0) == value
            except redis.ConnectionError:
                return False
            except redis.ResponseError as error:
                return value is None and "not found" in str(error)
        wait_until(does, 20, f"{function} answers {value}")

    def names(self, client):
        with contextlib.suppress(redis.ConnectionError):
            return sorted(entry[1].decode() for entry in client.function_list())
        return None

    def test_libraries_reach_every_node_and_survive_restarts(self):
        first, second, third = self.clients
        first.function_load(returning("known", "known", "one"))
        for client in (second, third):
            self.wait_for_result(client, "known", b"one")
        node = self.cluster.nodes[2]
        node.kill()
        second.function_load(returning("known", "known", "two"), replace=True)
        second.function_load(returning("more", "more", "three"))
        second.function_delete("more")
        node.start()
        node.wait_ready()
        self.wait_for_result(third, "known", b"two")
        self.assertNotIn("more", self.names(third))
        for node in self.cluster.nodes:
            node.kill()
        self.cluster.start()
        for client in self.clients:
            self.wait_for_result(client, "known", b"two")

    def test_cluster_clients_ask_every_node(self):
        client = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", self.cluster.ports[0])])
        self.addCleanup(client.close)
        code = "#!lua name=everywhere\nredis.register_function('everywhere', function() return 1 end)"
        client.function_load(code)
        for port in self.cluster.ports:
            self.assertEqual(redis_cli(port, "FCALL", "everywhere", 0), "1")
        client.function_delete("everywhere")
        for port in self.cluster.ports:
            self.assertIn("Function not found", redis_cli(port, "FCALL", "everywhere", 0))

    def test_what_was_deleted_does_not_come_back(self):
        first, _, third = self.clients
        third.function_load(returning("gone", "gone", 1))
        self.wait_for_result(first, "gone", b"1")
        node = self.cluster.nodes[2]
        node.kill()
        first.function_delete("gone")
        node.start()
        node.wait_ready()
        self.wait_for_result(third, "gone", None)
        self.wait_for_result(first, "gone", None)

    def test_concurrent_loads_converge(self):
        def load(number):
            with redis.Redis(port=self.cluster.ports[number % 3]) as client:
                for turn in range(10):
                    # Another library may already define the function.
                    with contextlib.suppress(redis.ResponseError):
                        client.function_load(returning(f"many{turn % 4}", f"many{(turn + number) % 5}",
                                                       number), replace=True)

        threads = [threading.Thread(target=load, args=(number,)) for number in range(6)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

        def reported(client):
            return [client.function_dump(), self.names(client)]

        wait_until(lambda: reported(self.clients[0]) == reported(self.clients[1]) == reported(self.clients[2]),
                   20, "all nodes have the same libraries")

    def test_isolated_on_keys_of_one_partition(self):
        self.clients[0].function_load(library("count", f"{REGISTER}('increment', function(keys) "
                                              "local n = redis.call('GET', keys[1]) or 0 "
                                              "redis.call('SET', keys[1], n + 1) return n + 1 end)"))
        for client in self.clients[1:]:
            wait_until(lambda client=client: "count" in (self.names(client) or ()), 20, "it is known")
        seen = []

        def run(number):
            with redis.Redis(port=self.cluster.ports[number % 3]) as client:
                seen.extend(client.fcall("increment", 1, "{functions}") for _ in range(10))

        threads = [threading.Thread(target=run, args=(number,)) for number in range(9)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(sorted(seen), list(range(1, 91)))

    def test_in_transactions(self):
        client = self.clients[0]
        with client.pipeline() as pipeline:
            pipeline.function_load(library("twice", f"{REGISTER}('twice', function(keys) "
                                           "return redis.call('INCRBY', keys[1], 2) end)"))
            pipeline.set("{p}a", 1).fcall("twice", 1, "{p}a").get("{p}a").function_delete("twice")
            self.assertEqual(pipeline.execute(), [b"twice", True, 3, b"3", True])
        self.assertNotIn("twice", self.names(client))

    def test_an_endless_function_is_seen_and_killed(self):
        client = self.clients[0]
        client.config_set("busy-reply-threshold", 500)
        client.function_load(library("endless", f"{REGISTER}('endless', function() while true do end end)"))
        endless = threading.Thread(target=lambda: self.assertRaisesRegex(
            redis.ResponseError, "killed", redis.Redis(port=self.cluster.ports[0]).fcall, "endless", 0))
        endless.start()
        wait_until(lambda: client.function_stats()[1] is not None, 20, "it runs for long")
        running = client.function_stats()[1]
        self.assertEqual(running[:4], [b"name", b"endless", b"command", [b"FCALL", b"endless", b"0"]])
        with self.assertRaisesRegex(redis.ResponseError, "FUNCTION KILL"):
            client.script_kill()
        begin = time.monotonic()
        client.execute_command("FUNCTION", "KILL")
        endless.join(10)
        self.assertFalse(endless.is_alive())
        self.assertLess(time.monotonic() - begin, 5)


class JoiningTest(unittest.TestCase):
    def test_a_node_gains_functions_on_joining_and_drops_them_on_leaving(self):
        with Cluster(1) as left, Cluster(1) as found:
            left.allow_growth()
            found.allow_growth()
            first, second = (redis.Redis(port=cluster.ports[0]) for cluster in (left, found))
            first.function_load(returning("first", "f", 1))
            second.function_load(returning("second", "g", 2))
            node = left.add_node()
            node.start()
            node.wait_ready()
            client = redis.Redis(port=node.port)
            wait_until(lambda: client.function_list() != [], 20, "it knows the functions")
            wait_until(lambda: redis_cli(node.port, "RING", "TRANSFERS") == "", 60, "nothing moves")
            first.execute_command("RING", "LEAVE", node.name, "NOW")
            wait_until(lambda: not node.alive(), 60, "it has gone")
            node.stop()
            node.command[node.command.index(f"127.0.0.1:{left.nodes[0].peer_port}")] = \
                f"127.0.0.1:{found.nodes[0].peer_port}"
            node.start()
            wait_until(lambda: redis_cli(found.nodes[0].port, "RING", "JOIN", node.name, "NOW").isdigit(), 30,
                       "the other cluster has heard of the node and admits it")
            node.wait_ready()
            wait_until(lambda: client.function_list() != [], 20, "it knows the functions")
            for each in (client, second):
                self.assertEqual([entry[1] for entry in each.function_list()], [b"second"])


if __name__ == "__main__":
    unittest.main()
