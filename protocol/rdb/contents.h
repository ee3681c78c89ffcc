#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/rdb/fields.h"
#include "replication/causal/state.h"
#include "replication/types/items.h"

namespace kindred::rdb {

/// A decoded value, independent of its RDB encoding.
struct Contents {
  uint8_t type = kTypeString;
  std::string_view string;  // A string that was stored verbatim. It points into the payload.
  std::string unpacked;     // A string that was compressed or encoded as an integer.
  types::ItemWriter items;  // A collection's items, in the format of types::contents_of().
};

/// Limits the decoded size of a payload, because a small payload can expand enormously.
class Budget {
 public:
  Budget(uint64_t bytes_max, size_t elements_max)
      : bytes_left_(bytes_max), elements_left_(elements_max) {}

  /// Deducts `bytes` from the budget. If too little is left, fails the reader and returns false.
  [[nodiscard]] bool take_bytes(uint64_t bytes, FieldReader& fields) {
    return take(bytes, &bytes_left_, DecodeError::kTooLong, fields);
  }
  [[nodiscard]] bool take_element(FieldReader& fields) {
    return take(1, &elements_left_, DecodeError::kTooManyElements, fields);
  }

 private:
  static bool take(uint64_t wanted, uint64_t* left, DecodeError defect, FieldReader& fields) {
    if (wanted > *left) {
      fields.fail(defect);
      return false;
    }
    *left -= wanted;
    return true;
  }

  uint64_t bytes_left_;
  uint64_t elements_left_;
};

}  // namespace kindred::rdb
