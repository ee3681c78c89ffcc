"""Tests that a script cannot escape its memory limits, and that one that reaches them applies nothing."""

import unittest

import redis

from harness.clients import connect
from harness.cluster import Cluster
from harness.memory import peak_resident_bytes, resident_bytes
from harness.wait import wait_until

MB = 1 << 20
# `s` is a string of 1 MB, and `t` names it 3,000 times.
PROLOGUE = """redis.call('SET', KEYS[1], 1)
local s, t = ('x'):rep(1024), {} for i = 1, 10 do s = s .. s end for i = 1, 3000 do t[i] = s end
"""
OVER_THE_LIMIT = [
    "for i = 1, 3000 do t[i] = s .. i end",
    "pcall(function() for i = 1, 3000 do t[i] = s .. i end end) t = nil return 1",
    "coroutine.resume(coroutine.create(function() table.concat(t) end)) return 1",
    "local c = {} for i = 1, 1e4 do c[i] = coroutine.create(function(...) coroutine.yield() end) end "
    "for i = 1, 1e4 do coroutine.resume(c[i], unpack(t)) end",
    "local c = {} for i = 1, 1e4 do c[i] = coroutine.wrap(function(...) coroutine.yield() end) end "
    "for i = 1, 1e4 do c[i](unpack(t)) end",
    "for i = 1, 1e7 do t[i] = cjson.new() end",
    "return pcall(cjson.encode, t)",
    "return pcall(cjson.decode, '[' .. ('[],'):rep(4e6) .. '1]')",
    "return pcall(cmsgpack.pack, t)",
    "return #struct.pack(('s'):rep(3000), unpack(t))",
    "return #s:gsub('x', {x = s})",
    "for i = 1, 3000 do t[i] = loadstring('return 1', s .. i) end",
    "return redis.pcall('RPUSH', 'list', unpack(t))",
    "for i = 1, 3000 do redis.call('PUBLISH', 'news', s) end",
    "return t",
]


class ScriptMemory(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster(1, {"storage-engine": "memory", "workers": 1}))
        self.node = cluster.nodes[0]
        self.client = connect(self.node)
        self.bytes_before = peak_resident_bytes(self.node.pid)

    def growth_mb(self):
        return (peak_resident_bytes(self.node.pid) - self.bytes_before) // MB

    def has_released_memory(self):
        """The allocator keeps freed pages for about a second, which would add to the next script's peak."""
        self.client.memory_purge()
        return resident_bytes(self.node.pid) - self.bytes_before < 64 * MB

    def test_cjson_instances_keep_no_buffers(self):
        self.assertEqual(self.client.eval(
            "local s, t = ('x'):rep(150000), {} for i = 1, 3000 do "
            "t[i] = cjson.new() t[i].encode_keep_buffer(true) t[i].encode(s) end return #t", 0), 3000)
        self.assertLess(self.growth_mb(), 256)

    def test_a_reply_outlives_the_time_slice_in_which_it_arrives(self):
        self.client.rpush("long", *range(100_000))
        script = "local n = 0 for i = 1, 10 do n = n + #redis.call('LRANGE', KEYS[1], 0, -1) end return n"
        self.assertEqual(self.client.eval(script, 1, "long"), 1_000_000)

    def test_a_script_over_the_limit_applies_nothing(self):
        for script in OVER_THE_LIMIT:
            with self.subTest(script):
                with self.assertRaisesRegex(redis.ResponseError, r"\d+ MB|request-memory-limit"):
                    self.client.eval(PROLOGUE + script, 1, "key")
                self.assertEqual(self.client.eval("return redis.call('DEL', KEYS[1])", 1, "key"), 0)
                # The Lua heap and the reply have 256 MB each, and a buffer is copied when it grows.
                self.assertLess(self.growth_mb(), 3 * 256)
                wait_until(self.has_released_memory, 30, "the script's memory is released")

    def test_a_function_over_the_limit_applies_nothing(self):
        self.client.function_load(
            f"#!lua name=big\nredis.register_function('big', function(KEYS) {PROLOGUE} {OVER_THE_LIMIT[1]} end)")
        with self.assertRaisesRegex(redis.ResponseError, "not enough memory"):
            self.client.fcall("big", 1, "key")
        self.assertIsNone(self.client.get("key"))

    def test_the_names_of_keys_that_are_only_read_count_too(self):
        self.client.config_set("request-memory-limit", "4mb")
        with self.assertRaisesRegex(redis.ResponseError, "request-memory-limit"):
            self.client.eval("for i = 1, 600 do redis.call('GET', KEYS[1] .. ('x'):rep(10000) .. i) end", 1, "{key}")
