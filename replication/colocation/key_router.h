#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "replication/colocation/key_layout.h"
#include "replication/core/quorum.h"
#include "replication/ports/ports.h"

namespace kindred::colocation {

/// Tokens from this value up to 2^56 are reserved for the router's own requests.
inline constexpr ClientToken kFirstRouterToken = (ClientToken{1} << 56) - (ClientToken{1} << 38);

/// The interface through which a KeyRouter reaches the store and its clients.
class RoutePorts {
 public:
  virtual ~RoutePorts() = default;
  /// Sends an operation to the store. Its key must already be in stored form
  /// (KeyLayout::full_key()). The answer may arrive synchronously.
  virtual void send(ClientToken token, const Operation& operation) = 0;
  virtual void send_scan(ClientToken token, const ScanRequest& request) = 0;
  /// Fails a client's operation without sending it.
  virtual void refuse(ClientToken token, Outcome&& outcome) = 0;
  /// Runs `job` on a background thread and then answers `token` with an empty outcome.
  virtual void run_in_background(ClientToken token, std::function<void()> job) = 0;
  /// Returns this node's configured quorums.
  virtual core::QuorumDefaults quorum_defaults() const = 0;
};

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

/// Routes the operations of a worker's clients to the store. It translates key names to their
/// stored form (full keys), which includes the database and slot. During a key migration, it delays
/// operations until their keys have moved. This class is not thread-safe.
class KeyRouter {
 public:
  /// `ports` must outlive the router.
  KeyRouter(RoutePorts& ports, const KeyCodec& codec)
      : ports_(ports), layout_(codec), migrator_(ports, layout_) {}

  void set_cluster(const std::shared_ptr<const membership::ClusterConfig>& cluster);
  const KeyLayout& layout() const { return layout_; }
  KeyMigrator& migrator() { return migrator_; }

  /// Returns true, and counts the operation as in flight, if its key is stored under the name that
  /// the client gave. The caller must then send it to the store directly instead of calling
  /// submit().
  bool try_bypass(const Operation& operation) {
    if (!layout_.is_plain() || operation.key.is_routed) {
      return false;
    }
    ++in_flight_;
    return true;
  }
  /// Routes an operation whose key came from KeyLayout::client_key(). The operation fails if it is
  /// still waiting for a migration at `deadline_ms`. It also waits for the delayed operations of
  /// the same `connection`, unless that is 0, if both are strict or they share a partition.
  void submit(ClientToken token, const Operation& operation, uint64_t deadline_ms,
              uint64_t connection = 0);
  /// A key that a running procedure has computed, and for whose migration it waits.
  struct AwaitedKey {
    std::string key;  // The stored name at the new location.
    uint64_t deadline_ms = 0;
    std::function<void()> wake;
    bool is_over = false;  // True once the key has been migrated, or the deadline has passed.
  };
  /// Migrates the key in advance(), and then calls `wake` unless the caller has dropped `awaited`.
  /// It may be called from a shard callback, but only while keys are being copied.
  void await_key(const std::shared_ptr<AwaitedKey>& awaited) { awaited_.push_back(awaited); }
  /// Records that the store has answered a client's operation.
  void note_answer(ClientToken token) {
    --in_flight_;
    if (phase_ == membership::KeyMigration::Phase::kClosing) [[unlikely]] {
      sent_since_closing_.erase(token);
    }
  }
  /// Returns false while a key migration is waiting for operations that this router sent before the
  /// migration began.
  bool is_drained() const {
    return phase_ != membership::KeyMigration::Phase::kClosing ||
           in_flight_ == sent_since_closing_.size();
  }

  bool is_migrating() const { return phase_ != membership::KeyMigration::Phase::kNone; }
  /// Advances a key migration. While one is in progress, call this once per event loop iteration
  /// and at least about 20 times per second. It submits requests to the shard, so it must not be
  /// called from a shard callback.
  void advance(uint64_t now_ms);

 private:
  struct Delayed {
    ClientToken token = 0;
    uint64_t deadline_ms = 0;
    std::string name;
    Operation operation;  // The delayed operation. Its key points into `name`.
    /// The stored name of the key that must be migrated before the operation can run, if any.
    std::optional<std::string> awaited;
    uint64_t connection = 0;
    bool has_failed = false;  // True if the key cannot be migrated.
  };
  /// Stands for all partitions of a connection's strict operations in `held_`.
  static constexpr uint32_t kStrict = UINT32_MAX;

  std::optional<std::string> awaited_by(const Operation& operation) const;
  void send(ClientToken token, const Operation& operation);
  bool is_held(const Operation& operation, uint64_t connection) const;
  void hold_later(const Delayed& delayed);
  void release();

  RoutePorts& ports_;
  KeyLayout layout_;
  KeyMigrator migrator_;
  membership::KeyMigration::Phase phase_ = membership::KeyMigration::Phase::kNone;
  uint64_t since_epoch_ = 0;
  uint64_t retry_at_ms_ = 0;  // When the migrations of awaited keys are repeated if they failed.
  size_t in_flight_ = 0;
  std::unordered_set<ClientToken> sent_since_closing_;
  std::list<Delayed> delayed_;                    // The delayed operations, oldest first.
  std::set<std::pair<uint64_t, uint32_t>> held_;  // Their connections, each with a partition.
  std::vector<std::weak_ptr<AwaitedKey>> awaited_;
};

}  // namespace kindred::colocation
