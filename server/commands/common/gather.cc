#include "server/commands/common/gather.h"

#include <algorithm>
#include <utility>

#include "server/commands/common/replies.h"
#include "server/session/service/outcome_text.h"

namespace kindred::commands {

namespace {

/// The most reads in flight until the first result shows how large the values are.
constexpr size_t kFirstReadsMax = 16;

}  // namespace

void Gather::start(Call& call) {
  args_ = call.args();
  total_ = (args_.size() - first_ + stride_ - 1) / stride_;
  if (keeps_values()) {
    memory_ = call.memory();
    window_ = kFirstReadsMax;
  }
  begin(call);
  submit_next(call);
}

Operation Gather::operation(Call& call, size_t index) {
  Operation operation;
  operation.key = call.session().key(args_[index]);
  prepare(index, &operation);
  return operation;
}

/// Submits the next batch of operations. A response identifies its operation only by its index
/// within the batch, so a batch starts only after the previous one has completed. Other clients are
/// served between batches.
void Gather::submit_next(Call& call) {
  pump_.run([&] {
    if (submitted_ == total_ || submitted_ - completed_ >= window_ || is_over_limit_) {
      return false;
    }
    if (submitted_ - batch_begin_ == session::kPartsMax) {
      if (completed_ == submitted_) {
        batch_begin_ = submitted_;
        call.yield_task();
      }
      return false;
    }
    if (repeats_.is_repeat(submitted_)) {
      ++submitted_;
      ++completed_;
      return true;
    }
    const size_t index = first_ + submitted_ * stride_;
    const Operation next = operation(call, index);
    const auto part = static_cast<uint32_t>(submitted_ - batch_begin_);
    ++submitted_;
    call.ask(next, part);
    return true;
  });
  if (completed_ == (is_over_limit_ ? submitted_ : total_) && !ended_) {
    ended_ = true;
    end(call);
  }
}

void Gather::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  ++completed_;
  for (size_t repeat = 1; repeat < repeats_.times(batch_begin_ + part); ++repeat) {
    call.note_lookup(outcome);
  }
  if (keeps_values()) {
    count_memory(batch_begin_ + part, outcome);
    is_over_limit_ |= call.stops_for_memory(memory_);
  }
  if (!is_over_limit_) {
    record_outcome(call, batch_begin_ + part, outcome);
  }
  submit_next(call);
}

void Gather::count_memory(size_t part, const Outcome& outcome) {
  const size_t bytes = value_bytes(outcome.state);
  memory_.add_value(bytes);
  memory_.add(bytes * (repeats_.times(part) - 1));
  largest_bytes_ = std::max(largest_bytes_, bytes);
  window_ = read_window(largest_bytes_);
}

void Gather::record_outcome(Call& call, size_t part, Outcome& outcome) {
  some_written_ |= outcome.code == OutcomeCode::kOk || outcome.code == OutcomeCode::kNoQuorumWrite;
  if (outcome.code == OutcomeCode::kOk || accepts_errors()) {
    take(call, part, outcome);
  } else if (failure_.code == OutcomeCode::kOk) {
    failure_ = std::move(outcome);
  }
}

void Gather::end(Call& call) {
  if (is_over_limit_) {
    failure_ = failure(OutcomeCode::kRequestTooLarge);
  }
  if (failure_.code == OutcomeCode::kOk) {
    finish(call);
    return;
  }
  if (call.spec().has(CommandFlag::kWrite) && some_written_) {
    return call.error(session::partial_write_error(failure_, call.hub().request_timeout_ms()));
  }
  static_cast<void>(call.failed(failure_));
}

}  // namespace kindred::commands
