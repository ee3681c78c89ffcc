#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "replication/ports/messages.h"
#include "replication/ports/ports.h"
#include "replication/sync/boot_record.h"
#include "tests/sim/checkers/seen_writes.h"
#include "tests/sim/world/page_file.h"

namespace kindred::sim {

/// A stored record. For the oracle, it also lists the writes that the replica has seen and the
/// versions that it holds.
struct DiskRecord {
  std::string bytes;
  SeenWrites seen_writes;
  SeenWrites shown;
  SharedEntry entry = nullptr;                                // Set only for log records.
  std::vector<std::pair<uint32_t, SeenWrites>> effects = {};  // The writes in `entry`, by key.

  /// For a paged collection, the engine holds these two. `bytes` is then the equivalent packed
  /// record, which only the checkers read.
  std::string head = {};
  std::shared_ptr<PageFile> file = nullptr;

  const std::string& stored() const { return file != nullptr ? head : bytes; }
  pages::FileId file_id() const { return file != nullptr ? file->id : 0; }
  bool has_damaged_pages() const { return file != nullptr && !file->damaged.empty(); }
  bool logs(uint32_t key, uint32_t dot) const {
    return std::any_of(effects.begin(), effects.end(), [=](const auto& effect) {
      return effect.first == key && knows(effect.second, dot);
    });
  }
};

/// A store that waits for its log write or sync.
struct PendingStore {
  uint64_t number = 0;
  uint8_t shard = 0;
  StoreToken token = 0;
  DiskRecord record;
  pages::PageWrites pages;
  bool is_dirty = false;  // True while it waits for a checkpoint.
};

/// One record in a node's engine, such as a replica of a key or a hint.
struct DiskKey {
  DiskRecord visible;  // The record that loads return.
  DiskRecord logged;   // The record that survives a process crash.
  std::deque<PendingStore> pending;
  bool is_damaged = false;
};

/// The small files in a node's data directory. Each is replaced atomically and synced.
struct NodeFiles {
  std::string record;               // The node record, or empty if there is none.
  std::deque<std::string> pending;  // Node records that are not synced yet.
  std::optional<sync::BootRecord> boot;
};

/// A backup of a data directory.
struct Backup {
  std::vector<DiskRecord> keys;
  std::string record;
};

/// A node's persistent state: its files, its records and a write-ahead log whose tail may be
/// unsynced. Records are addressed by an index, `disk_index`. A key's index is its number, and
/// hints get higher indexes as they appear.
class Disk {
 public:
  explicit Disk(size_t keys) : first_hint_index_(keys), keys_(keys), synced_(keys) {}

  NodeFiles files;

  DiskKey& at(uint32_t disk_index) { return keys_[disk_index]; }
  /// Returns the record that is sure to survive a machine crash.
  const DiskRecord& synced(uint32_t disk_index) const { return synced_[disk_index]; }
  size_t size() const { return keys_.size(); }
  uint32_t disk_index_of(uint32_t key, NodeId hint_for) {
    if (hint_for == 0) {
      return key;
    }
    const auto known = std::find(hints_.begin(), hints_.end(), std::pair(key, hint_for));
    if (known == hints_.end()) {
      hints_.emplace_back(key, hint_for);
      keys_.emplace_back();
      synced_.emplace_back();
      return static_cast<uint32_t>(keys_.size() - 1);
    }
    return static_cast<uint32_t>(first_hint_index_ + static_cast<size_t>(known - hints_.begin()));
  }
  uint32_t key_of(uint32_t disk_index) const {
    return disk_index < first_hint_index_ ? disk_index
                                          : hints_[disk_index - first_hint_index_].first;
  }
  /// Reap round marks and log records are indexed like hints, under key numbers that no client key
  /// has.
  uint32_t disk_index_of_internal(const KeyRef& key) {
    const auto [known, is_new] = internal_places_.try_emplace({key.hint_for, key.slot, key.hash});
    if (is_new) {
      known->second =
          disk_index_of(kInternalKeys + static_cast<uint32_t>(internal_keys_.size()), key.hint_for);
      internal_keys_.push_back(key);
    }
    return known->second;
  }
  bool is_internal(uint32_t disk_index) const { return key_of(disk_index) >= kInternalKeys; }
  KeyRef internal_key(uint32_t disk_index) const {
    return internal_keys_[key_of(disk_index) - kInternalKeys];
  }
  NodeId target_of(uint32_t disk_index) const {
    return disk_index < first_hint_index_ ? 0 : hints_[disk_index - first_hint_index_].second;
  }

  void log(uint32_t key, const DiskRecord& record) {
    keys_[key].logged = record;
    unsynced_.push_back({key, record});
  }
  /// Logs the visible record immediately if stores are pending. Those stores still complete at
  /// their scheduled times.
  void log_now(uint32_t disk_index) {
    DiskKey& key = keys_[disk_index];
    for (PendingStore& store : key.pending) {
      store.record = key.visible;
    }
    if (!key.pending.empty()) {
      log(disk_index, key.visible);
    }
  }
  void sync() {
    for (const Entry& entry : unsynced_) {
      synced_[entry.key] = entry.record;
    }
    unsynced_.clear();
  }

  void erase_all() { restore_keys(std::vector<DiskRecord>(keys_.size())); }
  /// Simulates a clean shutdown by logging and syncing all visible records.
  void log_all() {
    for (uint32_t key = 0; key < keys_.size(); ++key) {
      if (!keys_[key].pending.empty()) {
        keys_[key].pending.clear();
        log(key, keys_[key].visible);
      }
    }
    sync();
  }
  /// Simulates a process crash, which loses everything that was not logged.
  void lose_memory() {
    for (DiskKey& key : keys_) {
      key.pending.clear();
      key.visible = key.logged;
    }
  }
  /// Simulates a machine crash, which keeps only the first `kept_percent` of the unsynced log.
  void lose_unsynced(uint64_t kept_percent) {
    unsynced_.resize(unsynced_.size() * kept_percent / 100);
    sync();
    restore_keys(synced_);
  }
  void wipe() { restore(Backup{std::vector<DiskRecord>(keys_.size()), {}}); }
  Backup backup() const {
    Backup copy;
    for (const DiskKey& key : keys_) {
      copy.keys.push_back(key.logged);
    }
    copy.record = files.record;
    return copy;
  }
  /// Restores a backup without the boot record, so the replicas bootstrap at the next start.
  void restore(const Backup& backup) {
    files = NodeFiles{backup.record, {}, std::nullopt};
    restore_keys(backup.keys);
  }

 private:
  static constexpr uint32_t kInternalKeys = 1U << 20;

  void restore_keys(std::vector<DiskRecord> records) {
    records.resize(keys_.size());
    unsynced_.clear();
    synced_ = records;
    for (size_t i = 0; i < keys_.size(); ++i) {
      keys_[i] = DiskKey{};
      keys_[i].logged = records[i];
      keys_[i].visible = records[i];
    }
  }

  struct Entry {
    uint32_t key = 0;
    DiskRecord record;
  };
  size_t first_hint_index_;
  std::vector<std::pair<uint32_t, NodeId>> hints_;  // The key and target node of each hint.
  std::map<std::tuple<NodeId, uint16_t, uint64_t>, uint32_t> internal_places_;
  std::vector<KeyRef> internal_keys_;
  std::deque<DiskKey> keys_;
  std::vector<DiskRecord> synced_;
  std::deque<Entry> unsynced_;
};

}  // namespace kindred::sim
