#pragma once

#include <coroutine>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "server/commands/common/key_wait.h"
#include "server/session/call.h"

namespace kindred::commands {

// A command whose operations depend on earlier results, such as LMOVE, is a coroutine. The
// connection executes nothing else meanwhile, and the command should start only after the
// connection's earlier ones have finished (see CommandSpec::waits_for_all). It writes its reply
// last.
//
// GCC 12 miscompiles lambdas and aggregates that are temporaries of a co_await expression (its bug
// 99576), so give those a name first.

/// The result of such a coroutine, which starts at once. Another one can co_await it.
template <typename T = void>
class [[nodiscard]] Async {
 public:
  struct Nothing {
    void return_void() {}
    void take() {}
  };
  template <typename Result>
  struct Holder {
    void return_value(Result returned) { result = std::move(returned); }
    Result take() { return std::move(result); }
    Result result = {};
  };

  // NOLINTNEXTLINE(readability-identifier-naming): the language requires this name.
  struct promise_type : std::conditional_t<std::is_void_v<T>, Nothing, Holder<T>> {
    struct ResumeCaller : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<promise_type> own) noexcept {
        return own.promise().caller;
      }
    };

    Async get_return_object() { return Async(Handle::from_promise(*this)); }
    std::suspend_never initial_suspend() { return {}; }
    ResumeCaller final_suspend() noexcept { return {}; }
    void unhandled_exception() { std::terminate(); }

    std::coroutine_handle<> caller = std::noop_coroutine();
  };

  Async(Async&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Async& operator=(Async&&) = delete;
  ~Async() {
    if (handle_) {
      handle_.destroy();
    }
  }

  bool await_ready() const { return handle_.done(); }
  void await_suspend(std::coroutine_handle<> caller) { handle_.promise().caller = caller; }
  T await_resume() { return handle_.promise().take(); }

 private:
  using Handle = std::coroutine_handle<promise_type>;
  explicit Async(Handle handle) : handle_(handle) {}

  Handle handle_;
};

/// Runs a coroutine as the task of a command. The coroutine's Call lasts as long as the task.
class AsyncTask final : public session::Task {
 public:
  using Body = std::function<Async<>(Call&)>;

  /// Suspends the coroutine until the requests that it has started are complete.
  struct [[nodiscard]] Wait {
    AsyncTask* task;
    bool await_ready() const { return task->pending_ == 0; }
    void await_suspend(std::coroutine_handle<> waiting) const { task->waiting_ = waiting; }
    void await_resume() const {}
  };
  struct [[nodiscard]] OutcomeWait : Wait {
    Outcome await_resume() const { return std::move(task->outcomes_.front()); }
  };
  struct [[nodiscard]] OutcomesWait : Wait {
    std::vector<Outcome> await_resume() const { return std::move(task->outcomes_); }
  };
  struct [[nodiscard]] KeysWait : Wait {
    std::vector<uint32_t> await_resume() const { return std::move(task->woken_keys_); }
  };

  AsyncTask(Call& first, Body body)
      : call_(first.session(), first.sequence(), first.args(), nullptr), body_(std::move(body)) {}

  /// Returns the task of a coroutine's Call.
  static AsyncTask& of(Call& call) { return static_cast<AsyncTask&>(*call.slot().task); }

  void start(Call& call) override;
  bool holds_arguments() const override { return true; }
  void operation_done(Call& call, uint32_t part, Outcome& outcome) override;

  Wait submit(std::span<const Operation> operations);
  Wait compute(size_t bytes, std::function<void()> job);
  /// Makes the command blocking. On a timeout, its reply is a null array.
  KeyWait& begin_wait(const KeyWait::Options& options);
  /// Calls KeyWait::found_nothing(), and yields the keys that woke the client. If the wait ends
  /// instead, the coroutine is never resumed.
  KeysWait await_keys();

 private:
  void complete_one(Call& call);

  Call call_;
  Body body_;
  std::optional<KeyWait> wait_;
  std::vector<uint32_t> woken_keys_;
  std::vector<Outcome> outcomes_;
  session::RequestMemory read_memory_;  // What the reads among `outcomes_` hold.
  size_t pending_ = 0;
  std::coroutine_handle<> waiting_;  // Null while the coroutine runs.
  std::optional<Async<>> coroutine_;
};

inline void start_async(Call& call, AsyncTask::Body body) {
  call.start(std::make_unique<AsyncTask>(call, std::move(body)));
}

/// The CommandHandler that runs `kBody`.
template <Async<> (*kBody)(Call&)>
void run_async(Call& call) {
  start_async(call, kBody);
}

/// Submits an operation, and yields its outcome.
inline AsyncTask::OutcomeWait execute(Call& call, const Operation& operation) {
  return {AsyncTask::of(call).submit({&operation, 1})};
}

/// Submits up to kPartsMax operations in parallel, and yields their outcomes in the same order.
inline AsyncTask::OutcomesWait execute_all(Call& call, std::span<const Operation> operations) {
  return {AsyncTask::of(call).submit(operations)};
}

/// These wait for Call::compute() and Call::pace().
inline AsyncTask::Wait compute(Call& call, size_t bytes, std::function<void()> job) {
  return AsyncTask::of(call).compute(bytes, std::move(job));
}
inline AsyncTask::Wait pace(Call& call, size_t bytes) {
  return AsyncTask::of(call).compute(bytes, nullptr);
}

/// Like compute(), but yields the job's result.
Async<Value> make_value(Call& call, size_t bytes, std::function<Value()> make);

/// If any outcome is a failure, writes the first error and returns true.
[[nodiscard]] bool any_failed(Call& call, std::span<const Outcome> outcomes);

/// Like Call::failed(). If `has_written` is set, the error does not claim that nothing was applied.
[[nodiscard]] bool failed_midway(Call& call, const Outcome& outcome, bool has_written = true);

/// Finds the repeated names in a list, so that a command can read each key once.
class Repeats {
 public:
  /// Treats all names as distinct.
  Repeats() = default;
  explicit Repeats(std::span<const std::string_view> names);

  /// Returns the first position that has the same name as `position`.
  size_t first(size_t position) const {
    return entries_.empty() ? position : entries_[position].first;
  }
  bool is_repeat(size_t position) const { return first(position) != position; }
  /// Returns how often the name at `position` occurs in the list.
  size_t times(size_t position) const {
    return entries_.empty() ? 1 : entries_[first(position)].times;
  }

 private:
  struct Entry {
    uint32_t first = 0;
    uint32_t times = 0;
  };
  std::vector<Entry> entries_;
};

}  // namespace kindred::commands
