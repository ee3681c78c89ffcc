"""Sentinel clients, and nodes that present themselves as a standalone Redis."""

import subprocess
import unittest

import redis
from harness.clients import connect, connect_to
from harness.cluster import Cluster, ctl_program, redis_cli
from harness.process import free_port
from harness.sentinel import agreed_entry_node, named_port
from harness.wait import wait_until
from redis.sentinel import Sentinel, SentinelConnectionPool

DIRECTIVES = {"workers": 2, "ring-partitions": 16, "request-timeout-ms": 5000}


def client_of(sentinel, name, **options):
    return redis.Redis(connection_pool=SentinelConnectionPool(name, sentinel, **options))


def listed_names(client):
    return client.execute_command("SENTINEL MASTERS")


class SentinelTest(unittest.TestCase):
    def start(self, directives=None):
        self.cluster = self.enterContext(Cluster(3, {**DIRECTIVES, **(directives or {})}))
        self.entry = agreed_entry_node(self.cluster.nodes)
        self.others = [node for node in self.cluster.nodes if node is not self.entry]

    def check_redis_py_fails_over(self, name):
        sentinel = Sentinel([(node.host, node.port) for node in (self.entry, *self.others)],
                            min_other_sentinels=2, socket_timeout=10)
        client = client_of(sentinel, name, db=3)
        client.mset({"a": 1, "b": 2})
        self.entry.kill()
        agreed_entry_node(self.others)
        self.assertEqual(client.incr("a"), 2)
        reader = client_of(sentinel, name, db=3, **{"is_master": False})
        self.assertEqual(reader.mget("a", "b"), [b"2", b"2"])

    def test_redis_py_fails_over_with_a_configured_name_in_standalone_mode(self):
        self.start({"cluster-enabled": "no", "sentinel-master-names": ("cache", "jobs")})
        self.check_redis_py_fails_over("jobs")

    def test_redis_py_fails_over_with_a_name_that_another_node_learned(self):
        self.start()
        named_port(self.entry, "orders")
        wait_until(lambda: all("orders" in listed_names(connect(node)) for node in self.others),
                   30, "every node knows the name")
        self.check_redis_py_fails_over("orders")

        self.others[0].kill()
        wait_until(lambda: named_port(self.others[1]) is None, 30, "an isolated node names no master")
        self.assertRegex(redis_cli(self.others[1].port, "SENTINEL", "CKQUORUM", "x"), "^NOQUORUM 1 usable")

    def test_drained_and_hung_nodes_are_replaced(self):
        self.start()
        events = connect(self.others[0]).pubsub()
        events.subscribe("+switch-master")
        events.get_message(timeout=30)
        self.assertEqual(redis_cli(self.entry.port, "RING", "DRAIN", "FORCE"), "OK")
        successor = agreed_entry_node(self.others, self.cluster.nodes)
        # Just after startup, a node may name another one until it hears that the successor has bootstrapped.
        named = self.entry
        while named is not successor:
            switches = {f"mymaster 127.0.0.1 {named.port} 127.0.0.1 {node.port}": node
                        for node in self.others if node is not named}
            announced = events.get_message(timeout=30)["data"]
            self.assertIn(announced, switches)
            named = switches[announced]

        redis_cli(self.entry.port, "RING", "UNDRAIN")
        hung = agreed_entry_node(self.cluster.nodes)
        hung.pause()
        agreed_entry_node([node for node in self.cluster.nodes if node is not hung])
        hung.resume()

    def test_the_sentinel_port_needs_no_password_and_reveals_no_data(self):
        port = free_port()
        cluster = Cluster(1, {**DIRECTIVES, "sentinel-port": port})
        node = self.enterContext(cluster).nodes[0]
        agreed_entry_node([node])
        connect(node).config_set("requirepass", "secret")
        self.assertRegex(redis_cli(node.port, "SENTINEL", "MASTERS"), "^NOAUTH")

        sentinel = connect_to(node.host, port)
        self.assertEqual(sentinel.info()["redis_mode"], "sentinel")
        self.assertEqual(sentinel.role(), ["sentinel", ["mymaster"]])
        self.assertIn("flags master", redis_cli(port, "-3", "SENTINEL", "PRIMARY", "any"))
        for command in ("GET k", "CLIENT LIST", "CONFIG GET *", "PUBLISH c m", "MULTI", "MONITOR"):
            self.assertRegex(redis_cli(port, *command.split()), "^ERR unknown command")
        events = sentinel.pubsub()
        events.psubscribe("*")
        events.get_message(timeout=30)
        for login in ({}, {"password": "secret"}):
            client = client_of(Sentinel([(node.host, port)], sentinel_kwargs=login), "mymaster", password="secret")
            self.assertEqual(client.publish("private", "message"), 0)

        with self.assertRaisesRegex(redis.ResponseError, "too many subscriptions"):
            sentinel.execute_command("PSUBSCRIBE", "a" * 9000, "b" * 9000)
        redis_cli(port, "SENTINEL", "MASTER", "mymaster,status=ok,address=forged:1")
        self.assertNotIn("forged", redis_cli(port, "INFO"))

        for number in range(200):
            self.assertEqual(sentinel.execute_command("SENTINEL MASTER", f"name-{number}")["port"], node.port)
        self.assertLessEqual(len(listed_names(sentinel)), 65)


class StandaloneModeTest(unittest.TestCase):
    def test_clients_detect_a_standalone_redis(self):
        node = self.enterContext(Cluster(1, {**DIRECTIVES, "cluster-enabled": "no"})).nodes[0]
        client = connect(node)
        info = client.info()
        self.assertEqual((info["redis_mode"], info["cluster_enabled"]), ("standalone", 0))
        self.assertIn("mode\nstandalone", redis_cli(node.port, "HELLO"))
        self.assertEqual(client.config_get("cluster-enabled"), {"cluster-enabled": "no"})
        for command in ("CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER HELP", "CLUSTER KEYSLOT k", "CLUSTER LINKS",
                        "READONLY", "READWRITE", "ASKING"):
            self.assertEqual(redis_cli(node.port, *command.split()),
                             "ERR This instance has cluster support disabled")
        with self.assertRaisesRegex(redis.exceptions.RedisClusterException, "not enabled"):
            redis.RedisCluster(node.host, node.port)
        self.assertEqual(client.mget("a", "b"), [None, None])
        subprocess.run([ctl_program(), "-p", str(node.port), "explain", "a"], check=True, capture_output=True)
