#include "replication/atomic/leader/kept_replies.h"

#include <algorithm>
#include <map>
#include <utility>

#include "replication/base/timing.h"
#include "replication/types/outcome_bytes.h"

namespace kindred::atomic {

void KeptReplies::run(LogIndex relog_through, Now now) {
  constexpr uint64_t kAskIntervalUs = 4 * timing::kTickUs;
  if (term_.log.transactions().kept_replies().empty() || now.mono_us < ask_at_us_) {
    return;
  }
  const uint64_t distance_us = term_.core.topology.farthest_us();
  ask_at_us_ = now.mono_us + kAskIntervalUs + distance_us;
  ask_for_receipts();
  const LogIndex committed = term_.log.entries().committed().index;
  if (now.mono_us >= mark_at_us_) {
    mark_at_us_ = now.mono_us + timing::kPeerTimeoutUs + 2 * distance_us;
    overdue_through_ = std::exchange(marked_, committed);
  }
  if (committed >= relogged_in_) {
    relog(relog_through);
  }
}

void KeptReplies::ask_for_receipts() {
  std::map<NodeId, Receipts> questions;
  for (const auto& [id, logged] : term_.log.transactions().kept_replies()) {
    questions[types::recipient_of(logged.record->outcome.bytes())].requests.push_back(id);
  }
  for (auto& [node, question] : questions) {
    if (term_.core.topology.cluster().find_member(node) == nullptr) {
      term_.log.release_replies(question.requests);
    } else if (term_.core.topology.is_up(node)) {
      term_.context.network.send(node, term_.group(), std::move(question));
    }
  }
}

/// The entries of earlier terms must go at once, because a transfer of partitions waits for that.
/// Others stay until they hold back more bytes than writing the replies again would cost.
void KeptReplies::relog(LogIndex through) {
  const auto& kept = term_.log.transactions().kept_replies();
  size_t bytes = 0;
  for (const auto& [id, logged] : kept) {
    bytes += logged.record->outcome.size();
  }
  const LogIndex limit =
      term_.log.entries().bytes() >= 2 * bytes ? std::min(through, overdue_through_) : 0;
  for (const auto& [id, logged] : kept) {
    if (logged.index() <= limit || logged.entry->position.term < term_.log.promise().term) {
      term_.batch.replies.push_back(*logged.record);
      relogged_in_ = term_.open_index();
    }
  }
}

}  // namespace kindred::atomic
