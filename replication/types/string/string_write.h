#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "replication/types/key.h"
#include "replication/types/string/bitfield.h"

namespace kindred::types {

// The writes of strings, and of the TTL of any key. If a function takes `old` and that is not null,
// the key must be a string or missing, and `old` receives its value.

/// These return the new value.
int64_t increment_string(Key& key, int64_t by);
Value increment_string_by_float(Key& key, std::string_view by);

/// Deletes a string and returns it.
std::optional<Value> take_string(Key& key);

/// An APPEND, SETRANGE, SETBIT or BITFIELD, which can change a chunked string in place.
struct StringEdit {
  bool appends = false;  // If true, `offset` is ignored.
  uint64_t offset = 0;
  std::string_view patch = {};
  std::span<const BitfieldOp> fields = {};  // If there are any, at least one of them must write.

  // The results.
  uint64_t size = 0;
  bool are_bits_changed = false;
  std::vector<BitfieldResult> field_results = {};

  bool writes() const { return appends || !patch.empty() || !fields.empty(); }
  /// Sets `size` for a string that has `old_size` bytes. Returns false if it would be too long.
  [[nodiscard]] bool prepare(uint64_t old_size, const MutationLimits& limits);
  /// Requires prepare() and writes().
  void apply(ChunkedString* string);
};

/// Returns whether the edit wrote the key.
bool edit_string(Key& key, StringEdit* edit);

/// The conditions of EXPIRE. As in Redis, a key without a TTL counts as having an infinite one.
struct ExpireConditions {
  bool if_none = false;     // NX
  bool if_any = false;      // XX
  bool if_later = false;    // GT
  bool if_earlier = false;  // LT
};

/// These return whether they changed the key. An expiry time that has passed deletes it.
bool expire_key(Key& key, uint64_t at_ms, ExpireConditions terms = {},
                std::optional<Value>* old = nullptr);
bool persist_key(Key& key, std::optional<Value>* old = nullptr);

}  // namespace kindred::types
