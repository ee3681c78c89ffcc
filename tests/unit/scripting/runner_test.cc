#include "server/scripting/runtime/runner.h"

#include <gtest/gtest.h>

#include <lua.hpp>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/scripting/runtime/engine.h"

namespace kindred {

using namespace catalog;

namespace {

using Pause = scripting::ScriptRunner::Pause;

class RunnerTest : public testing::Test {
 protected:
  Script compiled(std::string_view code) {
    Script script;
    script.sha = scripts::sha1_hex(code);
    script.body = code;
    std::string error;
    EXPECT_TRUE(engine_.compile(script, &error)) << error;
    return script;
  }

  /// Runs the script, recording each command that it calls and replying with `answer`.
  std::string run(std::string_view code, std::string_view answer = "+OK\r\n",
                  resp::RespVersion version = resp::RespVersion::kResp2) {
    const Script script = compiled(code);
    const std::vector<std::string_view> keys = {"k1", "k2"};
    const std::vector<std::string_view> args = {"a1"};
    runner_->start(script, keys, args, 1);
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
    resp::ReplyWriter reply(version);
    runner_->write_result(reply);
    engine_.clean(*runner_);
    return std::string(reply.view());
  }

  std::vector<std::string> logged_;
  scripting::ScriptEngine engine_{[this](int level, std::string_view text) {
    logged_.push_back(std::to_string(level) + " " + std::string(text));
  }};
  scripting::ScriptRunner* runner_ = engine_.make_runner();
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
  scripting::ScriptRunner* const other = engine_.make_runner();
  const Script script =
      compiled("local key = KEYS[1] redis.call('GET', key) return key .. KEYS[1]");
  const std::vector<std::string_view> first = {"a"};
  const std::vector<std::string_view> second = {"b"};
  runner_->start(script, first, {}, 1);
  other->start(script, second, {}, 1);
  ASSERT_EQ(runner_->resume(), Pause::kCommand);
  ASSERT_EQ(other->resume(), Pause::kCommand);
  runner_->answer("$-1\r\n");
  other->answer("$-1\r\n");
  ASSERT_EQ(runner_->resume(), Pause::kEnd);
  ASSERT_EQ(other->resume(), Pause::kEnd);
  resp::ReplyWriter reply;
  runner_->write_result(reply);
  other->write_result(reply);
  EXPECT_EQ(reply.view(), "$2\r\naa\r\n$2\r\nbb\r\n");
}

TEST_F(RunnerTest, EndlessScriptYieldsAndCanBeAborted) {
  const Script script = compiled("while true do pcall(function() while true do end end) end");
  runner_->start(script, {}, {}, 1);
  for (int i = 0; i < 5; ++i) {
    ASSERT_EQ(runner_->resume(), Pause::kTimeSliceOver);
  }
  runner_->abort("enough");
  ASSERT_EQ(runner_->resume(), Pause::kEnd);
  resp::ReplyWriter reply;
  runner_->write_result(reply);
  EXPECT_TRUE(reply.view().starts_with("-ERR enough")) << reply.view();
}

TEST_F(RunnerTest, EndlessCommandLoopYields) {
  const Script script = compiled("while true do redis.call('GET', 'x') end");
  runner_->start(script, {}, {}, 1);
  int commands = 0;
  for (; runner_->resume() == Pause::kCommand && commands < 10'000'000; ++commands) {
    runner_->answer("$-1\r\n");
  }
  EXPECT_LT(commands, 10'000'000);
  runner_->finish();
}

TEST_F(RunnerTest, ErrorHandlerCannotPreventAbort) {
  const Script script =
      compiled("xpcall(function() while true do end end, function() while true do end end)");
  runner_->start(script, {}, {}, 1);
  ASSERT_EQ(runner_->resume(), Pause::kTimeSliceOver);
  runner_->abort("enough");
  ASSERT_EQ(runner_->resume(), Pause::kEnd);
  EXPECT_EQ(run("return {xpcall(function(x) error('a', 0) end, function(e) return e .. 'b' end)}"),
            "*2\r\n$-1\r\n$2\r\nab\r\n");
  EXPECT_EQ(run("return select(2, xpcall(function() return 5 end, function() end))"), ":5\r\n");
}

TEST_F(RunnerTest, AbortedScriptReturnsTheAbortError) {
  const Script script = compiled(
      "coroutine.resume(coroutine.create(function() while true do end end)) return 'stored'");
  runner_->start(script, {}, {}, 1);
  ASSERT_EQ(runner_->resume(), Pause::kTimeSliceOver);
  runner_->abort("enough");
  ASSERT_EQ(runner_->resume(), Pause::kEnd);
  resp::ReplyWriter reply;
  runner_->write_result(reply);
  EXPECT_TRUE(reply.view().starts_with("-ERR enough")) << reply.view();
}

TEST_F(RunnerTest, RunsAfterTheCompileCacheIsCleared) {
  const Script script = compiled("return 7");
  engine_.forget_compiled();
  runner_->start(script, {}, {}, 1);
  ASSERT_EQ(runner_->resume(), Pause::kEnd);
  resp::ReplyWriter reply;
  runner_->write_result(reply);
  EXPECT_EQ(reply.view(), ":7\r\n");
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
  EXPECT_NE(run("return cjson.encode(('x'):rep(50000000))").find("too long"), std::string::npos);
  EXPECT_NE(run("local s, t = ('x'):rep(1000000), {} for i = 1, 3000 do t[i] = s end "
                "return cjson.encode(t)")
                .find("too long"),
            std::string::npos);
  EXPECT_NE(run("local t = {} t[1] = t t[2] = t return cjson.encode(t)").find("excessive depth"),
            std::string::npos);
  EXPECT_NE(run("cjson.encode_sparse_array(false, 0) return cjson.encode({[2000000000] = 1})")
                .find("too long"),
            std::string::npos);
  EXPECT_EQ(run("return #cjson.encode(('x'):rep(5000000))"), ":5000002\r\n");
  EXPECT_EQ(run("return cjson.new().encode({1, {a = 'b'}, cjson.null})"),
            "$18\r\n[1,{\"a\":\"b\"},null]\r\n");
}

TEST_F(RunnerTest, JsonSettingsArePerScript) {
  scripting::ScriptRunner* const other = engine_.make_runner();
  const Script script = compiled("cjson.encode_number_precision(3) redis.call('GET', 'x')");
  other->start(script, {}, {}, 1);
  ASSERT_EQ(other->resume(), Pause::kCommand);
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

TEST_F(RunnerTest, APatternThatTakesForEverPausesAndCanBeEnded) {
  for (const std::string call : {"find(p)", "match(p)", "gmatch(p)()", "gsub(p, '')"}) {
    const Script script = compiled("local p = ('a-'):rep(12) .. 'b' return ('a'):rep(200):" + call);
    runner_->start(script, {}, {}, 1);
    for (int turn = 0; turn < 3; ++turn) {
      EXPECT_EQ(runner_->resume(), Pause::kTimeSliceOver) << call;
    }
    runner_->abort("enough");
    EXPECT_EQ(runner_->resume(), Pause::kEnd);
    engine_.clean(*runner_);
  }
}

TEST_F(RunnerTest, RandomPatternsDoWhatTheyDoInLuaItself) {
  const std::string code = R"lua(
    local function below(n) seed = seed * 16807 % 2147483647 return seed % n end
    local function pick(t) return t[below(#t) + 1] end
    local function join(t, most)
      local s = '' for _ = 1, below(most + 1) do s = s .. pick(t) end return s
    end
    local letters = {'a', 'a', 'a', 'b', 'B', '1', ' ', '(', ')', '-', ']', '^', '%', '\0', '\200'}
    local parts = {'a', 'a', 'b', '.', '.', '*', '*', '+', '-', '?', '(', ')', '()', '(.)', '(a*)',
      '[', '[^', ']', '[a-b]', '[^%d ]', '[%]-]', '[b-\255]', '^', '$', '%', '%a', '%A', '%c', '%d',
      '%l', '%p', '%s', '%u', '%W', '%x', '%z', '%g', '%0', '%1', '%2', '%b', '%b()', '%baa', '%f',
      '%f[%w]', '%f[%z]', '\0'}
    local replacements = {'', 'x', '%0%1', '<%2>', '%%', '%', 7, true, {a = 'A', b = false, B = {}, 5},
      function(x, y) return y or x == 'a' and 1 end}
    local told = {}
    local function tell(...)
      for i = 1, select('#', ...) do told[#told + 1] = tostring((select(i, ...))) end
      told[#told + 1] = '\n'
    end
    for _ = 1, 100 do
      local text, pattern = join(letters, 10), join(parts, 5)
      tell(text, pattern)
      tell(pcall(string.find, text, pattern, below(25) - 12, below(8) == 0))
      tell(pcall(string.match, text, pattern))
      tell(pcall(string.gsub, text, pattern, pick(replacements), below(2) == 0 and below(4) or nil))
      local next_match = text:gmatch(pattern)
      for _ = 1, 3 do tell(pcall(next_match)) end
    end
    return table.concat(told, '|'))lua";
  const std::unique_ptr<lua_State, decltype(&lua_close)> lua(luaL_newstate(), lua_close);
  luaL_openlibs(lua.get());
  for (int seed = 1; seed <= 200; ++seed) {
    const std::string seeded = "local seed = " + std::to_string(seed) + code;
    ASSERT_EQ(luaL_dostring(lua.get(), seeded.c_str()), 0) << lua_tostring(lua.get(), -1);
    const std::string told(lua_tostring(lua.get(), -1), lua_objlen(lua.get(), -1));
    lua_settop(lua.get(), 0);
    ASSERT_EQ(run(seeded), "$" + std::to_string(told.size()) + "\r\n" + told + "\r\n");
  }
}

TEST_F(RunnerTest, OnlyPatternsCanBeTooComplex) {
  EXPECT_EQ(run("local s = ('-'):rep(6000) return string.find(s, s, 1, true)"), ":1\r\n");
  EXPECT_NE(run("local s = ('-'):rep(6000) return string.find(s, s)").find("too complex"),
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
  std::string error;
  EXPECT_FALSE(engine_.compile(script, &error));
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
