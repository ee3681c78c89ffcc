#pragma once

#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "server/session/call.h"
#include "server/session/task.h"

namespace kindred::commands {

/// The base class of commands whose operations depend on earlier results. Each stage submits
/// operations in parallel, and the next stage starts when all have completed. The connection
/// executes nothing else meanwhile. The command should start only after the connection's earlier
/// commands have finished (see CommandSpec::waits_for_all).
class Stages : public session::Task {
 public:
  Stages() = default;
  Stages(const Stages&) = delete;
  Stages& operator=(const Stages&) = delete;
  ~Stages() override {
    if (is_destroyed_ != nullptr) {
      *is_destroyed_ = true;
    }
  }
  void start(Call& call) final;
  bool holds_arguments() const override { return true; }
  void operation_done(Call& call, uint32_t part, Outcome& outcome) override;

 protected:
  using Next = std::function<void(Call& call, std::vector<Outcome>& outcomes)>;

  /// Runs the first stage, which must either submit operations or write the reply.
  virtual void begin(Call& call) = 0;

  std::span<const std::string_view> args() const { return args_; }
  std::string_view arg(size_t index) const { return args_[index]; }
  /// Returns the key named by argument `index`.
  KeyRef key_argument(Call& call, size_t index) const { return call.session().key(args_[index]); }
  /// Builds an operation on the key named by argument `key_index`.
  Operation operation(Call& call, OpKind kind, size_t key_index) const;

  /// Submits between 1 and kPartsMax operations. `next` receives their outcomes in the same order,
  /// and must either start another stage or write the reply.
  void submit_all(Call& call, std::span<const Operation> operations, Next next);
  /// Submits one operation, and passes its outcome to `next(Call&, Outcome&)`.
  template <typename Callback>
  void submit_one(Call& call, const Operation& operation, Callback next) {
    submit_all(call, {&operation, 1}, [next](Call& later, std::vector<Outcome>& outcomes) {
      next(later, outcomes.front());
    });
  }
  /// Like submit_one(), but if the operation fails, replies with its error instead of calling
  /// `next`.
  template <typename Callback>
  void submit_or_fail(Call& call, const Operation& operation, Callback next) {
    submit_one(call, operation, [next](Call& later, Outcome& outcome) {
      if (!later.failed(outcome)) {
        next(later, outcome);
      }
    });
  }
  /// Runs `make` as Call::compute() does, and passes its result to `next`.
  static void make_value(Call& call, size_t bytes, std::function<std::string()> make,
                         std::function<void(Call& call, const Value& made)> next);
  /// If any outcome is a failure, writes the first error and returns true. Set `some_written` if
  /// the command has already written, so that the error does not claim that nothing was applied.
  [[nodiscard]] static bool any_failed(Call& call, std::span<const Outcome> outcomes,
                                       bool some_written);

 private:
  void advance(Call& call);

  std::span<const std::string_view> args_;
  std::vector<Outcome> outcomes_;
  session::RequestMemory read_memory_;  // What the reads among `outcomes_` hold.
  size_t missing_ = 0;
  bool is_submitting_ = false;
  /// While advance() runs, this points to one of its local variables. The destructor sets that
  /// variable, so that advance() stops using the destroyed object.
  bool* is_destroyed_ = nullptr;
  /// Set if a stage completes while advance() is still on the stack, so that its loop runs the next
  /// stage.
  bool is_due_ = false;
  Next next_;
};

/// Reads the key at argument `key_index` with these op_flag bits, and calls the function with the
/// outcome to write the reply.
void read_key(Call& call, size_t key_index, std::function<void(Call&, Outcome&)> render,
              uint16_t flags = 0);

}  // namespace kindred::commands
