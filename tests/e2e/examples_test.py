"""The examples, run as their readers would."""

import subprocess
import sys
import unittest

import redis
from harness.cluster import ROOT, Cluster
from harness.wait import wait_until

ROUNDS = 1000
ROUND_OF_THE_KILL = 500


class ExamplesCase(unittest.TestCase):
    NODES = 3

    def setUp(self):
        self.cluster = Cluster(self.NODES)
        self.addCleanup(self.cluster.destroy)
        self.cluster.start()
        self.nodes = ",".join(f"127.0.0.1:{port}" for port in self.cluster.ports[:3])

    def start(self, path, *arguments):
        return subprocess.Popen([sys.executable, ROOT / "examples" / path, "--nodes", self.nodes,
                                 *arguments], text=True, stdin=subprocess.DEVNULL,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


class TwoNodesDownTest(ExamplesCase):
    NODES = 5

    def output(self, *arguments):
        with self.start(*arguments) as example:
            return example.stdout.read()

    def test_carts_and_sessions_are_refused_unless_they_are_sloppy(self):
        for node in self.cluster.nodes[3:]:
            node.kill()
        for node in self.cluster.nodes[:3]:
            self.cluster.wait_for_members(node, 3)
        self.assertRegex(self.output("cart/cart.py"), "a cart is unavailable: NOREPLICAS .*SLOPPY on")
        self.assertIn("every cart is as its shoppers left it", self.output("cart/cart.py", "--sloppy"))
        self.assertIn("no item lost", self.output("versions/merged_cart.py", "--rounds", "100"))
        self.assertRegex(self.output("sessions/sessions.py"), r"^[1-9]\d of 100 logins")
        self.assertRegex(self.output("sessions/sessions.py", "--sloppy"), "^100 of 100 logins")


class ExamplesTest(ExamplesCase):
    def last_line_with_a_kill(self, path):
        """Runs an example, kills a node midway and returns the last line of output."""
        with self.start(path, "--rounds", str(ROUNDS)) as example:
            lines = []
            for line in example.stdout:
                lines.append(line.strip())
                if lines[-1] == f"round {ROUND_OF_THE_KILL}":
                    self.cluster.nodes[1].kill()
        self.assertEqual(example.returncode, 0, "\n".join(lines))
        self.assertFalse(self.cluster.nodes[1].alive())
        return lines[-1]

    def test_cart_keeps_every_item_while_a_node_is_killed(self):
        self.assertEqual(self.last_line_with_a_kill("cart/cart.py"),
                         f"{ROUNDS} rounds, every cart is as its shoppers left it")

    def test_merged_cart_keeps_every_item_while_a_node_is_killed(self):
        self.assertEqual(self.last_line_with_a_kill("versions/merged_cart.py"),
                         f"{ROUNDS} rounds, two versions seen in {ROUNDS}, no item lost")

    def test_job_queue_survives_worker_and_node_failures(self):
        self.assertRegex(self.last_line_with_a_kill("jobs/jobs.py"),
                         rf"^{ROUNDS} jobs, all done, [1-9]\d* taken back from a dead worker$")

    def test_sessions_from_any_node(self):
        with self.start("sessions/sessions.py") as sessions:
            output = sessions.stdout.read()
        self.assertEqual(sessions.returncode, 0, output)
        self.assertIn("after the end: [None, None, None]", output)
        for field in ("'user': 'ada'", "'theme': 'dark'", "'basket': 'apples'"):
            self.assertEqual(output.count(field), 3, output)

    def test_leaderboard_and_its_limit(self):
        with self.start("leaderboard/leaderboard.py") as board:
            output = board.stdout.read()
        self.assertEqual(board.returncode, 0, output)
        self.assertIn("best: [('ada', 120), ('grace', 95), ('alan', 80)]", output)
        self.assertIn("alan's place: 3", output)
        self.assertIn("allowed: 5 of 7", output)

    def test_sessions_expire(self):
        sys.path.insert(0, str(ROOT / "examples" / "sessions"))
        self.addCleanup(sys.path.pop, 0)
        from sessions import Sessions
        client = redis.Redis(port=self.cluster.ports[0], decode_responses=True)
        sessions = Sessions(client, ttl_s=60)
        token = sessions.create("grace")
        self.assertIn(client.ttl(f"session:{token}"), range(50, 61))
        self.assertTrue(sessions.save(token, theme="dark"))
        self.assertEqual(client.hgetall(f"session:{token}"), {"user": "grace", "theme": "dark"})
        client.pexpire(f"session:{token}", 1)
        # Loading the session would renew it, so use EXISTS.
        wait_until(lambda: not client.exists(f"session:{token}"), 5, "the session has ended")
        self.assertIsNone(sessions.load(token))
        self.assertFalse(sessions.save(token, theme="light"))
        self.assertFalse(sessions.end(token))
