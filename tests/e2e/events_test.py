"""Keyspace events: a subscriber on any node is notified of each change once, whichever node made it."""

import collections
import itertools
import time
import unittest

import redis
from harness.cluster import Cluster
from harness.pushes import PushClient
from harness.wait import wait_until


class EventsTest(unittest.TestCase):
    def start(self, classes, directives=()):
        self.cluster = self.enterContext(Cluster(3, {"workers": 2, "request-timeout-ms": 5000, **dict(directives)}))
        self.clients = [redis.Redis(port=port) for port in self.cluster.ports]
        self.clients[0].config_set("notify-keyspace-events", classes)
        self.listeners = [self.listen(port) for port in self.cluster.ports]
        self.marks = itertools.count()

    def listen(self, port):
        listener = PushClient(port)
        self.addCleanup(listener.close)
        listener.listen("__keyevent@*")
        return listener

    def heard(self, listeners, after_ms=300):
        """Returns each listener's (database, event, key) tuples, up to the expiry of a marker key
        with a TTL of `after_ms`.
        """
        mark = f"mark:{next(self.marks)}"
        self.clients[0].set(mark, "", px=after_ms)
        return [[(int(channel[11:].partition("_")[0]), channel.partition(":")[2], key)
                 for _, _, channel, key in listener.pushes_until(lambda push: push[2:] == ["__keyevent@0__:expired", mark])
                 if not key.startswith("mark:")] for listener in listeners]

    def write(self, clients, name):
        """Writes keys and returns the expected events."""
        events = []
        for number, client in zip(range(90), itertools.cycle(clients)):
            client.set(f"{name}:{number}", "v", px=400)
            client.rpush(f"{name}:list:{number}", "a")
            events += [(0, event, f"{name}:{number}") for event in ("set", "expire", "expired")]
            events.append((0, "rpush", f"{name}:list:{number}"))
        return events

    def assert_each_received(self, listeners, events, after_ms=1000):
        # Events are unordered across keys, so the first marker may overtake some after a stall.
        heard = self.heard(listeners, after_ms=after_ms)
        if any(len(some) < len(events) for some in heard):
            heard = [some + late for some, late in zip(heard, self.heard(listeners, after_ms=1000))]
        for some in heard:
            self.assertCountEqual(some, events)

    def test_each_event_reaches_each_node_once_across_a_crash(self):
        self.start("EA")
        self.assert_each_received(self.listeners, self.write(self.clients, "before"))
        events = self.write(self.clients[:2], "dying")  # Many of these expire around the crash.
        self.cluster.nodes[2].kill()
        for client in self.clients[:2]:
            wait_until(lambda: client.info("kindred")["members_up"] == 2, 20, "its death is noticed")
        self.assert_each_received(self.listeners[:2], events + self.write(self.clients[:2], "away"))
        self.cluster.start()
        wait_until(lambda: self.clients[2].config_get("notify-*") == {"notify-keyspace-events": "AE"}, 20,
                   "it has the setting of the others")
        self.listeners[2] = self.listen(self.cluster.ports[2])
        self.assert_each_received(self.listeners, self.write(self.clients, "back"))

    def test_each_expiry_is_notified_once_while_partitions_move(self):
        self.start("Ex")
        with self.clients[0].pipeline(transaction=False) as pipeline:
            for number in range(600):
                pipeline.set(f"k:{number}", "v", px=200 + 10 * number)
            pipeline.execute()
        self.cluster.add_node().start()
        self.assert_each_received(self.listeners, [(0, "expired", f"k:{number}") for number in range(600)],
                                  after_ms=7000)
        self.assertEqual(self.clients[0].info("kindred")["members_up"], 4)

    def test_a_key_that_nobody_touches_is_expired_within_a_second_and_not_deleted(self):
        self.start("")
        other = redis.Redis(port=self.cluster.ports[1], db=5)
        other.hset("session", "user", "ada")
        other.pexpire("session", 1500)
        ends = time.monotonic() + 1.5
        other.config_set("notify-keyspace-events", "Egx")
        self.assertEqual(self.listeners[2].pushes_until(bool)[0][2:], ["__keyevent@5__:expired", "session"])
        self.assertLess(time.monotonic() - ends, 1)
        self.assertEqual(other.delete("session"), 0)
        self.assertEqual(self.heard(self.listeners[:1]), [[(5, "expired", "session")]])

    def test_new_keys_misses_transactions_and_scripts(self):
        self.start("EAnm")
        client = self.clients[1]
        client.get("k")
        client.set("k", 1)
        client.pipeline().incr("k").sadd("{k}s", "a").sadd("{k}s", "a").execute()
        client.eval("redis.call('SREM', KEYS[1], 'a')", 1, "{k}s")
        self.assertEqual([event for _, event, _ in self.heard(self.listeners[2:])[0]],
                         ["keymiss", "new", "set", "incrby", "new", "sadd", "srem", "del"])

    def test_per_node_events_add_up_for_cluster_clients(self):
        self.start("EA", {"pubsub-scope": "node"})
        events = collections.Counter((f"__keyevent@0__:{event}", key) for _, event, key in self.write(self.clients, "k"))
        heard = collections.Counter()

        def has_all():
            heard.update(tuple(push[2:]) for listener in self.listeners for push in listener.pushes())
            return heard >= events
        wait_until(has_all, 20, "all events are heard")
        self.assertEqual(heard, events)
        self.assertEqual(self.clients[0].publish("__keyevent@", "to all"), 1)
        self.assertEqual(self.listeners[2].pushes_until(bool)[0][3], "to all")
