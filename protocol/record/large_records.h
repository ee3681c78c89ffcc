#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred::record {

/// Installs the process-wide BlockIndex, which maps a view back to the large ByteBlock that owns
/// it. Call this before other threads use blocks; later calls do nothing. Programs that link
/// LargeRecords call it automatically at startup.
void trace_large_blocks();

/// A large record whose checksum has already been computed or verified.
struct CheckedRecord {
  uint64_t key_hash = 0;
  Value record;  // Owns the record's bytes.
  /// If the record's last value was copied from another record, this points to the end of the
  /// original bytes. It lets the cache recognize that value by its address instead of comparing
  /// bytes.
  const char* source_end = nullptr;
};

/// Returns true if any version of the key has a value large enough to be shared by reference
/// instead of copied.
[[nodiscard]] inline bool has_large_value(const State& state) {
  for (const Sibling& sibling : state.siblings) {
    if (sibling.value.size() >= kLargeValueBytes) {
      return true;
    }
  }
  return false;
}

/// Makes each large string value in `state` share ownership of the buffer that it points into, so
/// that the value stays valid without being copied.
void share_strings(State* state);

/// Caches the large records that a worker handles in one event loop iteration, so that none is
/// encoded or checksummed twice. Not thread-safe. See docs/design/runtime.md.
class LargeRecords {
 public:
  void add(CheckedRecord checked) { checked_.push_back(std::move(checked)); }
  /// Empties the cache and invalidates all views returned from it.
  void clear() { checked_.clear(); }

  /// Returns the cached encoding of `state`, or an empty view.
  [[nodiscard]] std::string_view find(const KeyRef& key, const State& state) const;
  /// Returns the encoding of `state`, creating and caching it if necessary.
  [[nodiscard]] std::string_view encode(const KeyRef& key, const State& state);
  /// Like decode_record(), but if the record is in a ByteBlock, large strings share that block.
  [[nodiscard]] bool decode(const KeyRef& key, std::string_view record, State* state);

 private:
  std::vector<CheckedRecord> checked_;
};

}  // namespace kindred::record
