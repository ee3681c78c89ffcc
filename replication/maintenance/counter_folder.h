#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "replication/atomic/leadership.h"
#include "replication/core/shard_core.h"
#include "replication/replica/key_sync.h"
#include "replication/types/collections/counters.h"

namespace kindred::maintenance {

/// Folds the counters of retired writers, and removes the resets that are no longer needed
/// (docs/design/counters.md). It works while clients write, in three steps:
///
/// 1. share() makes all replicas see what the local one has seen.
/// 2. The Reaper commits a round, after which no hint, message or unfinished write from before the
///    first step can take effect. The round also names the writers that are still in use.
/// 3. fold() gathers what the replicas wrote before they had seen it, and asks the leader to fold.
///
/// A key that fails is left to a later scan. Use the object only on the shard's thread.
class CounterFolder {
 public:
  struct Candidate {
    KeyHolder key;
    CausalContext seen;  // The key's context before the first step.
  };
  using Done = std::function<void(bool ok, Now now)>;

  /// The arguments must outlive the object.
  CounterFolder(core::ShardCore& core, atomic::Leadership& leadership, replica::KeySync& key_sync)
      : core_(core), leadership_(leadership), key_sync_(key_sync) {}

  /// Returns false while so many keys are being folded that no more should be shared.
  bool has_room() const;
  /// Exchanges the keys with all other replicas. Calls `done` during this call if there are none.
  void share(std::span<const Candidate> keys, Now now, Done done);
  /// `in_use` has the actors of all replicas, and `since_ms` is the time before share().
  void fold(const Candidate& key, std::span<const ActorId> in_use, uint64_t since_ms, Now now);

 private:
  struct Fold {
    Candidate candidate;
    types::CounterFold request;
    Epoch epoch = 0;
    ActorId actor = 0;
    std::shared_ptr<const bool> ticket;
  };
  using SharedFold = std::shared_ptr<Fold>;

  void on_gathered(const SharedFold& fold, Now now);
  void submit(const SharedFold& fold, Now now);

  core::ShardCore& core_;
  atomic::Leadership& leadership_;
  replica::KeySync& key_sync_;
  /// Each fold in progress holds a reference.
  const std::shared_ptr<const bool> tickets_ = std::make_shared<const bool>();
};

}  // namespace kindred::maintenance
