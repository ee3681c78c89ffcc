"""A connection's commands on one key take effect in their order, also while nodes hang."""

import socket
import time
import unittest

import redis
from harness.cluster import Cluster
from harness.wait import wait_for_time

KEYS = 16
TURNS = 30
PACE_S = 0.007  # At this pace the run far outlasts the timeout for an unresponsive node.


class PipelineOrderTest(unittest.TestCase):
    def setUp(self):
        # For each key, one of the four nodes is not a replica.
        self.cluster = self.enterContext(Cluster(4, {"storage-engine": "memory", "request-timeout-ms": 10000}))
        self.client = redis.Redis(port=self.cluster.ports[0], decode_responses=True)

    def stream_while_hanging(self, node, command):
        """Sends `command` for each key and turn without reading. Returns the replies, of one line each."""
        with socket.create_connection(("127.0.0.1", self.cluster.ports[0]), timeout=60) as connection:
            node.pause()
            for turn in range(TURNS):
                connection.sendall("".join(command.format(key=f"{node.name}:{key}", turn=turn)
                                           for key in range(KEYS)).encode())
                wait_for_time(time.time() + PACE_S)
            node.resume()
            replies = connection.makefile()
            return [replies.readline().strip() for _ in range(TURNS * KEYS)]

    def test_increments_are_answered_in_rising_order(self):
        for node in self.cluster.nodes[1:]:
            replies = self.stream_while_hanging(node, "INCR {key}\r\n")
            for key in range(KEYS):
                self.assertEqual(replies[key::KEYS], [f":{turn + 1}" for turn in range(TURNS)])

    def test_the_last_set_stays(self):
        for node in self.cluster.nodes[1:]:
            self.assertEqual(set(self.stream_while_hanging(node, "SET {key} {turn}\r\n")), {"+OK"})
            self.assertEqual(self.client.mget(f"{node.name}:{key}" for key in range(KEYS)), [str(TURNS - 1)] * KEYS)


if __name__ == "__main__":
    unittest.main()
