"""Scripts in one connection's pipeline overlap, and reply as if they had run one after the other."""

import contextlib
import random
import socket
import threading
import unittest

import redis
from harness.cluster import Cluster
from harness.side_by_side import SideBySide, encoded

# Each key holds a number that depends on the order of all operations on it.
MIX = """local function mix(key)
  local number = (tonumber(redis.call('GET', key) or 0) * 31 + ARGV[1]) % 1000003
  redis.call('SET', key, number)
  return number
end """
TAGS, KEYS_PER_TAG = 4, 3
ROUNDS, COMMANDS_PER_ROUND = 40, 150


def random_command(chance, keys, number):
    """Returns a random command, usually one that can overlap with others. ARGV[2] is an undeclared
    key.
    """
    key, other = chance.choice(keys), chance.choice(keys)
    tagged = key[:-1] + str(chance.randrange(KEYS_PER_TAG))

    def script(text, named, unnamed=""):
        return ["EVAL", MIX + text, len(named), *named, number, unnamed]

    return chance.choice([
        *[script("return mix(KEYS[1])", [key])] * 12,
        *[["INCRBY", key, number], ["GET", key], ["SET", key, number]] * 2,
        *[script("return {mix(KEYS[1]), mix(ARGV[2])}", [key], tagged)] * 3,
        script("return {mix(KEYS[1]), mix(KEYS[2])}", [key, tagged]),
        script("return {mix(KEYS[1]), mix(KEYS[2])}", [key, other]),
        script("return {mix(KEYS[1]), mix(ARGV[2])}", [key], other),
        script("return redis.call('GET', ARGV[2])", [key], other),
        script("return mix(ARGV[2])", [], other),
        script("redis.call('PUBLISH', 'news', ARGV[1]) return mix(KEYS[1])", [key]),
        script("mix(KEYS[1]) error('of its own')", [key]),
        ["EVAL_RO", "return redis.call('GET', KEYS[1])", 1, key],
        ["MGET", key, other],
    ])


@contextlib.contextmanager
def scripts_of_others(ports, keys):
    """Runs competing scripts on each port. They declare the same keys, so share log entries, but write others."""
    is_over, failures = threading.Event(), []

    def run(port):
        chance = random.Random(port)
        with redis.Redis(port=port) as client:
            while not is_over.is_set():
                try:
                    client.eval("redis.call('INCR', KEYS[1] .. ':others')", 1, chance.choice(keys))
                except redis.RedisError as error:
                    return failures.append(error)

    threads = [threading.Thread(target=run, args=[port]) for port in ports]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
    assert not failures, failures


class ScriptPipelinesTest(unittest.TestCase):
    def compare(self, cluster, seed):
        chance = random.Random(seed)
        all_keys = [f"{{tag{tag}}}{number}" for tag in range(TAGS) for number in range(KEYS_PER_TAG)]
        with SideBySide(cluster) as both, scripts_of_others(both.cluster.ports[:1], all_keys), \
                redis.Redis(port=both.ports[0]).pubsub() as listener:
            listener.subscribe("news")
            self.assertEqual(listener.get_message(timeout=30)["type"], "subscribe")
            with redis.Redis(port=both.ports[1]).pubsub() as at_redis:
                at_redis.subscribe("news")
                at_redis.get_message(timeout=30)
                for _ in range(ROUNDS):
                    keys = chance.sample(all_keys, chance.choice([1, 2, 4, len(all_keys)]))
                    commands = [random_command(chance, keys, number) for number in range(COMMANDS_PER_ROUND)]
                    for words, (ours, theirs) in zip(commands, both.ask_all(commands)):
                        self.assertEqual(ours, theirs, words)
                    for _ in [words for words in commands if "PUBLISH" in words[1]]:
                        self.assertEqual(listener.get_message(timeout=30), at_redis.get_message(timeout=30))

    def test_at_a_node_that_holds_all_keys(self):
        self.compare(Cluster(3, {"request-timeout-ms": 10000}), seed=1)

    def test_at_a_node_that_holds_some(self):
        self.compare(Cluster(5, {"request-timeout-ms": 10000, "storage-engine": "memory"}), seed=2)

    def test_all_scripts_are_answered_after_a_half_close(self):
        count = 2000
        with Cluster(3, {"request-timeout-ms": 10000}) as cluster, \
                socket.create_connection(("127.0.0.1", cluster.ports[0]), timeout=60) as connection:
            connection.sendall(encoded(["EVAL", "return redis.call('INCR', KEYS[1])", 1, "counter"]) * count)
            connection.shutdown(socket.SHUT_WR)
            with connection.makefile("rb") as replies:
                self.assertEqual(replies.readlines(), [b":%d\r\n" % number for number in range(1, count + 1)])

    def test_a_connection_waits_through_one_pause_after_another(self):
        with Cluster(1) as cluster, redis.Redis(port=cluster.ports[0]) as operator, \
                socket.create_connection(("127.0.0.1", cluster.ports[0]), timeout=30) as connection, \
                connection.makefile("rb") as replies:
            for pause in range(3):
                operator.execute_command("CLIENT PAUSE", 600_000, "WRITE")
                for _ in range(5):
                    connection.sendall(encoded(["EVAL", "return redis.call('INCR', KEYS[1])", 1, "counter"]))
                    self.assertEqual(int(operator.get("counter") or 0), 5 * pause)
                operator.execute_command("CLIENT UNPAUSE")
                self.assertEqual([replies.readline() for _ in range(5)],
                                 [b":%d\r\n" % (5 * pause + number) for number in range(1, 6)])
