#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"
#include "replication/types/string/bitfield.h"

namespace kindred::types {

class ChunkedString;

/// Returns the key's newest unexpired version (last write wins), or null if there is none. The
/// pointer refers into `state`. For a collection the result is just one element, so use
/// collection_of() instead.
[[nodiscard]] const Sibling* winner(const State& state, uint64_t now_ms);

/// Returns the expiry time for DPUT ... KEEPTTL: that of the key's newest version that has one, or
/// the default of `keyspace` if the key does not exist, or 0 for none. `state` may be a summary,
/// and `keyspace` may be null.
[[nodiscard]] uint64_t kept_expiry_ms(const State& state, const Keyspace* keyspace,
                                      uint64_t now_ms);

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
  Value value;
  uint64_t expire_at_ms = 0;
  Outcome outcome;  // The reply to send once the write succeeds.
};

/// Whether other sites accept writes of the key independently, as they do with local quorums.
enum class OtherSites : uint8_t { kNone, kReachable, kUnreachable };

struct MutationLimits {
  uint64_t value_bytes_max = 512ULL << 20;
  size_t siblings_max = SIZE_MAX;  // The maximum number of concurrent versions of a value.
  OtherSites other_sites = OtherSites::kNone;
  bool is_hint = false;  // True if the state consists only of a fallback node's hints.
};

inline bool is_ttl_change(const Operation& operation) {
  return operation.modification == Modification::kExpire ||
         operation.modification == Modification::kPersist;
}

/// Returns whether the operation replies with the current value or computes the new one from it.
[[nodiscard]] bool needs_old_value(const Operation& operation);

/// Computes the effect and reply of a string command, DEL or TTL change, without applying it.
/// `old` is the key's value as a client sees it, or null if the key does not exist. If the key is a
/// collection, StagedKey translates the result into changes of its elements.
[[nodiscard]] Mutation mutate(const Operation& operation, const Sibling* old, uint64_t now_ms,
                              const MutationLimits& limits);

/// Returns an error that reports how many concurrent versions are allowed and how many were found.
[[nodiscard]] Outcome sibling_error(OutcomeCode code, size_t allowed, size_t found);

/// An APPEND, SETRANGE, SETBIT or BITFIELD, prepared for an ordinary or a chunked string. The
/// object must not outlive the operation.
class StringEdit {
 public:
  [[nodiscard]] static bool is_edit(const Operation& operation);

  /// Prepares the edit of a string that has `size` bytes and may grow to `size_max`.
  StringEdit(const Operation& operation, uint64_t size, uint64_t size_max);

  /// Returns false if the command fails or has nothing to write.
  bool writes() const { return writes_ && code_ == OutcomeCode::kOk; }
  uint64_t size_after() const { return size_after_; }

  /// Changes the string if writes() is true, and returns the reply.
  [[nodiscard]] Outcome apply(ChunkedString* string) const;
  [[nodiscard]] Outcome apply(std::string* string) const;

 private:
  template <typename String>
  Outcome apply_to(String& string) const;

  OutcomeCode code_ = OutcomeCode::kOk;
  bool writes_ = true;
  uint64_t size_after_ = 0;
  uint64_t offset_ = 0;
  std::string_view patch_;
  std::vector<BitfieldOp> fields_;
};

}  // namespace kindred::types
