#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>

#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"

namespace kindred::types {

/// Returns the key's newest unexpired version (last write wins), or null if there is none. The
/// pointer refers into `state`. For a collection the result is just one element, so use
/// collection_of() instead.
[[nodiscard]] const Sibling* winner(const State& state, uint64_t now_ms);

/// Returns the expiry time for DPUT ... KEEPTTL: that of the key's newest version that has one, or
/// the default of `keyspace` if the key does not exist, or 0 for none. `state` may be a summary,
/// and `keyspace` may be null.
[[nodiscard]] uint64_t kept_expiry_ms(const State& state, const Keyspace* keyspace,
                                      uint64_t now_ms);

/// The computed result of a read-modify-write. The caller assigns its timestamp and stores it.
struct Mutation {
  enum class Effect : uint8_t {
    kNothing,   // Writes nothing.
    kRegister,  // Replaces all versions that were read with `value`.
    kDelete,    // Deletes the key.
    /// Changes only the TTL, by rewriting every unexpired version with `expire_at_ms`.
    kKeepSiblings,
    kElements,  // Applies the collection update in `elements`.
  };
  Effect effect = Effect::kNothing;
  Value value;
  uint64_t expire_at_ms = 0;
  ElementsWrite elements;
  Outcome outcome;  // The reply to send once the write succeeds.
};

/// A summary of the elements that were omitted from a state because the request does not need them.
struct OmittedElements {
  size_t count = 0;  // The number of omitted elements that a client would count.
  /// The number of omitted stored versions. Unlike `count`, it includes hidden concurrent versions
  /// and a stream's internal records.
  size_t siblings = 0;
  uint64_t bytes = 0;
  uint8_t type = kTypeString;

  /// Returns whether these elements make the key exist. Those of a hash may all have expired.
  bool any_alive() const { return (type == kTypeHash ? count : siblings) > 0; }
};

/// Whether other sites accept writes of the key independently, as they do with local quorums.
enum class OtherSites : uint8_t { kNone, kReachable, kUnreachable };

struct MutationLimits {
  uint64_t value_bytes_max = 512ULL << 20;
  size_t siblings_max = SIZE_MAX;  // The maximum number of concurrent versions of a value.
  OmittedElements omitted = {};
  OtherSites other_sites = OtherSites::kNone;
  bool is_partial = false;  // True if the state was read from less than a quorum.
  bool is_hint = false;     // True if the state consists only of a fallback node's hints.
};

/// Returns whether the operation replies with the current value or computes the new one from it.
[[nodiscard]] bool needs_old_value(const Operation& operation);

/// Computes the effect and reply of a string command, DEL or TTL change, without applying it.
/// `old` is the key's value as a client sees it, or null if the key does not exist. If the key is a
/// collection, Workspace translates the result into changes of its elements.
[[nodiscard]] Mutation mutate(const Operation& operation, const Sibling* old, uint64_t now_ms,
                              const MutationLimits& limits);

/// Applies a mutation to `state` as the write with id `dot`. `keyspace` may be null. A TTL change
/// rewrites each unexpired version with its own new timestamp, the last being `dot.stamp`. It
/// returns false if `dot.stamp` is not far enough above the key's existing timestamps for that.
[[nodiscard]] bool apply_mutation(const Dot& dot, const Keyspace* keyspace, Mutation& mutation,
                                  uint64_t now_ms, State* state);

}  // namespace kindred::types
