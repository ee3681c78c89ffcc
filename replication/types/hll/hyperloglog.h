#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/elements.h"
#include "replication/types/key.h"

namespace kindred::types {

/// Error codes that are returned in place of a HyperLogLog count.
enum HyperLogLogError : int64_t {
  kNoHyperLogLog = -1,  // The string is not a HyperLogLog.
  kCorrupted = -2,      // The header is valid, but the registers are not.
};

/// Estimates the number of distinct elements with 16,384 registers (Flajolet et al. 2007).
/// Concurrent versions merge by taking the maximum of each register. The encoding, hash function
/// and estimator are those of Redis, so counts match and values can be exchanged with Redis.
class HyperLogLog {
 public:
  static constexpr size_t kRegisters = 16'384;

  /// Returns whether a string has a valid HyperLogLog header and size. Registers are not checked.
  [[nodiscard]] static bool is_payload(std::string_view bytes);

  [[nodiscard]] static bool is_dense_payload(std::string_view bytes);

  /// Adds an element and returns whether a register changed.
  bool add(std::string_view element);
  /// Merges an encoded HyperLogLog. Returns false if it is corrupt, possibly after a partial merge.
  [[nodiscard]] bool merge(std::string_view payload);

  [[nodiscard]] uint64_t count() const;
  /// Returns the Redis encoding. It is sparse if that is short and no merged input was dense.
  [[nodiscard]] std::string payload() const;

  const std::array<uint8_t, kRegisters>& registers() const { return registers_; }

 private:
  [[nodiscard]] bool merge_sparse(std::string_view runs);
  void merge_dense(std::string_view bytes);
  [[nodiscard]] std::string sparse_payload() const;
  [[nodiscard]] std::string dense_payload() const;

  std::array<uint8_t, kRegisters> registers_{};
  bool is_dense_ = false;
};

/// Returns the estimated cardinality of an encoded HyperLogLog, or a `HyperLogLogError`.
[[nodiscard]] int64_t count_of_hyperloglog(std::string_view payload);

/// Returns the union of a key's unexpired HyperLogLog versions, including strings in that format.
/// `state` must have at least one unexpired version of type kTypeHyperLogLog.
[[nodiscard]] Value merged_hyperloglog(const State& state, uint64_t now_ms);

/// These execute PFADD, and PFMERGE with an encoded source. They return 1 if the key changed, 0 if
/// not, or a `HyperLogLogError`.
[[nodiscard]] int64_t add_to_hyperloglog(Key& key, Names elements);
[[nodiscard]] int64_t merge_into_hyperloglog(Key& key, std::string_view payload);

}  // namespace kindred::types
