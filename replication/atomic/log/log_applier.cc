#include "replication/atomic/log/log_applier.h"

#include <utility>

namespace kindred::atomic {

namespace {

constexpr uint64_t kApplyRetryUs = 20'000;

}  // namespace

void LogApplier::push(SharedEntry entry) {
  if (!entry->effects.empty()) {
    items_.push_back({std::move(entry)});
  }
}

std::optional<LogIndex> LogApplier::index_at(size_t offset) const {
  return offset < items_.size() ? std::optional(items_[offset].entry->position.index)
                                : std::nullopt;
}

void LogApplier::run(NodeId leader, Now now) {
  leader_ = leader;
  const core::ShardCore& core = context_.core;
  while (applied_ < items_.size() && !is_loading_ && now.mono_us >= retry_at_us_ &&
         core.storage.accepts_writes() && core.replicas.at(partition_).knows_round) {
    load_next(now);
  }
  for (; applied_ > 0 && items_.front().pending_stores == 0; --applied_) {
    items_.pop_front();
  }
}

void LogApplier::load_next(Now now) {
  core::KeyRefs keys;
  for (const KeyEffect& effect : items_[applied_].entry->effects) {
    keys.push_back(context_.core.topology.with_partition(effect.key.ref()));
  }
  is_loading_ = true;
  const auto then = [this](LoadStatus status, core::KeyLoads::Keys loaded,
                           std::span<core::LocalKeyState> held, Now later) {
    is_loading_ = false;
    if (status == LoadStatus::kLoaded && apply(items_[applied_], loaded, held, later)) {
      ++applied_;
    } else {
      retry_at_us_ = later.mono_us + kApplyRetryUs;
    }
    context_.wake(partition_);
  };
  context_.loads.load(keys, now, guard_(then));
}

bool LogApplier::apply(Item& item, core::KeyLoads::Keys keys, std::span<core::LocalKeyState> held,
                       Now now) {
  const Durability durability = context_.durability_of(*item.entry);
  for (size_t i = 0; i < keys.size(); ++i) {
    const core::LocalReplica& copy = context_.core.replicas.at(keys[i].partition);
    if (copy.state == core::ReplicaState::kNone || copy.state == core::ReplicaState::kHandingOff ||
        copy.missed_round != 0) {
      // Skip the key, because this node no longer stores it or is about to erase and refetch its
      // partition.
      continue;
    }
    const StoreToken token = context_.make_token(core::IdKind::kLogApply, partition_);
    const StoreStatus status =
        store_effect(item.entry->effects[i], keys[i], held[i], durability, token, now);
    if (status == StoreStatus::kFailed) {
      return false;
    }
    if (status == StoreStatus::kPending) {
      ++item.pending_stores;
      stores_.emplace(token, &item);
    }
  }
  return true;
}

StoreStatus LogApplier::store_effect(const KeyEffect& effect, const KeyRef& key,
                                     core::LocalKeyState& held, Durability durability,
                                     StoreToken token, Now now) {
  core::ShardCore& core = context_.core;
  replica::Replica::Incoming incoming;
  if (context_.replica.read(key, effect.record.bytes(), &incoming, now) != AckStatus::kStored) {
    if (!incoming.is_flushed) {
      // The record is corrupt, so this replica has to recover the write from the others.
      core.replicas.lose_writes(key.partition);
    }
    return StoreStatus::kDone;
  }
  const Dot& through = effect.through;
  const bool lacks_base = held.state.context.stamp_of(through.actor) < effect.after &&
                          effect.after > core.topology.dead().up_to(key);
  if (through.is_zero() || lacks_base) {
    // Use an ordinary merge for a full state, or for a delta whose preceding writes are missing
    // here. The version vector then does not claim the missing writes, which are fetched from the
    // leader.
    const StoreStatus status = context_.replica.merge_in(key, held, incoming, effect.record.bytes(),
                                                         durability, token, now);
    if (lacks_base && leader_ != core.self) {
      context_.catch_ups.pull(key, leader_, now, {});
    }
    return status;
  }
  const State& delta = incoming.state;
  if (held.large != nullptr && types::Collection::is_change(delta) &&
      held.large->can_merge(delta)) {
    return core.store.commit_change(key, *held.large, delta, through, durability, token, now);
  }
  held.take_full_state();
  State merged = merge(held.state, delta);
  merged.context.raise(through.actor, through.stamp);
  return core.store.commit_state(key, core::key_stats(held.state), merged, durability, token, now);
}

void LogApplier::on_stored(StoreToken token, bool ok) {
  if (const auto store = stores_.extract(token); !store.empty()) {
    --store.mapped()->pending_stores;
  }
  if (!ok) {
    start_over();
  }
}

/// Restarts from the first entry that is not durable. Later entries are applied again too, because
/// their results may build on a write that failed.
void LogApplier::start_over() {
  guard_ = {};
  is_loading_ = false;
  applied_ = 0;
  stores_.clear();
  for (Item& item : items_) {
    item.pending_stores = 0;
  }
}

bool LogApplier::skip_through(LogIndex index) {
  const size_t skipped = std::erase_if(
      items_, [index](const Item& item) { return item.entry->position.index <= index; });
  if (skipped > 0) {
    start_over();
  }
  return skipped > 0;
}

}  // namespace kindred::atomic
