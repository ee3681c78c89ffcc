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

/// The large records and frames that a worker has in hand during one turn of its loop. A shard sees
/// only views; here they are traced back to their memory, so that nothing large is copied, and no
/// checksum is computed twice. One thread. docs/design/large-values.md
class LargeRecords {
 public:
  /// `bytes` are owned; records may lie in them.
  void add(Value bytes) { unchecked_.push_back(std::move(bytes)); }
  void add(CheckedRecord checked) { checked_.push_back(std::move(checked)); }
  /// Ends the life of all views that were handed out.
  void clear() {
    unchecked_.clear();
    checked_.clear();
  }

  /// `bytes`, owned: copied only where they lie in nothing that was added.
  [[nodiscard]] Value share(std::string_view bytes) const;
  /// The state's record if that is in hand already; else empty.
  [[nodiscard]] std::string_view find(const KeyRef& key, const State& state) const;
  /// That, or what encode_large_record() makes, which is added.
  [[nodiscard]] std::string_view encode(const KeyRef& key, const State& state);
  /// As decode_record(). Large strings share the record's memory where that was added.
  [[nodiscard]] bool decode(const KeyRef& key, std::string_view record, State* state);
  /// Makes the state's large strings share the memory that they lie in, where that was added.
  void share_strings(State* state) const;

 private:
  const Value* holder_of(std::string_view bytes) const;

  std::vector<Value> unchecked_;
  std::vector<CheckedRecord> checked_;
};

}  // namespace kindred
