#pragma once

#include <cstdint>
#include <optional>

#include "replication/base/function_ref.h"
#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"

namespace kindred::types {

struct StringEdit;

/// Returns the key's newest unexpired version (last write wins), or null if there is none. The
/// pointer refers into `state`. For a collection the result is just one element, so use
/// collection_of() instead.
[[nodiscard]] const Sibling* winner(const State& state, uint64_t now_ms);

/// Returns the expiry time for DPUT ... KEEPTTL: that of the key's newest version that has one, or
/// the default of `keyspace` if the key does not exist, or 0 for none. `state` may be a summary,
/// and `keyspace` may be null.
[[nodiscard]] uint64_t kept_expiry_ms(const State& state, const Keyspace* keyspace,
                                      uint64_t now_ms);

/// Returns `expire_at_ms` or, if that is 0, the expiry time that `keyspace` gives to new keys.
inline uint64_t expiry_or_default(uint64_t expire_at_ms, const Keyspace* keyspace,
                                  uint64_t now_ms) {
  const bool has_default = keyspace != nullptr && keyspace->ttl_ms != 0;
  return expire_at_ms == 0 && has_default ? now_ms + keyspace->ttl_ms : expire_at_ms;
}

/// What a string command, DEL or TTL change does to the value that clients see. StagedKey turns it
/// into versions with timestamps.
struct Mutation {
  enum class Effect : uint8_t {
    kNothing,   // Writes nothing.
    kRegister,  // Replaces all versions that were read with `value`.
    kDelete,    // Deletes the key.
    /// Changes only the TTL, by rewriting every unexpired version with `expire_at_ms`.
    kKeepSiblings,
  };
  Effect effect = Effect::kNothing;
  Value value = {};
  uint64_t expire_at_ms = 0;
  bool applied = effect != Effect::kNothing;
  OutcomeCode code = OutcomeCode::kOk;
};

/// Whether other sites accept writes of the key independently, as they do with local quorums.
enum class OtherSites : uint8_t { kNone, kReachable, kUnreachable };

struct MutationLimits {
  uint64_t value_bytes_max = 512ULL << 20;
  size_t siblings_max = SIZE_MAX;  // The maximum number of concurrent versions of a value.
  OtherSites other_sites = OtherSites::kNone;
  bool is_hint = false;  // True if the state consists only of a fallback node's hints.
};

/// A change of a key's whole value or of its TTL. See Key::write(). If the key is a collection,
/// StagedKey translates the result into changes of its elements.
struct ValueEdit {
  static constexpr uint64_t kAllBytes = UINT64_MAX;

  /// Computes the change. `old` is the key's value as a client sees it, or null if the key does not
  /// exist. The function may be called more than once.
  FunctionRef<Mutation(const Sibling* old, const MutationLimits&)> compute;
  uint64_t bytes_read = 0;  // How many leading bytes of the old value `compute` needs.
  std::optional<Value>* old_value = nullptr;  // If it is set, it receives the old value.
  bool changes_ttl = false;
  bool is_increment = false;
  /// If it is set, a chunked string applies it in place instead of calling `compute`.
  StringEdit* in_place = nullptr;

  /// If this is not 0, the key must hold a string without unresolved siblings, or be missing.
  uint64_t bytes_needed() const { return old_value != nullptr ? kAllBytes : bytes_read; }
  /// Checks the key's type, stores `old_value` and calls `compute`.
  [[nodiscard]] Mutation apply(const Sibling* old, const MutationLimits& limits) const;
};

/// Computes a Modification::kSet or kDelete.
[[nodiscard]] Mutation set_or_delete(const Operation& operation, const Sibling* old,
                                     uint64_t now_ms);

/// Applies a DPUT, or a DDEL if `version` is null. The outcome has the client's next context. If it
/// is kTooManySiblings, the caller must discard the state.
[[nodiscard]] Outcome put_or_remove(State& state, const ClientContext& context, const Dot& dot,
                                    const NewVersion* version, size_t siblings_max);

/// Returns an error that reports how many concurrent versions are allowed and how many were found.
[[nodiscard]] Outcome sibling_error(OutcomeCode code, size_t allowed, size_t found);

}  // namespace kindred::types
