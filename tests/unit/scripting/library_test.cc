#include "protocol/scripts/script.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/scripting/runtime/engine.h"
#include "server/scripting/runtime/runner.h"

namespace kindred {
namespace {

using Pause = scripting::ScriptRunner::Pause;

class LibraryTest : public testing::Test {
 protected:
  std::shared_ptr<const catalog::Library> library(std::string_view code) {
    const auto made = scripts::make_library("#!lua name=lib\n" + std::string(code));
    EXPECT_TRUE(made) << made.error();
    return made.value_or(nullptr);
  }

  /// Loads the library. Returns the error, or an empty string on success.
  std::string load(const std::shared_ptr<const catalog::Library>& library) {
    runner_->start_load(library);
    for (int turns = 0; runner_->resume() != Pause::kEnd; ++turns) {
      if (turns == 100) {
        runner_->abort("enough");
      }
    }
    const Result<> loaded = runner_->status();
    if (loaded) {
      functions_ = runner_->take_functions();
    }
    reuse_runner();
    return loaded ? "" : loaded.error();
  }

  std::string call(const catalog::Library& library, std::string_view function) {
    for (const catalog::LibraryFunction& known : functions_) {
      if (known.name == function) {
        const std::vector<std::string_view> keys = {"k"};
        const std::vector<std::string_view> args = {"a", "b"};
        runner_->start(library, known.name, {keys, args});
        while (runner_->resume() != Pause::kEnd) {
        }
        const resp::ReplyBuffer reply = runner_->take_result();
        reuse_runner();
        return std::string(reply.view());
      }
    }
    return "there is none";
  }

  void reuse_runner() {
    engine_.recycle(runner_);
    runner_ = engine_.take_runner();
  }

  scripting::ScriptEngine engine_{[](int, std::string_view) {}};
  scripting::ScriptRunner* runner_ = engine_.take_runner();
  std::vector<catalog::LibraryFunction> functions_;  // of the last library that was loaded
};

TEST_F(LibraryTest, FunctionsShareLibraryState) {
  const auto loaded = library(
      "local count = 0 local function add(n) count = count + n return count end "
      "redis.register_function('one', function() return add(1) end) "
      "redis.register_function{function_name = 'sizes', flags = {'no-writes'}, "
      "callback = function(keys, args) return {#keys, #args, string.len(keys[1])} end}");
  EXPECT_EQ(load(loaded), "");
  EXPECT_TRUE(runner_->has_loaded(*loaded));
  ASSERT_EQ(functions_.size(), 2U);
  EXPECT_TRUE(functions_[1].flags.no_writes);
  EXPECT_EQ(call(*loaded, "one"), ":1\r\n");
  EXPECT_EQ(call(*loaded, "one"), ":2\r\n");
  EXPECT_EQ(call(*loaded, "sizes"), "*3\r\n:1\r\n:2\r\n:1\r\n");
}

TEST_F(LibraryTest, OnlyRegistrationIsThereWhileItLoads) {
  const std::string begin = "Error registering functions: ERR user_function:2: ";
  const std::string unknown = "Script attempted to access nonexistent global variable ";
  EXPECT_EQ(load(library("math.random()")), begin + unknown + "'math'");
  EXPECT_EQ(load(library("redis.call('PING')")), begin + unknown + "'call'");
  EXPECT_EQ(load(library("x = 1")), begin + "Attempt to modify a readonly table");
  EXPECT_EQ(load(library("redis.x = 1")), begin + "Attempt to modify a readonly table");
  EXPECT_EQ(load(library("bad code")),
            "Error compiling function: user_function:2: '=' expected near 'code'");
  EXPECT_EQ(load(library("while true do end")), "Error registering functions: ERR enough");
}

TEST_F(LibraryTest, FunctionsCannotModifyGlobals) {
  const auto loaded = library(
      "local lib = redis "
      "redis.register_function('global', function() x = 1 end) "
      "redis.register_function('late', function() lib.register_function('f', function() end) end) "
      "redis.register_function('library', function() lib.x = 1 end)");
  EXPECT_EQ(load(loaded), "");
  EXPECT_NE(call(*loaded, "global").find("Attempt to modify a readonly table"), std::string::npos);
  EXPECT_NE(call(*loaded, "library").find("Attempt to modify a readonly table"), std::string::npos);
  EXPECT_NE(call(*loaded, "late").find("can only be called on FUNCTION LOAD"), std::string::npos);
}

TEST_F(LibraryTest, AFailedLoadLeavesTheOneBefore) {
  const auto loaded = library("redis.register_function('f', function() return 1 end)");
  EXPECT_EQ(load(loaded), "");
  EXPECT_NE(load(library("redis.register_function('f')")), "");
  EXPECT_TRUE(runner_->has_loaded(*loaded));
  EXPECT_EQ(load(library("redis.register_function('f', function() return 2 end)")), "");
  EXPECT_FALSE(runner_->has_loaded(*loaded));
}

TEST_F(LibraryTest, NamesOfFunctionsDifferByMoreThanCase) {
  EXPECT_EQ(load(library("redis.register_function('f', function() end) "
                         "redis.register_function('F', function() end)")),
            "Error registering functions: ERR Function already exists in the library");
}

TEST_F(LibraryTest, FunctionMetadataIsBounded) {
  EXPECT_NE(load(library("local d = 'x' for i = 1, 21 do d = d .. d end "
                         "redis.register_function{function_name = 'f', description = d, "
                         "callback = function() end}"))
                .find("too many functions"),
            std::string::npos);
}

TEST_F(LibraryTest, NamesAreBounded) {
  const std::string longest(255, 'a');
  EXPECT_TRUE(scripts::make_library("#!lua name=" + longest + "\n"));
  const auto too_long = scripts::make_library("#!lua name=" + longest + "a\n");
  ASSERT_FALSE(too_long);
  EXPECT_NE(too_long.error().find("255 characters"), std::string::npos) << too_long.error();
  const std::string code = "redis.register_function(('a'):rep(";
  EXPECT_EQ(load(library(code + "255), function() end)")), "");
  EXPECT_NE(load(library(code + "256), function() end)")).find("255 characters"),
            std::string::npos);
}

TEST(Library, ItsFirstLineNamesIt) {
  EXPECT_EQ(scripts::make_library("#!LUA name='a_1'\nx").value()->name, "a_1");
  EXPECT_EQ(scripts::make_library("#!lua name=a\nx").value()->code(), "\nx");
  const std::string_view bad[][2] = {
      {"return 1", "Missing library metadata"},
      {"#!lua name=a", "Invalid library metadata"},
      {"#!lua name='a\n", "Invalid library metadata"},
      {"#!lua\n", "Library name was not given"},
      {"#!lua name=a x=b\n", "Invalid metadata value given: x=b"},
      {"#!lua name=a name=b\n", "Invalid metadata value, name argument was given multiple times"},
      {"#! name=a\n", "Engine '' not found"},
      {"#!lua name=a-b\n", scripts::kBadLibraryName}};
  for (const auto& [body, told] : bad) {
    const auto made = scripts::make_library(body);
    ASSERT_FALSE(made);
    EXPECT_EQ(made.error(), told);
  }
}

}  // namespace
}  // namespace kindred
