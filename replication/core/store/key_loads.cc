#include "replication/core/store/key_loads.h"

#include <algorithm>
#include "replication/core/shard_core.h"

namespace kindred::core {

KeyLoads::KeyLoads(ShardCore& core) : core_(core), counter_(core.config.id_seed) {}

LoadStatus KeyLoads::try_load(Keys keys, Held* held) {
  held->clear();
  held->reserve(keys.size());
  for (const KeyRef& key : keys) {
    const LoadStatus status = core_.store.load(key, &held->emplace_back());
    if (status != LoadStatus::kLoaded) {
      return status;
    }
    if (keys.size() > 1) {
      held->back().state.own();  // Copy the values, because the next load may reuse their buffer.
    }
  }
  return LoadStatus::kLoaded;
}

void KeyLoads::wait(Keys keys, Callback then) {
  const uint64_t number = ++counter_;
  Loading& loading = loading_[number];
  loading.then = std::move(then);
  loading.keys.resize(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    loading.keys[i].key.assign(keys[i]);
    core_.key_changes.watch(keys[i].hash);
  }
  start_read(number, 0);  // load_remaining() loads the remaining keys when this read completes.
}

void KeyLoads::start_read(uint64_t number, size_t key) {
  const uint64_t token = counted_id(core_.config.shard_index, IdKind::kLoad, ++counter_);
  Loading& loading = loading_.at(number);
  ++loading.awaited;
  reads_[token] = {number, key};
  core_.ports.load(loading.keys[key].key.ref(), token);
}

void KeyLoads::hold(Loading::Key& key, LocalKeyState&& state) {
  key.state = std::move(state);
  key.state.state.own();
  key.is_held = true;
  key.changes = core_.key_changes.count(key.key.hash());
}

/// Loads the missing keys and reloads those that have changed, until all keys are current at the
/// same time.
void KeyLoads::load_remaining(uint64_t number, Now now) {
  Loading& loading = loading_.at(number);
  for (size_t i = 0; i < loading.keys.size(); ++i) {
    Loading::Key& key = loading.keys[i];
    if (key.is_held && key.changes == core_.key_changes.count(key.key.hash())) {
      continue;
    }
    LocalKeyState state;
    const LoadStatus status = core_.store.load(key.key.ref(), &state);
    if (status == LoadStatus::kPending) {
      start_read(number, i);
    } else if (status != LoadStatus::kLoaded) {
      return end(number, status, now);
    } else {
      hold(key, std::move(state));
    }
  }
  if (loading.awaited == 0) {
    end(number, LoadStatus::kLoaded, now);
  }
}

void KeyLoads::on_loaded(uint64_t token, LoadStatus status, const State& state, Now now) {
  const auto read = reads_.extract(token);
  const auto found = read.empty() ? loading_.end() : loading_.find(read.mapped().loading);
  if (found == loading_.end()) {
    return;
  }
  auto& [number, loading] = *found;
  Loading::Key& key = loading.keys[read.mapped().key];
  LocalKeyState held{state};
  status = core_.store.quarantine_if_corrupt(
      key.key.ref(),
      status == LoadStatus::kLoaded ? core_.store.open(key.key.ref(), &held) : status);
  if (status == LoadStatus::kPending) {
    return drop_flushed_later(number, read.mapped().key, held);
  }
  if (status != LoadStatus::kLoaded) {
    return end(number, LoadStatus::kFailed, now);
  }
  hold(key, std::move(held));
  finish_read(number, now);
}

/// Completes the read of a collection that a flush has deleted in part.
void KeyLoads::drop_flushed_later(uint64_t number, size_t key, const LocalKeyState& stored) {
  Loading::Key& loading = loading_.at(number).keys[key];
  hold(loading, LocalKeyState(stored));
  const auto rest = std::make_shared<LocalKeyState>();
  core_.page_work.run_later(
      loading.key.ref(), stored.large,
      [rest, stored, dead_up_to = core_.topology.dead().up_to(loading.key.ref())] {
        *rest = stored.without_flushed(dead_up_to);
      },
      [this, number, key, rest](bool ok, Now now) {
        if (const auto found = loading_.find(number); found != loading_.end()) {
          found->second.keys[key].state = std::move(*rest);
          ok ? finish_read(number, now) : end(number, LoadStatus::kFailed, now);
        }
      },
      Damage::kRecord);
}

void KeyLoads::finish_read(uint64_t number, Now now) {
  if (--loading_.at(number).awaited == 0) {
    load_remaining(number, now);
  }
}

void KeyLoads::end(uint64_t number, LoadStatus status, Now now) {
  Loading loading = std::move(loading_.extract(number).mapped());
  std::vector<KeyRef> keys;
  std::vector<LocalKeyState> held(loading.keys.size());
  for (size_t i = 0; i < held.size(); ++i) {
    Loading::Key& one = loading.keys[i];
    core_.key_changes.unwatch(one.key.hash());
    keys.push_back(one.key.ref());
    held[i] = std::move(one.state);
  }
  loading.then(status, keys, held, now);
}

void KeyLoads::on_new_partitions() {
  for (auto& [number, loading] : loading_) {
    for (Loading::Key& one : loading.keys) {
      one.key.set_partition(core_.topology.with_partition(one.key.ref()).partition);
    }
  }
}

}  // namespace kindred::core
