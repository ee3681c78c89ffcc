#include "replication/core/store/key_store.h"

#include "replication/core/op_table.h"

namespace kindred::core {

LoadStatus KeyStore::try_load(const KeyRef& key, State* state) {
  if (const types::Collection* cached = parts_.large_keys.find(key); cached != nullptr) {
    *state = cached->full_state();
    return LoadStatus::kLoaded;
  }
  const LoadStatus status = parts_.ports.try_load(key, state);
  if (status == LoadStatus::kLoaded) {
    parts_.topology.drop_flushed(key, *state);
  }
  return status;
}

LoadStatus KeyStore::load(const KeyRef& key, State* state) {
  return quarantine_if_corrupt(key, try_load(key, state));
}

bool KeyStore::peek(const KeyRef& key, State* state) {
  return try_load(key, state) == LoadStatus::kLoaded;
}

types::Collection* KeyStore::cache_if_large(const KeyRef& key, const State& state) {
  if (state.siblings.size() < parts_.config.large_elements_min || key.hint_for != 0 ||
      !types::Collection::should_index(state, parts_.config.large_elements_min)) {
    return nullptr;
  }
  types::Collection* held = parts_.large_keys.find(key);
  return held != nullptr ? held : parts_.large_keys.add(key, types::Collection(state));
}

void KeyStore::trim_large_keys() {
  parts_.large_keys.keep_within(parts_.config.large_bytes_max, parts_.config.huge_bytes_max,
                                parts_.key_changes);
  if (auto discarded = parts_.large_keys.take_discarded();
      !discarded.empty() && parts_.large.has_background_threads()) {
    const auto shared = std::make_shared<decltype(discarded)>(std::move(discarded));
    parts_.large.run_in_background(
        {.compute = [shared](const auto&) { shared->clear(); }, .then = [](Now) {}});
  }
}

void KeyStore::note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                           StoreToken token, Now now) {
  parts_.replicas.note_change(key, before, after, now.cluster_ms);
  parts_.expiries.note_change(key, before, after, now.cluster_ms);
  if (before.digest != after.digest && TableId::kind_of(token) != IdKind::kLogApply) {
    parts_.logs->on_key_changed(key);
  }
}

template <typename Change>
StoreStatus KeyStore::amend_by(const KeyRef& requested, types::Collection& collection,
                               Durability durability, StoreToken token, Now now, Change change) {
  const KeyRef key =
      parts_.topology.has_layers() ? parts_.topology.with_partition(requested) : requested;
  if (!parts_.storage.accepts_writes()) {
    return StoreStatus::kFailed;
  }
  const KeyStats before = key_stats(collection);
  const types::Collection::Joined joined = change();
  if (collection.size() < parts_.config.large_elements_min / 2 ||
      collection.size() == collection.expiry_markers().size()) {
    const State left = collection.full_state();
    return commit(key, before, key_stats(left), parts_.ports.encode(key, left), durability, token,
                  now);
  }
  parts_.key_changes.note(key.hash);
  const StoreStatus status =
      parts_.large.keeps_collections()
          ? parts_.large.store_collection(key, parts_.large_keys.share(key), durability, token)
          : parts_.ports.amend(key, {collection.head(), joined.removed, joined.added}, durability,
                               token);
  if (status == StoreStatus::kFailed) {
    ++parts_.metrics.storage_failures;
    parts_.replicas.at(key.partition).actor = parts_.replicas.new_actor();
    // Drop the modified collection, because storage still has the previous state.
    parts_.large_keys.drop(key);
    return status;
  }
  note_change(key, before, key_stats(collection), token, now);
  parts_.awaited.note_written(key.hash);
  return status;
}

StoreStatus KeyStore::commit_change(const KeyRef& key, types::Collection& collection,
                                    const State& change, const Dot& dot, Durability durability,
                                    StoreToken token, Now now) {
  return amend_by(key, collection, durability, token, now, [&] {
    types::Collection::Joined joined = collection.join(change);
    collection.raise(dot.actor, dot.stamp);
    return joined;
  });
}

StoreStatus KeyStore::commit_collection(const KeyRef& key, types::Collection& collection,
                                        types::Collection after, Durability durability,
                                        StoreToken token, Now now) {
  // Store the entire collection if the delta is very large. A delta would be built on this thread
  // and written as a single storage batch.
  std::optional<types::Collection::Joined> joined =
      types::difference(collection, after, std::max(kHugeElements, after.size() / 16));
  if (!joined) {
    return commit_huge(key, key_stats(collection), std::move(after), durability, token, now);
  }
  return amend_by(key, collection, durability, token, now, [&] {
    collection = std::move(after);
    return std::move(*joined);
  });
}

template <typename Store>
StoreStatus KeyStore::commit_by(const KeyRef& requested, const KeyStats& before,
                                const KeyStats& after, size_t bytes, StoreToken token, Now now,
                                Store store) {
  // The key's partition may have changed while the request waited.
  KeyRef key = parts_.topology.has_layers() ? parts_.topology.with_partition(requested) : requested;
  if (!parts_.storage.accepts_writes() ||
      (bytes >= kLargeValueBytes && !parts_.large.has_space_for(bytes))) {
    // Nothing was written or lost, so the replica keeps its writer id (actor).
    return StoreStatus::kFailed;
  }
  parts_.key_changes.note(key.hash);
  parts_.large_keys.drop(key);
  const StoreStatus status = store(key);
  if (status == StoreStatus::kFailed) {
    ++parts_.metrics.storage_failures;
    // Take a new writer id. Later writes under the old id would imply that this replica has the
    // lost write.
    parts_.replicas.at(key.partition).actor = parts_.replicas.new_actor();
    return status;
  }
  note_change(key, before, after, token, now);
  if (after.live) {
    parts_.awaited.note_written(key.hash);
  }
  return status;
}

StoreStatus KeyStore::commit(const KeyRef& requested, const KeyStats& before, const KeyStats& after,
                             std::string_view record, Durability durability, StoreToken token,
                             Now now) {
  return commit_by(requested, before, after, record.size(), token, now, [&](const KeyRef& key) {
    return parts_.ports.store(key, record, durability, token);
  });
}

StoreStatus KeyStore::commit_state(const KeyRef& requested, const KeyStats& before,
                                   const State& after, Durability durability, StoreToken token,
                                   Now now) {
  if (!is_slow_to_encode(requested, after)) {
    return commit(requested, before, key_stats(after), parts_.ports.encode(requested, after),
                  durability, token, now);
  }
  return commit_by(
      requested, before, key_stats(after), value_bytes(after), token, now,
      [&](const KeyRef& key) { return parts_.ports.store_state(key, after, durability, token); });
}

StoreStatus KeyStore::commit_huge(const KeyRef& requested, const KeyStats& before,
                                  types::Collection after, Durability durability, StoreToken token,
                                  Now now) {
  if (!parts_.large.has_background_threads() || after.size() < kHugeElements) {
    return commit_state(requested, before, after.full_state(), durability, token, now);
  }
  const StoreStatus status = commit_by(
      requested, before, key_stats(after), after.value_bytes(), token, now, [&](const KeyRef& key) {
        return parts_.large.store_collection(key, std::make_shared<const types::Collection>(after),
                                             durability, token);
      });
  if (status != StoreStatus::kFailed) {
    parts_.large_keys.add(requested, std::move(after));
  }
  return status;
}

void KeyStore::quarantine(const KeyRef& key) {
  ++parts_.metrics.quarantined_records;
  parts_.large_keys.drop(key);
  if (key.hint_for != 0) {
    parts_.ports.quarantine(key);
    return parts_.hints.damaged(key);
  }
  parts_.replicas.size_ranking().note(key, KeyStats(), 0);
  parts_.round_marks.withdraw_vote(key.partition);
  parts_.replicas.lose_writes(key.partition);
  // If the loss cannot be persisted, leave the corrupt record in place so that it is detected
  // again.
  if (parts_.round_marks.store_loss(key.partition)) {
    parts_.ports.quarantine(key);
  }
}

}  // namespace kindred::core
