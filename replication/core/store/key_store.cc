#include "replication/core/store/key_store.h"

#include "replication/core/op_table.h"

namespace kindred::core {

namespace {

/// Further keys are rewritten when they are loaded again.
constexpr size_t kKeysToRewriteMax = 256;

}  // namespace

LoadStatus KeyStore::try_load(const KeyRef& key, LocalKeyState* held) {
  const LoadStatus status = parts_.ports.try_load(key, &held->state);
  return status == LoadStatus::kLoaded ? open(key, held) : status;
}

LoadStatus KeyStore::load(const KeyRef& key, LocalKeyState* held) {
  return quarantine_if_corrupt(key, try_load(key, held));
}

bool KeyStore::peek(const KeyRef& key, LocalKeyState* held) {
  return try_load(key, held) == LoadStatus::kLoaded;
}

LoadStatus KeyStore::open(const KeyRef& key, LocalKeyState* held) {
  held->large = nullptr;
  held->file = 0;
  if (key.hint_for != 0) {
    return LoadStatus::kLoaded;
  }
  if (types::StoredCollection::is_head(held->state)) {
    return open_head(key, held);
  }
  parts_.metrics.loaded_elements += held->state.siblings.size();
  parts_.metrics.loaded_bytes += value_bytes(held->state);
  parts_.topology.drop_flushed(key, held->state);
  if (should_page(held->state)) {
    request_rewrite(key);
  }
  return LoadStatus::kLoaded;
}

LoadStatus KeyStore::open_head(const KeyRef& key, LocalKeyState* held) {
  auto opened = types::StoredCollection::open(held->state, parts_.ports.page_cache(),
                                              parts_.config.paging.pages);
  if (!opened) {
    return LoadStatus::kCorrupt;
  }
  *held = LocalKeyState::of(std::move(*opened));
  const Stamp dead_up_to = parts_.topology.dead().up_to(key);
  const pages::Subtree& elements = held->large->primary().root();
  const auto markers = held->large->expiry_markers();
  if (elements.oldest.stamp > dead_up_to &&
      (markers.empty() || markers.front().dot.stamp > dead_up_to)) {
    return LoadStatus::kLoaded;
  }
  if (held->state.highest_stamp() > dead_up_to) {
    request_rewrite(key);  // The sweep erases only the keys of which nothing is left.
  }
  if (elements.newest.stamp > dead_up_to) {
    return LoadStatus::kPending;
  }
  *held = held->without_flushed(dead_up_to);  // No element is left, so this reads no pages.
  return LoadStatus::kLoaded;
}

void KeyStore::request_rewrite(const KeyRef& key) {
  if (to_rewrite_.size() < kKeysToRewriteMax) {
    to_rewrite_.try_emplace(key.hash, key);
  }
}

std::optional<KeyHolder> KeyStore::key_to_rewrite() const {
  return to_rewrite_.empty() ? std::nullopt : std::optional(to_rewrite_.begin()->second);
}

PreparedWrite::Context KeyStore::write_context() {
  return {parts_.config.paging, &parts_.ports.page_cache(), parts_.ports.random()};
}

void KeyStore::add_usage(const KeyRef& key, uint64_t now_ms, Outcome* read) const {
  if (observer_ != nullptr) {
    const uint64_t written_ms = stamp_unix_ms(read->state.highest_stamp());
    read->detail = observer_->usage_of(key, written_ms, now_ms);
  }
}

void KeyStore::update_derived(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                              Now now) {
  if (after.file == 0 || after.file != before.file) {
    damage_.forget(key.hash);  // Nothing of the old data is left.
  }
  if (after.size.type == kTypeLost) {
    damage_.set_lost(key);
  }
  parts_.replicas.note_change(key, before, after, now.cluster_ms);
  parts_.expiries.note_change(key, before, after, now.cluster_ms);
  parts_.field_expiries.note_change(key, before, after, now.cluster_ms);
  if (observer_ != nullptr) {
    observer_->on_key_changed(key, before, after, now.cluster_ms);
  }
}

template <typename Store>
StoreStatus KeyStore::commit_by(const KeyRef& requested, const KeyStats& before,
                                const KeyStats& after, size_t bytes, StoreToken token, Now now,
                                Store store) {
  // The key's partition may have changed while the request waited.
  KeyRef key = parts_.topology.has_layers() ? parts_.topology.with_partition(requested) : requested;
  const bool grows = after.size.bytes > before.size.bytes;
  const bool applies_log = TableId::kind_of(token) == IdKind::kLogApply;
  // A replica without room can get rid of an old version only by storing its expired successor.
  const auto expires_old_version = [&] {
    return before.written && after.expiry_time_ms != 0 && after.expiry_time_ms <= now.cluster_ms &&
           parts_.large.has_space_for(bytes, /*is_committed=*/false);
  };
  if (!parts_.storage.accepts_deletions() ||
      (grows && !parts_.storage.accepts_writes() && !expires_old_version()) ||
      (bytes >= kLargeValueBytes && !parts_.large.has_space_for(bytes, applies_log))) {
    // Nothing was written or lost, so the replica keeps its writer id (actor).
    return StoreStatus::kFailed;
  }
  parts_.key_changes.note(key.hash, after.live);
  cancel_rewrite(key.hash);
  const StoreStatus status = store(key);
  if (status == StoreStatus::kFailed) {
    ++parts_.metrics.storage_failures;
    // Take a new writer id. Later writes under the old id would imply that this replica has the
    // lost write.
    parts_.replicas.at(key.partition).actor = parts_.replicas.new_actor();
    parts_.replicas.note_role_change();
    return status;
  }
  if (after.file == 0) {
    parts_.metrics.stored_elements += after.size.elements;
    parts_.metrics.stored_bytes += after.size.bytes;
  }
  if (before.file != 0 && before.file != after.file) {
    parts_.ports.release_file(key, before.file);
  } else if (!grows) {
    constexpr uint64_t kRecordOverheadBytes = 64;
    // On a full disk, even the old copy of a rewritten record is worth a compaction.
    const bool counts_all = parts_.storage.uses_reserve && before.file == 0;
    parts_.metrics.deleted_bytes += before.size.bytes - (counts_all ? 0 : after.size.bytes) +
                                    (after.written ? 0 : key.key.size() + kRecordOverheadBytes);
  }
  update_derived(key, before, after, now);
  if (before.digest != after.digest && !applies_log) {
    parts_.logs->on_key_changed(key);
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

StoreStatus KeyStore::commit_packed(const KeyRef& requested, const KeyStats& before,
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

StoreStatus KeyStore::commit_state(const KeyRef& key, const KeyStats& before, const State& after,
                                   Durability durability, StoreToken token, Now now) {
  if (!should_page(after)) {
    return commit_packed(key, before, after, durability, token, now);
  }
  std::optional<PreparedWrite> write;
  const auto prepare = [&] {
    write.emplace(LocalKeyState::of(types::Collection(after, parts_.config.paging.pages)),
                  write_context());
  };
  if (pages::try_without_blocking(prepare, parts_.config.loop_work_max) == pages::PageStatus::kOk) {
    return commit_prepared(key, before, *write, durability, token, now);
  }
  const StoreStatus status = commit_packed(key, before, after, durability, token, now);
  request_rewrite(key);
  return status;
}

StoreStatus KeyStore::commit_prepared(const KeyRef& requested, const KeyStats& before,
                                      PreparedWrite& write, Durability durability, StoreToken token,
                                      Now now) {
  if (!write.paged) {
    return commit_packed(requested, before, write.packed, durability, token, now);
  }
  return commit_by(requested, before, write.stats, write.bytes, token, now, [&](const KeyRef& key) {
    return parts_.ports.store_paged(key, write.paged->head(), write.paged->publish(), durability,
                                    token);
  });
}

void KeyStore::note_failed_store(const KeyRef& key) {
  ++parts_.metrics.storage_failures;
  key.hint_for != 0 ? parts_.hints.end_actor(key) : parts_.replicas.retire_actor(key.partition);
}

void KeyStore::quarantine(const KeyRef& found) {
  const KeyRef key = parts_.topology.has_layers() ? parts_.topology.with_partition(found) : found;
  if (key.hint_for != 0) {
    ++parts_.metrics.quarantined_records;
    parts_.ports.quarantine(key);
    return parts_.hints.damaged(key);
  }
  if (!damage_.report(key, Damage::kRecord)) {
    return;
  }
  ++parts_.metrics.quarantined_records;
  parts_.replicas.size_ranking().note(key, KeyStats(), 0);
  parts_.round_marks.withdraw_vote(key.partition);
  parts_.replicas.lose_writes(key.partition);
  // discard() tries again after a failure. Until then, the corrupt record is evidence enough.
  static_cast<void>(parts_.round_marks.store_loss(key.partition));
}

bool KeyStore::discard(const KeyRef& key) {
  if (!parts_.round_marks.store_loss(key.partition)) {
    return false;
  }
  parts_.key_changes.note(key.hash);
  parts_.ports.quarantine(key);
  damage_.forget(key.hash);
  return true;
}

}  // namespace kindred::core
