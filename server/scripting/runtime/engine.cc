#include "server/scripting/runtime/engine.h"

#include <algorithm>
#include <cstdlib>
#include <lua.hpp>
#include <utility>

#include "replication/base/assert.h"
#include "server/scripting/runtime/runner.h"
#include "server/scripting/runtime/sandbox.h"

namespace kindred::scripting {

namespace {

constexpr size_t kRunnersMax = 1000;
/// The cache of compiled scripts is cleared when it reaches this many entries.
constexpr size_t kFactoriesMax = 2000;
/// The share of the Lua heap for compiled scripts. The rest is left for running scripts.
constexpr size_t kFactoryBytesMax = size_t{64} << 20;
/// As in Redis, an incremental collection runs after this many scripts, which avoids long pauses.
constexpr unsigned kRunsPerCollection = 50;

constexpr const char* kChunkName = "@user_script";

int load(lua_State* lua, std::string_view code) {
  return luaL_loadbuffer(lua, code.data(), code.size(), kChunkName);
}

}  // namespace

ScriptEngine::ScriptEngine(Log log) : log_(std::move(log)) {
  lua_ = lua_newstate(&ScriptEngine::allocate, this);
  for (const char* name : {kChunkName, kLibraryChunk}) {
    // Keep a reference to the chunk name, because Lua's parser does not protect it from garbage
    // collection.
    lua_pushstring(lua_, name);
    luaL_ref(lua_, LUA_REGISTRYINDEX);
  }
  sandbox_ = std::make_unique<Sandbox>(lua_);
}

ScriptEngine::~ScriptEngine() {
  runners_.clear();
  lua_close(lua_);
}

ScriptEngine& ScriptEngine::of(lua_State* lua) {
  void* self = nullptr;
  lua_getallocf(lua, &self);
  return *static_cast<ScriptEngine*>(self);
}

/// Lua's allocator. A script that reaches the limit is aborted, so that it cannot catch the error
/// and commit a part of its work.
void* ScriptEngine::allocate(void* self, void* bytes, size_t old_size, size_t new_size) {
  auto& engine = *static_cast<ScriptEngine*>(self);
  if (new_size == 0) {
    std::free(bytes);  // NOLINT(cppcoreguidelines-no-malloc): Lua wants realloc
    engine.memory_bytes_ -= old_size;
    return nullptr;
  }
  const bool grows = new_size > old_size;
  if (grows && engine.memory_bytes_ + (new_size - old_size) > engine.ceiling_bytes_) {
    if (engine.running_ != nullptr && !engine.running_->is_aborted()) {
      engine.running_->abort(kOutOfMemory);
    }
    engine.next_collection_ = {};  // The script's garbage must not make the next script fail.
    return nullptr;
  }
  void* const moved = std::realloc(bytes, new_size);  // NOLINT(cppcoreguidelines-no-malloc)
  if (moved != nullptr) {
    engine.memory_bytes_ += new_size - old_size;
  }
  return moved;
}

bool ScriptEngine::has_room_for(size_t bytes) {
  if (bytes <= memory_bytes_max() && memory_bytes_ + bytes > memory_bytes_max()) {
    const size_t ceiling = std::exchange(ceiling_bytes_, SIZE_MAX);
    lua_gc(lua_, LUA_GCCOLLECT, 0);
    ceiling_bytes_ = ceiling;
  }
  return memory_bytes_ + bytes <= memory_bytes_max();
}

void ScriptEngine::require_room(lua_State* lua, size_t bytes) {
  if (!has_room_for(bytes)) {
    running_->abort(kOutOfMemory);
    running_->end_if_aborted(lua);
  }
}

int ScriptEngine::call_with_room(lua_State* lua, size_t bytes) {
  require_room(lua, bytes);
  const size_t ceiling = std::exchange(ceiling_bytes_, SIZE_MAX);
  const int status = lua_pcall(lua, 1, 1, 0);
  ceiling_bytes_ = ceiling;
  return status;
}

bool ScriptEngine::compile(const catalog::Script& script, std::string* error) {
  if (factories_.contains(script.sha)) {
    return true;
  }
  const std::string_view code = script.code();
  if (code.starts_with(LUA_SIGNATURE[0])) {
    *error = "user_script:1: unexpected symbol near '<\\27>'";
    return false;
  }
  // Pause the collector, so that the heap growth is an upper bound on the script's size.
  lua_gc(lua_, LUA_GCSTOP, 0);
  const size_t bytes_before = memory_bytes_;
  // The compiler needs temporary space in addition to its result.
  const size_t ceiling = std::exchange(ceiling_bytes_, bytes_before + 2 * kFactoryBytesMax);
  const bool is_loaded = load_factory(code);
  ceiling_bytes_ = ceiling;
  const size_t bytes = memory_bytes_ - bytes_before;
  lua_gc(lua_, LUA_GCRESTART, 0);
  if (!is_loaded || bytes > kFactoryBytesMax) {
    *error = is_loaded ? "the compiled script takes too much memory (over 64 MB)"
                       : lua_tostring(lua_, -1);
    lua_pop(lua_, 1);
    collect_garbage();
    return false;
  }
  if (factories_.size() == kFactoriesMax || factory_bytes_ + bytes > kFactoryBytesMax) {
    forget_compiled();
  }
  factories_.emplace(script.sha, luaL_ref(lua_, LUA_REGISTRYINDEX));
  factory_bytes_ += bytes;
  return true;
}

/// Compiles the script, wrapped as "return function() ... end", and pushes the resulting chunk. On
/// failure, pushes Lua's error message and returns false.
bool ScriptEngine::load_factory(std::string_view code) {
  // Compile the script on its own before wrapping it in a function. That gives accurate syntax
  // errors, and rejects a script that would escape from the wrapper with an unmatched `end`.
  if (load(lua_, code) != 0) {
    return false;
  }
  lua_pop(lua_, 1);
  const std::string body = std::string(code) + "\nend";
  if (load(lua_, "return function() " + body) == 0) {
    return true;
  }
  lua_pop(lua_, 1);
  // The first wrapper fails to compile if the script uses `...`, so retry with a variadic function.
  return load(lua_, "return function(...) " + body) == 0;
}

void ScriptEngine::forget_compiled() {
  for (const auto& [sha, reference] : factories_) {
    luaL_unref(lua_, LUA_REGISTRYINDEX, reference);
  }
  factories_.clear();
  factory_bytes_ = 0;
}

void ScriptEngine::forget_libraries() {
  for (const std::unique_ptr<ScriptRunner>& runner : runners_) {
    if (!runner->is_in_use_) {
      runner->forget_libraries();
    }
  }
}

void ScriptEngine::push_factory(const catalog::Script& script) {
  std::string error;
  // Recompiling can fail only if memory runs out.
  const bool is_compiled = compile(script, &error);
  KINDRED_ASSERT(is_compiled, "A script that has compiled before must compile again.");
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, factories_.at(script.sha));
}

ScriptRunner* ScriptEngine::make_runner() {
  if (runners_.size() == kRunnersMax) {
    return nullptr;
  }
  return runners_.emplace_back(std::make_unique<ScriptRunner>(*this)).get();
}

void ScriptEngine::clean(ScriptRunner& runner) {
  runner.clear();
  collect_garbage();
}

/// Runs Lua's garbage collector after a script. A full collection runs only if the heap is over
/// half its limit. It is slow, so full collections are spaced out to take about a tenth of the
/// worker's time at most.
void ScriptEngine::collect_garbage() {
  const auto begin = std::chrono::steady_clock::now();
  if (memory_bytes_ > memory_bytes_max() / 2 && begin >= next_collection_) {
    forget_libraries();
    lua_gc(lua_, LUA_GCCOLLECT, 0);
    const auto end = std::chrono::steady_clock::now();
    next_collection_ = end + 10 * (end - begin);
  } else if (++runs_ % kRunsPerCollection == 0) {
    lua_gc(lua_, LUA_GCSTEP, kRunsPerCollection);
  }
}

}  // namespace kindred::scripting
