"""Forming a cluster: DNS names, bootstrap-expect, the log of a healthy start, lone nodes, and nodes that have left."""

import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from harness.clients import connect_to
from harness.cluster import ROOT, Cluster, Node, ctl_program, redis_cli
from harness.names import Names, can_control_names
from harness.process import free_port
from harness.runbook import run_block
from harness.wait import wait_until

TIMEOUT_S = 30
HOSTS = [f"127.0.0.{number}" for number in range(11, 15)]
SMALL = {"storage-engine": "memory", "workers": 1, "ring-partitions": 16}
ON_DISK = {"workers": 1, "request-timeout-ms": 10_000}
SECRET = {"cluster-secret": "the secret of this test"}


def warnings(nodes):
    """Returns the warnings of all runs of the nodes."""
    return [f"{node.name}: {line}" for node in nodes
            for line in re.findall(r"\.\d{3} # (.*)", node.log_path.read_text())]


@unittest.skipUnless(can_control_names(), "needs a private mount namespace")
class NamesTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-")))
        self.names = Names(self.folder)
        self.port, self.peer_port = free_port(), free_port()
        self.nodes = []

    def start(self, host, directives=None, extra=()):
        directives = {**SMALL, "bind": host, "seed": f"kindred:{self.peer_port}", **(directives or {})}
        node = Node(f"node-{host}", self.folder / host, self.port, self.peer_port, [], directives, self.names.prefix)
        self.addCleanup(node.kill)
        self.nodes.append(node)
        node.start(extra)
        return node

    def wait_for_cluster(self, hosts):
        for host in hosts:
            wait_until(lambda: f"members_up:{len(hosts)}" in redis_cli(self.port, "-h", host, "INFO", "kindred"),
                       TIMEOUT_S, f"{host} sees {len(hosts)} members")
        self.assertEqual(sum(node.log_path.read_text().count("Forming cluster") for node in self.nodes), 1)

    def test_a_name_that_lists_three_nodes_gives_one_cluster(self):
        self.names.set("kindred", *HOSTS[:3], "::1")
        for host in HOSTS[:2]:
            self.start(host).wait_for_log("no answer yet from", TIMEOUT_S)
        self.start(HOSTS[2])
        self.wait_for_cluster(HOSTS[:3])

    def test_expected_nodes_form_one_cluster_as_the_name_grows_and_later_ones_join(self):
        for count, host in enumerate(HOSTS, 1):
            node = self.start(host, {"bootstrap-expect": 3, "announce-host": f"pod-{count}", **SECRET})
            node.wait_for_log(f"Cannot resolve 'pod-{count}'", TIMEOUT_S)
            self.names.set(f"pod-{count}", host)
            self.names.set("kindred", *reversed(HOSTS[:count]))
            if count < 3:
                node.wait_for_log(f"found {count} of the 3 nodes", TIMEOUT_S)
            else:
                self.wait_for_cluster(HOSTS[:count])
        self.assertEqual(warnings(self.nodes), [])

    def test_expected_nodes_form_without_a_stopped_node_and_an_unknown_name(self):
        self.names.set("kindred", *HOSTS)
        for host in HOSTS[:3]:
            self.start(host, {"bootstrap-expect": 3}, ["--seed", "unknown:1"])
        self.wait_for_cluster(HOSTS[:3])

    def test_a_member_serves_and_keeps_trying_a_name_that_does_not_resolve(self):
        self.names.set("kindred", HOSTS[0])
        node = self.start(HOSTS[0], {"bootstrap-expect": 1})
        node.wait_ready()
        node.stop()
        self.names.set("kindred")
        node.start()
        node.wait_ready()
        self.names.set("kindred", HOSTS[0])
        node.wait_for_log("Resolved 'kindred'", TIMEOUT_S)

    def test_a_hanging_resolver_stalls_neither_startup_nor_the_disk_nor_shutdown(self):
        with Cluster(1, ON_DISK, prefix=Names(self.folder / "hung", hangs=True).prefix) as cluster:
            node = cluster.nodes[0]
            redis_cli(node.port, "SET", "key", "old")  # An unused node would wait for its new seeds.
            node.stop()
            node.start(["--announce-host", "own", *(word for n in range(8) for word in ("--seed", f"seed-{n}:1"))])
            node.wait_ready()
            self.assertEqual(redis_cli(node.port, "SET", "key", "value"), "OK")
            self.assertEqual(redis_cli(node.port, "SAVE"), "OK")
            self.assertEqual(node.stop(), 0)
            self.assertNotIn("Cannot resolve", node.log())

    def test_a_running_member_follows_its_own_name_from_an_outdated_address(self):
        self.names.set("kindred", *HOSTS[:3])
        node = [self.start(host) for host in HOSTS[:3]][2]
        self.wait_for_cluster(HOSTS[:3])
        node.stop()
        self.names.set("own", HOSTS[2])
        node.start(["--bind", HOSTS[3], "--announce-host", "own"])
        node.wait_ready()
        self.names.set("own", HOSTS[3])
        self.wait_for_cluster([*HOSTS[:2], HOSTS[3]])
        self.assertIn(f"{HOSTS[3]}:{self.port}", redis_cli(self.port, "-h", HOSTS[0], "CLUSTER", "NODES"))

    def test_a_wildcard_listener_announces_the_interface_that_leads_to_its_seeds(self):
        script = ("ip link add eth1 type veth peer name eth2 && for n in 1 2; do ip link set eth$n up"
                  ' && ip address add 10.$n.0.5/24 dev eth$n; done && exec "$@"')
        self.names.prefix += ("unshare", "--net", "sh", "-c", script, "sh")
        for network in ("10.1.0", "10.2.0"):
            self.names.set("kindred", f"{network}.9")
            node = self.start("0.0.0.0", SECRET)
            node.wait_for_log(f"Announcing the address {network}.5", TIMEOUT_S)
            self.assertEqual(node.stop(), 0)


class LoneNodesTest(unittest.TestCase):
    """Each node has formed a cluster of its own before it gets seeds."""

    def create(self, size, directives=None):
        cluster = Cluster(size, {**ON_DISK, "ring-partitions": 16, **(directives or {})})
        self.addCleanup(cluster.destroy)
        self.nodes = cluster.nodes
        for node in self.nodes:
            node.set_seeds([])
        return self.nodes

    def start(self, nodes):
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_ready()
        return nodes

    def restart_with_seeds(self, node):
        if node.alive():
            self.assertEqual(node.stop(), 0)
        node.set_seeds(self.nodes)
        node.start()

    def check_one_cluster(self):
        for node in self.nodes:
            node.wait_ready()
        clients = [connect_to(node.host, node.port) for node in self.nodes]
        wait_until(lambda: all(client.info("kindred")["members_up"] == len(clients) and
                               not client.execute_command("RING", "TRANSFERS") for client in clients),
                   2 * TIMEOUT_S, "the nodes are one cluster")
        self.assertEqual([client.incr("n") for client in clients], list(range(1, len(clients) + 1)))

    def install_package(self, node):
        """Runs postinst inside the node's folder, with the commands that need root only printed."""
        conf = node.folder / "etc/kindred/kindred.conf"
        for folder in (conf.parent, node.folder / "run/systemd/system"):
            folder.mkdir(parents=True)
        conf.write_text((ROOT / "conf/kindred.conf").read_text())
        printed = "".join(f'function {name} {{ echo {name} "$@"; }}\n' for name in
                          "useradd chown setpriv systemctl deb-systemd-helper timeout".split())
        script = re.sub(r" /(etc|var|run)/", r" \1/", (ROOT / "conf/debian/postinst").read_text())
        self.assertIn("restart kindred.service", run_block(f"{printed}set -- configure\n{script}", node.folder))
        node.command.insert(1, str(conf))
        node.set_option("node-name")
        return conf

    def test_the_debian_package_is_installed_on_three_machines_and_then_seeds_are_added(self):
        files = [self.install_package(node) for node in self.create(3)]
        self.start(self.nodes)
        seeds = "".join(f"seed {host}:{node.peer_port}\n" for host, node in zip(HOSTS, self.nodes))
        for host, node, conf in zip(HOSTS, self.nodes, files):
            conf.write_text(conf.read_text().replace("\nbind 127.0.0.1", f"\nbind {host}") + seeds +
                            "cluster-secret the-secret-of-this-test\n")
            node.stop()
            node.host = host
            node.start()
            node.wait_for_log("Giving up the unused cluster", TIMEOUT_S)
        self.check_one_cluster()

    def test_nodes_that_were_only_read_are_killed_and_restart_together(self):
        for node in self.start(self.create(3, {"storage-engine": "lmdb"})):
            redis_cli(node.port, stdin="DBSIZE\nKEYS *\nMULTI\nGET a\nGET b\nEXEC\n")
            node.kill()
        for node in self.nodes:
            self.restart_with_seeds(node)
        self.check_one_cluster()

    def test_nodes_that_reach_each_other_restart_in_turn(self):
        expected = "two clusters", "two clusters", "admits no members", "starts with"
        for node, line in zip(self.start(self.create(4)), expected):
            self.restart_with_seeds(node)
            node.wait_for_log(line, TIMEOUT_S)
        self.check_one_cluster()

    def test_unused_nodes_join_the_one_that_has_data(self):
        first, second, used = self.start(self.create(3))
        redis_cli(used.port, "SET", "key", "kept")
        used.stop()
        self.restart_with_seeds(first)
        wait_until(lambda: first.log().count(f"127.0.0.1:{second.peer_port} admits no members") > 1, TIMEOUT_S,
                   "the node keeps waiting instead of joining the empty one")
        used.start()
        first.wait_for_log("two clusters", TIMEOUT_S)
        self.restart_with_seeds(second)
        second.wait_for_log("Giving up the unused cluster", TIMEOUT_S)
        self.restart_with_seeds(used)
        self.check_one_cluster()
        self.assertEqual(redis_cli(first.port, "GET", "key"), "kept")

    def test_a_node_with_data_keeps_it_and_says_why_it_cannot_join(self):
        library = "#!lua name=kept\nredis.register_function('f', function() end)"
        uses = [(["SET", "key", "kept"], ["GET", "key"]), (["RPUSH", "key", "kept"], ["LINDEX", "key", 0]),
                (["FUNCTION", "LOAD", library], ["FUNCTION", "LIST"]), (["ACL", "SETUSER", "kept"], ["ACL", "USERS"])]
        other, partner, *nodes = self.start(self.create(2 + len(uses), SECRET))
        for node, (write, _) in zip(nodes, uses):
            redis_cli(node.port, *write)
            node.kill()
        self.nodes = other, partner
        self.restart_with_seeds(partner)
        self.restart_with_seeds(other)
        self.check_one_cluster()
        for node in nodes:
            node.set_option("seed", f"localhost:{other.peer_port}")
            node.start()
            self.assertEqual(node.wait_for_exit(), 1)
            self.assertIn("clusters cannot merge; to keep this node's data", node.log())
            node.set_seeds([])
        for node, (_, read) in zip(self.start(nodes), uses):
            self.assertIn("kept", redis_cli(node.port, *read))


class WipedNodeTest(unittest.TestCase):
    def test_the_first_node_needs_a_seed_to_grow_and_then_never_forms_a_second_cluster(self):
        for size in (3, 5):
            with self.subTest(size=size), Cluster(1, {**ON_DISK, "ring-partitions": 16}) as cluster:
                first, *others = cluster.nodes[0], *(cluster.add_node() for _ in range(size - 1))
                self.assertEqual(redis_cli(first.port, "RPUSH", "jobs", "a"), "1")
                for node in others:
                    node.start()
                    node.wait_for_log(f"add `seed 127.0.0.1:{node.peer_port}` to its configuration", TIMEOUT_S)
                first.wait_for_log("this node admits no members", TIMEOUT_S)
                self.assertIn("admits no members", redis_cli(first.port, "RING", "JOIN", others[0].name))

                first.stop()
                first.set_seeds(others[:1])
                cluster.start()
                wait_until(lambda nodes=cluster.nodes: not any(redis_cli(node.port, "RING", "TRANSFERS") for node in nodes),
                           2 * TIMEOUT_S, "the data has moved")

                cluster.stop()
                shutil.rmtree(first.data)
                first.start()
                first.wait_for_log("no answer yet from", TIMEOUT_S)
                self.assertRegex(redis_cli(first.port, "RPUSH", "jobs", "lost"), "^LOADING")
                cluster.start()
                wait_until(lambda port=first.port: redis_cli(port, "LRANGE", "jobs", 0, -1) == "a", TIMEOUT_S,
                           "the node serves the old cluster's data")

    def test_a_member_whose_seeds_lead_only_to_itself_says_which_ones_to_add(self):
        with Cluster(3, {**ON_DISK, "ring-partitions": 16}) as cluster:
            node = cluster.nodes[0]
            redis_cli(node.port, "SET", "key", "kept")
            node.stop()
            node.set_option("bind", "127.0.0.1")
            node.command.append(HOSTS[0])
            for hosts in ([], ["127.0.0.1"], ["localhost"], [HOSTS[0]]):
                node.set_option("seed")
                node.start([word for host in hosts for word in ("--seed", f"{host}:{node.peer_port}")])
                self.assertEqual(node.wait_for_exit(), 1, hosts)
                suggested = re.findall(r"`seed (\S+)`", node.log())
                self.assertCountEqual(suggested, [f"127.0.0.1:{other.peer_port}" for other in cluster.nodes[1:]])
            node.set_option("seed", *suggested)
            cluster.start()
            self.assertEqual(redis_cli(node.port, "GET", "key"), "kept")


class LifecycleTest(unittest.TestCase):
    def test_starts_and_clean_stops_log_no_warning_but_a_crash_does(self):
        for directives in ({}, SECRET):
            with self.subTest(directives), Cluster(3, {**ON_DISK, **directives}) as cluster:
                for node in cluster.nodes:
                    self.assertEqual(redis_cli(node.port, "SET", "key", node.name), "OK")
                    node.stop()
                    cluster.start()
                cluster.add_node()
                cluster.start()
                cluster.stop()
                cluster.start()
                self.assertEqual(warnings(cluster.nodes), [])
                cluster.nodes[0].kill()
                wait_until(lambda: warnings(cluster.nodes), TIMEOUT_S, "the crash is reported")

    def test_a_cluster_forms_when_its_configuration_is_sent_in_parts(self):
        with Cluster(3, {**SMALL, "ring-partitions": 16384}) as cluster:
            for node in cluster.nodes:
                cluster.wait_for_members(node, 3)

    def check_stays_out_until_asked(self, cluster, node, member):
        self.assertEqual(node.wait_for_exit(), 0)
        node.start()
        command = f"kindred-ctl join 127.0.0.1:{node.peer_port}"
        # The advice is repeated after five seconds, which is much longer than an automatic join takes.
        wait_until(lambda: node.log().count(command) >= 2, TIMEOUT_S, "the node keeps waiting")
        cluster.wait_for_members(member, len(cluster.nodes) - 1)
        subprocess.check_output([ctl_program(), "-p", str(member.port), *command.split()[1:], "--yes", "--no-wait"])
        cluster.start()

    def test_a_node_stays_out_after_leaving(self):
        with Cluster(2, SMALL) as cluster:
            first, second = cluster.nodes
            self.assertRegex(redis_cli(first.port, "RING", "LEAVE", "NOW"), r"^\d+$")
            self.check_stays_out_until_asked(cluster, first, second)

    def test_a_node_that_was_removed_while_down_stays_out(self):
        with Cluster(3, SMALL) as cluster:
            member, _, node = cluster.nodes
            node.stop()
            cluster.wait_for_members(member, 2)
            self.assertRegex(redis_cli(member.port, "RING", "REMOVE", node.name, "NOW"), r"^\d+$")
            wait_until(lambda: f"{node.name} is gone" in member.log(), TIMEOUT_S, "the removal is complete")
            node.start()
            self.check_stays_out_until_asked(cluster, node, member)


if __name__ == "__main__":
    unittest.main()
