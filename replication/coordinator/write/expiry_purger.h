#pragma once

#include <map>

#include "replication/core/shard_core.h"
#include "replication/replica/key_sync.h"

namespace kindred::coordinator {

/// Removes the expired elements of collections that are written with local quorums. Such a write
/// only hides them, because another site may have extended the TTL. This class rules that out in
/// the background, by fetching the key from a majority of the replicas in every site.
class ExpiryPurger {
 public:
  ExpiryPurger(core::ShardCore& core, replica::KeySync& key_sync)
      : core_(core), key_sync_(key_sync) {}

  /// Starts a purge if `held`, the key's local state, has enough expired data to justify one.
  void consider(const KeyRef& key, const core::LocalKeyState& held, Now now);

 private:
  struct Purge {
    KeyHolder key;
    uint64_t settled_ms = 0;  // The fetches reveal all TTL changes up to this time.
    ActorId actor = 0;        // The local replica's writer id, which changes if it loses data.
    size_t pending = 0;
    bool has_failed = false;
  };

  bool reaches_every_site(uint16_t partition) const;
  void on_pulled(uint64_t key_hash, const replica::CaughtUp& result, Now now);
  void raise_floor(const Purge& purge, const KeyRef& key, const core::LocalKeyState& held, Now now);

  core::ShardCore& core_;
  replica::KeySync& key_sync_;
  std::map<uint64_t, Purge> purges_;  // Keyed by key hash.
};

}  // namespace kindred::coordinator
