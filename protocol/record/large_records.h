#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred {

/// A large record whose checksum is known to be right.
struct CheckedRecord {
  uint64_t key_hash = 0;
  Value record;                      // owned
  const char* source_end = nullptr;  // of the record whose last value it has a copy of
};

/// Whether a state has a value that is worth not being copied.
[[nodiscard]] inline bool has_large_value(const State& state) {
  for (const Sibling& sibling : state.siblings) {
    if (sibling.value.size() >= kLargeValueBytes) {
      return true;
    }
  }
  return false;
}

/// Makes the state's large strings share the blocks that they lie in.
void share_strings(State* state);

/// The large records that a worker has in hand during one turn of its loop: none of them is made
/// again, and no checksum is computed twice. One thread. docs/design/large-values.md
class LargeRecords {
 public:
  void add(CheckedRecord checked) { checked_.push_back(std::move(checked)); }
  /// Ends the life of all views that were handed out.
  void clear() { checked_.clear(); }

  /// The state's record if that is in hand already; else empty.
  [[nodiscard]] std::string_view find(const KeyRef& key, const State& state) const;
  /// That, or what encode_large_record() makes, which is added.
  [[nodiscard]] std::string_view encode(const KeyRef& key, const State& state);
  /// As decode_record(). Large strings share the record's memory where that is a block.
  [[nodiscard]] bool decode(const KeyRef& key, std::string_view record, State* state);

 private:
  std::vector<CheckedRecord> checked_;
};

}  // namespace kindred
