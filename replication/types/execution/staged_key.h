#pragma once

#include <cstdint>
#include <memory>

#include "replication/causal/state.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/collection.h"
#include "replication/types/command.h"
#include "replication/types/execution/read_reply.h"
#include "replication/types/mutation.h"
#include "replication/types/mutation_time.h"

namespace kindred::types {

struct ElementEdit;

/// Whether the state that a write starts from was read from a quorum of replicas (kQuorum) or from
/// fewer (kPart). With fewer, the state may have missed a TTL change, so elements that look expired
/// must not be removed. kPartRemoving is for writes that cannot work beside such elements: they
/// remove the ones that they see, but no others.
enum class ReadCoverage : uint8_t { kQuorum, kPart, kPartRemoving };

/// Everything that an operation on a StagedKey depends on besides the key itself.
struct StagingContext {
  MutationTime time{0};
  uint64_t rewound_ms = 0;  // How far `time` was set back in order to ignore expiry.
  MutationLimits limits;
  const Keyspace* keyspace = nullptr;  // The key's keyspace, or null.
  const Resolve* resolve = nullptr;    // Must not be null.
  Interpreter interpreter = nullptr;   // Must not be null if the operation has a Command.
  /// The edit that the operation's command is making, or null if the command has yet to run.
  const ElementEdit* edit = nullptr;
  PagingLimits paging;
  /// The writer id for new versions. Their timestamps are chosen above `stamp_above` and above
  /// every timestamp already in the key.
  ActorId actor = 0;
  Stamp stamp_above = 0;
  /// True if other replicas may change the key without this node's knowledge, because quorums are
  /// sloppy or local. A TTL change then leaves the value alone, and strings are not split.
  bool merges = false;
  bool merges_counters = false;  // True if increments are stored as counter records.
  ReadCoverage coverage = ReadCoverage::kQuorum;

  /// Returns the current time, for any purpose other than checking a TTL.
  uint64_t clock_ms() const { return time.now_ms + rewound_ms; }
  uint64_t expiry_or_default(uint64_t expire_at_ms) const {
    return types::expiry_or_default(expire_at_ms, keyspace, clock_ms() + time.ttl_margin_ms);
  }
};

/// The update that the leader sends to replicas after changing a key. See KeyEffect for the meaning
/// of the fields.
struct StagedEffect {
  State state;
  Dot through;
  Stamp after = 0;
  std::string locators = {};  // Set for a delta; see Collection::join().
};

/// The state of a key as the node that executes its writes sees it, including writes that are not
/// committed yet. The object owns its values. Copying it takes constant time and gives an
/// independent snapshot.
class StagedKey {
 public:
  /// Creates the state of a key that was never written.
  StagedKey() = default;
  explicit StagedKey(State state);
  explicit StagedKey(const Collection& collection);
  explicit StagedKey(std::shared_ptr<const Collection> collection)
      : large_(std::move(collection)) {}

  /// Executes a kRead, kSet, kModify, kPut or kRemove operation on this key. Scripts, transactions
  /// (Modification::kProcedure) and key migrations are not supported. The outcome owns its values.
  /// Its `dot` is the highest write id that the operation used, or zero if the key did not change.
  /// On a large collection, or with very many arguments, it may throw pages::PageFault, and then
  /// changes nothing. So may effect_since() and full_state().
  Outcome run(const Operation& operation, const StagingContext& context);
  /// Stores the change of a write that run() has begun. `edit` is null unless it is a ValueEdit.
  Outcome apply(const Operation& operation, const StagingContext& context, const ValueEdit* edit);
  /// The version fingerprint for WATCH; see version_fingerprint().
  [[nodiscard]] uint64_t fingerprint(uint64_t now_ms) const;

  /// Returns the update that brings a replica from the earlier snapshot `base` to this one. There
  /// must have been at least one write since `base`, and all of them by `actor`.
  /// For a collection, the update is usually a delta with only the added and removed elements. It
  /// is the full state for a string, if few of the old elements remain, or if a delta cannot
  /// express the change to the version metadata.
  [[nodiscard]] StagedEffect effect_since(const StagedKey& base, ActorId actor) const;
  [[nodiscard]] State full_state() const;

  /// Returns the key's state. If is_large(), the state has only the version metadata and no
  /// elements.
  const State& head() const;
  bool is_large() const { return large_ != nullptr; }
  /// Returns the large collection, or null. The pointer is valid until the next write.
  const Collection* collection() const { return large_.get(); }
  const std::shared_ptr<const Collection>& shared_collection() const { return large_; }
  /// Returns the most recent expiry time stored in the key that has passed by `now_ms`, or 0 if
  /// none has. If hash fields have expired, it returns `now_ms`, which needs no pages.
  uint64_t last_expiry_ms(uint64_t now_ms) const;
  Dot highest_dot() const;
  Digest digest() const;
  /// Returns the total size of the key's values in bytes.
  uint64_t value_bytes() const;

 private:
  class Write;

  Outcome write(const Operation& operation, const StagingContext& context);
  Outcome run_command(const Operation& operation, const StagingContext& context);
  Outcome run_set_or_delete(const Operation& operation, const StagingContext& context);
  Outcome evict(const Operation& operation, const StagingContext& context);
  Outcome put_version(const Operation& operation, const StagingContext& context);
  void assign(State state, const StagingContext& context);
  void promote_if_large(const StagingContext& context);

  // The key's data, as a plain state or as an indexed large collection. At most one of the two is
  // set. Snapshots share the data until one of them writes.
  std::shared_ptr<State> small_;
  std::shared_ptr<const Collection> large_;
};

}  // namespace kindred::types
