#include "server/scripting/runtime/runner.h"

#include <chrono>
#include <cmath>
#include <cstdio>
#include <lua.hpp>

#include <algorithm>
#include "protocol/resp/ascii.h"
#include "protocol/resp/number.h"
#include "server/scripting/runtime/engine.h"
#include "server/scripting/runtime/fiber.h"
#include "server/scripting/runtime/sandbox.h"
#include "server/scripting/runtime/stack.h"
#include "server/scripting/runtime/values.h"

namespace kindred::scripting {

namespace {

/// The time slice after which a script yields to the worker's other clients.
constexpr auto kScriptTimeSlice = std::chrono::milliseconds(1);
// The number of Lua instructions between checks of the time slice. It is small because a single
// instruction may call a slow C function.
constexpr int kInstructionsPerCheck = 250;

/// Limits on one library's function metadata, which does not count towards Lua's memory limit.
constexpr size_t kFunctionsMax = 10'000;
constexpr size_t kFunctionsBytesMax = ScriptRunner::kTextBytesMax;

/// Formats a number into `text`, which needs no destructor if Lua raises an error, and returns the
/// length. As in Redis, a negative zero loses its sign.
size_t format_argument(double number, std::span<char> text) {
  return resp::format_double(number == 0 ? 0 : number).copy(text.data(), text.size());
}

/// Frees a large buffer, because memory that is kept between calls would escape the limit.
void release_if_large(std::string& buffer) {
  constexpr size_t kKeptBytesMax = size_t{16} << 10;
  if (buffer.capacity() > kKeptBytesMax) {
    std::string().swap(buffer);
  }
}

/// Returns the memory that copies of the strings need.
size_t bytes_of_copies(std::span<const std::string_view> strings) {
  constexpr size_t kOverheadBytes = 48;
  size_t bytes = 0;
  for (const std::string_view string : strings) {
    bytes += kOverheadBytes + string.size();
  }
  return bytes;
}

void time_slice_hook(lua_State* lua, lua_Debug*) {
  ScriptEngine::of(lua).running().check_time_slice(lua);
}

}  // namespace

ScriptRunner::ScriptRunner(ScriptEngine& engine) : engine_(engine) {
  lua_State* const main = engine_.lua_;
  lua_ = lua_newthread(main);
  luaL_ref(main, LUA_REGISTRYINDEX);  // Keeps the Lua thread from being garbage collected.
  engine_.sandbox().push_globals(lua_);
  lua_pushvalue(lua_, -1);
  lua_replace(lua_, LUA_GLOBALSINDEX);
  globals_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  variables_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  engine_.sandbox().push_library_globals(lua_);
  library_globals_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  set_library_globals(variables_);
  reset_hook();
  fiber_ = std::make_unique<Fiber>([this] {
    while (!is_closing_) {
      run();
      reason_ = Pause::kEnd;
      fiber_->suspend();
    }
  });
}

ScriptRunner::~ScriptRunner() {
  finish();
  is_closing_ = true;
  lua_settop(lua_, 0);
  static_cast<void>(resume());
}

void ScriptRunner::reset_hook() {
  lua_sethook(lua_, time_slice_hook, LUA_MASKCOUNT, kInstructionsPerCheck);
}

void ScriptRunner::begin(std::string_view name, int32_t seed) {
  is_in_use_ = true;
  name_ = name;
  random_.seed(seed);
  resp_version_ = resp::RespVersion::kResp2;
  abort_text_.clear();
  has_failed_ = false;
  lua_settop(lua_, 0);
}

/// Returns false and aborts the script if its arguments do not fit in the Lua heap.
bool ScriptRunner::admit(std::span<const std::string_view> keys,
                         std::span<const std::string_view> args) {
  if (!engine_.has_room_for(bytes_of_copies(keys) + bytes_of_copies(args))) {
    abort(ScriptEngine::kOutOfMemory);
  }
  return !is_aborted();
}

void ScriptRunner::start(const catalog::Script& script, std::span<const std::string_view> keys,
                         std::span<const std::string_view> args, int32_t seed) {
  begin(script.sha, seed);
  if (!admit(keys, args)) {
    return;
  }
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, variables_);
  push_strings(lua_, keys);
  lua_setfield(lua_, -2, "KEYS");
  push_strings(lua_, args);
  lua_setfield(lua_, -2, "ARGV");
  lua_settop(lua_, 0);

  lua_pushcfunction(lua_, describe_error);
  engine_.push_factory(script);
  lua_xmove(engine_.lua_, lua_, 1);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
  lua_setfenv(lua_, -2);
  // Disable the time slice hook during this call. The hook may suspend the script's fiber, which is
  // only possible inside resume().
  lua_sethook(lua_, nullptr, 0, 0);
  lua_call(lua_, 0, 1);
  reset_hook();
}

ScriptRunner::Pause ScriptRunner::resume() {
  engine_.running_ = this;
  // Do not start a new time slice when resuming from redis.call(). A script that calls commands in
  // a loop would otherwise never yield to other clients.
  if (reason_ == Pause::kTimeSliceOver || reason_ == Pause::kEnd) {
    begin_time_slice();
  }
  engine_.ceiling_bytes_ = ScriptEngine::memory_bytes_max();
  fiber_->resume();
  engine_.ceiling_bytes_ = SIZE_MAX;
  engine_.running_ = nullptr;
  release_if_large(engine_.scratch_);
  // A time slice can end while push_answer() is still reading the answer.
  if (reason_ != Pause::kTimeSliceOver) {
    release_if_large(answer_);
  }
  return reason_;
}

bool ScriptRunner::is_time_slice_over() const {
  return std::chrono::steady_clock::now() >= time_slice_end_;
}

void ScriptRunner::begin_time_slice() {
  time_slice_end_ = std::chrono::steady_clock::now() + kScriptTimeSlice;
}

void ScriptRunner::run() {
  if (lua_gettop(lua_) != 0) {
    // The bottom two stack slots hold the error handler and the function.
    has_failed_ = lua_pcall(lua_, lua_gettop(lua_) - 2, 1, 1) != 0;
  }
}

void ScriptRunner::clear() {
  if (is_loading()) {
    clear_load_state();
  }
  next_function_ = {};
  is_in_use_ = false;
  lua_settop(lua_, 0);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, variables_);
  for (const char* name : {"KEYS", "ARGV"}) {
    lua_pushnil(lua_);
    lua_setfield(lua_, -2, name);
  }
  reset_hook();
  if (std::exchange(is_json_changed_, false)) {
    engine_.sandbox().renew_json(lua_);
  }
  lua_settop(lua_, 0);
}

void ScriptRunner::answer(std::string_view reply) {
  if (!engine_.has_room_for(reply.size())) {
    return abort(ScriptEngine::kOutOfMemory);
  }
  answer_.assign(reply);
  is_refused_ = false;
}

void ScriptRunner::answer_access(bool is_allowed) {
  is_allowed_ = is_allowed;
  is_refused_ = false;
}

void ScriptRunner::refuse(std::string_view text) {
  answer_.assign(text);
  is_refused_ = true;
}

void ScriptRunner::abort(std::string_view text) {
  abort_text_.assign(text);
}

void ScriptRunner::finish() {
  while (reason_ != Pause::kEnd) {
    abort("the script was cancelled");
    static_cast<void>(resume());
  }
}

// The following methods run on the script's fiber. Lua errors unwind with longjmp, so they must not
// hold objects with destructors.

void ScriptRunner::pause(lua_State* lua, Pause reason) {
  end_if_aborted(lua);
  reason_ = reason;
  fiber_->suspend();
  end_if_aborted(lua);
}

void ScriptRunner::check_time_slice(lua_State* lua) {
  end_if_aborted(lua);
  if (is_time_slice_over()) {
    pause(lua, Pause::kTimeSliceOver);
  }
}

/// Raises a Lua error if the script has been aborted. The script could catch that error with
/// pcall(), so the hook is set to raise it again at every instruction.
void ScriptRunner::end_if_aborted(lua_State* lua) {
  if (!abort_text_.empty()) {
    lua_sethook(lua, time_slice_hook, LUA_MASKCOUNT, 1);
    push_error(lua, abort_text_);
    lua_error(lua);
  }
}

int ScriptRunner::call_line() const {
  lua_Debug frame;
  const bool is_known =
      lua_getstack(caller_, 1, &frame) != 0 && lua_getinfo(caller_, "Sl", &frame) != 0;
  return is_known && std::string_view(frame.source).starts_with("@user_") ? frame.currentline : -1;
}

bool ScriptRunner::take_arguments(lua_State* lua) {
  caller_ = lua;
  const int count = lua_gettop(lua);
  arguments_.clear();
  if (count == 0) {
    push_error(lua, "Please specify at least one argument for this redis lib call");
    return false;
  }
  for (int i = 1; i <= count; ++i) {
    if (lua_type(lua, i) == LUA_TNUMBER) {
      // Lua's own number formatting would lose precision.
      char text[40];
      lua_pushlstring(lua, text, format_argument(lua_tonumber(lua, i), text));
      lua_replace(lua, i);
    }
    size_t size = 0;
    const char* bytes = lua_tolstring(lua, i, &size);
    if (bytes == nullptr) {
      push_error(lua, "Lua redis lib command arguments must be strings or integers");
      return false;
    }
    arguments_.emplace_back(bytes, size);
  }
  // The arguments may all be the same Lua string, but the command copies each of them.
  if (bytes_of_copies(arguments_) > ScriptEngine::memory_bytes_max()) {
    abort(ScriptEngine::kOutOfMemory);
    end_if_aborted(lua);
  }
  return true;
}

bool ScriptRunner::push_answer(lua_State* lua) {
  if (!is_refused_) {
    push_reply(lua, answer_, [](lua_State* state) { time_slice_hook(state, nullptr); });
    return answer_.front() == '-';
  }
  push_error(lua, answer_);
  lua_pushboolean(lua, 1);
  lua_setfield(lua, -2, "ignore_error_stats_update");
  return true;
}

bool ScriptRunner::push_access(lua_State* lua) {
  is_refused_ ? push_error(lua, answer_) : lua_pushboolean(lua, is_allowed_ ? 1 : 0);
  return !is_refused_;
}

// --- the result ---

void ScriptRunner::write_result(resp::ReplyWriter& reply) {
  if (is_aborted() && !is_abort_error()) {  // The script caught the abort error and then ended.
    reply.error("ERR " + abort_text_);
  } else if (has_failed_) {
    write_error(reply);
  } else if (!write_value(lua_, resp_version_, reply)) {
    abort("the script's reply is too large (over 256 MB or 4 million values)");
    reply.error("ERR " + abort_text_);
  }
  lua_settop(lua_, 0);
}

bool ScriptRunner::is_abort_error() {
  if (!has_failed_ || lua_istable(lua_, -1) == 0) {
    return false;
  }
  const bool matches = text_field(lua_, "err") == "ERR " + abort_text_;
  lua_pop(lua_, 1);
  return matches;
}

void ScriptRunner::write_error(resp::ReplyWriter& reply) {
  if (lua_istable(lua_, -1) == 0) {
    constexpr size_t kShownMax = 100;
    const char* text = lua_tostring(lua_, -1);
    const std::string_view message = text == nullptr ? "execution failure" : text;
    reply.error("ERR Error running script " + name_ + ", " +
                std::string(message.substr(0, kShownMax)));
    return;
  }
  std::string text(text_field(lua_, "err"));
  if (text.empty()) {
    text = "ERR unknown error";
  }
  lua_pop(lua_, 1);
  const std::string source(text_field(lua_, "source"));
  lua_pop(lua_, 1);
  const std::string_view line = text_field(lua_, "line");
  if (!source.empty() && !line.empty()) {
    text += " script: " + name_ + ", on " + source + ":" + std::string(line) + ".";
  }
  reply.error(text);
}

// --- function libraries ---

/// Sets the globals that library code sees. `table` is a Lua registry reference.
void ScriptRunner::set_library_globals(int table) {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, table);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, library_globals_);
  Sandbox::forward_reads(lua_);
}

bool ScriptRunner::start_load(std::shared_ptr<const catalog::Library> library, std::string* error) {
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
  Sandbox::forward_reads(lua_);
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
  // After the swap, clear_load_state() releases the callbacks of any earlier version.
  Loaded& loaded = libraries_.try_emplace(loading_->name, Loaded{{}, LUA_NOREF}).first->second;
  loaded.library = loading_;
  std::swap(loaded.callbacks, callbacks_);
  clear_load_state();
  return true;
}

void ScriptRunner::clear_load_state() {
  luaL_unref(lua_, LUA_REGISTRYINDEX, std::exchange(callbacks_, LUA_NOREF));
  loading_ = nullptr;
  lua_settop(lua_, 0);
  set_library_globals(variables_);
}

bool ScriptRunner::has_loaded(const catalog::Library& library) const {
  const auto found = libraries_.find(library.name);
  return found != libraries_.end() && found->second.library.lock().get() == &library;
}

void ScriptRunner::forget_libraries() {
  for (const auto& [name, loaded] : std::exchange(libraries_, {})) {
    luaL_unref(lua_, LUA_REGISTRYINDEX, loaded.callbacks);
  }
}

void ScriptRunner::start(const catalog::Library& library, const catalog::LibraryFunction& function,
                         std::span<const std::string_view> keys,
                         std::span<const std::string_view> args, int32_t seed) {
  begin(function.name, seed);
  if (!admit(keys, args)) {
    return;
  }
  lua_pushcfunction(lua_, describe_error);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, libraries_.at(library.name).callbacks);
  lua_getfield(lua_, -1, function.name.c_str());
  lua_remove(lua_, -2);
  push_strings(lua_, keys);
  push_strings(lua_, args);
}

catalog::LibraryFunction& ScriptRunner::next_function() {
  next_function_ = {};
  next_function_.flags.are_given = true;
  return next_function_;
}

const char* ScriptRunner::add_function(lua_State* lua) {
  const std::string& name = next_function_.name;
  if (const char* reason = scripts::library_name_error(name); reason != nullptr) {
    return reason;
  }
  // Function names are case-insensitive.
  if (std::ranges::any_of(functions_, [&](const catalog::LibraryFunction& other) {
        return resp::equals_ignoring_case(other.name, name);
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

}  // namespace kindred::scripting
