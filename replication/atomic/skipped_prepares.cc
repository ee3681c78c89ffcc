#include "replication/atomic/skipped_prepares.h"

#include <algorithm>

#include "replication/atomic/key_checks.h"

namespace kindred {

void SkippedPrepares::add(const PrepareRecord& record, LogIndex through, Now now) {
  const uint64_t expires_us = now.mono_us + 2 * context_.request_timeout_us();
  for (const KeyEffect& effect : record.effects) {
    keys_.emplace(effect.key.hash(), Key{effect.key, record.transaction, through, expires_us});
  }
}

std::vector<TransactionId> SkippedPrepares::transactions_on(uint64_t key_hash) const {
  std::vector<TransactionId> ids;
  for (auto [one, end] = keys_.equal_range(key_hash); one != end; ++one) {
    ids.push_back(one->second.transaction);
  }
  return ids;
}

bool SkippedPrepares::repair(uint64_t key_hash, const TransactionId& id, LogIndex committed,
                             Now now) {
  constexpr uint64_t kRetryUs = 50'000;
  const auto [begin, end] = keys_.equal_range(key_hash);
  const auto found =
      std::find_if(begin, end, [&id](const auto& one) { return one.second.transaction == id; });
  if (found == end) {
    return false;
  }
  // Wait until the log is committed up to `key.through`. The transaction's next record is then
  // either in this log, or was truncated after a majority applied it, so that reconciling finds its
  // writes.
  if (Key& key = found->second; committed >= key.through && now.mono_us >= key.merge_at_us) {
    key.merge_at_us = UINT64_MAX;
    const auto then = [this, found](bool ok, Now later) {
      found->second.merge_at_us = later.mono_us + kRetryUs;
      if (ok) {
        keys_.erase(found);
        context_.wake(partition_);
      }
    };
    context_.key_checks.start(
        context_.core.placed(key.name.ref()), [](NodeId) { return true; }, key.guard(then), now);
  }
  return true;
}

void SkippedPrepares::expire(Now now) {
  if (!context_.core.takes_writes()) {  // Anti-entropy cannot repair the keys yet.
    for (auto& [hash, key] : keys_) {
      key.expires_us = now.mono_us + 2 * context_.request_timeout_us();
    }
  }
  std::erase_if(keys_, [now](const auto& one) { return now.mono_us >= one.second.expires_us; });
}

}  // namespace kindred
