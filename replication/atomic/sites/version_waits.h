#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "replication/atomic/peer_monitor.h"
#include "replication/core/shard_core.h"
#include "replication/ports/site_messages.h"
#include "replication/replica/key_sync.h"

namespace kindred::atomic {

/// Waits until the local replica stores given writes. They are normally on their way already, so
/// they are fetched from other replicas only after a short delay.
class VersionWaits {
 public:
  using Callback = std::function<void(bool ok, Now now)>;
  enum class Until : uint8_t {
    kVisible,  // Loads return the writes.
    kStored,   // They are also as durable as an acknowledged write.
  };

  VersionWaits(core::ShardCore& core, replica::KeySync& key_sync, PeerMonitor& monitor)
      : core_(core), key_sync_(key_sync), monitor_(monitor) {}

  /// Calls `then` exactly once, possibly before returning.
  void await(const KeyVersion& version, Until until, Callback then, Now now);
  void on_stored(StoreToken token, bool ok, Now now) { finish(token, ok, now); }
  /// Examines the awaited keys that have changed.
  void run(Now now);
  void tick(Now now);
  bool empty() const { return waits_.empty(); }

 private:
  struct Wait {
    KeyVersion version;
    Until until = Until::kVisible;
    Callback then;
    uint64_t began_us = 0;
    uint64_t pull_at_us = 0;
    uint64_t changes = 0;        // The key's KeyChanges::count() when it was last loaded.
    bool is_in_storage = false;  // True while a load or store of this wait is in progress.
    bool is_visible = false;
    NodeId source = 0;               // The replica from which the key is being fetched, or 0.
    std::vector<NodeId> tried = {};  // The sources of the current pass over the replicas.
    size_t merged = 0;               // How many of them have been merged.
  };

  KeyRef key_of(const Wait& wait) const {
    return core_.topology.with_partition(wait.version.key.ref());
  }
  uint64_t pull_delay_us(const Wait& wait) const;
  void examine(uint64_t id, Now now);
  void store_again(uint64_t id, const KeyRef& key, const core::LocalKeyState& held, Now now);
  void advance(uint64_t id, Now now);
  NodeId next_source(const Wait& wait) const;
  void pull(uint64_t id, Wait& wait, Now now);
  void finish(uint64_t id, bool ok, Now now);

  core::ShardCore& core_;
  replica::KeySync& key_sync_;
  PeerMonitor& monitor_;
  uint64_t last_id_ = 0;
  std::map<uint64_t, Wait> waits_;
};

}  // namespace kindred::atomic
