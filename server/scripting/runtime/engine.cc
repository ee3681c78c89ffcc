#include "server/scripting/runtime/engine.h"

#include <algorithm>
#include <utility>

#include "server/scripting/runtime/runner.h"

namespace kindred::scripting {

namespace {

constexpr size_t kRunnersMax = 1000;
/// An interpreter that has grown beyond this size is freed after its script.
constexpr size_t kKeptBytesMax = size_t{16} << 20;
/// Scripts of up to kSmallScriptBytes may exceed the memory limit by kReserveBytes in total, so
/// that a script which takes all memory does not make them fail.
constexpr size_t kSmallScriptBytes = size_t{4} << 20;
constexpr size_t kReserveBytes = size_t{64} << 20;
/// The compiler's time slices end at a tick, so each takes about 5 ms.
constexpr int kSyntaxTimeSlicesMax = 10;
/// Checks of scripts that are not short may take a quarter of the time, and 100 ms in a row.
constexpr size_t kShortScriptBytes = 1024;
constexpr int kCheckPrice = 4;
constexpr auto kCheckCredit = kCheckPrice * std::chrono::milliseconds(100);

}  // namespace

ScriptEngine::ScriptEngine(Log log) : log_(std::move(log)) {}

ScriptEngine::~ScriptEngine() = default;

Result<> ScriptEngine::check_syntax(const catalog::Script& script) {
  const auto begin = std::chrono::steady_clock::now();
  const bool may_check =
      script.body.size() <= kShortScriptBytes || checks_paid_ < begin + kCheckCredit;
  ScriptRunner* const runner = may_check ? take_runner() : nullptr;
  if (runner == nullptr) {
    return {};
  }
  runner->start_compile(script);
  bool has_ended = false;
  for (int slices = 0; slices < kSyntaxTimeSlicesMax && !has_ended; ++slices) {
    has_ended = runner->resume() == ScriptRunner::Pause::kEnd;
  }
  Result<> compiled = has_ended ? runner->status() : Result<>();
  recycle(runner);
  checks_paid_ =
      std::max(checks_paid_, begin) + kCheckPrice * (std::chrono::steady_clock::now() - begin);
  return compiled;
}

ScriptRunner* ScriptEngine::take_runner() {
  if (idle_.empty()) {
    return runners_.size() < kRunnersMax
               ? runners_.emplace_back(std::make_unique<ScriptRunner>(*this)).get()
               : nullptr;
  }
  ScriptRunner* const runner = idle_.back();
  idle_.pop_back();
  return runner;
}

void ScriptEngine::recycle(ScriptRunner* runner) {
  runner->finish();
  if (runner->used_bytes_ > kKeptBytesMax || memory_bytes_ > kMemoryBytesMax / 2) {
    runner->close();
  }
  idle_.push_back(runner);
}

void ScriptEngine::close_idle_runners() {
  for (ScriptRunner* const runner : idle_) {
    runner->close();
  }
}

bool ScriptEngine::make_room(size_t used_bytes, size_t bytes) {
  const size_t reserve = used_bytes + bytes <= kSmallScriptBytes ? kReserveBytes : 0;
  if (memory_bytes_ + bytes > kMemoryBytesMax + reserve) {
    close_idle_runners();
  }
  return memory_bytes_ + bytes <= kMemoryBytesMax + reserve;
}

}  // namespace kindred::scripting
