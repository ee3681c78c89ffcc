#include "replication/atomic/sites/version_waits.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/sites/site_rules.h"

namespace kindred::atomic {

uint64_t VersionWaits::pull_delay_us(const Wait& wait) const {
  constexpr uint64_t kDelayUsMin = 5'000;
  const NodeId holder = wait.version.holder;
  return kDelayUsMin + (holder != 0 ? core_.topology.distance_us(holder) / 2 : 0);
}

void VersionWaits::await(const KeyVersion& version, Until until, Callback then, Now now) {
  const uint64_t id =
      core::counted_id(core_.config.shard_index, core::IdKind::kKeyCheck, ++last_id_);
  Wait& wait = waits_.emplace(id, Wait{version, until, std::move(then), now.mono_us}).first->second;
  wait.pull_at_us = now.mono_us + pull_delay_us(wait);
  core_.key_changes.watch(version.key.hash());
  examine(id, now);
}

void VersionWaits::examine(uint64_t id, Now now) {
  Wait& wait = waits_.at(id);
  wait.is_in_storage = true;
  const auto then = [this, id](bool ok, const KeyRef& key, core::LocalKeyState& held, Now later) {
    Wait& loaded = waits_.at(id);
    loaded.is_in_storage = false;
    loaded.changes = core_.key_changes.count(key.hash);
    const CausalContext& wanted = loaded.version.context;
    const bool was_visible = loaded.is_visible;
    loaded.is_visible = includes_context(held.state.context, wanted) ||
                        wanted.highest_stamp() <= core_.topology.dead().up_to(key);
    if (!ok ||
        (loaded.is_visible && (loaded.until == Until::kVisible || !core_.ports.is_storing(key)))) {
      finish(id, ok, later);
    } else if (loaded.is_visible && was_visible) {
      store_again(id, key, held, later);
    }
  };
  core_.loads.load_one(key_of(wait), now, then);
}

/// A busy key may always have a store in progress. Its stores complete in order, so one more shows
/// when the awaited writes have been stored.
void VersionWaits::store_again(uint64_t id, const KeyRef& key, const core::LocalKeyState& held,
                               Now now) {
  waits_.at(id).is_in_storage = true;
  const auto then = [this, id](const core::Updated& updated, Now later) {
    if (updated.status != StoreStatus::kPending) {
      finish(id, updated.status == StoreStatus::kDone, later);
    }
  };
  const State nothing;
  const core::UpdateOptions options{
      .durability = core_.config.durability, .token = id, .skips_unchanged = true, .then = then};
  if (const auto updated = core_.updates.merge(key, held, {nothing}, options, now)) {
    then(*updated, now);
  }
}

void VersionWaits::run(Now now) {
  for (auto next = waits_.begin(); next != waits_.end();) {
    const auto& [id, wait] = *next++;
    if (!wait.is_in_storage && (wait.changes != core_.key_changes.count(wait.version.key.hash()) ||
                                (wait.is_visible && !core_.ports.is_storing(key_of(wait))))) {
      examine(id, now);
    }
  }
}

void VersionWaits::tick(Now now) {
  run(now);
  for (auto next = waits_.begin(); next != waits_.end();) {
    advance(next++->first, now);
  }
}

void VersionWaits::advance(uint64_t id, Now now) {
  Wait& wait = waits_.at(id);
  const KeyRef key = key_of(wait);
  if (wait.is_in_storage || wait.is_visible || now.mono_us < wait.pull_at_us) {
    return;
  }
  if (is_overdue(core_, key.partition, wait.began_us, now)) {
    return finish(id, /*ok=*/false, now);
  }
  // A large key that is arriving or being stored would be transferred twice.
  const bool is_arriving =
      now.mono_us <
      std::min(core_.large.progress_us(key.hash) + core_.topology.request_timeout_us() / 4,
               wait.began_us + core::LargeWork::kKeyWorkUsMax / 2);
  if (wait.source != 0 ? monitor_.watch(wait.source) : is_arriving) {
    return;
  }
  wait.source = next_source(wait);
  if (wait.source != 0) {
    return pull(id, wait, now);
  }
  if (wait.merged + 1 >= core_.topology.replica_count_of(key.partition) &&
      !core_.logs->pending(key)) {
    // No replica knows the missing writes any more, so tombstone cleanup has removed them.
    return finish(id, /*ok=*/true, now);
  }
  wait.tried.clear();
  wait.merged = 0;
  wait.pull_at_us = now.mono_us + PeerMonitor::kTimeoutUs;
}

/// Returns the known holder first, then the other replicas by distance, and finally 0.
NodeId VersionWaits::next_source(const Wait& wait) const {
  NodeId best = 0;
  for (const NodeId node : core_.topology.others_up(key_of(wait).partition)) {
    if ((best == 0 || node == wait.version.holder) && std::ranges::count(wait.tried, node) == 0) {
      best = node;
    }
  }
  return best;
}

void VersionWaits::pull(uint64_t id, Wait& wait, Now now) {
  wait.tried.push_back(wait.source);
  const auto then = [this, id, source = wait.source](const replica::CaughtUp& result, Now) {
    if (const auto found = waits_.find(id);
        found != waits_.end() && found->second.source == source) {
      found->second.source = 0;
      found->second.merged += result.ok ? 1 : 0;
    }
  };
  key_sync_.pull(key_of(wait), wait.source, now, then);
}

void VersionWaits::finish(uint64_t id, bool ok, Now now) {
  const auto ended = waits_.extract(id);
  core_.key_changes.unwatch(ended.mapped().version.key.hash());
  ended.mapped().then(ok, now);
}

}  // namespace kindred::atomic
