"""Calls every function that a script can reach, with extreme arguments. A script that runs long must be killable."""

import itertools

from fuzz.campaign import Campaign, Client, Finding
from harness.clients import connect

BUSY_MS = 50
CALLS_PER_SCRIPT = 30
LIST_FUNCTIONS = """local found = {}
for name, value in pairs(_G) do
  if type(value) == 'function' then found[#found + 1] = name end
  for field, member in pairs(type(value) == 'table' and name ~= '_G' and value or {}) do
    if type(member) == 'function' then found[#found + 1] = name .. '.' .. field end
  end
end
return found"""
PROLOGUE = """local function filled(count, value) local t = {} for i = 1, count do t[i] = value or -i end return t end
local function long(part, megabytes) return part:rep(2^10 / #part):rep(2^10):rep(megabytes) end
local function nested(depth, key) local t = {} for i = 1, depth do t = {[key] = t} end return t end
local function cyclic(key) local t = {} t[1], t[2], t[key] = t, t, t return t end
local function shared(depth) local t = {} for i = 1, depth do t = {t, t} end return t end
local function sparse() local s = 'return {' for i = 0, 29 do s = s .. '[2^' .. i .. '] = 1,' end return loadstring(s .. '}')() end
local function magic(f) return setmetatable({}, {__index = f, __newindex = f, __call = f, __lt = f, __concat = f, __tostring = f}) end
local function endless() while true do end end
local function recursive(...) return 1 + recursive(...) end
local function again(f, ...) if type(f) == 'function' then return f(...) end return f, ... end
"""
OPERATORS = [f"(function(a, b) return {expression} end)" for expression in
             ("a < b", "a <= b", "a .. b", "a + b", "a % b", "a ^ b", "#a", "a[b]", "a(b)", "a")] + [
    "(function(a, b, c) a[b] = c end)", "(function(a, b, c) for i = a, b, c or 1 do end end)"]

SMALL_NUMBERS = ["0", "1", "2", "3", "-1", "0.5", "36", "255", "7999", "8001"]
NUMBERS = ["1/0", "-1/0", "0/0", "-0.0", "1e308", "-1e308", "5e-324", "2^31", "2^31 - 1", "-2^31", "-2^31 - 1", "2^32", "2^32 - 1",
           "2^53", "2^62", "2^63", "-2^63", "2^63 - 1024", "-2^63 + 1024", "2^64", "'1e999'", "'0x7fffffffffffffff'"]
STRINGS = ["''", "'a'", "'\\0'", "'\\255\\254 x'", "'a\\r\\nb'", "'#'", "'count'", "'on'", "'GET'", "'INCRBY'", "'\\27Lua'",
           "'%'", "'%99.99f%d%c%q%s'", "'%5.99s%x'", "'(.-)%1%b()%f[%z]'", "'()'", "('('):rep(40)", "('a?'):rep(6000)",
           "'c2147483647'", "'c0'", "'!16i32I17'", "'Bc0s'", "'!1073741824d'", "'\\221\\255\\255\\255\\255'",
           "'\\219\\255\\255\\255\\255'", "'\\129\\192\\1'", "('\\145'):rep(9000)", "('['):rep(9000)", "('{\"a\":'):rep(9000)",
           "'\"\\\\ud800\\\\u'", "'return ' .. ('('):rep(300)", "'return ...'", "('a'):rep(300)"]
TABLES = ["{}", "{}", "{1, 2, 3}", "{'b', 'a', 'c'}", "{1, 'a', {}}", "{0/0, 1, 0/0, 2, 0/0}", "{[2^31 - 1] = 1}", "{[-2^31] = 1}",
          "{[1e308] = 1, [0.5] = 2}", "{err = '\\255 x'}", "{ok = 1}", "{double = 0/0}", "{big_number = '\\r\\n'}",
          "{verbatim_string = {format = '', string = ''}}", "nested(9000, 1)", "nested(9000, 'map')", "sparse()", "magic(error)",
          "magic(recursive)", "setmetatable({{}, {}}, {__mode = 'kv'})", "_G", "string", "cjson", "KEYS"]
OTHERS = ["nil", "true", "false", "cjson.null", "error", "pcall", "unpack", "string.rep", "redis.debug", "coroutine.yield",
          "collectgarbage", "recursive", "function() return true end", "function(...) return ... end", "function() return 'a' end",
          "coroutine.create(recursive)", "coroutine.wrap(function() coroutine.yield() end)"]
# These values take time or memory, so a script has only a few.
LARGE = ["long('a', 10)", "long('a', 60)", "long('\\0', 30)", "long('1', 30)", "long(' ', 30)", "long('%q', 8)", "long('a-', 8)",
         "'[' .. long('1,', 8) .. '1]'", "'\\221\\0\\128\\0\\0' .. long('\\144', 8)", "'return a' .. long(' and a  ', 2)", "1e8", "1e6",
         "filled(1e6)", "filled(2e5, long('a', 10))", "filled(1e6, '')", "filled(1e5, filled(1e5))", "shared(60)", "cyclic(3)",
         "cyclic('map')", "cyclic('set')", "magic(endless)", "endless"]
MANY = ["unpack(filled(7900))", "unpack(filled(7900, long('1', 10)))", "unpack(filled(200, long('1', 1)))",
        "unpack(filled(7900, filled(1e5)))"]
WAYS = ["return %s", "return %s", "error((%s))", "return again(%s)", "return coroutine.wrap(function() return %s end)()",
        "return xpcall(error, function() return %s end)", "while true do pcall(function() return %s end) end",
        "coroutine.wrap(function() while true do pcall(function() return %s end) end end)()"]


class Lua(Campaign):
    DIRECTIVES = {"workers": 1, "busy-reply-threshold": BUSY_MS}

    def __init__(self, seed):
        super().__init__(seed)
        self._functions, self._next_functions, self._calls, self._kills = [], None, 0, 0

    def prepare(self, nodes):
        self._functions = sorted(connect(nodes[0]).eval(LIST_FUNCTIONS, 0)) + OPERATORS
        self._next_functions = itertools.cycle(self._functions)
        return [(nodes[0], self._many_small_calls), (nodes[0], self._one_large_call)]

    def summary(self):
        return f"{self._calls} calls of {len(self._functions)} functions and operators; {self._kills} scripts killed"

    @staticmethod
    def _arguments(random, pools):
        return [random.choice(random.choice(pools)) for _ in range(random.choice([1, 2, 2, 3, 3, 4]))]

    def _many_small_calls(self, client):
        random, lines = client.random, []
        for function in itertools.islice(self._next_functions, CALLS_PER_SCRIPT):
            # Most functions take a string or a table first, and numbers later.
            first = random.choice(random.choice([STRINGS, STRINGS, TABLES, TABLES, NUMBERS, OTHERS]))
            rest = self._arguments(random, [NUMBERS, NUMBERS, SMALL_NUMBERS, STRINGS, TABLES, OTHERS])[1:]
            lines.append(f"pcall(function() last = {{again({function}({', '.join([first, *rest])}))}} end)")
        self._calls += len(lines)
        self._run(client, "local last\n" + "\n".join(lines) + "\nreturn last")

    def _one_large_call(self, client):
        random = client.random
        values = self._arguments(random, [LARGE, LARGE, LARGE, NUMBERS, SMALL_NUMBERS, STRINGS, OTHERS])
        values = [*values[:1], random.choice(MANY)] if random.random() < 0.15 else values
        call = f"{random.choice(self._functions)}(unpack(values, 1, count))"
        self._calls += 1
        self._run(client, "local function pack(...) return {...}, select('#', ...) end\n"
                          f"local values, count = pack({', '.join(values)})\n" + random.choice(WAYS) % call,
                  patience_s=random.choice([0.3, 1.5]))

    def _run(self, client, code, patience_s=2 * BUSY_MS / 1000):
        def kill():
            killer = Client(client.node, 0)
            self._kills += b"+OK\r\n+OK" in (killer.run([[kind, "KILL"]]) or b"")
            killer.close()
            return True

        key = f"key{id(client)}"
        kind = "FUNCTION" if client.random.random() < 0.1 else "SCRIPT"
        if kind == "FUNCTION":
            commands = [["FUNCTION", "LOAD", "REPLACE",
                         f"#!lua name={key}\nredis.register_function('{key}', function(KEYS) {PROLOGUE}{code} end)"],
                        ["FCALL", key, 1, key]]
        else:
            commands = [[client.random.choice(["EVAL", "EVAL_RO"]), PROLOGUE + code, 1, key]]
        replies = client.run([["HELLO", client.random.choice([2, 3])], *commands], patience_s, kill)
        if replies is not None and b"Error compiling" in replies:
            raise Finding(f"the generator wrote an invalid script: {replies!r}")
