"""Reads, mergeable writes and transactions made of them are answered within the client's data centre."""

import threading
import unittest

from harness.clients import connect, metric
from harness.wait import wait_until
from harness.wan import WanCluster

# In these commands, "@" stands for a prefix that does or does not put all keys in one partition.
WRITES = """SET @s 1|SET @t 2 EX 900|SETEX @t 900 2|PSETEX @t 900000 2|MSET @s 1 @u 3|GETEX @t EX 900|GETEX @t PERSIST
HSET @h f v g w|HMSET @h e x|HDEL @h e|SADD @a 1 2 3|SADD @b 2|SREM @a 3|ZADD @z 1 m|ZADD @y CH 2 m|LPUSH @l 1|RPUSH @l 2
GEOADD @g 1 1 m 2 2 n|PFADD @p a|PFADD @q b|EXPIRE @h 900|PEXPIRE @h 990000 GT|EXPIREAT @s 9000000000
PEXPIREAT @a 9000000000000|PERSIST @h|DEL @u @none|UNLINK @none @u|DEL @none
HSETEX @h EX 900 FIELDS 1 d x|HEXPIRE @h 900 FIELDS 1 f|HPERSIST @h FIELDS 1 f|HGETEX @h EX 900 FIELDS 1 g"""
READS = """GET @s|MGET @s @t|STRLEN @s|GETRANGE @s 0 1|SUBSTR @s 0 1|LCS @s @t|GETBIT @s 1|BITCOUNT @s|BITPOS @s 1
BITFIELD_RO @s GET u4 0|EXISTS @s @h|TOUCH @s @h|TYPE @h|TTL @h|PTTL @h|EXPIRETIME @h|PEXPIRETIME @h|DUMP @h|DGET @s
OBJECT ENCODING @h|MEMORY USAGE @h|HGET @h f|HMGET @h f g|HGETALL @h|HKEYS @h|HVALS @h|HLEN @h|HEXISTS @h f|HSTRLEN @h f
HRANDFIELD @h|HSCAN @h 0|SMEMBERS @a|SCARD @a|SISMEMBER @a 1|SMISMEMBER @a 1 2|SRANDMEMBER @a|SSCAN @a 0|SUNION @a @b
SINTER @a @b|SDIFF @a @b|SINTERCARD 2 @a @b|SORT @a|SORT_RO @a BY @w* GET @v*|LLEN @l|LINDEX @l 0|LRANGE @l 0 -1|LPOS @l 1
ZCARD @z|ZSCORE @z m|ZMSCORE @z m|ZRANK @z m|ZREVRANK @z m|ZCOUNT @z 0 9|ZLEXCOUNT @z - +|ZRANGE @z 0 9|ZREVRANGE @z 0 9
ZRANGEBYSCORE @z 0 9|ZREVRANGEBYSCORE @z 9 0|ZRANGEBYLEX @z - +|ZREVRANGEBYLEX @z + -|ZRANDMEMBER @z|ZSCAN @z 0
ZUNION 2 @z @y|ZINTER 2 @z @y|ZDIFF 2 @z @y|ZINTERCARD 2 @z @y|GEOPOS @g m|GEOHASH @g m|GEODIST @g m n
GEORADIUS @g 1 1 9 km|GEORADIUS_RO @g 1 1 9 km|GEORADIUSBYMEMBER @g m 9 km|GEORADIUSBYMEMBER_RO @g m 9 km
GEOSEARCH @g FROMMEMBER m BYRADIUS 9 km|PFCOUNT @p|PFCOUNT @p @q|XLEN @x|XRANGE @x - +|XREVRANGE @x + -
XREAD STREAMS @x @none 0 0|XPENDING @x group|XINFO STREAM @x|DMGET @s @t|DINSPECT @h|DIGEST @s
HTTL @h FIELDS 1 f|HPTTL @h FIELDS 1 f|HEXPIRETIME @h FIELDS 1 f|HPEXPIRETIME @h FIELDS 1 f"""


def commands(text, prefix):
    return [line.split() for line in text.replace("@", prefix).replace("\n", "|").split("|")]


def raw_client(node):
    client = connect(node)
    client.response_callbacks.clear()
    client.connection_pool.connection_kwargs["encoding_errors"] = "replace"  # DUMP returns binary data.
    return client


def run_all(client, queue, transaction):
    pipeline = client.pipeline(transaction=transaction)
    for command in queue:
        pipeline.execute_command(*command)
    return pipeline.execute()


def start(add_cleanup):
    # Without sloppy quorums, a request that is sent to a leader cannot fall back to the local site.
    cluster = WanCluster({"east": 2, "west": 2}, 20, {
        "ring-partitions": 16, "sloppy-quorum": "no", "notify-keyspace-events": "KA", "request-timeout-ms": 5000})
    add_cleanup(cluster.destroy)
    cluster.start()
    return cluster


class OutageTest(unittest.TestCase):
    def test_every_read_and_mergeable_write_works_without_the_wan(self):
        cluster = start(self.addCleanup)
        clients = {"{tag}": raw_client(cluster.site("east")[0]), "spread:": raw_client(cluster.site("west")[1])}
        for prefix, client in clients.items():
            client.execute_command("XGROUP", "CREATE", prefix + "x", "group", "$", "MKSTREAM")
        cluster.isolate(cluster.site("west"))
        for prefix, client in clients.items():
            queue = commands(WRITES, prefix) + commands(READS, prefix)
            for command in queue:
                with self.subTest(command=command):
                    client.execute_command(*command)
                    run_all(client, [command, command], transaction=True)
            run_all(client, queue, transaction=False)
            run_all(client, queue, transaction=True)
        self.assertEqual(metric(cluster.nodes, "leaderless_requests"), 0)

        on_keys = {row[0].upper() for row in client.execute_command("COMMAND")
                   if "readonly" in row[2] and (row[3] != 0 or "movablekeys" in row[2])}
        self.assertLessEqual(on_keys - {command[0] for command in queue},
                             {"EVAL_RO", "EVALSHA_RO", "FCALL_RO", "DEXPLAIN"})


class TwoSitesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = start(cls.addClassCleanup)
        cls.east, cls.west = cls.cluster.site("east"), cls.cluster.site("west")

    def test_transaction_on_one_key_is_one_write(self):
        def replace(version):
            queue = commands(f"DEL cart|HSET cart a {version}|HSET cart b {version}|EXPIRE cart 900|HLEN cart", "")
            return run_all(writer, queue, transaction=True)

        writer, readers = raw_client(self.east[0]), [connect(self.east[1]), connect(self.west[0])]
        before = metric(self.east, "exec_not_isolated")
        self.assertEqual(replace(0), [0, 1, 1, 1, 2])
        wait_until(lambda: readers[1].exists("cart"), 30, "the west has the cart")
        thread = threading.Thread(target=lambda: [replace(version) for version in range(50)])
        thread.start()
        self.addCleanup(thread.join)
        while thread.is_alive():
            for reader in readers:
                cart = reader.hgetall("cart")
                self.assertEqual(cart["a"], cart["b"])
        self.assertEqual(writer.hget("cart", "a"), "49")
        self.assertEqual(metric(self.east, "exec_not_isolated"), before)
        run_all(writer, commands("SET one 1|SET two 2", ""), transaction=True)
        wait_until(lambda: metric(self.east, "exec_not_isolated") == before + 1, 30, "the transaction is counted")

    def test_pipelines_keep_their_order(self):
        for node in self.west:
            client, key = raw_client(node), f"list:{node.port}"
            steps = ("RPUSH @ 1|RPUSH @ 2|MULTI|RPUSH @ 3|LLEN @|EXEC|MULTI|RPUSH @ 4|LLEN @|EXEC|"
                     "MULTI|RPUSHX @ 5|LLEN @|EXEC|MULTI|RPUSH @ 6|SET other 1|EXEC|RPUSH @ 7")
            run_all(client, commands(steps, key) * 3, transaction=False)
            self.assertEqual("".join(client.lrange(key, 0, -1)), "1234567" * 3)
            pushes = [["RPUSH", key, "x"]] * 1000
            self.assertEqual(run_all(client, pushes, transaction=True), list(range(22, 1022)))
            self.assertEqual(run_all(client, pushes, transaction=False), list(range(1022, 2022)))

    def open(self, node, *command):
        connection = connect(node).connection_pool.make_connection()
        self.addCleanup(connection.disconnect)
        connection.send_command(*command)
        return connection

    def test_events_and_invalidations_reach_both_sites(self):
        listeners = []
        for node in (self.east[1], self.west[0]):
            events = self.open(node, "SUBSCRIBE", "__keyspace@0__:watched")
            events.read_response()
            cache = self.open(node, "CLIENT", "ID")
            self.open(node, "CLIENT", "TRACKING", "ON", "REDIRECT", cache.read_response(),
                      "BCAST", "PREFIX", "watched").read_response()
            cache.send_command("SUBSCRIBE", "__redis__:invalidate")
            cache.read_response()
            listeners.append((events, cache))
        client = raw_client(self.east[0])
        run_all(client, commands("HSET watched f v|EXPIRE watched 900", ""), transaction=True)
        client.hdel("watched", "f")
        for events, cache in listeners:
            self.assertEqual([events.read_response()[2] for _ in range(4)], ["hset", "expire", "hdel", "del"])
            wait_until(lambda cache=cache: cache.read_response()[2] == ["watched"], 30, "the key is invalidated")

    def test_push_wakes_clients_at_both_sites(self):
        for pusher in (self.east[0], self.west[0]):
            blocked = [self.open(node, "BLPOP", "jobs", 30) for node in (self.east[1], self.west[1])]
            wait_until(lambda: metric(self.cluster.nodes, "blocked_clients") == 2, 30, "both clients are blocked")
            connect(pusher).rpush("jobs", "a", "b")
            self.assertEqual({client.read_response()[1] for client in blocked}, {"a", "b"})
