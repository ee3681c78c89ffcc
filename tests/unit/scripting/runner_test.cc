#include "server/scripting/runtime/runner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <lua.hpp>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/scripting/runtime/engine.h"

extern "C" {
#include <lua-cjson.h>
}

namespace kindred {

using namespace catalog;

namespace {

using Pause = scripting::ScriptRunner::Pause;
using testing::HasSubstr;
using testing::StartsWith;

class RunnerTest : public testing::Test {
 protected:
  static Script script_of(std::string_view code) {
    Script script;
    script.sha = scripts::sha1_hex(code);
    script.body = code;
    return script;
  }

  /// Runs the script, recording each command that it calls and replying with `answer`.
  std::string run(std::string_view code, std::string_view answer = "+OK\r\n",
                  resp::RespVersion version = resp::RespVersion::kResp2) {
    const Script script = script_of(code);
    const std::vector<std::string_view> keys = {"k1", "k2"};
    const std::vector<std::string_view> args = {"a1"};
    runner_->start(script, {keys, args, 1, version});
    for (Pause pause = runner_->resume(); pause != Pause::kEnd; pause = runner_->resume()) {
      if (pause == Pause::kCommand) {
        std::string command;
        for (const std::string_view argument : runner_->arguments()) {
          command += std::string(command.empty() ? "" : " ") + std::string(argument);
        }
        commands_.push_back(command);
        runner_->answer(answer);
      }
    }
    return take_result();
  }

  /// Returns the result of the script that has ended, and readies the runner for another.
  std::string take_result() {
    std::string result(runner_->take_result().view());
    engine_.recycle(runner_);
    runner_ = engine_.take_runner();
    return result;
  }

  /// Runs a script until it calls a command or ends.
  static Pause proceed(scripting::ScriptRunner* runner) {
    Pause pause = Pause::kTimeSliceOver;
    while (pause == Pause::kTimeSliceOver) {
      pause = runner->resume();
    }
    return pause;
  }

  /// Checks that `code`, which would take minutes or more, yields to another script and can be
  /// aborted. `setup` runs before it.
  void expect_interruptible(const std::string& setup, const std::string& code,
                            std::span<const std::string_view> args = {}) {
    SCOPED_TRACE(code);
    const Script script = script_of(setup + (args.empty() ? " redis.call('PING') " : " ") + code);
    scripting::ScriptRunner* const slow = engine_.take_runner();
    slow->start(script, {{}, args});
    if (args.empty()) {
      ASSERT_EQ(proceed(slow), Pause::kCommand) << slow->take_result().view();
      slow->answer("+PONG\r\n");
    }
    for (int turn = 0; turn < 30; ++turn) {
      ASSERT_EQ(slow->resume(), Pause::kTimeSliceOver) << slow->take_result().view();
      ASSERT_EQ(run("collectgarbage() return ('x'):rep(2)"), "$2\r\nxx\r\n");
    }
    slow->abort("enough");
    ASSERT_EQ(slow->resume(), Pause::kEnd);
    EXPECT_THAT(slow->take_result().view(), StartsWith("-ERR enough"));
    engine_.recycle(slow);
    engine_.close_idle_runners();
    EXPECT_LT(engine_.memory_bytes(), 1U << 20);
  }

  /// Checks that `code` returns the same text as in Debian's Lua with its cjson, for many seeds.
  void expect_same_as_lua(const std::string& code) {
    const std::string prologue = R"lua(
      local function below(n) seed = seed * 16807 % 2147483647 return seed % n end
      local function pick(t) return t[below(#t) + 1] end
      local function join(t, most)
        local s = '' for _ = 1, below(most + 1) do s = s .. pick(t) end return s
      end
      local told = {}
      local function tell(...)
        for i = 1, select('#', ...) do told[#told + 1] = tostring((select(i, ...))) end
        told[#told + 1] = '\n'
      end)lua";
    const std::unique_ptr<lua_State, decltype(&lua_close)> lua(luaL_newstate(), lua_close);
    luaL_openlibs(lua.get());
    luaopen_cjson(lua.get());
    lua_setglobal(lua.get(), "cjson");
    for (int seed = 1; seed <= 200; ++seed) {
      std::string seeded = "local seed = " + std::to_string(seed);
      seeded += prologue + code + " return table.concat(told, '|')";
      ASSERT_EQ(luaL_dostring(lua.get(), seeded.c_str()), 0) << lua_tostring(lua.get(), -1);
      const std::string told(lua_tostring(lua.get(), -1), lua_objlen(lua.get(), -1));
      lua_settop(lua.get(), 0);
      ASSERT_EQ(run(seeded), "$" + std::to_string(told.size()) + "\r\n" + told + "\r\n");
    }
  }

  std::vector<std::string> logged_;
  scripting::ScriptEngine engine_{[this](int level, std::string_view text) {
    logged_.push_back(std::to_string(level) + " " + std::string(text));
  }};
  scripting::ScriptRunner* runner_ = engine_.take_runner();
  std::vector<std::string> commands_;
};

TEST_F(RunnerTest, PcallReducesAnErrorTableOnlyIfItHasAMessage) {
  EXPECT_EQ(run("return select(2, pcall(error, {err = 'x'}))"), "$1\r\nx\r\n");
  EXPECT_EQ(run("return select(2, pcall(error, {code = 7})).code"), ":7\r\n");
}

TEST_F(RunnerTest, ReturnsWhatTheScriptDoes) {
  EXPECT_EQ(run("return {1, 'x', {KEYS[2], ARGV[1]}, false}"),
            "*4\r\n:1\r\n$1\r\nx\r\n*2\r\n$2\r\nk2\r\n$2\r\na1\r\n$-1\r\n");
  EXPECT_EQ(run("return nil"), "$-1\r\n");
  EXPECT_EQ(run("return {map={a=1}}", "", resp::RespVersion::kResp3), "%1\r\n$1\r\na\r\n:1\r\n");
}

TEST_F(RunnerTest, PausesAtCommandsAndResumesWithReplies) {
  EXPECT_EQ(run("return redis.call('SET', KEYS[1], 3.5, 10) .. '!'", "$5\r\nhello\r\n"),
            "$6\r\nhello!\r\n");
  EXPECT_EQ(commands_, std::vector<std::string>{"SET k1 3.5 10"});
}

TEST_F(RunnerTest, CommandsMayStandWithinPcallAndCoroutines) {
  EXPECT_EQ(run("local co = coroutine.wrap(function() return {pcall(redis.call, 'GET', 'x')} end) "
                "return co()[2]",
                "$1\r\nv\r\n"),
            "$1\r\nv\r\n");
}

TEST_F(RunnerTest, ErrorIncludesTheLineNumber) {
  const std::string sha = scripts::sha1_hex("\nreturn nosuch");
  EXPECT_EQ(run("\nreturn nosuch"),
            "-ERR user_script:2: Script attempted to access nonexistent global variable 'nosuch' "
            "script: " +
                sha + ", on @user_script:2.\r\n");
}

TEST_F(RunnerTest, ScriptsAreIsolated) {
  for (const std::string_view attempt :
       {"string.rep = nil", "redis = nil", "_G.cjson = nil", "table.insert(string, 1)",
        "rawset(redis, 'call', 1)", "setmetatable(string, {})", "getmetatable('').__index = nil",
        "table.sort(math)", "x = 1"}) {
    EXPECT_NE(run(attempt).find("Attempt to modify a readonly table"), std::string::npos)
        << attempt;
  }
  EXPECT_EQ(run("cjson.encode_sparse_array(true) return 1"), ":1\r\n");
  EXPECT_NE(run("return cjson.encode({[100]=1})").find("excessively sparse"), std::string::npos);
  EXPECT_EQ(run("return ('x'):rep(2) .. #string"), "$3\r\nxx0\r\n");
}

TEST_F(RunnerTest, TwoScriptsAreUnderWayAtOnce) {
  scripting::ScriptRunner* const other = engine_.take_runner();
  const Script script =
      script_of("local key = KEYS[1] redis.call('GET', key) return key .. KEYS[1]");
  const std::vector<std::string_view> first = {"a"};
  const std::vector<std::string_view> second = {"b"};
  runner_->start(script, {first, {}});
  other->start(script, {second, {}});
  ASSERT_EQ(proceed(runner_), Pause::kCommand);
  ASSERT_EQ(proceed(other), Pause::kCommand);
  runner_->answer("$-1\r\n");
  other->answer("$-1\r\n");
  ASSERT_EQ(proceed(runner_), Pause::kEnd);
  ASSERT_EQ(proceed(other), Pause::kEnd);
  EXPECT_EQ(runner_->take_result().view(), "$2\r\naa\r\n");
  EXPECT_EQ(other->take_result().view(), "$2\r\nbb\r\n");
}

TEST_F(RunnerTest, EndlessLuaCannotPreventAnAbort) {
  for (const char* code :
       {"while true do pcall(function() while true do end end) end",
        "xpcall(function() while true do end end, function() while true do end end)",
        "xpcall(error, function() while true do end end)",
        "coroutine.resume(coroutine.create(function() while true do end end)) return 'stored'",
        // Each coroutine ends before it has executed enough instructions to reach the usual hook.
        "local function f(n) if n > 0 then coroutine.wrap(f)(n - 1) coroutine.wrap(f)(n - 1) end "
        "end f(60)"}) {
    expect_interruptible("", code);
  }
}

TEST_F(RunnerTest, SlowInstructionsAreInterruptible) {
  const std::string setup = "local s = ('1'):rep(1000):rep(20000) local t = {}";
  for (const std::string step :
       {"local b = s < s", "local n = s + 0", "local u = s .. s", "s:upper()", "tonumber(s)",
        "collectgarbage()", "redis.sha1hex(s)"}) {
    expect_interruptible(setup, "while true do " + step + " end");
  }
  expect_interruptible(setup, "coroutine.wrap(function() while s <= s do end end)()");
}

TEST_F(RunnerTest, LibraryLoopsAreInterruptible) {
  const std::string same = "local s, t = ('a'):rep(1e7), {} for i = 1, 2e5 do t[i] = s end";
  expect_interruptible(same, "table.sort(t)");
  expect_interruptible(same, "table.sort(t, string.find)");
  expect_interruptible("", "table.insert({}, -2^31, 1)");
  // The length of this table is 2^29.
  const std::string sparse =
      "local code = 'return {' for i = 0, 29 do code = code .. '[2^' .. i .. '] = 1,' end "
      "local t = loadstring(code .. '}')() assert(#t == 2^29)";
  expect_interruptible(sparse, "table.remove(t, 1)");
  expect_interruptible(sparse, "table.foreachi(t, redis.debug)");
  for (const std::string call : {"find(p)", "match(p)", "gmatch(p)()", "gsub(p, '')"}) {
    expect_interruptible("local p = ('a-'):rep(12) .. 'b'", "return ('a'):rep(200):" + call);
  }
  // Traversing `empty` visits half a million unused slots.
  const std::string emptied =
      "local empty, t = {}, {} for i = 1, 3e5 do empty[-i] = 1 end "
      "for i = 1, 3e5 do empty[-i] = nil t[i] = {map = empty} end";
  for (const char* code : {"cjson.encode(t)", "cmsgpack.pack(t)", "return t"}) {
    expect_interruptible(emptied, code);
  }
}

TEST_F(RunnerTest, HashCollisionsAreInterruptible) {
  // Lua's hash function ignores every second byte of these strings.
  std::vector<std::string> colliding;
  std::string json = "[";
  for (int number = 0; number < 200'000; ++number) {
    std::string& text = colliding.emplace_back(40, 'x');
    for (int digits = number, at = 0; digits > 0; digits /= 10, at += 2) {
      text[at] = static_cast<char>('0' + digits % 10);
    }
    json += '"' + text + "\",";
  }
  expect_interruptible("", "return 1",
                       std::vector<std::string_view>(colliding.begin(), colliding.end()));
  expect_interruptible("", "cjson.decode(ARGV[1])", std::vector<std::string_view>{json});
  // These keys collide only after the table has grown, which happens within one instruction.
  expect_interruptible(
      "local t = {} local function key(i) local sum = (2^19 - 1) * (2100 + i % 1000) "
      "local high = 2^30 + math.floor(i / 1000) "
      "return (struct.unpack('d', struct.pack('I4I4', sum - high, high))) end "
      "for i = 1, 2^18 do t[key(i)] = i end local last = key(0)",
      "t[last] = 0");
}

TEST_F(RunnerTest, TheCompilerIsInterruptible) {
  std::string slow = "local a return a";
  for (int i = 0; i < 500'000; ++i) {
    slow += " and a";
  }
  EXPECT_TRUE(engine_.check_syntax(script_of(slow)));
  const Script wrong = script_of(slow.substr(0, 20'000) + " +");
  int unchecked = 0;
  for (int flood = 0; flood < 1000; ++flood) {
    unchecked += engine_.check_syntax(wrong) ? 1 : 0;
  }
  EXPECT_GT(unchecked, 100);
  EXPECT_FALSE(engine_.check_syntax(script_of("short and wrong")));
  expect_interruptible("", slow, std::vector<std::string_view>{"a"});
  expect_interruptible("", "loadstring(ARGV[1])", std::vector<std::string_view>{slow});
}

TEST_F(RunnerTest, ExtremeArgumentsGetAReplyOrAnError) {
  EXPECT_EQ(run("return unpack({}, 1/0)"), "$-1\r\n");
  for (const std::string range : {"-2^31, 2^31 - 1", "0, 2^31 - 1", "-2^63, 2^31 - 1", "1, 1e6"}) {
    EXPECT_THAT(run("return unpack({}, " + range + ")"), HasSubstr("too many results")) << range;
  }
  EXPECT_EQ(run("return unpack({[2^31 - 1] = 7}, 2^31 - 1, 2^31 - 1)"), ":7\r\n");
  EXPECT_THAT(run("return struct.unpack('b', 'x', -1/0)"), HasSubstr("too short"));
  EXPECT_THAT(run("local s, t = ('1'):rep(1e6), {} for i = 1, 7000 do t[i] = s end "
                  "return math.max(unpack(t))"),
              HasSubstr("too large"));
}

TEST_F(RunnerTest, EndlessCommandLoopYields) {
  const Script script = script_of("while true do redis.call('GET', 'x') end");
  runner_->start(script, {});
  int commands = 0;
  for (; runner_->resume() == Pause::kCommand && commands < 10'000'000; ++commands) {
    runner_->answer("$-1\r\n");
  }
  EXPECT_LT(commands, 10'000'000);
  engine_.recycle(runner_);
}

TEST_F(RunnerTest, XpcallRunsItsHandler) {
  EXPECT_EQ(run("return {xpcall(function(x) error('a', 0) end, function(e) return e .. 'b' end)}"),
            "*2\r\n$-1\r\n$2\r\nab\r\n");
  EXPECT_EQ(run("return select(2, xpcall(function() return 5 end, function() end))"), ":5\r\n");
}

TEST_F(RunnerTest, AbortErrorNamesTheLine) {
  const Script script = script_of("\nredis.call('PING')");
  runner_->start(script, {});
  ASSERT_EQ(proceed(runner_), Pause::kCommand);
  runner_->abort("enough");
  ASSERT_EQ(runner_->resume(), Pause::kEnd);
  EXPECT_EQ(take_result(), "-ERR enough script: " + script.sha + ", on @user_script:2.\r\n");
}

TEST_F(RunnerTest, ARestartKeepsTheInterpreterButNothingOfTheScript) {
  const std::string identity = run("return tostring(redis)");
  const Script script = script_of("pcall(coroutine.wrap(function() redis.call('PING') end))");
  for (int restart = 0; restart < 5000; ++restart) {
    runner_->start(script, {});
    ASSERT_EQ(proceed(runner_), Pause::kCommand);
    engine_.recycle(runner_);
    ASSERT_GT(engine_.memory_bytes(), 0U);
    runner_ = engine_.take_runner();
  }
  EXPECT_LT(engine_.memory_bytes(), 1U << 20);
  EXPECT_EQ(run("return tostring(redis)"), identity);
}

TEST_F(RunnerTest, TheStackCountsAsMemory) {
  EXPECT_EQ(run("return (('a'):rep(4990):find(('a?'):rep(4990)))"), ":1\r\n");
  EXPECT_GT(engine_.memory_bytes(), 400'000U);
}

TEST_F(RunnerTest, NestedRecursionsDoNotOverflowTheStack) {
  // An error handler that fails is called again, on top of the frames that raised the error.
  for (const std::string call :
       {"cjson.encode(t)", "cjson.decode(('['):rep(1001))", "cmsgpack.unpack(('\\145'):rep(2001))",
        "('a'):rep(6000):find(('a?'):rep(6000))"}) {
    EXPECT_THAT(run("local t = {} t.t = t xpcall(error, function() return " + call + " end)"),
                HasSubstr("nests calls of library functions too deeply"))
        << call;
  }
  EXPECT_EQ(run("return 1"), ":1\r\n");
}

TEST_F(RunnerTest, AWeakTableThatShrinksStillMakesAWholeReply) {
  const std::string reply =
      run("local weak, kept = setmetatable({}, {__mode = 'v'}), {} "
          "for i = 1, 2000 do kept[i] = {} weak[i] = kept[i] end "
          "local result, s = {map = weak}, ('x'):rep(1e5) collectgarbage() kept = nil "
          "s = s .. s .. s .. s return result");
  EXPECT_EQ(std::ranges::count(reply, '\n'), 1 + std::stoi(reply.substr(1)));
}

TEST_F(RunnerTest, AScriptThatTakesAllMemoryDoesNotFailSmallOnes) {
  scripting::ScriptRunner* const other = engine_.take_runner();
  const Script script = script_of(
      "local s, t = ('x'):rep(1e5), {} while collectgarbage('count') < 255.5 * 1024 do "
      "t[#t + 1] = s .. #t end redis.call('PING')");
  other->start(script, {});
  ASSERT_EQ(proceed(other), Pause::kCommand);
  EXPECT_EQ(run("return #('x'):rep(700000)"), ":700000\r\n");
  EXPECT_THAT(run("return #('x'):rep(1e7)"), HasSubstr("not enough memory"));
  engine_.recycle(other);
  EXPECT_EQ(run("return #('x'):rep(1e7)"), ":10000000\r\n");
}

TEST_F(RunnerTest, CompiledScriptsLeaveRoomForThoseThatRun) {
  const std::string large(size_t{2} << 20, 'x');
  for (int i = 0; i < 150; ++i) {
    EXPECT_EQ(run("local t = '" + std::to_string(i) + large + "' return 1"), ":1\r\n");
  }
  EXPECT_EQ(run("return #string.rep('x', 30000000)"), ":30000000\r\n");
}

TEST_F(RunnerTest, LibrariesStayWithinTheirBuffers) {
  EXPECT_EQ(run("return bit.tohex(1, 2147483648)"), "$8\r\n00000001\r\n");
  EXPECT_EQ(run("return bit.tohex(255, 4294967298) .. bit.tohex(255, -4)"), "$6\r\nff00FF\r\n");
  EXPECT_NE(run("local s, t = ('x'):rep(1000000), {} for i = 1, 3000 do t[i] = s end "
                "return cjson.encode(t)")
                .find("not enough memory"),
            std::string::npos);
  EXPECT_NE(run("local t = {} t[1] = t t[2] = t return cjson.encode(t)").find("excessive nesting"),
            std::string::npos);
  EXPECT_NE(run("cjson.encode_sparse_array(false, 0) "
                "local s = ('x'):rep(1e8) return cjson.encode({[2000000000] = 1})")
                .find("not enough memory"),
            std::string::npos);
  EXPECT_EQ(run("return #cjson.encode(('x'):rep(5000000))"), ":5000002\r\n");
  EXPECT_EQ(run("return cjson.new().encode({1, {a = 'b'}, cjson.null})"),
            "$18\r\n[1,{\"a\":\"b\"},null]\r\n");
}

TEST_F(RunnerTest, JsonSettingsArePerScript) {
  scripting::ScriptRunner* const other = engine_.take_runner();
  const Script script = script_of("cjson.encode_number_precision(3) redis.call('GET', 'x')");
  other->start(script, {});
  ASSERT_EQ(proceed(other), Pause::kCommand);
  EXPECT_EQ(run("return cjson.encode(1.23456)"), "$7\r\n1.23456\r\n");
}

TEST_F(RunnerTest, RepliesAreBounded) {
  EXPECT_NE(run("local t = {} t[1] = t t[2] = t return t").find("too large"), std::string::npos);
  EXPECT_NE(run("local t = {} t.map = t t[t] = t return t").find("ERR"), std::string::npos);
}

TEST_F(RunnerTest, ErrorFormattingRunsNoMetamethods) {
  EXPECT_EQ(run("error(setmetatable({}, {__index = function() error('x') end}))").substr(0, 18),
            "-ERR unknown error");
}

TEST_F(RunnerTest, RandomPatternsDoWhatTheyDoInLuaItself) {
  expect_same_as_lua(R"lua(
    local letters = {'a', 'a', 'a', 'b', 'B', '1', ' ', '(', ')', '-', ']', '^', '%', '\0', '\200'}
    local parts = {'a', 'a', 'b', '.', '.', '*', '*', '+', '-', '?', '(', ')', '()', '(.)', '(a*)',
      '[', '[^', ']', '[a-b]', '[^%d ]', '[%]-]', '[b-\255]', '^', '$', '%', '%a', '%A', '%c', '%d',
      '%l', '%p', '%s', '%u', '%W', '%x', '%z', '%g', '%0', '%1', '%2', '%b', '%b()', '%baa', '%f',
      '%f[%w]', '%f[%z]', '\0'}
    local replacements = {'', 'x', '%0%1', '<%2>', '%%', '%', 7, true, {a = 'A', b = false, B = {}, 5},
      function(x, y) return y or x == 'a' and 1 end}
    for _ = 1, 100 do
      local text, pattern = join(letters, 10), join(parts, 5)
      tell(text, pattern)
      tell(pcall(string.find, text, pattern, below(25) - 12, below(8) == 0))
      tell(pcall(string.match, text, pattern))
      tell(pcall(string.gsub, text, pattern, pick(replacements), below(2) == 0 and below(4) or nil))
      local next_match = text:gmatch(pattern)
      for _ = 1, 3 do tell(pcall(next_match)) end
    end
  )lua");
}

TEST_F(RunnerTest, RandomJsonDoesWhatItDoesInLuaCjson) {
  expect_same_as_lua(R"lua(
    local json = cjson.new()
    local parts = {'[', '[', ']', ']', '{', '}', ':', ',', ',', '"', '"', '"a"', '{"k":', '[1,', ' ',
      '\n', '0', '1', '-', '+', '.5', 'e9', 'x1', 'inf', 'NaN', 'true', 'false', 'null', 'nul', 'z',
      '\\', '\\n', '\\/', '\\u', '"\\u00e9', '\\u20AC"', '\\ud83d', '\\ude00', '"\\ud83d\\ude00"',
      '\\u0000', '\0', '\200'}
    local scalars = {0, -0.0, 1, -1.5, 1/3, 1e14, 1e15, 2^53, 1e-7, 1e300, 1/0, -1/0, 0/0, true, false,
      '', 'a/"\\\b\f\n\r\t\0\31\127\200', ('x\n'):rep(3) .. ('y'):rep(5000), json.null, tell}
    local keys = {1, 1, 2, 2, 3, 5, 11, 40, 0, 1.5, 'a', 'b"', true}
    local function value(depth)
      if below(depth + 1) == 0 then return pick(scalars) end
      local t = {} for _ = 1, below(4) do t[pick(keys)] = value(depth - 1) end return t
    end
    local settings = {'encode_sparse_array', 'encode_max_depth', 'decode_max_depth',
      'encode_number_precision', 'encode_invalid_numbers', 'decode_invalid_numbers'}
    local choices = {true, false, 'on', 'off', 'null', 'x', 0, 1, 2, 14, 15, -1}
    for _ = 1, 100 do
      if below(10) == 0 then
        tell(pcall(json[pick(settings)], unpack({pick(choices), pick(choices), pick(choices)}, 1, below(4))))
      end
      local is_encoded, text = pcall(json.encode, value(3))
      tell(text)
      for _, input in ipairs{is_encoded and text or '', join(parts, 6), '[' .. join(parts, 2) .. ']'} do
        local is_decoded, decoded = pcall(json.decode, input)
        tell(input, is_decoded, pcall(json.encode, decoded))
      end
    end
  )lua");
}

TEST_F(RunnerTest, OnlyPatternsCanBeTooComplex) {
  EXPECT_EQ(run("local s = ('-'):rep(6000) return string.find(s, s, 1, true)"), ":1\r\n");
  EXPECT_NE(run("local s = ('a-'):rep(6000) return string.find(s, s)").find("too complex"),
            std::string::npos);
}

TEST_F(RunnerTest, MemoryIsBounded) {
  EXPECT_NE(run("local t = {} while true do t[#t + 1] = ('x'):rep(10000000) .. #t end")
                .find("not enough memory"),
            std::string::npos);
  EXPECT_EQ(run("return 1"), ":1\r\n");
}

TEST_F(RunnerTest, RejectsBytecode) {
  Script script;
  script.sha = scripts::sha1_hex("x");
  script.body = "\033Lua";
  EXPECT_FALSE(engine_.check_syntax(script));
  EXPECT_EQ(run("return loadstring(string.dump(function() end)) == nil"), ":1\r\n");
  EXPECT_NE(run("return ({load(function() return '\\27Lua' end)})[2]").find("unexpected symbol"),
            std::string::npos);
}

TEST_F(RunnerTest, LogsForTheServer) {
  EXPECT_EQ(run("redis.log(redis.LOG_WARNING, 'a', 5)"), "$-1\r\n");
  EXPECT_EQ(logged_, std::vector<std::string>{"3 a 5"});
  EXPECT_EQ(run("local s = ('x'):rep(1000000) redis.log(3, s, s, s)"), "$-1\r\n");
  EXPECT_EQ(logged_.back().size(), 2 + 1024U);
}

}  // namespace
}  // namespace kindred
