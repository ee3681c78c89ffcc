#include "replication/atomic/log/unverified_keys.h"

#include <algorithm>

#include "replication/atomic/execution/key_checks.h"

namespace kindred::atomic {

void UnverifiedKeys::add(const TransactionId& id, std::span<const KeyEffect> effects,
                         LogIndex through, Now now) {
  const uint64_t expires_us = now.mono_us + 2 * context_.request_timeout_us();
  for (const KeyEffect& effect : effects) {
    keys_.emplace(effect.key.hash(), Key{effect.key, id, through, expires_us});
  }
}

std::vector<TransactionId> UnverifiedKeys::transactions_on(uint64_t key_hash) const {
  std::vector<TransactionId> ids;
  for (auto [one, end] = keys_.equal_range(key_hash); one != end; ++one) {
    ids.push_back(one->second.transaction);
  }
  return ids;
}

bool UnverifiedKeys::repair(uint64_t key_hash, const TransactionId& id, LogIndex committed,
                            Now now) {
  constexpr uint64_t kRetryUs = 50'000;
  const auto [begin, end] = keys_.equal_range(key_hash);
  const auto found =
      std::find_if(begin, end, [&id](const auto& one) { return one.second.transaction == id; });
  if (found == end) {
    return false;
  }
  // Wait until the log is committed up to `key.through`. A write that has committed by then is
  // either in this log, or was truncated after a majority applied it, so that reconciling finds it.
  if (Key& key = found->second; committed >= key.through && now.mono_us >= key.repair_at_us) {
    key.repair_at_us = UINT64_MAX;
    const auto then = [this, found](bool ok, Now later) {
      found->second.repair_at_us = later.mono_us + kRetryUs;
      if (ok) {
        keys_.erase(found);
        context_.wake(partition_);
      }
    };
    context_.key_checks.start(
        context_.core.topology.with_partition(key.name.ref()), [](NodeId) { return true; },
        key.guard(then), now);
  }
  return true;
}

void UnverifiedKeys::expire(Now now) {
  if (!context_.core.storage.accepts_writes()) {  // Anti-entropy cannot repair the keys yet.
    for (auto& [hash, key] : keys_) {
      key.expires_us = now.mono_us + 2 * context_.request_timeout_us();
    }
  }
  std::erase_if(keys_, [now](const auto& one) { return now.mono_us >= one.second.expires_us; });
}

}  // namespace kindred::atomic
