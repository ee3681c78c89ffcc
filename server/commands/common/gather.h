#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "server/commands/common/async.h"
#include "server/session/call.h"
#include "server/session/task.h"

namespace kindred::commands {

/// The base class of multi-key commands that submit one operation for each key. Up to kPartsMax
/// operations run in parallel, and fewer if they return values.
class Gather : public session::Task {
 public:
  /// The keys are the arguments at `first`, `first + stride`, and so on.
  Gather(size_t first, size_t stride) : first_(first), stride_(stride) {}

  void start(Call& call) final;
  bool holds_arguments() const final { return submitted_ < total_ && !ended_; }
  void operation_done(Call& call, uint32_t part, Outcome& outcome) final;
  void number_done(Call& call, uint64_t) final { submit_next(call); }

 protected:
  size_t total() const { return total_; }
  /// Makes the command read a repeated key only at its first position. Call this in begin().
  void skip_repeats() { repeats_ = Repeats(args_.subspan(first_)); }
  const Repeats& repeats() const { return repeats_; }
  /// Returns whether the values that are read stay in memory until the reply, and so count against
  /// request-memory-limit.
  virtual bool keeps_values() const { return false; }
  /// Returns a command argument, for use in prepare().
  std::string_view arg(size_t index) const { return args_[index]; }

  /// Fills in the operation for the key at argument `index`. `operation->key` is already set.
  virtual void prepare(size_t index, Operation* operation) = 0;
  /// Called before the first operation.
  virtual void begin(Call&) {}
  /// Receives the outcome for the key at index `part` among the command's keys. Failures are passed
  /// only if accepts_errors() is true.
  virtual void take(Call& call, size_t part, Outcome& outcome) = 0;
  virtual bool accepts_errors() const { return false; }
  /// Writes the reply. Unless accepts_errors() is true, this is called only if all operations
  /// succeeded.
  virtual void finish(Call& call) = 0;

 private:
  Operation operation(Call& call, size_t index);
  void record_outcome(Call& call, size_t part, Outcome& outcome);
  void submit_next(Call& call);
  void count_memory(size_t part, const Outcome& outcome);
  void end(Call& call);

  size_t first_;
  size_t stride_;
  std::span<const std::string_view> args_;
  size_t total_ = 0;
  size_t submitted_ = 0;
  size_t completed_ = 0;
  size_t batch_begin_ = 0;  // The first key of the batch in flight.
  session::Pump pump_;
  Repeats repeats_;
  session::RequestMemory memory_;
  bool is_over_limit_ = false;
  size_t largest_bytes_ = 0;            // The size of the largest value that has been read.
  size_t window_ = session::kPartsMax;  // The limit on operations in flight.
  bool ended_ = false;
  bool some_written_ = false;  // Whether any key may have been written.
  Outcome failure_;            // The first failed outcome.
};

}  // namespace kindred::commands
