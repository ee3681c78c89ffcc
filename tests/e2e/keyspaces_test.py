"""Keyspaces and users of the whole cluster, on real nodes."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

import redis
from harness.cluster import SECRET, Cluster, redis_cli
from harness.known_collections import KnownCollections
from harness.wait import wait_until

MEMORY = {"storage-engine": "memory"}


def client(node, **login):
    return redis.Redis(port=node.port, decode_responses=True, **login)


def sibling(node, key, value):
    node.execute_command("DPUT", key, "", value)


class KeyspacesTest(unittest.TestCase):
    def test_keyspaces_reach_every_node_and_survive_restarts(self):
        with Cluster(3, MEMORY) as cluster:
            first, second, third = map(client, cluster.nodes)
            for value in ('["tea"]', '["milk","tea"]'):
                sibling(first, "cart:1", value)
            self.assertIn(third.get("cart:1"), ('["tea"]', '["milk","tea"]'))
            self.assertTrue(second.execute_command(
                "KEYSPACE", "SET", "cart:*", "RESOLVER", "union", "TTL", "600000"))
            wait_until(lambda: len(third.execute_command("KEYSPACE", "LIST")) == 1, 5,
                       "the keyspace at every node")
            for node in (first, second, third):
                wait_until(lambda: node.get("cart:1") == '["milk","tea"]', 5,
                           "the union at every node")
            self.assertEqual(len(first.execute_command("DGET", "cart:1")[1]), 2)
            self.assertEqual(first.append("cart:1", "!"), len('["milk","tea"]!'))
            self.assertEqual(third.get("cart:1"), '["milk","tea"]!')
            wait_until(lambda: first.set("cart:2", "[]") and first.ttl("cart:2") > 500, 5,
                       "another worker of the node goes by it too")
            self.assertEqual(first.ttl("other"), -2)
            hidden = sum(int(node.info("versions")["conflicts_hidden"])
                         for node in (first, second, third))
            self.assertGreater(hidden, 0)
            clocks = first.info("versions")["clock_sizes_histogram"]
            self.assertGreaterEqual(sum(clocks.values()), 2, "each key's clock has a size")

            cluster.stop()
            cluster.start()
            row = client(cluster.nodes[0]).execute_command("KEYSPACE", "GET", "cart:*")
            self.assertEqual(dict(zip(row[::2], row[1::2]))["resolver"], "union")
            self.assertEqual(client(cluster.nodes[1]).execute_command(
                "KEYSPACE", "DEL", "cart:*", "none"), 1)
            self.assertIsNone(client(cluster.nodes[1]).execute_command("KEYSPACE", "GET", "cart:*"))

    def test_directives_apply_at_cluster_formation(self):
        directives = {**MEMORY, "keyspace": ("draft:*", "resolver", "siblings", "r", "1")}
        with Cluster(3, directives) as cluster:
            node = client(cluster.nodes[2])
            sibling(node, "draft:1", "1")
            sibling(node, "draft:1", "2")
            self.assertIn(node.get("draft:1"), ("1", "2"))
            with self.assertRaisesRegex(redis.ResponseError, "CONFLICT the key has 2 versions"):
                node.incr("draft:1")
            for command in (("RENAME", "draft:1", "new"), ("RENAMENX", "draft:1", "new"), ("MOVE", "draft:1", 1)):
                self.assertRaisesRegex(redis.ResponseError, "^CONFLICT", node.execute_command, *command)
            self.assertEqual((node.exists("new"), client(cluster.nodes[2], db=1).exists("draft:1")), (0, 0))
            self.assertEqual(len(node.execute_command("DGET", "draft:1")[1]), 2)
            self.assertEqual(node.incr("other"), 1)
            with self.assertRaisesRegex(redis.ResponseError, "unknown resolver 'nosuch'"):
                node.execute_command("KEYSPACE", "SET", "a*", "RESOLVER", "nosuch")

    def test_a_resolver_must_be_loaded_on_all_nodes(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        root, plugin = pathlib.Path(__file__).resolve().parents[2], f"{folder}/resolver.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-I", root, "-o", plugin, root / "tests/unit/plugins_api/test_resolver.c"],
                       check=True)
        cluster = Cluster(3, MEMORY)
        self.addCleanup(cluster.destroy)
        first, second, third = cluster.nodes
        for node in (first, second):
            node.set_option("plugin", plugin)
        cluster.start()

        def use(resolver):
            return redis_cli(first.port, "KEYSPACE", "SET", "a*", "RESOLVER", resolver)

        self.assertIn(f"{third.name} lacks the resolver 'pure-c'", use("pure-c"))
        self.assertIn(f"Node {third.name} lacks the resolver pure-c.", redis_cli(first.port, "RING", "REPORT"))
        third.stop()
        self.assertIn(f"{third.name} did not confirm", use("pure-c"))
        self.assertEqual(use("union"), "OK")
        third.set_option("plugin", plugin)
        third.start()
        third.wait_ready()
        cluster.settle()
        self.assertEqual(use("pure-c"), "OK")

    def test_an_unknown_resolver_stops_the_start(self):
        cluster = Cluster(1, {**MEMORY, "keyspace": ("a*", "resolver", "nosuch")})
        self.addCleanup(cluster.destroy)
        cluster.nodes[0].start()
        self.assertEqual(cluster.nodes[0].wait_for_exit(), 1)
        self.assertIn("directive 'keyspace': unknown resolver 'nosuch'", cluster.nodes[0].log())

    def test_sets_without_registers_follow_each_other(self):
        with Cluster(3, MEMORY) as cluster:
            nodes = [client(node) for node in cluster.nodes]
            nodes[0].execute_command("KEYSPACE", "SET", "tags:*", "REGISTERS", "OFF")
            for round_ in range(20):
                for number, node in enumerate(nodes):
                    self.assertTrue(node.set("tags:1", f"{round_}.{number}"))
            versions = nodes[0].execute_command("DGET", "tags:1")[1]
            self.assertEqual(versions, ["19.2"])
            pipeline = nodes[1].pipeline(transaction=False)
            for number in range(50):
                pipeline.set("tags:1", number)
            pipeline.get("tags:1")
            self.assertEqual(pipeline.execute()[-1], "49")
            self.assertEqual(nodes[0].execute_command("DGET", "tags:1")[1], ["49"])
            self.assertTrue(nodes[2].execute_command(
                "MSET", "tags:1", "a", "other", "1", "tags:1", "b", "tags:1", "c"))
            self.assertEqual(nodes[0].execute_command("DGET", "tags:1")[1], ["c"])
            self.assertEqual(nodes[1].delete("tags:1"), 1)
            self.assertIsNone(nodes[2].get("tags:1"))


def fields(reply):
    return dict(zip(reply[::2], reply[1::2]))


def settled(cluster):
    """No partition moves, and every node holds what it owns and no more."""
    return not any(client(node).execute_command("RING", "TRANSFERS") for node in cluster.nodes)


def owners_of(node, key):
    rows = map(fields, node.execute_command("RING", "PREFLIST", key))
    return [row["node"] for row in rows if row["role"] == "primary"]


def set_while_n_decreases(node, key, value):
    """Writes while N decreases. The outcome is unknown if the node drops its replica at that moment
    (docs/keyspaces.md).
    """
    try:
        node.set(key, value)
    except redis.ResponseError as error:
        if "NOQUORUM write" not in str(error):
            raise
        node.set(key, value)


def replicas_of(node, key):
    return len(fields(node.execute_command("DEXPLAIN", key))["replicas"])


class ReplicationFactorTest(unittest.TestCase):
    def wait_settled(self, cluster, node, key, copies):
        wait_until(lambda: settled(cluster) and len(owners_of(node, key)) == copies, 30,
                   f"{copies} replicas of {key}")

    def test_each_pattern_has_its_configured_number_of_replicas(self):
        with Cluster(5, MEMORY) as cluster:
            nodes = [client(node) for node in cluster.nodes]
            patterns = {"one": 1, "two": 2, "all": 5}
            collections = {pattern: KnownCollections(cluster.nodes[0], prefix=f"{pattern}:") for pattern in patterns}
            for pattern in [*patterns, "usual"]:
                for number in range(50):
                    nodes[number % 5].set(f"{pattern}:{number}", number)
            for pattern, copies in patterns.items():
                more = ("R", 3, "W", 3) if copies == 5 else ()
                self.assertTrue(nodes[0].execute_command(
                    "KEYSPACE", "SET", f"{pattern}:*", "N", copies, *more))
                set_while_n_decreases(nodes[1], f"{pattern}:meanwhile", "written")
                collections[pattern].change(cluster.nodes[1], may_be_unknown=copies == 2)
            for pattern, copies in patterns.items():
                self.wait_settled(cluster, nodes[0], f"{pattern}:1", copies)
                collections[pattern].wait_for_replicas(cluster.nodes, copies)
                collections[pattern].assert_read_through(cluster.nodes[2])
            for pattern, copies in {**patterns, "usual": 3}.items():
                for number in range(50):
                    key = f"{pattern}:{number}"
                    self.assertEqual(nodes[(number + 1) % 5].get(key), str(number))
                    self.assertEqual(replicas_of(nodes[2], key), copies)
                if pattern != "usual":
                    self.assertEqual(nodes[3].get(f"{pattern}:meanwhile"), "written")
            count = 4 * 50 + 3 + sum(len(each.keys) for each in collections.values())
            self.assertEqual(nodes[0].dbsize(), count)
            self.assertEqual(len(set(nodes[4].scan_iter(count=17))), count)
            slot = nodes[0].execute_command("CLUSTER", "KEYSLOT", "one:7")
            holder = cluster.nodes[[node.name for node in cluster.nodes].index(
                owners_of(nodes[0], "one:7")[0])]
            self.assertIn("one:7", client(holder).execute_command(
                "CLUSTER", "GETKEYSINSLOT", slot, 100))
            owners = list(map(fields, nodes[0].execute_command("RING", "OWNERS")))
            self.assertEqual({row["keyspace"]: len(row["nodes"]) for row in owners},
                             {"": 3, "one:*": 1, "two:*": 2, "all:*": 5})

            cluster.nodes[4].kill()
            shutil.rmtree(cluster.nodes[4].data)
            cluster.nodes[4].data.mkdir()
            cluster.nodes[4].start()
            cluster.nodes[4].wait_ready()
            self.wait_settled(cluster, nodes[0], "all:1", 5)
            for pattern in ("two", "all", "usual"):
                for number in range(50):
                    self.assertEqual(nodes[number % 4].get(f"{pattern}:{number}"), str(number))

            self.assertEqual(nodes[0].execute_command("KEYSPACE", "DEL", "two:*", "all:*"), 2)
            for pattern in ("two", "all"):
                self.wait_settled(cluster, nodes[1], f"{pattern}:1", 3)
                collections[pattern].wait_for_replicas(cluster.nodes, 3)
                collections[pattern].assert_read_through(cluster.nodes[4])
                for number in range(50):
                    key = f"{pattern}:{number}"
                    self.assertEqual(nodes[number % 4].get(key), str(number))
                    self.assertEqual(replicas_of(nodes[2], key), 3)

    def test_settings_incompatible_with_n_are_rejected(self):
        with Cluster(3, {**MEMORY, "ring-partitions": 16}) as cluster:
            node = client(cluster.nodes[0])
            for words, error in ((("one:*", "N", 0), "n must be a number from 1 to"),
                                 (("one:*", "N", "many"), "n must be a number from 1 to"),
                                 (("one:*", "N", 1, "R", 2), "r must be .* 1 to N=1, not '2'")):
                with self.assertRaisesRegex(redis.ResponseError, error):
                    node.execute_command("KEYSPACE", "SET", *words)
            node.execute_command("KEYSPACE", "SET", "one:*", "N", 1)
            node.execute_command("KEYSPACE", "SET", "all:*", "N", 5)
            with self.assertRaisesRegex(redis.ResponseError, "w must be .* 1 to N=1, not '2'"):
                node.execute_command("KEYSPACE", "SET", "one:a:*", "W", 2)
            node.execute_command("KEYSPACE", "SET", "one:b:*", "N", 2, "W", 2)
            node.execute_command("KEYSPACE", "SET", "all:a:*", "R", 4)
            with self.assertRaisesRegex(redis.ResponseError, "^R=2 is more than .* N=1$"):
                node.execute_command("DGET", "one:1", "R", 2)
            with self.assertRaisesRegex(redis.ResponseError, "^PW=4 is more than .* N=3$"):
                node.execute_command("DPUT", "usual", "", "v", "PW", 4)
            with node.pipeline() as transaction:
                transaction.watch("one:{t}")
                transaction.multi()
                transaction.set("usual:{t}", "v")
                self.assertEqual(transaction.execute(), [True])
            status = fields(node.execute_command("RING", "STATUS")[0])
            self.assertEqual((status["partitions"], status["layers"]), (16, 4))
            self.assertEqual(len(node.execute_command("RING", "OWNERS")), 16 * 4)
            for number in range(12):
                node.execute_command("KEYSPACE", "SET", f"more:{number}:*", "N", 2)
            with self.assertRaisesRegex(redis.ResponseError, "at most 15 patterns"):
                node.execute_command("KEYSPACE", "SET", "last:*", "N", 2)

    def test_layers_belong_to_the_workers_of_their_slots(self):
        """Uses three workers, so that the partitions never divide evenly among them."""
        few = {"workers": 3, "ring-partitions": 16, "durability": "async"}
        with Cluster(3, few) as cluster:
            nodes = [client(node) for node in cluster.nodes]
            nodes[0].execute_command("KEYSPACE", "SET", "two:*", "N", 2)
            for number in range(200):
                set_while_n_decreases(nodes[number % 3], f"two:{number}", number)
                nodes[number % 3].set(f"usual:{number}", number)
            self.wait_settled(cluster, nodes[0], "two:1", 2)
            for _ in range(2):
                for number in range(200):
                    self.assertEqual(nodes[number % 3].get(f"two:{number}"), str(number))
                self.assertEqual(nodes[1].dbsize(), 400)
                for node in nodes:
                    node.execute_command("RING", "REPAIR")  # Repair needs the node's Merkle trees.
                cluster.stop()
                cluster.start()
                nodes = [client(node) for node in cluster.nodes]
                owners = list(map(fields, nodes[0].execute_command("RING", "OWNERS")))
                for node, name in zip(nodes, (node.name for node in cluster.nodes)):
                    held = sum(name in row["nodes"] for row in owners)
                    self.assertEqual(node.info("antientropy")["copies_restored"], held,
                                     "a clean stop saves the trees of all layers")


class ClusterUsersTest(unittest.TestCase):
    def test_acl_changes_reach_every_node_and_survive_restarts(self):
        with Cluster(3, {**MEMORY, **SECRET}) as cluster:
            first, second, third = map(client, cluster.nodes)
            self.assertTrue(first.execute_command(
                "ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all"))
            wait_until(lambda: "app" in third.acl_users(), 5, "the user at every node")
            app = client(cluster.nodes[2], username="app", password="secret")
            self.assertTrue(app.set("app:1", "1"))
            self.assertTrue(second.execute_command("ACL", "SETUSER", "app", "-set"))

            def is_refused():
                try:
                    return not app.set("app:1", "1")
                except redis.exceptions.NoPermissionError:
                    return True
            wait_until(is_refused, 5, "the change on a connection that was open")
            self.assertEqual(app.get("app:1"), "1")

            cluster.nodes[2].stop()
            self.assertEqual(first.execute_command("ACL", "DELUSER", "app"), 1)
            cluster.nodes[2].start()
            cluster.nodes[2].wait_ready()
            wait_until(lambda: client(cluster.nodes[2]).acl_users() == ["default"], 5,
                       "the deletion at a node that was away")
            for node in cluster.nodes:
                self.assertNotIn("secret", node.log())

    def test_without_a_majority_users_stay_as_they_are(self):
        with Cluster(3, {**MEMORY, **SECRET, "request-timeout-ms": "300"}) as cluster:
            first = client(cluster.nodes[0])
            cluster.nodes[1].kill()
            cluster.nodes[2].kill()
            with self.assertRaisesRegex(redis.ResponseError, "NOMAJORITY"):
                first.execute_command("ACL", "SETUSER", "app", "on")
            self.assertEqual(first.acl_users(), ["default"])

    def test_acl_load_applies_a_local_file_to_the_cluster(self):
        with tempfile.TemporaryDirectory(prefix="kindred-users-") as folder:
            acl_file = pathlib.Path(folder) / "users.acl"
            acl_file.write_text("user default on nopass ~* &* +@all\n")
            with Cluster(3, {**MEMORY, **SECRET, "aclfile": acl_file}) as cluster:
                first, second, _ = map(client, cluster.nodes)
                self.assertTrue(first.execute_command("ACL", "SETUSER", "made", "on"))
                acl_file.write_text("user default on nopass ~* &* +@all\n"
                                    "user filed on >secret ~* +@all\n")
                self.assertTrue(first.execute_command("ACL", "LOAD"))
                wait_until(lambda: second.acl_users() == ["default", "filed"], 5,
                           "the file's users at every node")
                self.assertTrue(second.execute_command("ACL", "SAVE"))
                self.assertEqual(redis_cli(cluster.ports[2], "--user", "filed", "--pass", "secret",
                                           "--no-auth-warning", "ACL", "WHOAMI"), "filed")


if __name__ == "__main__":
    unittest.main()
