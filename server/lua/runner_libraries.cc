// Loads function libraries. Each runner executes a library's code separately and keeps its own
// callbacks.
#include <algorithm>
#include <lua.hpp>
#include <utility>

#include "protocol/resp/ascii.h"
#include "server/lua/engine.h"
#include "server/lua/runner.h"
#include "server/lua/sandbox.h"
#include "server/lua/stack.h"

namespace kindred {

namespace {

/// Limits on one library's function metadata, which does not count towards Lua's memory limit.
constexpr size_t kFunctionsMax = 10'000;
constexpr size_t kFunctionsBytesMax = ScriptRunner::kTextBytesMax;

}  // namespace

/// Sets the globals that library code sees. `table` is a Lua registry reference.
void ScriptRunner::set_library_globals(int table) {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, table);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, library_globals_);
  Sandbox::show(lua_);
}

bool ScriptRunner::start_load(std::shared_ptr<const Library> library, std::string* error) {
  begin(library->name, 0);
  const std::string_view code = library->code();
  lua_pushcfunction(lua_, describe_error);
  if (luaL_loadbuffer(lua_, code.data(), code.size(), ScriptEngine::kLibraryChunk) != 0) {
    *error = std::string("Error compiling function: ") + lua_tostring(lua_, -1);
    lua_settop(lua_, 0);
    return false;
  }
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, library_globals_);
  lua_setfenv(lua_, -2);

  functions_.clear();
  functions_bytes_ = 0;
  lua_newtable(lua_);
  callbacks_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  loading_ = std::move(library);
  engine_.sandbox().push_registration(lua_);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, library_globals_);
  Sandbox::show(lua_);
  return true;
}

bool ScriptRunner::end_load(std::string* error) {
  if (has_failed_ || is_aborted()) {
    *error = "Error registering functions: ";
    if (is_aborted()) {
      *error += "ERR " + abort_text_;
    } else if (lua_istable(lua_, -1) != 0) {
      *error += text_field(lua_, "err");
    } else {
      *error += lua_isstring(lua_, -1) != 0 ? lua_tostring(lua_, -1) : "execution failure";
    }
    functions_ = {};
    clear_load_state();
    return false;
  }
  forget_library(loading_->name);
  const std::string& name = loading_->name;
  libraries_.emplace(name, Loaded{loading_, std::exchange(callbacks_, LUA_NOREF)});
  clear_load_state();
  return true;
}

void ScriptRunner::clear_load_state() {
  luaL_unref(lua_, LUA_REGISTRYINDEX, std::exchange(callbacks_, LUA_NOREF));
  loading_ = nullptr;
  lua_settop(lua_, 0);
  set_library_globals(variables_);
}

bool ScriptRunner::has_loaded(const Library& library) const {
  const auto found = libraries_.find(library.name);
  return found != libraries_.end() && found->second.library.lock().get() == &library;
}

void ScriptRunner::forget_library(const std::string& name) {
  const auto found = libraries_.find(name);
  if (found != libraries_.end()) {
    luaL_unref(lua_, LUA_REGISTRYINDEX, found->second.callbacks);
    libraries_.erase(found);
  }
}

void ScriptRunner::forget_libraries() {
  while (!libraries_.empty()) {
    forget_library(std::string(libraries_.begin()->first));
  }
}

void ScriptRunner::start(const Library& library, const LibraryFunction& function,
                         std::span<const std::string_view> keys,
                         std::span<const std::string_view> args, int32_t seed) {
  begin(function.name, seed);
  lua_pushcfunction(lua_, describe_error);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, libraries_.at(library.name).callbacks);
  lua_getfield(lua_, -1, function.name.c_str());
  lua_remove(lua_, -2);
  push_strings(lua_, keys);
  push_strings(lua_, args);
}

LibraryFunction& ScriptRunner::next_function() {
  next_function_ = {};
  next_function_.flags.are_given = true;
  return next_function_;
}

/// redis.register_function() calls this while the library's code is running.
const char* ScriptRunner::add_function(lua_State* lua) {
  const std::string& name = next_function_.name;
  if (const char* defect = library_name_error(name); defect != nullptr) {
    return defect;
  }
  // Function names are case-insensitive.
  if (std::any_of(functions_.begin(), functions_.end(), [&](const LibraryFunction& other) {
        return equals_ignoring_case(other.name, name);
      })) {
    return "Function already exists in the library";
  }
  functions_bytes_ += name.size() + next_function_.description.value_or("").size();
  if (functions_.size() == kFunctionsMax || functions_bytes_ > kFunctionsBytesMax) {
    return "The library has too many functions (over 10000), or their names and descriptions "
           "exceed 1 MB";
  }
  lua_rawgeti(lua, LUA_REGISTRYINDEX, callbacks_);
  lua_pushvalue(lua, 2);
  lua_setfield(lua, -2, name.c_str());
  functions_.push_back(std::move(next_function_));
  return nullptr;
}

}  // namespace kindred
