#pragma once

#include <cstdint>
#include <memory>

#include "replication/causal/state.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"
#include "replication/types/collection.h"
#include "replication/types/resolution.h"
#include "replication/types/workspace.h"

namespace kindred {

/// Everything that an operation on a StagedKey depends on besides the key itself.
struct StagingContext {
  MutationTime time{0};
  MutationLimits limits;
  const Keyspace* keyspace = nullptr;  // The key's keyspace, or null.
  const Resolve* resolve = nullptr;    // Must not be null.
  /// A key with at least this many elements is held as a Collection.
  size_t large_elements_min = kManyElements;
  /// New versions get dots of this actor, above `stamp_above` and above all that the key holds.
  ActorId actor = 0;
  Stamp stamp_above = 0;
};

/// The difference between two versions of a key. The fields are those of KeyEffect.
struct StagedEffect {
  State state;
  Dot through;
  Stamp after = 0;
};

/// A key as its partition's leader sees it, including writes that are not committed yet. It owns
/// its values. A copy is an independent snapshot that takes constant time.
class StagedKey {
 public:
  /// A key that was never written.
  StagedKey() = default;
  explicit StagedKey(State state);
  explicit StagedKey(const Collection& collection);

  /// Executes a kRead, kSet, kModify (but no procedure), kPut or kRemove. The outcome is the one
  /// that a coordinator gives for the same operation, and owns its values. Its dot is the highest
  /// one that was issued, and is zero exactly if the key did not change.
  Outcome run(const Operation& operation, const StagingContext& context);
  /// The version fingerprint for WATCH; see version_fingerprint().
  [[nodiscard]] uint64_t fingerprint(uint64_t now_ms) const;

  /// Returns the update that brings a replica from `base` to this version. There must be at least
  /// one write since `base`, all by `actor`. The result is a delta if the key is a collection that
  /// keeps enough elements of `base` and a delta can express the new context. Otherwise it is the
  /// full state.
  [[nodiscard]] StagedEffect effect_since(const StagedKey& base, ActorId actor) const;
  [[nodiscard]] State full_state() const;

  /// Returns the version metadata (context and floor), with the siblings unless is_large().
  const State& head() const;
  bool is_large() const { return large_ != nullptr; }
  /// The latest expiry time of a version or a collection that is not after `now_ms`, or 0.
  uint64_t last_expiry_ms(uint64_t now_ms) const;
  Dot highest_dot() const;
  Digest digest() const;
  /// The size of all values.
  uint64_t value_bytes() const;

 private:
  size_t sibling_count() const;
  /// Siblings are ranked by their dots.
  const Sibling& sibling_at(size_t rank) const;

  // The write operations, implemented in staged_write.cc.
  Outcome write(const Operation& operation, const StagingContext& context);
  Outcome write_small(const Operation& operation, const StagingContext& context);
  Outcome write_large(const Operation& operation, const StagingContext& context);
  Outcome put_version(const Operation& operation, const StagingContext& context);
  void assign(State state, const StagingContext& context);
  void promote_if_large(const StagingContext& context);

  // At most one is set. Both are copied on write.
  std::shared_ptr<State> small_;
  std::shared_ptr<Collection> large_;
};

}  // namespace kindred
