#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/mutation.h"

namespace kindred::types {

struct ElementEdit;

/// The times against which a read-modify-write checks expiry.
struct MutationTime {
  /// Assumes that there is no clock skew.
  MutationTime(uint64_t now)
      : now_ms(now), earliest_now_ms(now) {}  // NOLINT(google-explicit-constructor)
  MutationTime(uint64_t now, uint64_t earliest) : now_ms(now), earliest_now_ms(earliest) {}

  uint64_t now_ms;
  /// A time that every node's clock has passed. SET NX uses it, so that a lock is never freed
  /// early.
  uint64_t earliest_now_ms;
};

/// Whether the state that a write starts from was read from a quorum of replicas (kQuorum) or from
/// fewer (kPart). With fewer, the state may have missed a TTL change, so elements that look expired
/// must not be removed. kPartRemoving is for writes that cannot work beside such elements: they
/// remove the ones that they see, but no others.
enum class ReadCoverage : uint8_t { kQuorum, kPart, kPartRemoving };

/// Executes a sequence of requests on a private copy of a key and combines them into one Mutation.
class Workspace {
 public:
  /// Creates a workspace from a key's state. `old` is the key's string value after conflict
  /// resolution, even if it has expired, or null if it has none. `ttl_ms` is the keyspace's default
  /// TTL, or 0 for none. If `state` is a subset of a large collection, it must have every element
  /// that the requests need, and `omitted` summarizes the rest. See StagingContext for `merges`.
  Workspace(const State& state, const Sibling* old, const MutationTime& time, uint64_t ttl_ms,
            ReadCoverage coverage = ReadCoverage::kQuorum,
            const OmittedElements& omitted = OmittedElements(), bool merges = false);
  /// Creates a workspace by moving a collection's elements into it, which avoids a copy. The
  /// collection must not be empty, and its expiry time must not have passed.
  Workspace(Siblings&& elements, const MutationTime& time, uint64_t ttl_ms, ReadCoverage coverage,
            const OmittedElements& omitted, bool merges);

  /// Executes a string command, DEL or TTL change, or else the `edit` of a Command.
  Outcome run(const Operation& action, const MutationLimits& limits,
              const ElementEdit* edit = nullptr);

  /// Returns the key's current value, or null if it does not exist. Valid until the next call.
  const Sibling* value() const { return value_at(time_.now_ms); }
  /// Returns the combined mutation of all requests. Call it once, after the last request.
  Mutation result();
  /// Gives back the elements that were moved into the constructor. Call this only if result() had
  /// nothing to write.
  Siblings release() { return std::move(state_.siblings); }

 private:
  Outcome compute(const Operation& action, const MutationLimits& limits);
  const Sibling* value_at(uint64_t now_ms) const;
  bool has_collection() const;
  void drop_omitted();
  /// Removes expired elements before a write, but only if the state was read from a quorum and so
  /// cannot have missed a TTL change.
  void begin_write();
  void update_expiry(uint64_t expiry_ms);
  Outcome run_edit(const ElementEdit& edit, const MutationLimits& limits);
  void begin_collection(uint8_t type);
  bool may_revive() const;
  void apply(const Mutation& mutation, bool is_collection);
  void end_collection();

  State state_;
  mutable std::optional<Sibling> collection_;  // The collection summary that value() returns.
  MutationTime time_;
  uint64_t ttl_ms_;
  ReadCoverage coverage_;
  OmittedElements omitted_;
  bool merges_;
  bool drops_omitted_ = false;
  /// The collection's most recent expiry time that has already passed, or 0 if there is none.
  uint64_t last_expiry_ms_ = 0;
  /// If false, the collection is known to have no expired elements, so writes skip the search for
  /// them.
  bool may_have_ttl_markers_ = true;
  bool has_changed_ = false;
  bool is_collection_update_ = false;  // Whether the last change was a collection update.
  bool replaces_ = false;              // Whether a request replaced the key's entire value.
};

}  // namespace kindred::types
