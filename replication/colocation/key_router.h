#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "replication/colocation/key_layout.h"
#include "replication/colocation/key_migrator.h"
#include "replication/colocation/route_ports.h"

namespace kindred::colocation {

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
  /// still waiting for a migration at `deadline_ms`.
  void submit(ClientToken token, const Operation& operation, uint64_t deadline_ms);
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
    /// The stored name of the key that must be migrated before the operation can run.
    std::string awaited;
  };

  std::optional<std::string> awaited_by(const Operation& operation) const;
  void send(ClientToken token, const Operation& operation);
  void migration_ended(const std::string& key, bool ok);

  RoutePorts& ports_;
  KeyLayout layout_;
  KeyMigrator migrator_;
  membership::KeyMigration::Phase phase_ = membership::KeyMigration::Phase::kNone;
  uint64_t since_epoch_ = 0;
  uint64_t retry_at_ms_ = 0;  // When the migrations of awaited keys are repeated if they failed.
  size_t in_flight_ = 0;
  std::unordered_set<ClientToken> sent_since_closing_;
  std::list<Delayed> delayed_;  // The delayed operations, oldest first.
  std::vector<std::weak_ptr<AwaitedKey>> awaited_;
};

}  // namespace kindred::colocation
