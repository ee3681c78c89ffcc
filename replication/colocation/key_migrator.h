#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "replication/colocation/key_layout.h"
#include "replication/colocation/route_ports.h"

namespace kindred::colocation {

/// Migrates keys to new slots by reading each from a quorum of its old replicas and merging it into
/// a quorum of its new ones. This is idempotent, so several nodes may migrate a key concurrently.
/// Every `key` argument is the stored name at the new location (KeyLayout::full_key()). This class
/// is not thread-safe.
class KeyMigrator {
 public:
  /// Both arguments must outlive this object.
  KeyMigrator(RoutePorts& ports, const KeyLayout& layout) : ports_(ports), layout_(layout) {}

  /// Installs a cluster configuration. If the migration or its phase has changed, work in progress
  /// is abandoned.
  void set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster);
  /// Returns true if the key is known to be at its new location.
  bool is_key_migrated(const std::string& key) const { return migrated_.contains(key); }
  void migrate(const std::string& key);
  /// The callback of migrate_all(), which scans the whole store and migrates all remaining keys.
  /// After a failure, calling migrate_all() again resumes where the scan stopped.
  using ScanDone = std::function<void(bool ok, uint64_t keys)>;
  void migrate_all(ScanDone done);
  /// Scans one page of keys, whether or not a migration is under way. `done` must not call the
  /// shard.
  using PageDone = std::function<void(ScanPage page)>;
  void scan(const ScanRequest& request, PageDone done);

  /// These two functions receive the results of the migrator's requests. They may be called from
  /// inside the shard, which must not be re-entered, so they only queue the results for advance().
  void answered(ClientToken token, Outcome&& outcome);
  void scanned(ClientToken token, ScanPage&& page);
  /// Processes the queued results and calls `ended` for each key that has been migrated, or cannot
  /// be because too few replicas are up.
  void advance(const std::function<void(const std::string& key, bool ok)>& ended);

 private:
  struct PendingMigration {
    std::string key;
    bool is_read = false;
    std::shared_ptr<Value> record;  // Set while a background thread encodes the record.
  };
  struct StoreScan {
    ScanDone done;  // Null if no scan of the store is in progress.
    uint64_t cursor = 0;
    bool is_at_end = false;
    uint64_t keys = 0;
    ClientToken scan = 0;            // The outstanding scan request, or 0 for none.
    std::vector<std::string> found;  // The keys that are still to be migrated, or have failed.
    std::unordered_set<std::string> awaited;
    bool has_failed = false;
  };

  ClientToken next_token();
  QuorumSpec quorum_for(const KeyRef& key, OpKind kind);
  void encode(ClientToken token, PendingMigration& migration, const State& state);
  void write(ClientToken token, const std::string& key, Value record);
  void end(const std::string& key, bool ok);
  void continue_scan();

  RoutePorts& ports_;
  const KeyLayout& layout_;
  std::shared_ptr<const membership::ClusterConfig> cluster_;
  uint32_t counter_ = 0;
  std::unordered_map<ClientToken, PendingMigration> migrations_;
  std::unordered_set<std::string> in_progress_;
  std::deque<std::pair<ClientToken, Outcome>> answers_;
  std::unordered_set<std::string> migrated_;  // A bounded cache of recently migrated keys.
  size_t migrated_bytes_ = 0;
  StoreScan store_scan_;
  std::unordered_map<ClientToken, PageDone> single_pages_;
};

}  // namespace kindred::colocation
