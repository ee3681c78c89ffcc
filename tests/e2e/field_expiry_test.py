"""Hash fields expire without being accessed, and their TTLs merge after a network partition."""

import time
import unittest

from harness.clients import connect
from harness.cluster import Cluster
from harness.pushes import PushClient
from harness.wait import wait_until
from harness.wan import WanCluster

SIZES = {"packed": 4, "paged": 600}


def on_fields(client, command, key, *arguments, fields):
    return client.execute_command(command, key, *arguments, "FIELDS", len(fields), *fields)


def fill(client, key, size):
    client.hset(key, mapping=dict.fromkeys(range(size), "old"))


def in_ms(delay_ms):
    return int(time.time() * 1000) + delay_ms


class FieldExpiryTest(unittest.TestCase):
    def push_client(self, node):
        client = PushClient(node.port)
        self.addCleanup(client.close)
        return client

    def test_events_and_invalidations(self):
        cluster = self.enterContext(Cluster(3, {"workers": 2, "notify-keyspace-events": "KA"}))
        client = connect(cluster.nodes[0])
        listener, tracker = map(self.push_client, cluster.nodes[1:])
        listener.listen("__keyspace@0__:*")
        tracker.ask("CLIENT", "TRACKING", "ON")
        for key, size in SIZES.items():
            fill(client, "source", size)
            on_fields(client, "HPEXPIRE", "source", 1500, fields=range(size))
            client.rename("source", key)
            listener.pushes_until(lambda push: push[3] == "rename_to")
            tracker.ask("HGET", key, 0)
            events = listener.pushes_until(lambda push: push[3] == "del")
            self.assertEqual([push[3] for push in events], ["hexpired", "del"])
            tracker.pushes_until(lambda push, key=key: push == ["invalidate", [key]])
            self.assertEqual(client.keys(), [])

    def test_fields_are_removed_after_a_restart(self):
        cluster = self.enterContext(Cluster(1))
        client = connect(cluster.nodes[0])
        for stop in (cluster.stop, cluster.kill):
            for key, size in SIZES.items():
                fill(client, key, size)
                on_fields(client, "HPEXPIRE", key, 1000, fields=range(size))
            stop()
            cluster.start()
            wait_until(lambda: client.dbsize() == 0, 20, "the emptied hashes are removed")

    def test_ttls_merge_after_a_wan_outage(self):
        cluster = self.enterContext(WanCluster({"east": 2, "west": 1}, 20, {"ring-partitions": 16}))
        east, west = (connect(cluster.site(name)[0]) for name in ("east", "west"))
        for key, size in SIZES.items():
            fill(east, key, size)
            on_fields(east, "HEXPIRE", key, 900, fields=[2])
            wait_until(lambda key=key: on_fields(west, "HTTL", key, fields=[2])[0] > 0, 20, "the TTL is replicated")
        cluster.isolate(cluster.site("west"))
        late_ms = in_ms(900_000)
        for key in SIZES:
            east.hset(key, 0, "new")
            east.hdel(key, 1)
            on_fields(east, "HPEXPIRE", key, 200, fields=[2, 3])
        fill(west, "gone", 1)
        on_fields(west, "HPEXPIRE", "gone", 200, fields=[0])
        wait_until(lambda: not west.exists("gone"), 20, "a hash expires without a majority")
        self.assertCountEqual(west.keys(), SIZES)
        for key, size in SIZES.items():
            wait_until(lambda key=key, size=size: east.hlen(key) == size - 3, 20, "the fields expire")
            self.assertEqual(on_fields(west, "HPEXPIREAT", key, late_ms, fields=[0, 1]), [1, 1])
            self.assertEqual(on_fields(west, "HPERSIST", key, fields=[2]), [1])
        cluster.heal()
        for client in (east, west):
            for key, size in SIZES.items():
                wait_until(lambda: on_fields(client, "HPEXPIRETIME", key, fields=range(4)) == [late_ms, -2, -1, -2],
                           30, "the TTLs have merged")
                self.assertEqual(client.hmget(key, 0, 1, 2, 3), ["new", None, "old", None])
                self.assertEqual(client.hlen(key), size - 2)
