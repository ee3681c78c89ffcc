#include "replication/atomic/log/log_applier.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kApplyRetryUs = 20'000;
/// An entry with more effects is applied in slices, between which the event loop does other work.
constexpr size_t kSliceEffectsMax = 4096;

/// Returns true if the key, whose version metadata is `held`, durably includes the effect.
bool is_stored(ShardPorts& ports, const KeyEffect& effect, const KeyRef& key, const State& held) {
  State state;
  return !ports.is_storing(key) &&
         held.context.stamp_of(effect.through.actor) >= effect.through.stamp &&
         ports.decode(key, effect.record.bytes(), &state) && has_seen_all(held, state);
}

}  // namespace

void LogApplier::push(SharedEntry entry) {
  KINDRED_ASSERT(items_.empty() || items_.back().entry->position.index < entry->position.index,
                 "Entries are applied once, in the order of the log.");
  entry = fragments_.assemble(std::move(entry));
  if (!entry->effects.empty()) {
    const size_t bytes = entry->bytes();
    bytes_ += bytes;
    items_.push_back({std::move(entry), bytes});
  }
}

bool LogApplier::is_applied(LogIndex index) const {
  const auto index_of = [](const Item& item) { return item.entry->position.index; };
  const auto found = std::ranges::lower_bound(items_, index, {}, index_of);
  return found == items_.end() || index_of(*found) != index || found->is_applied;
}

bool LogApplier::is_backlogged() const {
  if (context_.core.storage.is_deleting_only && applied_ < items_.size()) {
    return true;
  }
  // The entries that have overtaken a slow one are kept too, but they wait only for a checkpoint.
  // The first waiting entry may be of any size.
  const size_t bytes_max = std::max(context_.core.config.loading_bytes_max, kTailBytesMax);
  size_t waiting = 0;
  size_t waiting_bytes = 0;
  if (items_.size() - applied_ > kLogBacklogMax || bytes_ > bytes_max) {
    for (size_t offset = applied_; offset < items_.size(); ++offset) {
      if (!items_[offset].is_applied && ++waiting > 1) {
        waiting_bytes += items_[offset].bytes;
      }
    }
  }
  if (waiting > kLogBacklogMax || waiting_bytes > bytes_max) {
    return true;
  }
  return items_.size() > kLogBacklogMax &&
         (context_.core.ports.is_disk_behind() || items_.size() > 2 * kTailEntriesMax ||
          bytes_ - items_.front().bytes > 4 * kTailBytesMax);
}

bool LogApplier::waits_for_disk() const {
  return started_ < items_.size() && !stores_.empty() &&
         context_.core.ports.is_queue_near_reserve();
}

std::optional<LogIndex> LogApplier::index_at(size_t offset) const {
  return offset < items_.size() ? std::optional(items_[offset].entry->position.index)
                                : std::nullopt;
}

void LogApplier::run(NodeId leader, Now now) {
  leader_ = leader;
  const core::ShardCore& core = context_.core;
  while (started_ < items_.size() && !is_loading_ && now.mono_us >= retry_at_us_ &&
         core.storage.accepts_writes() && !must_wait(items_[started_]) && !waits_for_disk()) {
    load_next(now);
  }
  for (; applied_ > 0 && items_.front().pending_stores == 0; --applied_, --started_) {
    bytes_ -= items_.front().bytes;
    items_.pop_front();
  }
  if (applied_ < started_) {
    report_progress(now);
  }
}

/// A slow update delays all later entries, so reads of their keys must not time out either.
void LogApplier::report_progress(Now now) {
  core::ShardCore& core = context_.core;
  for (const KeyEffect& effect : items_[applied_].entry->effects) {
    if (core.updates.is_busy(effect.key.ref()) &&
        core.peers.is_progressing(effect.key.hash(), now)) {
      core.large.note_progress(log_progress_id(core.topology.partitions().first_layer(group_)));
      if (effect.versions > pages::kEventLoopWorkMax) {
        core.large.note_progress(kVeryLargeProgressId);
      }
    }
  }
}

/// Returns true if an earlier entry may still be updating one of this entry's keys. An entry that
/// has failed overtakes no other, because each failure cancels the earlier updates.
bool LogApplier::must_wait(const Item& next) const {
  const auto is_busy = [this](const KeyEffect& effect) {
    return context_.core.updates.is_busy(effect.key.ref());
  };
  return applied_ < started_ &&
         (next.has_failed || std::ranges::any_of(next.entry->effects, is_busy));
}

void LogApplier::on_progress(Item& item, bool ok, Now now) {
  item.is_applied |=
      ok && item.started_effects == item.entry->effects.size() && item.deferred_updates == 0;
  if (!ok) {
    item.has_failed = true;
    abandon_started();
    retry_at_us_ = now.mono_us + kApplyRetryUs;
  }
  while (applied_ < started_ && items_[applied_].deferred_updates == 0) {
    ++applied_;
  }
  context_.wake(group_);
}

void LogApplier::load_next(Now now) {
  core::KeyRefs keys;
  const auto rest =
      std::span(items_[started_].entry->effects).subspan(items_[started_].started_effects);
  for (const KeyEffect& effect : rest.first(std::min(rest.size(), kSliceEffectsMax))) {
    keys.push_back(context_.core.topology.with_partition(effect.key.ref()));
    if (const core::LocalReplica& copy = context_.core.replicas.at(keys.back().partition);
        copy.is_assigned() && !copy.knows_round) {
      retry_at_us_ = now.mono_us + 1;  // The replica accepts no data yet.
      return;
    }
  }
  is_loading_ = true;
  const auto then = [this](LoadStatus status, core::KeyLoads::Keys loaded,
                           std::span<core::LocalKeyState> held, Now later) {
    is_loading_ = false;
    Item& item = items_[started_];
    const bool ok = status == LoadStatus::kLoaded && apply(item, loaded, held, later);
    item.started_effects += loaded.size();
    if (item.started_effects == item.entry->effects.size()) {
      ++started_;
    } else if (ok) {
      retry_at_us_ = later.mono_us + 1;
      context_.core.large.note_progress(
          log_progress_id(context_.core.topology.partitions().first_layer(group_)));
    }
    on_progress(item, ok, later);
  };
  context_.loads.load(keys, now, guard_(then));
}

bool LogApplier::apply(Item& item, core::KeyLoads::Keys keys, std::span<core::LocalKeyState> held,
                       Now now) {
  for (size_t i = 0; i < keys.size(); ++i) {
    const core::LocalReplica& copy = context_.core.replicas.at(keys[i].partition);
    if (copy.state == core::ReplicaState::kNone || copy.state == core::ReplicaState::kHandingOff ||
        copy.missed_round != 0) {
      // Skip the key, because this node no longer stores it or is about to erase and refetch its
      // partition.
      continue;
    }
    const KeyEffect& effect = item.entry->effects[item.started_effects + i];
    if (context_.core.store.damage().contains(keys[i].hash) &&
        is_stored(context_.core.ports, effect, keys[i], held[i].state)) {
      continue;  // Applying the effect again, as after a restart, could need a damaged page.
    }
    const StoreToken token = context_.make_token(core::IdKind::kLogApply, group_);
    core::UpdateOptions options = options_for(item, keys[i].hash, token);
    core::KeyUpdates::Change result = own_result(item, keys[i], held[i]);
    const std::optional<core::Updated> updated =
        result ? context_.core.updates.update(keys[i], held[i], std::move(result),
                                              std::move(options), now)
               : store_effect(effect, keys[i], held[i], std::move(options), now);
    if (!updated) {
      ++item.deferred_updates;
    } else if (!track_store(item, token, updated->status)) {
      return false;
    }
  }
  return true;
}

/// Returns an update to the leader's own result, if that was computed from the pages now stored.
core::KeyUpdates::Change LogApplier::own_result(const Item& item, const KeyRef& key,
                                                const core::LocalKeyState& held) const {
  const core::SharedCollection result = held.large != nullptr && find_result_
                                            ? find_result_(key, item.entry->position.index)
                                            : nullptr;
  const auto is_origin = [result](const core::LocalKeyState& stored) {
    return stored.large != nullptr && stored.large->unsaved_bytes() == 0 &&
           stored.large->has_same_origin(*result);
  };
  if (result == nullptr || !is_origin(held)) {
    return nullptr;
  }
  return [result, is_origin](const core::LocalKeyState& stored) {
    return is_origin(stored) ? core::LocalKeyState{result->head(), result, result->file()}
                             : stored.merged_with(*result);
  };
}

core::UpdateOptions LogApplier::options_for(Item& item, uint64_t key_hash, StoreToken token) {
  core::UpdateOptions options{context_.durability_of(*item.entry), token};
  options.may_store = [lifetime = guard_.lifetime()](const core::LocalKeyState&) {
    return !lifetime.expired();
  };
  core::DamagedKeys& damage = context_.core.store.damage();
  const bool is_at_risk = damage.is_lost(key_hash);
  options.then = guard_([=, this, &item, &damage](const core::Updated& updated, Now now) {
    // A key that is still wanted was reported again, so the update has met the damage.
    if (is_at_risk && updated.status == StoreStatus::kFailed &&
        damage.wanted().contains(key_hash)) {
      damage.find(key_hash)->blocks_log = true;
    }
    --item.deferred_updates;
    on_progress(item, track_store(item, token, updated.status), now);
  });
  return options;
}

bool LogApplier::track_store(Item& item, StoreToken token, StoreStatus status) {
  if (status == StoreStatus::kPending) {
    ++item.pending_stores;
    stores_.emplace(token, &item);
  }
  return status != StoreStatus::kFailed;
}

std::optional<core::Updated> LogApplier::store_effect(const KeyEffect& effect, const KeyRef& key,
                                                      const core::LocalKeyState& held,
                                                      core::UpdateOptions options, Now now) {
  core::ShardCore& core = context_.core;
  // If the writes that precede a delta are missing here, the version vector must not claim them.
  // They are fetched from the leader.
  const bool lacks_base = held.state.context.stamp_of(effect.through.actor) < effect.after &&
                          effect.after > core.topology.dead().up_to(key);
  const Dot through = lacks_base ? Dot{} : effect.through;
  std::optional<core::Updated> updated;
  replica::Replica::Incoming incoming;
  const bool has_record = effect.record.size() != 0;
  const bool is_large = effect.versions > core.config.loop_work_max ||
                        (held.large != nullptr && effect.versions > pages::kEventLoopChangesMax);
  if (has_record && is_large && effect.highest.stamp > core.topology.dead().up_to(key)) {
    KeyEffect large = effect;
    large.through = through;
    updated = store_large_effect(std::move(large), key, held, std::move(options), now);
  } else if (has_record && context_.replica.read(key, effect.record.bytes(), &incoming, now) ==
                               AckStatus::kStored) {
    const std::string_view record =
        incoming.is_changed ? std::string_view() : effect.record.bytes();
    updated =
        core.updates.merge(key, held, {incoming.state, record, effect.locators.bytes(), through},
                           std::move(options), now);
  } else {
    if (!incoming.is_flushed) {
      // The record is corrupt, so this replica has to recover the write from the others.
      core.replicas.lose_writes(key.partition);
    }
    return core::Updated{StoreStatus::kDone};
  }
  if (lacks_base && leader_ != core.self) {
    context_.key_sync.pull(key, leader_, now, {});
  }
  return updated;
}

/// Decodes, merges and frees an effect with very many elements in the background.
std::optional<core::Updated> LogApplier::store_large_effect(KeyEffect effect, const KeyRef& key,
                                                            const core::LocalKeyState& held,
                                                            core::UpdateOptions options, Now now) {
  core::ShardCore& core = context_.core;
  core.clock.observe(now.cluster_ms, std::max(effect.highest, effect.through).stamp);
  const auto is_corrupt = std::make_shared<bool>(false);
  auto change = [&ports = core.ports, effect = std::move(effect), is_corrupt,
                 dead_up_to = core.topology.dead().up_to(key)](const core::LocalKeyState& stored) {
    pages::charge_work(effect.versions > pages::kEventLoopChangesMax ? SIZE_MAX : effect.versions);
    State state;
    if (!ports.decode_concurrently(effect.key.ref(), effect.record.bytes(), &state)) {
      *is_corrupt = true;
      return stored;
    }
    apply_flush(state, dead_up_to);
    state.own();
    return stored.merged_with(state, effect.locators.bytes(), effect.through);
  };
  options.then = [&core, is_corrupt, partition = key.partition, then = std::move(options.then)](
                     const core::Updated& updated, Now later) {
    if (*is_corrupt) {
      ++core.metrics.damaged_records_received;
      core.replicas.lose_writes(partition);
    }
    then(updated, later);
  };
  return core.updates.update(key, held, std::move(change), std::move(options), now);
}

void LogApplier::on_stored(StoreToken token, bool ok) {
  if (const auto store = stores_.extract(token); !store.empty()) {
    --store.mapped()->pending_stores;
  }
  if (!ok) {
    start_over();
  }
}

/// Cancels the loads and deferred updates in progress, so that their entries are applied again.
void LogApplier::abandon_started() {
  guard_ = {};
  is_loading_ = false;
  started_ = applied_;
  for (Item& item : items_) {
    item.started_effects = item.deferred_updates = 0;
  }
}

/// Restarts from the first entry that is not durable. Later entries are applied again too, because
/// their results may build on a write that failed.
void LogApplier::start_over() {
  applied_ = 0;
  abandon_started();
  stores_.clear();
  for (Item& item : items_) {
    item.pending_stores = 0;
    item.is_applied = false;
  }
}

void LogApplier::skip_through(LogIndex index) {
  const size_t before = items_.size();
  for (; !items_.empty() && oldest().index <= index; items_.pop_front()) {
    bytes_ -= items_.front().bytes;
  }
  if (items_.size() < before) {
    start_over();
  }
}

}  // namespace kindred::atomic
