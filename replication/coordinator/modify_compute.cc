// What a batch's requests are computed on.
#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"
#include "replication/types/excerpt.h"
#include "replication/types/version_actions.h"

namespace kindred {

namespace {

/// Adds to the excerpt what the first of the requests need of a batch's key, and tells how many
/// these are.
size_t add_requests(std::span<const CoordinatedOp* const> requests, bool is_transaction, size_t key,
                    Excerpt* excerpt) {
  if (is_transaction) {
    TransactionProgram program;
    const bool is_read = decode_program(requests.front()->operation.value.bytes(), &program);
    return is_read && excerpt->add(program, key) ? 1 : 0;
  }
  size_t fitting = 0;
  while (fitting < requests.size() && excerpt->add(requests[fitting]->operation)) {
    ++fitting;
  }
  return fitting;
}

/// Actions on versions need full states.
bool runs_on_overlay(const Operation& transaction) {
  TransactionProgram program;
  return decode_program(transaction.value.bytes(), &program) &&
         std::ranges::none_of(program.actions, is_of_versions,
                              &TransactionProgram::Action::operation);
}

}  // namespace

/// The states that the requests see: of a large collection the part that they need. As many of
/// them are left as go by one part.
void ModifyBatches::read_keys(const Batch& batch, Requests* requests, std::span<HeldKey> held,
                              std::span<Before> before, std::span<State> states, Now now) const {
  const uint64_t surely_ms = now.cluster_ms + 2ULL * core_.config.clock_error_ms;
  for (size_t i = 0; i < held.size(); ++i) {
    const Collection* large = held[i].large;
    if (large == nullptr) [[likely]] {
      states[i] = std::move(held[i].state);
      continue;
    }
    if (large->is_over(time_of(batch, now).surely_ms)) {
      before[i].is_over = true;
      states[i] = large->outline();
      continue;
    }
    Excerpt excerpt(*large);
    const size_t fitting = large->has_ended(surely_ms)
                               ? 0
                               : add_requests(*requests, batch.is_transaction, i, &excerpt);
    if (const Beside beside = fitting > 0 ? excerpt.beside() : Beside(); beside.count > 0) {
      excerpt.prefetch();
      before[i].beside = beside;
      states[i] = excerpt.state();
      *requests = requests->first(fitting);
    } else if (batch.is_transaction && !large->has_ended(surely_ms) &&
               runs_on_overlay(requests->front()->operation)) {
      before[i].needs_overlay = true;
      states[i] = Excerpt(*large).state();
    } else {
      states[i] = large->full_state();
    }
    before[i].read.reserve(states[i].siblings.size());
    for (const Sibling& sibling : states[i].siblings) {
      before[i].read.push_back(sibling.dot);
    }
  }
}

MutationTime ModifyBatches::time_of(const Batch& batch, Now now) const {
  // A key lives up to its end by the dot's time, which all later looks are above; where dots run
  // ahead of the clocks, by the fastest of these. Twice the error is what two of them differ by.
  const uint64_t error_ms = 2ULL * core_.config.clock_error_ms;
  const uint64_t dot_ms =
      KINDRED_BUG(counter_ends_by_own_clock) ? 0 : stamp_unix_ms(batch.dot.stamp);
  const uint64_t now_ms = std::min(std::max(dot_ms, now.cluster_ms), now.cluster_ms + error_ms);
  // A lock waits for the slowest clock, however far that was found to be off.
  const uint64_t apart_ms = 2ULL * core_.clock_error_ms();
  return MutationTime(now_ms, KINDRED_BUG(lock_free_by_own_clock)
                                  ? now_ms
                                  : now.cluster_ms - std::min(now.cluster_ms, apart_ms));
}

BatchInput ModifyBatches::input_of(const Batch& batch, Requests requests,
                                   std::span<const State> states, std::span<const Before> before,
                                   Now now) const {
  BatchInput input;
  bool has_large_collection = false;
  for (size_t i = 0; i < states.size(); ++i) {
    const KeyRef key = batch.keys[i].key.ref();
    input.keys.push_back({key, core_.keyspace_of(key.key), &states[i], before[i].beside,
                          before[i].needs_overlay ? before[i].large : nullptr});
    has_large_collection = has_large_collection || before[i].large != nullptr;
  }
  for (const CoordinatedOp* request : requests) {
    input.requests.push_back(&request->operation);
  }
  input.dot = batch.dot;
  input.gap = batch.gap;
  input.time = time_of(batch, now);
  input.limits = {core_.config.value_bytes_max, core_.config.siblings_max};
  input.resolvers = &core_.ports;
  // Of a large collection only the change is written, which is made here.
  input.leaves_large = !has_large_collection && core_.large.runs_aside();
  return input;
}

}  // namespace kindred
