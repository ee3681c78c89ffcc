#include "server/commands/common/async.h"

#include <algorithm>
#include <numeric>

#include "replication/base/assert.h"
#include "server/session/service/outcome_text.h"

namespace kindred::commands {

void AsyncTask::start(Call& call) {
  coroutine_.emplace(body_(call_));
  call_.pass_reply_to(call);
}

AsyncTask::Wait AsyncTask::submit(std::span<const Operation> operations) {
  KINDRED_ASSERT(operations.size() <= session::kPartsMax,
                 "A command can have at most kPartsMax operations in flight at once.");
  pending_ = operations.size();
  receiver_.reset();
  read_memory_ = {};
  outcomes_.clear();
  outcomes_.resize(operations.size());
  for (size_t i = 0; i < operations.size(); ++i) {
    call_.ask(operations[i], static_cast<uint32_t>(i));
  }
  // If the operations completed at once, a command with very many keys could keep the event loop to
  // itself.
  constexpr size_t kBytesPerOperation = Call::kInlineBytesMax / session::kPartsMax;
  return pending_ == 0 ? compute(operations.size() * kBytesPerOperation, nullptr) : Wait{this};
}

void AsyncTask::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  if (receiver_) {
    (*receiver_)(part, outcome);
    return complete_one(call);
  }
  if (outcome.dot.is_zero()) {
    read_memory_.add_value(outcome.value.size() + value_bytes(outcome.state));
    if (call.stops_for_memory(read_memory_)) {
      outcome = failure(OutcomeCode::kRequestTooLarge);
    }
  }
  outcomes_[part] = std::move(outcome);
  outcomes_[part].value.own();
  outcomes_[part].state.own();
  complete_one(call);
}

void AsyncTask::respond(Call& call, NodeResponse response) {
  responses_.push_back(std::move(response));
  complete_one(call);
}

AsyncTask::Wait AsyncTask::compute(size_t bytes, std::function<void()> job) {
  pending_ = 1;
  const auto next = [this](Call& later) { complete_one(later); };
  job != nullptr ? call_.compute(bytes, std::move(job), next) : call_.pace(bytes, next);
  return {this};
}

AsyncTask::Wait AsyncTask::stream(std::string_view bytes) {
  pending_ = 1;
  call_.slot().after_compute = [this](Call& later) { complete_one(later); };
  call_.session().push([bytes](resp::ReplyWriter& writer) { writer.raw(bytes); });
  call_.session().wake_task_when_sent();
  return {this};
}

KeyWait& AsyncTask::begin_wait(const KeyWait::Options& options) {
  const auto retry = [this](Call& woken, std::span<const uint32_t> keys) {
    woken_keys_.assign(keys.begin(), keys.end());
    complete_one(woken);
  };
  wait_.emplace(options, retry);
  wait_->begin(call_, call_.args());
  return *wait_;
}

AsyncTask::KeysWait AsyncTask::await_keys() {
  pending_ = 1;
  wait_->found_nothing(call_);
  return {{this}};
}

/// A request that completes while the coroutine is still starting it does not resume the coroutine,
/// which then finds that it need not wait. The stack therefore never grows.
void AsyncTask::complete_one(Call& call) {
  if (--pending_ <= pending_max_ && waiting_) {
    std::exchange(waiting_, nullptr).resume();
    call_.pass_reply_to(call);  // Finishing the reply destroys this task.
  }
}

Async<Value> make_value(Call& call, size_t bytes, std::function<Value()> make) {
  const auto made = std::make_shared<Value>();
  co_await compute(call, bytes, [made, make = std::move(make)] { *made = make(); });
  co_return std::move(*made);
}

bool any_failed(Call& call, std::span<const Outcome> outcomes) {
  return std::ranges::any_of(outcomes, [&call](const Outcome& one) { return call.failed(one); });
}

bool failed_midway(Call& call, const Outcome& outcome, bool has_written) {
  if (outcome.code == OutcomeCode::kOk || !has_written) {
    return call.failed(outcome);
  }
  call.error(session::partial_write_error(outcome, call.hub().request_timeout_ms()));
  return true;
}

Repeats::Repeats(std::span<const std::string_view> names) : entries_(names.size()) {
  std::vector<uint32_t> order(names.size());
  std::iota(order.begin(), order.end(), 0);
  std::stable_sort(order.begin(), order.end(),
                   [names](uint32_t a, uint32_t b) { return names[a] < names[b]; });
  uint32_t leader = order.empty() ? 0 : order.front();
  for (const uint32_t position : order) {
    leader = names[position] == names[leader] ? leader : position;
    entries_[position].first = leader;
    ++entries_[leader].times;
  }
}

Async<bool> gather(Call& call, const GatherOptions& options,
                   FunctionRef<void(size_t index, Operation* operation)> prepare,
                   FunctionRef<void(size_t position, Outcome& outcome)> take) {
  // The most reads in flight until the first result shows how large the values are.
  constexpr size_t kFirstReadsMax = 16;
  size_t window = options.keeps_values ? kFirstReadsMax : session::kPartsMax;
  session::RequestMemory memory = call.memory();
  size_t largest_bytes = 0;
  bool is_over_limit = false;
  bool has_written = false;
  Outcome first_failure;
  // A response identifies its operation only by its index within a batch, so a batch starts only
  // after the previous one has completed. Other clients are served between batches.
  size_t batch_begin = 0;
  const auto receive = [&](uint32_t part, Outcome& outcome) {
    const size_t times = options.repeats.times(batch_begin + part);
    for (size_t repeat = 1; repeat < times; ++repeat) {
      call.note_lookup(outcome);
    }
    if (options.keeps_values) {
      const size_t bytes = value_bytes(outcome.state);
      memory.add_value(bytes);
      memory.add(bytes * (times - 1));
      largest_bytes = std::max(largest_bytes, bytes);
      window = read_window(largest_bytes);
      is_over_limit |= call.stops_for_memory(memory);
    }
    has_written |= outcome.code == OutcomeCode::kOk || outcome.code == OutcomeCode::kNoQuorumWrite;
    if (is_over_limit) {
      first_failure = failure(OutcomeCode::kRequestTooLarge);
    } else if (outcome.code == OutcomeCode::kOk || options.accepts_errors) {
      take(batch_begin + part, outcome);
    } else if (first_failure.code == OutcomeCode::kOk) {
      first_failure = std::move(outcome);
    }
  };

  AsyncTask& task = AsyncTask::of(call);
  const size_t count = (call.arg_count() - 1) / options.stride;
  for (size_t next = 0; next < count && !is_over_limit;) {
    if (task.pending() >= window) {
      co_await task.until_pending(task.pending() - 1);
    } else if (next - batch_begin == session::kPartsMax) {
      co_await task.until_pending(0);
      co_await let_others_run(call);
      batch_begin = next;
    } else if (const size_t position = next++; !options.repeats.is_repeat(position)) {
      const size_t index = 1 + position * options.stride;
      Operation operation;
      operation.key = call.session().key(call.arg(index));
      prepare(index, &operation);
      task.send(operation, static_cast<uint32_t>(position - batch_begin), receive);
    }
  }
  if (!options.holds_arguments) {
    task.release_arguments();
  }
  co_await task.until_pending(0);
  co_return !failed_midway(call, first_failure,
                           has_written && call.spec().has(CommandFlag::kWrite));
}

size_t read_window(size_t largest_bytes) {
  constexpr size_t kBytesMax = size_t{16} << 20;
  constexpr size_t kReadsMax = 128;
  return std::clamp<size_t>(kBytesMax / (largest_bytes + 1), 1, kReadsMax);
}

}  // namespace kindred::commands
