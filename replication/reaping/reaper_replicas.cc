// Empties replicas that missed a tombstone cleanup round and may therefore hold deleted data. Also
// fetches the latest round number for new replicas.
#include <algorithm>

#include "replication/core/local_key_state.h"
#include "replication/reaping/reaper.h"

namespace kindred {

namespace {

constexpr uint32_t kErasedAtOnce = 256;
constexpr uint32_t kErasedBytesMax = 1U << 20;
constexpr size_t kAskedMax = 1024;
constexpr uint64_t kAskAgainUs = 200'000;

}  // namespace

void Reaper::maintain_replicas(Now now) {
  const bool reads = emptying_request_ != 0 || (emptying_is_read_ && !emptying_starts_over_);
  if ((core_.has_to_empty && !emptying_) || (emptying_ && !reads && emptying_stores_.empty())) {
    empty_one();
  } else if (emptying_ && emptying_is_read_ && emptying_stores_.empty()) {
    emptied();
  }
  if (has_unknown_ && now.mono_us >= look_again_us_) {
    look_again(now);
  }
}

bool Reaper::is_unknown(uint16_t partition) const {
  return core_.is_mine(partition) && !core_.copies.at(partition).knows_round &&
         !core_.others_up(partition).empty();
}

void Reaper::look_again(Now now) {
  has_unknown_ = false;
  look_again_us_ = now.mono_us + kAskAgainUs;
  asked_.clear();
  for (uint32_t p = 0; p < core_.copies.size() && asked_.size() < kAskedMax; ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (is_unknown(partition)) {
      has_unknown_ = true;
      request_current_round(partition);
    }
  }
}

void Reaper::request_current_round(uint16_t partition) {
  const auto others = core_.others_up(partition);
  RoundCall message;
  message.id = next_id();
  message.part = RoundPart::kAsk;
  message.epoch = core_.epoch(partition);
  message.document = core_.cluster_config_version();
  message.partition = partition;
  asked_[message.id] = partition;
  // Rotate among the replicas, because a bootstrapping one cannot answer.
  core_.ports.send(others[message.id % others.size()], message);
}

/// Handles another replica's report of the partition's latest tombstone cleanup round.
void Reaper::on_current_round(uint16_t partition, const RoundReply& reply) {
  LocalReplica& copy = core_.copies.at(partition);
  const bool is_credible =
      core_.is_credible(reply.rounds.committed) && core_.is_credible(reply.rounds.clean);
  if (reply.status != RoundStatus::kOk || copy.knows_round || !is_credible) {
    return;
  }
  copy.knows_round = true;
  RoundMark mark;
  mark.bar = reply.rounds.committed;
  copy.mark.bar = std::max(copy.mark.bar, mark.bar);
  // Label new hints with the highest round that the peer voted for. That round may have committed
  // without the peer knowing yet, and replicas would then reject hints with a lower label.
  mark.begins = KINDRED_BUG(hints_begin_below_a_vote) ? 0 : reply.rounds.clean;
  copy.mark.begins = std::max(copy.mark.begins, mark.begins);
  // Only an empty replica may adopt the round unchecked. After a flush or a storage error, the
  // Merkle tree's key count is unreliable, so assume that there are keys.
  const bool has_keys = copy.tree.tree().keys() != 0 || !copy.tree.is_exact();
  if (copy.state != ReplicaState::kNone && has_keys) {
    core_.see_round(partition, reply.rounds.committed);
  } else if (copy.state != ReplicaState::kNone) {
    mark.round = reply.rounds.committed;
    copy.mark.round = std::max(copy.mark.round, mark.round);
    copy.mark.clean = std::max(copy.mark.clean, mark.round);
  }
  if (mark.begins != 0 && core_.save_mark(partition, mark, 0) == StoreStatus::kFailed) {
    // The failure is harmless: the round number is fetched again after a restart.
    ++core_.metrics.storage_failures;
  }
}

/// Reads the next page of the replica being emptied, or starts on the next stale replica.
void Reaper::empty_one() {
  if (!emptying_) {
    core_.has_to_empty = false;
    for (uint32_t p = 0; p < core_.copies.size(); ++p) {
      const LocalReplica& copy = core_.copies.at(static_cast<uint16_t>(p));
      if (copy.empties_to == 0 || copy.state == ReplicaState::kHandingOff) {
        continue;
      }
      core_.has_to_empty = core_.has_to_empty || emptying_.has_value();
      emptying_ = emptying_.value_or(static_cast<uint16_t>(p));
    }
    if (!emptying_) {
      return;
    }
    emptying_starts_over_ = true;
  }
  if (emptying_starts_over_) {
    emptying_place_.seek_to_first(*emptying_, core_.partitions());
    emptying_starts_over_ = false;
    emptying_is_read_ = false;
  }
  FetchRange range = emptying_place_.range(*emptying_, next_id());
  range.entries_max = kErasedAtOnce;
  range.bytes_max = kErasedBytesMax;
  range.values_wanted = false;
  range.takes_outlines = true;
  emptying_request_ = range.id;
  core_.ports.read_range(range, range.id);
}

/// Erases a page of stale records. The replica accepts no other writes, so the page is current.
void Reaper::erase_page(bool ok, std::span<const RangeEntry> entries, bool done, Now now) {
  emptying_request_ = 0;
  const uint16_t partition = *emptying_;
  LocalReplica& copy = core_.copies.at(partition);
  if (copy.empties_to == 0 || copy.state == ReplicaState::kHandingOff ||
      copy.state == ReplicaState::kNone) {
    emptying_is_read_ = true;
    return;
  }
  if (!ok || !(KINDRED_BUG(emptying_not_stored) || core_.store_loss(partition))) {
    return;  // The next tick retries the page.
  }
  for (const RangeEntry& entry : entries) {
    State state;
    if (!core_.ports.decode(entry.key, entry.record, &state)) {
      return core_.quarantine(entry.key);
    }
    core_.filter(entry.key, state);
    if (state.is_newer_than(copy.empties_to) && !KINDRED_BUG(behind_copy_loses_new_writes)) {
      emptying_place_.seek_after(entry.key);
      continue;
    }
    const uint64_t id = next_id();
    const StoreStatus status = core_.commit(entry.key, key_stats(entry, state), KeyStats{},
                                            std::string_view(), core_.config.durability, id, now);
    if (status == StoreStatus::kFailed) {
      return;  // The next tick retries from this record.
    }
    if (status == StoreStatus::kPending) {
      emptying_stores_.insert(id);
    }
    emptying_place_.seek_after(entry.key);
  }
  emptying_is_read_ = done;
}

/// Finishes emptying a replica once all its stale records are erased, so that it can bootstrap.
void Reaper::emptied() {
  const uint16_t partition = *emptying_;
  LocalReplica& copy = core_.copies.at(partition);
  emptying_.reset();
  emptying_is_read_ = false;
  if (copy.empties_to == 0 || copy.state == ReplicaState::kHandingOff ||
      copy.state == ReplicaState::kNone) {
    return;
  }
  copy.mark.round = copy.empties_to;
  copy.mark.clean = copy.empties_to;
  copy.empties_to = 0;
  copy.knows_round = true;
  if (core_.save_mark(partition, copy.mark, 0) == StoreStatus::kFailed) {
    ++core_.metrics.storage_failures;  // After a restart, the replica would be emptied again.
  }
  ++core_.metrics.emptied_copies;
  core_.has_new_bootstrap = true;
}

}  // namespace kindred
