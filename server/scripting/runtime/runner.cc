#include "server/scripting/runtime/runner.h"

#include <algorithm>
#include <lua.hpp>

#include "protocol/resp/ascii.h"
#include "protocol/resp/number.h"
#include "replication/base/assert.h"
#include "server/scripting/runtime/engine.h"
#include "server/scripting/runtime/values.h"

namespace kindred::scripting {

namespace {

/// The time slice after which a script yields to the worker's other clients.
constexpr auto kScriptTimeSlice = std::chrono::milliseconds(1);
/// The number of Lua instructions between checks of the time slice.
constexpr int kInstructionsPerCheck = 250;
/// A script fails beyond this depth of its stack. The recursion limits of single functions are not
/// enough, because a callback or error handler can start one recursion inside another. The last
/// quarter is a margin, because the depth is not checked at every call.
constexpr size_t kUsableStackBytes = Fiber::kStackBytes / 4 * 3;
/// Larger buffers are freed after use.
constexpr size_t kKeptBufferBytesMax = size_t{16} << 10;

/// Limits on one library's function metadata, which does not count towards Lua's memory limit.
constexpr size_t kFunctionsMax = 10'000;
constexpr size_t kFunctionsBytesMax = ScriptRunner::kTextBytesMax;

/// Formats a number into `text`, which needs no destructor if Lua raises an error, and returns the
/// length. As in Redis, a negative zero loses its sign.
size_t format_argument(double number, std::span<char> text) {
  return resp::format_double(number == 0 ? 0 : number).copy(text.data(), text.size());
}

void release_if_large(std::string& buffer) {
  if (buffer.capacity() > kKeptBufferBytesMax) {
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

/// Finds the innermost call frame that runs Lua code, among the first few.
bool find_lua_frame(lua_State* lua, lua_Debug* frame) {
  constexpr int kLevelsMax = 3;
  for (int level = 0; level < kLevelsMax && lua_getstack(lua, level, frame) != 0; ++level) {
    if (lua_getinfo(lua, "Sl", frame) != 0 && frame->currentline > 0) {
      return std::string_view(frame->source).starts_with("@user_");
    }
  }
  return false;
}

}  // namespace

ScriptRunner::ScriptRunner(ScriptEngine& engine)
    : engine_(engine), fiber_([this] {
        while (!is_closing_) {
          run();
          reason_ = Pause::kEnd;
          fiber_.suspend();
        }
      }) {}

ScriptRunner::~ScriptRunner() {
  finish();
  close();
  is_closing_ = true;
  fiber_.resume();
}

ScriptRunner& ScriptRunner::of(lua_State* lua) {
  void* self = nullptr;
  lua_getallocf(lua, &self);
  return *static_cast<ScriptRunner*>(self);
}

void ScriptRunner::begin(Job job, std::string_view name, const Invocation& invocation) {
  job_ = job;
  name_ = name;
  invocation_ = invocation;
  random_.seed(invocation.seed);
  resp_version_ = resp::RespVersion::kResp2;
  result_.set_version(invocation.version);
  error_.clear();
  abort_text_.clear();
  abort_position_.clear();
  if (!engine_.ticker_.start()) {
    abort("the server cannot create a timer for scripts; raise its limit on pending signals");
  }
}

void ScriptRunner::start(const catalog::Script& script, const Invocation& invocation) {
  begin(Job::kScript, script.sha, invocation);
  script_ = &script;
}

void ScriptRunner::start_compile(const catalog::Script& script) {
  begin(Job::kCompile, script.sha, {});
  script_ = &script;
}

void ScriptRunner::start(const catalog::Library& library, std::string_view function,
                         const Invocation& invocation) {
  begin(Job::kFunction, function, invocation);
  callbacks_ = libraries_.at(library.name).callbacks;
}

void ScriptRunner::start_load(std::shared_ptr<const catalog::Library> library) {
  begin(Job::kLoad, library->name, {});
  loading_ = std::move(library);
  functions_.clear();
  functions_bytes_ = 0;
}

ScriptRunner::Pause ScriptRunner::resume() {
  // Do not start a new time slice when resuming from redis.call(). A script that calls commands in
  // a loop would otherwise never yield to other clients.
  if (reason_ == Pause::kTimeSliceOver || reason_ == Pause::kEnd) {
    begin_time_slice();
  }
  Ticker::set_listener(this);
  fiber_.resume();
  Ticker::set_listener(nullptr);
  return reason_;
}

bool ScriptRunner::is_time_slice_over() const {
  return std::chrono::steady_clock::now() >= time_slice_end_;
}

void ScriptRunner::begin_time_slice() {
  time_slice_end_ = std::chrono::steady_clock::now() + kScriptTimeSlice;
  is_overdue_.store(false, std::memory_order_relaxed);
}

void ScriptRunner::answer(std::string_view reply) {
  if (reply.size() > ScriptEngine::kMemoryBytesMax) {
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

Result<> ScriptRunner::status() const {
  if (is_aborted()) {
    return make_error(is_loading() ? "Error registering functions: ERR " + abort_text_
                                   : abort_text_);
  }
  return error_.empty() ? Result<>() : make_error(error_);
}

resp::ReplyBuffer ScriptRunner::take_result() {
  if (is_aborted()) {
    result_.buffer().clear();
    result_.error("ERR " + abort_text_ + abort_position_);
  } else if (!error_.empty()) {
    result_.error("ERR " + error_);
  }
  return std::exchange(result_.buffer(), {});
}

/// Aborts the script if it is still running, and drops what it has left behind.
void ScriptRunner::finish() {
  if (reason_ != Pause::kEnd) {
    abort("the script was cancelled");
    const Pause pause = resume();
    KINDRED_ASSERT(pause == Pause::kEnd, "An aborted script ends at once.");
  }
  job_ = Job::kNone;
  loading_ = nullptr;
  functions_.clear();
  next_function_ = {};
  result_.buffer() = {};
}

/// Frees the interpreter without calling Lua, so its state does not matter.
void ScriptRunner::close() {
  main_ = lua_ = nullptr;
  std::atomic_signal_fence(std::memory_order_seq_cst);  // tick() must not use a freed interpreter.
  heap_.clear();
  libraries_.clear();
  engine_.memory_bytes_ -= std::exchange(used_bytes_, 0);
  buffer_bytes_ = 0;
  if (std::exchange(stack_bytes_, kStackStepBytes) > kStackStepBytes) {
    fiber_.release_stack(kStackStepBytes);
  }
}

// The following methods run on the script's fiber. Lua errors and aborts unwind with longjmp, so
// they must not hold objects with destructors while they call Lua.

// --- memory ---

/// Lua's allocator. A script that reaches the limit is aborted, so that it cannot catch the error
/// and commit a part of its work.
void* ScriptRunner::allocate(void* self, void* bytes, size_t old_size, size_t new_size) {
  auto& runner = *static_cast<ScriptRunner*>(self);
  runner.spend(0);
  if (new_size > old_size && (new_size > ScriptEngine::kMemoryBytesMax ||
                              !runner.engine_.has_room(runner.used_bytes_, new_size - old_size))) {
    runner.fail(ScriptEngine::kOutOfMemory);
  }
  void* const moved = runner.heap_.resize(bytes, new_size);
  if (moved == nullptr && new_size != 0) {
    runner.fail("not enough memory: the system refused an allocation");
  }
  runner.charge(new_size - old_size);
  return moved;
}

/// Adds to the memory in use. A negative amount wraps around.
void ScriptRunner::charge(size_t bytes) {
  used_bytes_ += bytes;
  engine_.memory_bytes_ += bytes;
}

/// Collects garbage if `bytes` more would not fit, which the allocator itself cannot do.
void ScriptRunner::require_room(size_t bytes) {
  if (!engine_.has_room(used_bytes_, bytes)) {
    lua_gc(lua_, LUA_GCCOLLECT, 0);
    if (!engine_.has_room(used_bytes_, bytes)) {
      fail(ScriptEngine::kOutOfMemory);
    }
  }
}

void ScriptRunner::set_buffer_bytes(size_t bytes) {
  charge(bytes - std::exchange(buffer_bytes_, bytes));
}

void ScriptRunner::append(std::string_view bytes) {
  spend(bytes.size());
  if (scratch_.size() + bytes.size() > scratch_.capacity()) {
    const size_t capacity = std::max(scratch_.size() + bytes.size(), 2 * scratch_.capacity());
    require_room(capacity - buffer_bytes_);
    scratch_.reserve(capacity);
    set_buffer_bytes(capacity);
  }
  scratch_.append(bytes);
}

void ScriptRunner::push_scratch(lua_State* lua) {
  require_room(scratch_.size());
  lua_pushlstring(lua, scratch_.data(), scratch_.size());
  release_scratch();
}

void ScriptRunner::release_scratch() {
  release_if_large(scratch_);
  set_buffer_bytes(0);
}

/// A result is usually a copy of something in the heap, so only what exceeds the heap is counted.
bool ScriptRunner::has_room_for_result(size_t bytes) {
  if (bytes > used_bytes_) {
    if (!engine_.has_room(used_bytes_, bytes - used_bytes_)) {
      return false;
    }
    set_buffer_bytes(buffer_bytes_ + bytes - used_bytes_);
  }
  return true;
}

void ScriptRunner::limit_arguments(lua_State* lua) {
  size_t bytes = 0;
  for (int i = lua_gettop(lua); i > 0; --i) {
    bytes += lua_type(lua, i) == LUA_TSTRING ? lua_objlen(lua, i) : 0;
  }
  if (bytes > ScriptEngine::kMemoryBytesMax) {
    fail("the arguments of one call are too large (over 256 MB)");
  }
}

// --- time slices ---

void ScriptRunner::fail(const char* text) {
  abort(text);
  std::longjmp(abort_target_, 1);
}

void ScriptRunner::pause(lua_State* lua, Pause reason) {
  reason_ = reason;
  fiber_.suspend();
  if (!is_aborted()) {
    return;
  }
  if (lua_Debug frame; lua != nullptr && find_lua_frame(lua, &frame)) {
    abort_position_ = " script: " + name_ + ", on @" + frame.short_src + ":" +
                      std::to_string(frame.currentline) + ".";
  }
  // Scripts are often restarted at a command. The interpreter is then in order, and can be kept.
  if (reason == Pause::kCommand && !is_loading()) {
    lua_ = nullptr;
  }
  std::longjmp(abort_target_, 1);
}

void ScriptRunner::check_time_slice(lua_State* lua) {
  spent_ = 0;
  for (; fiber_.depth_bytes() > stack_bytes_; stack_bytes_ += kStackStepBytes) {
    const bool is_too_deep = stack_bytes_ >= kUsableStackBytes;
    if (is_too_deep || !engine_.has_room(used_bytes_, kStackStepBytes)) {
      stack_bytes_ = SIZE_MAX;  // This makes close() release the stack.
      fail(is_too_deep ? "stack overflow: the script nests calls of library functions too deeply"
                       : ScriptEngine::kOutOfMemory);
    }
    charge(kStackStepBytes);
  }
  if (is_time_slice_over()) {
    pause(lua, Pause::kTimeSliceOver);
  }
}

void ScriptRunner::hook(lua_State* lua, lua_Debug*) {
  ScriptRunner& runner = of(lua);
  if (lua != runner.lua_) {
    return runner.spend(1);
  }
  lua_sethook(lua, hook, LUA_MASKCOUNT, kInstructionsPerCheck);  // tick() may have changed it.
  runner.check_time_slice(lua);
}

void ScriptRunner::watch_coroutine(lua_State* coroutine) {
  lua_sethook(coroutine, hook, LUA_MASKCOUNT | LUA_MASKCALL, 1);
}

/// Stops a script that has missed the end of its time slice, because one instruction or C function
/// takes long. If it cannot be suspended here, it is at its next instruction, call or allocation.
void ScriptRunner::tick(bool is_in_lua) {
  if (is_aborted() || is_setting_hook_ || !is_time_slice_over()) {
    return;
  }
  if (is_in_lua) {
    return pause(nullptr, Pause::kTimeSliceOver);
  }
  is_overdue_.store(true, std::memory_order_relaxed);
  if (lua_ != nullptr) {
    // Lua allows this in a signal handler. A further tick must not take it for the script's code.
    is_setting_hook_ = true;
    watch_coroutine(lua_);
    is_setting_hook_ = false;
  }
}

// --- jobs ---

void ScriptRunner::run() {
  if (setjmp(abort_target_) == 0) {
    run_job();
  } else if (lua_ != nullptr || reason_ != Pause::kCommand) {
    close();
  }
  release_if_large(answer_);
  release_scratch();
}

// This must not be inlined into run(), where longjmp could clobber its variables.
[[gnu::noinline]] void ScriptRunner::run_job() {
  if (is_aborted()) {
    return;
  }
  if (main_ == nullptr) {
    open();
  }
  if (lua_ == nullptr) {
    open_thread();
  }
  sandbox_.reset_settings();
  lua_pushcfunction(lua_, describe_error);
  if (job_ == Job::kLoad) {
    load_library();
  } else if (job_ == Job::kFunction) {
    lua_rawgeti(lua_, LUA_REGISTRYINDEX, callbacks_);
    lua_getfield(lua_, -1, name_.c_str());
    lua_remove(lua_, -2);
    push_arguments();
    call(2);
  } else if (push_script() && job_ == Job::kScript) {
    push_arguments();
    sandbox_.set_arguments(lua_);
    call(0);
    sandbox_.clear_arguments(lua_);
  }
  lua_settop(lua_, 0);
}

void ScriptRunner::open() {
  main_ = lua_newstate(allocate, this);
  lua_atpanic(main_, [](lua_State* lua) -> int {
    of(lua).fail(lua_type(lua, -1) == LUA_TSTRING ? lua_tostring(lua, -1) : "execution failure");
  });
  sandbox_.open(main_);
  lua_newtable(main_);
  scripts_ = luaL_ref(main_, LUA_REGISTRYINDEX);
}

/// Replaces the Lua thread, so that whatever an abandoned script has left on it becomes garbage.
void ScriptRunner::open_thread() {
  lua_settop(main_, 0);
  lua_ = lua_newthread(main_);
  lua_sethook(lua_, hook, LUA_MASKCOUNT, kInstructionsPerCheck);
  sandbox_.clear_arguments(lua_);
}

/// Pushes the compiled script, compiling it if necessary. On failure, sets `error_`.
bool ScriptRunner::push_script() {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, scripts_);
  lua_getfield(lua_, -1, name_.c_str());
  if (lua_isnil(lua_, -1)) {
    lua_pop(lua_, 1);
    if (!compile_text(lua_, script_->code(), "@user_script")) {
      error_ = "Error compiling script (new function): ";
      error_ += lua_tostring(lua_, -1);
      return false;
    }
    lua_pushvalue(lua_, -1);
    lua_setfield(lua_, -3, name_.c_str());
  }
  lua_remove(lua_, -2);
  return true;
}

void ScriptRunner::push_arguments() {
  require_room(bytes_of_copies(invocation_.keys) + bytes_of_copies(invocation_.args));
  push_strings(lua_, invocation_.keys);
  push_strings(lua_, invocation_.args);
}

/// Calls the function above the error handler, and writes its result.
void ScriptRunner::call(int argument_count) {
  if (lua_pcall(lua_, argument_count, 1, 1) != 0) {
    return write_error();
  }
  release_scratch();
  if (!write_value(lua_, resp_version_, result_)) {
    fail("the script's reply is too large (over 256 MB or 4 million values)");
  }
}

void ScriptRunner::write_error() {
  if (lua_istable(lua_, -1) == 0) {
    constexpr size_t kShownMax = 100;
    const char* text = lua_tostring(lua_, -1);
    const std::string_view message = text == nullptr ? "execution failure" : text;
    result_.error("ERR Error running script " + name_ + ", " +
                  std::string(message.substr(0, kShownMax)));
    return;
  }
  const int table = lua_gettop(lua_);
  const std::string_view message = text_field(lua_, table, "err");
  const std::string_view source = text_field(lua_, table, "source");
  const std::string_view line = text_field(lua_, table, "line");
  std::string text(message.empty() ? "ERR unknown error" : message);
  if (!source.empty() && !line.empty()) {
    text += " script: " + name_ + ", on " + std::string(source) + ":" + std::string(line) + ".";
  }
  result_.error(text);
}

// --- commands ---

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
  if (bytes_of_copies(arguments_) > ScriptEngine::kMemoryBytesMax) {
    fail(ScriptEngine::kOutOfMemory);
  }
  return true;
}

bool ScriptRunner::push_answer(lua_State* lua) {
  if (is_refused_) {
    push_error(lua, answer_);
    lua_pushboolean(lua, 1);
    lua_setfield(lua, -2, "ignore_error_stats_update");
    return true;
  }
  const bool is_error = answer_.front() == '-';
  require_room(answer_.size());
  push_reply(lua, answer_);
  release_if_large(answer_);
  return is_error;
}

bool ScriptRunner::push_access(lua_State* lua) {
  is_refused_ ? push_error(lua, answer_) : lua_pushboolean(lua, is_allowed_ ? 1 : 0);
  return !is_refused_;
}

void ScriptRunner::log(int level, std::string_view text) const {
  engine_.log_(level, text);
}

// --- function libraries ---

void ScriptRunner::load_library() {
  if (!compile_text(lua_, loading_->code(), "@user_function")) {
    error_ = "Error compiling function: ";
    error_ += lua_tostring(lua_, -1);
    return;
  }
  lua_newtable(lua_);
  callbacks_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  if (sandbox_.run_library(lua_)) {
    Loaded& loaded = libraries_.try_emplace(loading_->name, Loaded{{}, LUA_NOREF}).first->second;
    loaded.library = loading_;
    std::swap(loaded.callbacks, callbacks_);  // The callbacks of an earlier version are released.
  } else {
    error_ = "Error registering functions: ";
    error_ += lua_istable(lua_, -1) != 0    ? text_field(lua_, lua_gettop(lua_), "err")
              : lua_isstring(lua_, -1) != 0 ? lua_tostring(lua_, -1)
                                            : "execution failure";
  }
  luaL_unref(lua_, LUA_REGISTRYINDEX, callbacks_);
}

bool ScriptRunner::has_loaded(const catalog::Library& library) const {
  const auto found = libraries_.find(library.name);
  return found != libraries_.end() && found->second.library.lock().get() == &library;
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
