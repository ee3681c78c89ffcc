// What a shard's copies were told of writes to come, and how that outlasts a start or a fill
// (docs/design/read-modify-writes.md).

#include <algorithm>
#include <limits>

#include "replication/causal/bug_bank.h"
#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"

namespace kindred {

namespace {

/// A ceiling lies so far above the dot that asked for it: the next dots need none.
constexpr uint64_t kCeilingLeadMs = 100;

}  // namespace

void ShardCore::tell_all_keys(uint16_t partition, Stamp stamp) {
  for (uint32_t p = partitions_.first_layer(partition); p < copies.size();
       p += partitions_.slot_partitions()) {
    Stamp& told_of_all = copies.at(static_cast<uint16_t>(p)).told;
    told_of_all = std::max(told_of_all, stamp);
  }
}

void ShardCore::tell(const KeyRef& key, const Dot& dot, NodeId by, Now now, bool is_loan) {
  told_stamps.tell(key.hash, {dot, by, now.mono_us, key.partition, true, is_loan},
                   [this](uint16_t partition, Stamp stamp) {
                     if (!KINDRED_BUG(dropped_dot_forgotten)) {
                       tell_all_keys(partition, stamp);
                     }
                   });
}

NodeId ShardCore::tell_end(const KeyRef& key, uint64_t ended_ms, Now now) {
  const Dot end{stamp_at_ms(ended_ms), 0};
  const ToldStamps::Told* before = told_stamps.find(key.hash);
  if (before != nullptr && before->is_awaited && before->dot < end &&
      now.mono_us < before->at_us + ToldStamps::kPatienceUs) {
    return before->by;
  }
  if (!KINDRED_BUG(reader_tells_no_end)) {
    tell(key, end, 0, now);
    told_stamps.settle(key.hash, end);
  }
  return 0;
}

void ShardCore::reckon_with_start(Now now) {
  started_us_ = now.mono_us;
  awaits_time_ = true;
  reckon_with_clock(now);
}

/// The machine's clock may have been set back while the node was away.
void ShardCore::reckon_with_clock(Now now) {
  const uint64_t started_ms = now.cluster_ms - (now.mono_us - started_us_) / 1000;
  for (uint32_t p = 0; p < copies.size() && !KINDRED_BUG(start_forgets_told_dots); ++p) {
    reckon_with_told(static_cast<uint16_t>(p), started_ms);
  }
  awaits_time_ = !knows_time && !KINDRED_BUG(start_trusts_its_clock);
}

bool ShardCore::may_be_told_ahead(std::span<const KeyRef> keys, Stamp stamp, Now now) {
  if (awaits_time_) {
    return false;
  }
  bool are_under = true;
  for (const KeyRef& key : keys) {
    are_under = is_under_ceiling(key, stamp, now) && are_under;
  }
  return are_under;
}

bool ShardCore::is_under_ceiling(const KeyRef& key, Stamp stamp, Now now) {
  const auto partition = static_cast<uint16_t>(partitions_.first_layer(key.partition));
  KeptCeilings& kept = ceilings_[partition];
  if (stamp <= kept.stored.of_key(key.hash) || KINDRED_BUG(told_without_ceiling)) {
    return true;
  }
  // A dot that drags no clock is one key's affair: after a start the others are not to follow it.
  const bool is_of_key = stamp_unix_ms(stamp) > now.cluster_ms + HybridClock::kJumpMsMax;
  const Stamp lead =
      std::min(stamp_at_ms(kCeilingLeadMs), std::numeric_limits<Stamp>::max() - stamp);
  kept.wanted.forget_up_to(stamp_at_ms(now.cluster_ms));
  kept.wanted.raise({is_of_key ? key.hash : ToldCeiling::kAllKeys, stamp + lead});
  if (kept.token != 0) {
    return false;
  }
  const StoreToken token = counted_id(config.shard_index, IdKind::kCeiling, ++ceiling_stores_);
  const StoreStatus status = put_mark(partition, token);
  if (status == StoreStatus::kPending) {
    kept.token = token;
    kept.storing = kept.wanted;
  } else if (status == StoreStatus::kDone) {
    kept.stored = kept.wanted;
  }
  return status == StoreStatus::kDone;
}

void ShardCore::on_ceilings_stored(StoreToken token, bool ok) {
  metrics.storage_failures += ok ? 0 : 1;
  for (auto& [partition, kept] : ceilings_) {
    if (kept.token == token) {
      kept.token = 0;
      kept.stored = ok ? kept.storing : kept.stored;
    }
  }
}

std::vector<ToldCeiling> ShardCore::ceilings_above(uint16_t partition, Stamp stamp) const {
  const auto kept = ceilings_.find(static_cast<uint16_t>(partitions_.first_layer(partition)));
  return kept == ceilings_.end() ? std::vector<ToldCeiling>() : kept->second.wanted.above(stamp);
}

void ShardCore::take_over(uint16_t partition, const ToldCeiling& ceiling) {
  ceilings_[static_cast<uint16_t>(partitions_.first_layer(partition))].wanted.raise(ceiling);
  if (ceiling.key_hash == ToldCeiling::kAllKeys) {
    return tell_all_keys(partition, ceiling.stamp);
  }
  KeyRef key;
  key.hash = ceiling.key_hash;
  key.partition = partition;
  const Dot dot{ceiling.stamp, ~ActorId{0}};
  tell(key, dot, 0, Now{});
  told_stamps.settle(key.hash, dot);
}

}  // namespace kindred
