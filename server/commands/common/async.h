#pragma once

#include <coroutine>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "replication/base/function_ref.h"
#include "replication/base/result.h"
#include "server/commands/common/key_wait.h"
#include "server/session/call.h"

namespace kindred::commands {

// A command that makes several requests, such as LMOVE, is a coroutine. The connection executes
// nothing else until the coroutine has replied or released its arguments. If its operations depend
// on earlier results, it should start only after the connection's earlier commands have finished
// (see CommandSpec::waits_for_all). It writes its reply last, when no request is in flight.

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

/// The response to a NodeService request. It is a Result if the request has failed or has no value.
using NodeResponse = std::variant<Result<>, uint64_t, std::string, std::vector<std::string>,
                                  ScanPage, session::RingMetrics, session::SurveyResult>;
/// Calls one asynchronous method of NodeService with the given token.
using NodeRequest = FunctionRef<void(session::NodeService& service, ClientToken token)>;

/// Runs a coroutine as the task of a command. The coroutine's Call lasts as long as the task.
class AsyncTask final : public session::Task {
 public:
  using Body = std::function<Async<>(Call&)>;
  using Receiver = FunctionRef<void(uint32_t part, Outcome& outcome)>;

  /// Suspends the coroutine until at most `pending_max` of its requests are in flight.
  struct [[nodiscard]] Wait {
    AsyncTask* task;
    size_t pending_max = 0;
    bool await_ready() const { return task->pending_ <= pending_max; }
    void await_suspend(std::coroutine_handle<> waiting) const {
      task->waiting_ = waiting;
      task->pending_max_ = pending_max;
    }
    void await_resume() const {}
  };
  struct [[nodiscard]] ResponseWait : Wait {
    NodeResponse await_resume() const { return std::move(task->take_responses().front()); }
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
  bool holds_arguments() const override { return holds_arguments_; }
  /// Lets the connection execute later commands. The arguments must not be used afterwards.
  void release_arguments() { holds_arguments_ = false; }

  /// Submits an operation without waiting. `receive` gets its outcome, which may refer to memory
  /// that lasts only for that call. All operations in flight must have the same receiver.
  void send(const Operation& operation, uint32_t part, Receiver receive) {
    receiver_ = receive;
    ++pending_;
    call_.ask(operation, part);
  }
  /// Makes a request without waiting. Its response is kept for take_responses().
  void send(NodeRequest request) {
    ++pending_;
    call_.call_service(request);
  }
  std::vector<NodeResponse> take_responses() { return std::exchange(responses_, {}); }
  size_t pending() const { return pending_; }
  Wait until_pending(size_t pending_max) { return {this, pending_max}; }

  Wait submit(std::span<const Operation> operations);
  Wait compute(size_t bytes, std::function<void()> job);
  /// Sends `bytes` ahead of the reply, and waits until the socket has taken them. The command must
  /// be the only one in flight.
  Wait stream(std::string_view bytes);
  /// Makes the command blocking. On a timeout, its reply is a null array.
  KeyWait& begin_wait(const KeyWait::Options& options);
  /// Calls KeyWait::found_nothing(), and yields the keys that woke the client. If the wait ends
  /// instead, the coroutine is never resumed.
  KeysWait await_keys();

 private:
  void operation_done(Call& call, uint32_t part, Outcome& outcome) override;
  void status_done(Call& call, Result<>& status) override { respond(call, std::move(status)); }
  void number_done(Call& call, uint64_t number) override { respond(call, number); }
  void text_done(Call& call, std::string& text) override { respond(call, std::move(text)); }
  void keys_done(Call& call, std::vector<std::string>& keys) override {
    respond(call, std::move(keys));
  }
  void scan_done(Call& call, ScanPage& page) override { respond(call, std::move(page)); }
  void ring_metrics_done(Call& call, session::RingMetrics& metrics) override {
    respond(call, std::move(metrics));
  }
  void survey_done(Call& call, session::SurveyResult& result) override {
    respond(call, std::move(result));
  }
  void respond(Call& call, NodeResponse response);
  void complete_one(Call& call);

  Call call_;
  Body body_;
  bool holds_arguments_ = true;
  std::optional<Receiver> receiver_;  // Without one, outcomes are kept in `outcomes_`.
  std::vector<NodeResponse> responses_;
  std::optional<KeyWait> wait_;
  std::vector<uint32_t> woken_keys_;
  std::vector<Outcome> outcomes_;
  session::RequestMemory read_memory_;  // What the reads among `outcomes_` hold.
  size_t pending_ = 0;
  size_t pending_max_ = 0;           // The coroutine resumes when `pending_` has fallen to this.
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

/// Makes a request of this node, and yields the response.
inline AsyncTask::ResponseWait ask_node(Call& call, NodeRequest request) {
  AsyncTask::of(call).send(request);
  return {AsyncTask::of(call).until_pending(0)};
}

/// These wait for Call::compute() and Call::pace().
inline AsyncTask::Wait compute(Call& call, size_t bytes, std::function<void()> job) {
  return AsyncTask::of(call).compute(bytes, std::move(job));
}
inline AsyncTask::Wait pace(Call& call, size_t bytes) {
  return AsyncTask::of(call).compute(bytes, nullptr);
}

/// Serves other clients, and continues in the next iteration of the event loop.
inline AsyncTask::Wait let_others_run(Call& call) {
  return pace(call, Call::kInlineBytesMax + 1);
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

struct GatherOptions {
  size_t stride = 1;     // The distance between the keys, the first of which is argument 1.
  Repeats repeats = {};  // A repeated key gets an operation only at its first position.
  /// Whether the values that are read stay in memory until the reply, and so count against
  /// request-memory-limit.
  bool keeps_values = false;
  bool accepts_errors = false;   // Whether failures are taken like other outcomes.
  bool holds_arguments = false;  // Whether the command needs its arguments afterwards.
};

/// Submits an operation for each key of a command such as MGET, and then releases the arguments.
/// `prepare` completes the operation for the key at an argument index, and `take` receives the
/// outcome for the key at a position among the keys. Up to kPartsMax operations run in parallel,
/// and fewer if they return values. On failure, writes an error reply and returns false.
Async<bool> gather(Call& call, const GatherOptions& options,
                   FunctionRef<void(size_t index, Operation* operation)> prepare,
                   FunctionRef<void(size_t position, Outcome& outcome)> take);

/// Returns how many reads a command should have in flight, given the largest result so far in
/// bytes. That bounds the memory of the results that the command has not counted yet.
[[nodiscard]] size_t read_window(size_t largest_bytes);

}  // namespace kindred::commands
