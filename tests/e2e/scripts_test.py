"""Compares Lua script replies with redis-server, and tests locks, rate limiters and queues."""

import concurrent.futures
import contextlib
import socket
import threading
import time
import unittest

import redis
from harness.cluster import SECRET, Cluster, redis_cli
from harness.side_by_side import SideBySide, encoded, needs_redis_7_0
from harness.wait import wait_until

# Each runs with KEYS {t}a, {t}b, {t}c and ARGV 7, x, 3.5.
SCRIPTS = r"""
return 1
return 3.99
return -3.99
return 'text'
return nil
return true
return false
return {1, 2, {3, 'four', false, 5}, nil, 6}
return {ok='fine'}
return {err='My own error'}
return {err='MYCODE own error'}
return redis.error_reply('My own error')
return redis.error_reply('-MYCODE own error')
return redis.status_reply('TEXT')
return redis.error_reply(1)
return redis.status_reply()
return {double=3.5}
return {big_number='12345678901234567890'}
return {verbatim_string={format='txt', string='hello'}}
return {map={a=1}}
return {set={a=true}}
return {KEYS[1], KEYS[2], KEYS[3], KEYS[4], ARGV[1], ARGV[2], ARGV[3], #KEYS, #ARGV}
return redis.call('set', KEYS[1], ARGV[1])
return redis.call('get', KEYS[1])
return {redis.call('incr', KEYS[1]), redis.call('get', KEYS[1]), type(redis.call('get', KEYS[2]))}
return redis.call('incr', KEYS[1]) + 0.7
return redis.call('hset', KEYS[2], 'f', 1, 'g', 2, 'h', 0.5)
return redis.call('hget', KEYS[2], 'h')
return redis.call('hmget', KEYS[2], 'f', 'nothing', 'g')
return #redis.call('hgetall', KEYS[2])
return redis.call('get', KEYS[2])
return redis.pcall('get', KEYS[2])
return redis.pcall('get', KEYS[2]).err
local ok, e = pcall(redis.call, 'get', KEYS[2]); return {ok, e}
local ok, e = pcall(redis.call, 'get', KEYS[2]); return tostring(type(e))
redis.call('set', KEYS[3], 'kept'); redis.call('get', KEYS[2]); return 1
return redis.call('get', KEYS[3])
redis.call('set', KEYS[3], 'kept too'); error('my own')
return redis.call('get', KEYS[3])
error({err='MINE of a table'})
error()
return redis.call('set', KEYS[1], 0.1 + 0.2)
return redis.call('get', KEYS[1])
return redis.call('set', KEYS[1], 1e19)
return redis.call('get', KEYS[1])
return redis.call('set', KEYS[1], 1234567890123)
return redis.call('get', KEYS[1])
return redis.call('set', KEYS[1], '5', 'NX')
return redis.call('set', KEYS[1], '5', 'XX', 'GET')
return redis.call('del', KEYS[1], KEYS[2])
return redis.call('set', KEYS[1], 'a', 'NX', 'PX', 100000)
return redis.call('set', KEYS[1], 'b', 'NX', 'PX', 100000)
return redis.call('pttl', KEYS[1]) > 99000
return redis.call('expire', KEYS[1], 100)
return redis.call('ttl', KEYS[1])
return redis.call('rename', KEYS[1], KEYS[2])
return redis.call('exists', KEYS[1], KEYS[2], KEYS[2])
return redis.call('copy', KEYS[2], KEYS[1])
return redis.call('append', KEYS[1], 'more')
return redis.call('mget', KEYS[1], KEYS[2], KEYS[3])
return redis.call('mset', KEYS[1], 1, KEYS[2], 2)
return redis.call('msetnx', KEYS[1], 1, KEYS[3], 2)
return redis.call('del', KEYS[1], KEYS[2], KEYS[3])
return redis.call('msetnx', KEYS[1], 1, KEYS[3], 2)
return redis.call('del', KEYS[1], KEYS[2], KEYS[3])
return redis.call('zadd', KEYS[1], 1, 'a', 2.5, 'b', 3, 'c')
return redis.call('zrange', KEYS[1], 0, -1, 'withscores')
return redis.call('zscore', KEYS[1], 'b')
return redis.call('zincrby', KEYS[1], 1.25, 'b')
return redis.call('zrangebyscore', KEYS[1], '-inf', '(3', 'limit', 0, 1)
return redis.call('zremrangebyscore', KEYS[1], 0, 1)
return {redis.call('zcard', KEYS[1]), redis.call('zrank', KEYS[1], 'b')}
return redis.call('zunionstore', KEYS[2], 1, KEYS[1])
return redis.call('sadd', KEYS[3], 'x', 'y', 'z')
return redis.call('sismember', KEYS[3], 'x')
return redis.call('srem', KEYS[3], 'x')
return redis.call('scard', KEYS[3])
return redis.call('smove', KEYS[3], '{t}d', 'y')
return redis.call('sunionstore', '{t}e', KEYS[3], '{t}d')
return redis.call('sort', '{t}e', 'alpha')
return {redis.call('sadd', '{t}s', 'aa', 'z', 'b', 'a'), redis.call('sort', '{t}s', 'by', '_')}
return redis.call('rpush', '{t}list', 'x', 'y')
return redis.call('type', KEYS[1])
return redis.call('type', KEYS[1]).ok
redis.setresp(3); return redis.call('zrange', KEYS[1], 0, -1, 'withscores')
redis.setresp(3); return redis.call('zscore', KEYS[1], 'b')
redis.setresp(3); return redis.call('hgetall', '{t}none')
redis.setresp(3); return redis.call('smembers', '{t}d')
redis.setresp(3); return redis.call('get', '{t}none')
redis.setresp(3); return true
redis.setresp(3); return false
redis.setresp(3); redis.call('hset', '{t}h', 'f', 'v'); return redis.call('hgetall', '{t}h')
redis.setresp(4)
redis.setresp()
return redis.call('echo', 'hello')
return redis.call('ping')
return redis.call('select', 0)
return redis.call()
return redis.pcall()
return redis.call({})
return redis.pcall('set', KEYS[1], {})
return redis.call('nosuch')
return redis.pcall('nosuch')
return redis.call('set', KEYS[1])
return redis.call('multi')
return redis.call('eval', 'return 1', 0)
return redis.call('subscribe', 'x')
return redis.call('config', 'nosuch')
return redis.call('publish', 'room', 'hello')
return redis.sha1hex('abc')
return redis.sha1hex()
return redis.sha1hex('')
return redis.log(redis.LOG_DEBUG, 'quiet')
return redis.log('x')
return redis.log()
return {redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING}
return {redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL}
return redis.set_repl(redis.REPL_ALL)
return redis.set_repl(17)
return redis.replicate_commands()
return redis.breakpoint()
return redis.debug('x')
return redis.acl_check_cmd('set', 'x', 1)
return redis.acl_check_cmd('nosuch')
return redis.acl_check_cmd()
return redis.nosuch
return redis.nosuch()
return x
x = 1
local x = y + 1
KEYS = 1
redis = nil
redis.call = nil
string.foo = 1
table.insert(string, 1)
table.insert(redis, 1); return #redis
rawset(redis, 'call', 1)
setmetatable(redis, {})
setmetatable(_G, {})
getmetatable(_G).__index = 1
getmetatable('').__index = 1
_G.x = 1
return _G.x
return _G.redis == redis
return print
return type(rawget(redis, 'call'))
return type(next(redis))
local n = 0; for k, v in pairs(redis) do n = n + 1 end; return n
local n = 0; for k, v in pairs({1, 2, a=3}) do n = n + 1 end; return n
local r = {}; for i, v in ipairs({1, 2, 3}) do r[i] = v * 2 end; return r
return loadstring('return 5 + 5')()
return loadstring('return KEYS[1]')()
return {loadstring('syntax error')}
return load(function() return nil end) == nil
local parts = {'return ', '42'}; local i = 0; return load(function() i = i + 1; return parts[i] end)()
return ('x'):rep(3)
return ('hello world'):find('o w')
return {('hello world'):find('(o) (w)')}
return ('hello'):gsub('l', 'L')
return string.format('%5.2f|%d|%s|%q', 3.14159, 42, 'x', 'a"b')
return tostring(nil) .. tostring(true) .. tostring(12)
return {tonumber('0x10'), tonumber('10', 2), tonumber('z') == nil}
return #{1, 2, 3, nil, 5}
return math.floor(3.7) + math.max(1, 5, 3)
math.randomseed(42); return {math.random(100), math.random(5, 10), tostring(math.random())}
return math.random(0)
return select('#', 1, nil, 3)
local co = coroutine.create(function(a) local b = coroutine.yield(a + 1); return b * 2 end); local _, x = coroutine.resume(co, 1); local _, y = coroutine.resume(co, 10); return {x, y}
local co = coroutine.wrap(function() return redis.call('set', KEYS[1], 'from a coroutine') end); return co()
return xpcall(function() error('x') end, function(e) return 'handled ' .. e end) and 1 or 0
local t = {}; t[1] = t; return #t
local t = {3, 1, 2}; table.sort(t); return t
return table.concat({1, 2, 'x'}, '-')
return unpack({1, 2, 3})
return nosuch.x
return ('x').y.z
local a = nil; return a.b
return 1 + {}
return 1 + 'x'
return {} < {}
if
return 1 1
goto x
return ...
return cjson.encode({1, 2, 3, 'x', true, cjson.null, {a=1}})
return cjson.encode({})
return cjson.encode({[1]=1, [2]=2, [10]=3})
return cjson.encode({[1]=1, [100]=3})
return cjson.encode({x=0.1, })
return cjson.encode(1/3)
return cjson.encode('quote " slash / back \\ \n \t \1 é')
return cjson.encode({1e300, 2^53, -0.5, 1e15, 100000000000000000000})
return cjson.encode(1/0)
return cjson.encode(function() end)
return cjson.decode('[1, 2.5, "x", true, null, {"a": [1]}]')
return cjson.decode('{"a": 1, "b": {"c": "d"}}').b.c
return cjson.decode('{"a": nope}')
return cjson.decode('')
return cjson.decode('"\\u00e9\\ud83d\\ude00"')
return cjson.decode('[1e3, -2, 0.5, 12345678901234567890]')
return tostring(cjson.decode('[null]')[1] == cjson.null)
cjson.encode_sparse_array(true); return cjson.encode({[1]=1, [5]=3})
cjson.encode_max_depth(1); return cjson.encode({{1}})
return cjson.nosuch
return cmsgpack.pack(1, -1, 200, -200, 70000, -70000, 5000000000, -5000000000, 1.5, 0.1, 'x', true, false, nil)
return cmsgpack.pack({1, 2, 3}, {a=1}, {}, {1, nil, 3}, {[2]=1})
return cmsgpack.pack(('x'):rep(40), ('x'):rep(300))
return #cmsgpack.pack(('x'):rep(70000))
return {cmsgpack.unpack(cmsgpack.pack(1, -1, 200, -200, 70000, -70000, 5000000000, -5000000000, 'x', {1, {2}}))}
local a = {}; a.x = a; return #cmsgpack.pack(a)
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), 1)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2)}
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), 9)}
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), -1)}
return cmsgpack.unpack('\200')
return cmsgpack.unpack('\221\0\2\1')
return cmsgpack.pack()
return {struct.unpack('HH', struct.pack('HH', 1, 2))}
return struct.pack('>I2', 513)
return struct.pack('<i4>i8bBhHlLfdxs', -2, 3, -1, 200, -300, 60000, -5, 5, 1.5, 2.5, 'text')
return {struct.unpack('<i4>i8bBhHlLfdxs', struct.pack('<i4>i8bBhHlLfdxs', -2, 3, -1, 200, -300, 60000, -5, 5, 1.5, 2.5, 'text'))}
return {struct.unpack('Bc0', struct.pack('Bc0', 3, 'abc'))}
return {struct.unpack('>I2', 'abcd', 3)}
return {struct.unpack('>I2', 'a')}
return {struct.unpack('>I2', 'abcd', -1)}
return {struct.size('!8Bd'), struct.size('i3h'), struct.size('c5')}
return struct.pack('!4Bi4', 1, 2)
return struct.pack('Q', 1)
return struct.pack('I40', 1)
return struct.size('s')
return struct.pack('c5', 'abc')
return {bit.tobit(0xffffffff), bit.bnot(0), bit.band(12, 10), bit.bor(12, 10), bit.bxor(12, 10)}
return {bit.lshift(1, 5), bit.rshift(-1, 28), bit.arshift(-16, 2), bit.rol(1, 33), bit.ror(1, 1), bit.bswap(1)}
return bit.tohex(255, 4)
return {bit.tohex(-1), bit.tohex(255, -4), bit.tohex(255, 0), bit.tohex(255, 100), bit.tohex('255', '3')}
return bit.tohex(255, 'x')
return bit.tohex()
local ok, e = xpcall(function() error({err='a table'}) end, function(e) return e.err end); return {ok, e}
return xpcall(function() end)
return string.find(('-'):rep(6000), ('-'):rep(6000), 1, true)
return cjson.encode()
return cjson.encode(1, 2)
return cjson.new().encode({1})
return {redis.call('time')[1] + 0 > 1000000000}
#!lua
#!nosuch
#!lua flags=nosuch
#!lua nosuch=1
return collectgarbage('count') > 0
local s = 0; for i = 1, 100000 do s = s + i end; return s
""".strip().split("\n")
WITH_HEADERS = ["#!lua\nreturn 1", "#!lua flags=no-writes\nreturn redis.call('set', KEYS[1], 1)",
                "#!lua flags=no-writes,allow-stale\nreturn redis.call('get', KEYS[1])",
                "#!lua flags=\nreturn 1", "#!lua 'flags=allow-oom'\nreturn 1", "#!lua 'x\nreturn 1",
                "\nreturn\n  x", "-- a comment", "", "return 1 -- a comment"]
KEYS = ["{t}a", "{t}b", "{t}c"]
ARGS = ["7", "x", "3.5"]


@needs_redis_7_0
class RedisCompatibilityTest(unittest.TestCase):
    """Runs the same scripts on Kindred and on redis-server, and expects identical replies."""

    def compare(self, version):
        with SideBySide() as both:
            both.ask(["HELLO", version])
            for script in SCRIPTS + WITH_HEADERS:
                with self.subTest(script=script):
                    ours, theirs = both.ask(["EVAL", script, len(KEYS), *KEYS, *ARGS])
                    self.assertEqual(ours, theirs)
            for words in (["EVAL", "return 1", "x"], ["EVAL", "return 1", "-1"],
                          ["EVAL", "return 1", "1"], ["EVALSHA", "abc", "0"],
                          ["EVALSHA", "a" * 40, "0"], ["SCRIPT", "LOAD", "return 5"],
                          ["SCRIPT", "LOAD", "return if"], ["SCRIPT", "EXISTS", "a" * 40],
                          ["EVALSHA", "4ca238f611c9d0ae4e9a75a5dbac22aedc379801", "0"],
                          ["SCRIPT", "EXISTS", "a"], ["SCRIPT", "KILL"], ["SCRIPT", "nosuch"],
                          ["SCRIPT", "FLUSH", "x"], ["SCRIPT", "FLUSH", "SYNC"],
                          ["EVAL_RO", "return redis.call('set', KEYS[1], 1)", "1", "x"],
                          ["EVAL_RO", "return redis.call('get', KEYS[1])", "1", "x"],
                          ["EVAL_RO", "#!lua\nreturn 1", "0"], ["EVAL_RO", "return 1"]):
                with self.subTest(words=words):
                    ours, theirs = both.ask(words)
                    self.assertEqual(ours, theirs)

    def test_resp2(self):
        self.compare(2)

    def test_resp3(self):
        self.compare(3)


# A sliding-window rate limiter that computes its own key names.
LIMITER = """
local now = redis.call('TIME')
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
if count > tonumber(ARGV[1]) then return 0 end
redis.call('ZADD', KEYS[1] .. ':log', now[1], count)
return 1
"""
# Moves a job between two collections, as set-based job queues do.
TAKE_JOB = """
local job = redis.call('ZRANGE', KEYS[1], 0, 0)[1]
if not job then return false end
redis.call('ZREM', KEYS[1], job)
redis.call('HSET', KEYS[2], job, ARGV[1])
return job
"""


class ScriptsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, {**SECRET, "workers": 2, "storage-engine": "memory", "request-timeout-ms": 10000})
        cls.addClassCleanup(cls.cluster.destroy)
        cls.cluster.start()
        cls.clients = [redis.Redis(port=port) for port in cls.cluster.ports]

    def in_parallel(self, count, run):
        """Calls run(client, number) concurrently on separate connections, spread over all nodes."""
        failures = []

        def guarded(number):
            try:
                with redis.Redis(port=self.cluster.ports[number % 3]) as client:
                    run(client, number)
            except Exception as error:  # The main thread reports the error.
                failures.append(error)

        threads = [threading.Thread(target=guarded, args=(number,)) for number in range(count)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(failures, [])

    def test_locks_have_one_owner(self):
        held, taken = [], []

        def run(client, number):
            for _ in range(5):
                with client.lock("{lock}", timeout=30, sleep=0.002):
                    held.append(number)
                    self.assertEqual(held, [number])
                    taken.append(number)
                    held.remove(number)

        self.in_parallel(30, run)
        self.assertEqual(len(taken), 150)

    def test_no_increment_is_lost(self):
        def run(client, _):
            add = client.register_script(
                "redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) + 1); return 1")
            for _ in range(20):
                self.assertEqual(add(keys=["{sum}"]), 1)

        self.clients[0].set("{sum}", 0)
        self.in_parallel(12, run)
        self.assertEqual(self.clients[1].get("{sum}"), b"240")

    def test_a_limiter_lets_through_as_many_as_it_should(self):
        passed = []
        self.in_parallel(20, lambda client, _: passed.extend(
            client.eval(LIMITER, 1, "{limit}", 30, 60000) for _ in range(4)))
        self.assertEqual(sum(passed), 30)

    def test_each_job_is_taken_once(self):
        for waiting, taken in (("{jobs}:waiting", "{jobs}:taken"), ):
            self.clients[0].zadd(waiting, {f"job{number}": number for number in range(60)})
            got = []

            def run(client, number, waiting=waiting, taken=taken):
                while (job := client.eval(TAKE_JOB, 2, waiting, taken, number)) is not None:
                    got.append(job)

            self.in_parallel(6, run)
            self.assertEqual(len(got), 60)
            self.assertEqual(len(set(got)), 60)
            self.assertEqual(self.clients[1].hlen(taken), 60)

    def test_keys_of_several_partitions(self):
        client = self.clients[0]
        self.assertEqual(client.eval(
            "for i, key in ipairs(KEYS) do redis.call('SET', key, i) end "
            "return redis.call('MGET', unpack(KEYS))", 5, *(f"apart{i}" for i in range(5))),
            [b"1", b"2", b"3", b"4", b"5"])
        self.assertEqual(client.eval(
            "redis.call('SET', KEYS[1], 1); return redis.call('INCR', 'somewhere else')", 1, "here"), 1)
        self.assertEqual(self.clients[2].get("here"), b"1")

    def test_an_endless_script_blocks_only_its_keys(self):
        client = self.clients[0]
        client.set("{busy}", 1)
        endless = threading.Thread(target=lambda: self.assertRaisesRegex(
            redis.ResponseError, "killed", redis.Redis(port=self.cluster.ports[0]).eval,
            "redis.call('GET', KEYS[1]); while true do pcall(function() while true do end end) end",
            1, "{busy}"))
        endless.start()
        slowest = 0
        for number in range(200):
            begin = time.monotonic()
            client.set(f"{{beside}}{number}", 1)
            self.clients[1].incr("{beside}")
            self.assertEqual(self.clients[2].get("{busy}"), b"1")
            slowest = max(slowest, time.monotonic() - begin)
        self.assertLess(slowest, 4)
        wait_until(lambda: "BUSY" in redis_cli(self.cluster.ports[0], "INCR", "{busy}"), 20, "its keys are busy")
        self.assertEqual(client.get("{beside}0"), b"1")
        deadline = time.monotonic() + 20
        while endless.is_alive() and time.monotonic() < deadline:
            with contextlib.suppress(redis.ResponseError):
                client.script_kill()
            endless.join(0.2)
        self.assertFalse(endless.is_alive())

    def test_short_scripts_do_not_starve_a_longer_one(self):
        short = "redis.call('INCR', KEYS[2])"
        over = threading.Event()

        def produce(client):
            count = 0
            while not over.is_set():
                client.eval(short, 2, "{fair}short", "{fair}count")
                count += 1
            return count

        with concurrent.futures.ThreadPoolExecutor() as pool:
            producers = [pool.submit(produce, client) for client in self.clients[:2]]
            try:
                for _ in range(50):
                    self.clients[0].eval(short + " for i = 1, 20 do redis.call('GET', '{fair}' .. i) end",
                                         2, "{fair}long", "{fair}count")
            finally:
                over.set()
        self.assertEqual(int(self.clients[2].get("{fair}count")), 50 + sum(one.result() for one in producers))

    def test_a_script_that_selects_first_is_isolated(self):
        script = "redis.call('SELECT', 2) redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 1)"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda client: [client.eval(script, 1, "chosen") for _ in range(100)], self.clients))
        self.assertEqual(redis.Redis(port=self.cluster.ports[0], db=2).get("chosen"), b"300")

    def test_loaded_scripts_are_known_at_once_and_by_a_node_that_hung(self):
        with Cluster(3, {"workers": 2, "storage-engine": "memory", "request-timeout-ms": 10000}) as cluster:
            first, second, third = (redis.Redis(port=port) for port in cluster.ports)
            for number in range(40):
                self.assertEqual(second.evalsha(first.script_load(f"return {number}"), 0), number)
            cluster.nodes[2].pause()
            wait_until(lambda: first.info("kindred")["members_up"] == 2, 30, "the third node is taken for down")
            digest = first.script_load("return 'meanwhile'")
            cluster.nodes[2].resume()
            wait_until(lambda: third.script_exists(digest) == [True], 30, "it knows the script")

    def test_a_thousand_changes_of_a_long_list(self):
        for number, client in enumerate(self.clients):
            key = f"{{long}}{number}"
            client.rpush(key, *range(3000))
            client.eval("for i = 3000, 3999 do redis.call('RPUSH', KEYS[1], i) end", 1, key)
            self.assertEqual(list(map(int, self.clients[0].lrange(key, 0, -1))), list(range(4000)))

    def test_thousands_of_computed_keys(self):
        script = """local turn = redis.call('INCR', KEYS[1])
                    for i = 1, ARGV[1] do assert(redis.call('INCR', KEYS[1] .. i) == turn) end
                    return turn"""
        turns = []
        self.in_parallel(3, lambda client, _: turns.append(client.eval(script, 1, "{many}", 1000)))
        self.assertEqual(sorted(turns), [1, 2, 3])
        self.assertEqual(self.clients[0].eval(script, 1, "{most}", 5000), 1)

    def test_loaded_scripts_are_known_at_every_node(self):
        digest = self.clients[0].script_load("return 'loaded ' .. ARGV[1]")

        def known_by(client):
            with contextlib.suppress(redis.exceptions.NoScriptError, redis.ConnectionError):
                return client.evalsha(digest, 0, "once") == b"loaded once"
            return False

        for client in self.clients:
            wait_until(lambda client=client: known_by(client), 10, "the script is known")
        node = self.cluster.nodes[2]
        node.stop()
        node.start()
        node.wait_ready()
        wait_until(lambda: known_by(self.clients[2]), 10, "it is known after a restart")
        self.cluster.settle()
        wait_until(lambda: redis_cli(node.port, "RING", "TRANSFERS") == "", 30, "nothing moves")

    def test_a_script_ends_with_its_client_and_locks_begin_when_they_are_taken(self):
        holder = socket.create_connection(("127.0.0.1", self.cluster.ports[0]))
        holder.sendall(encoded(["EVAL", "redis.call('GET', KEYS[1]) while true do end", 1, "{late}"]))
        threading.Timer(2, holder.close).start()
        waited = []

        def run(client, _):
            begin = time.monotonic()
            self.assertEqual(client.eval(
                "redis.call('SET', KEYS[1], 'me', 'NX', 'PX', 500); local left = redis.call('PTTL', KEYS[1]) "
                "redis.call('DEL', KEYS[1]); return left", 1, "{late}"), 500)
            waited.append(time.monotonic() - begin)

        self.in_parallel(24, run)
        self.assertGreater(max(waited), 1, "those of the same worker wait in line")

    def test_store_wide_commands_keep_a_script_isolated(self):
        seen = []
        self.in_parallel(6, lambda client, _: seen.extend(client.eval(
            "local sum = redis.call('GET', KEYS[1]) or 0; redis.call('DBSIZE'); redis.call('SCAN', 0) "
            "redis.call('SET', KEYS[1], sum + 1); return sum + 1", 1, "{whole}") for _ in range(10)))
        self.assertEqual(sorted(seen), list(range(1, 61)))
        for client in self.clients:
            client.config_set("request-memory-limit", "8mb")
            self.addCleanup(client.config_set, "request-memory-limit", 0)
        with self.assertRaisesRegex(redis.ResponseError, "request-memory-limit"):
            self.clients[0].eval("while true do redis.call('INCR', KEYS[1]) end", 1, "{whole}")
        self.assertEqual(self.clients[0].get("{whole}"), b"60")

    def test_commands_about_the_node(self):
        for words in ("'RING', 'STATUS'", "'RING', 'HINTS'", "'RING', 'TRANSFERS'", "'INFO'"):
            self.assertIsNotNone(self.clients[0].eval(f"return redis.call({words})", 0))

    def test_publish_returns_the_number_of_subscribers(self):
        with contextlib.ExitStack() as stack:
            for _ in range(4):
                listener = stack.enter_context(self.clients[0].pubsub())
                listener.subscribe("news")
                self.assertIsNotNone(listener.get_message(timeout=5))
            self.assertEqual(self.clients[0].eval("return redis.call('PUBLISH', 'news', 1)", 0), 4)
            self.assertEqual(listener.get_message(timeout=5)["data"], b"1")

    def test_memory_is_bounded(self):
        with self.assertRaisesRegex(redis.ResponseError, "not enough memory"):
            self.clients[0].eval("local t = {}; while true do t[#t + 1] = ('x'):rep(100000) .. #t end", 0)
        self.assertEqual(self.clients[0].eval("return 1", 0), 1)

    def test_in_transactions_and_pipelines(self):
        with self.clients[0].pipeline() as pipeline:
            pipeline.set("{p}a", 1).eval("return redis.call('INCR', KEYS[1])", 1, "{p}a").get("{p}a")
            self.assertEqual(pipeline.execute(), [True, 2, b"2"])
        with self.clients[0].pipeline(transaction=False) as pipeline:
            for _ in range(20):
                pipeline.eval("return redis.call('INCR', KEYS[1])", 1, "{p}b").get("{p}b")
            self.assertEqual([int(reply) for reply in pipeline.execute()],
                             [number for i in range(1, 21) for number in (i, i)])

    def test_users_without_permission(self):
        admin = self.clients[0]
        admin.execute_command("ACL", "SETUSER", "scripter", "on", ">pw", "~{a}*", "+@scripting",
                              "+get", "+@connection")
        user = redis.Redis(port=self.cluster.ports[0], username="scripter", password="pw")
        self.assertIsNone(user.eval("return redis.call('GET', KEYS[1])", 1, "{a}x"))
        for script, keys in (("return redis.call('SET', KEYS[1], 1)", ["{a}x"]),
                             ("return redis.call('GET', '{b}x')", [])):
            with self.assertRaisesRegex(redis.ResponseError, "ACL failure in script: (User scripter|No permissions)"):
                user.eval(script, len(keys), *keys)
        with self.assertRaises(redis.exceptions.NoPermissionError):
            user.eval("return 1", 1, "{b}x")


if __name__ == "__main__":
    unittest.main()
