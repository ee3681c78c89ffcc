#pragma once

#include <cstddef>
#include <cstdint>

#include "protocol/rdb/value_type.h"

// Redis modules precede each field that they save with its type, so their data can be skipped.

namespace kindred::rdb {

/// Returns whether `mark` introduces the data that modules have attached to a key (Redis 8.6). That
/// data precedes the value's type. It has a count and, for each module, a class id and fields.
[[nodiscard]] constexpr bool is_key_metadata(uint8_t mark, uint16_t version) {
  return mark == 243 && version < kValkeyVersionMin;
}
/// The bit of a 32-bit class id that allows a server without the module to discard the metadata.
inline constexpr uint32_t kMetadataIsOptional = 1;

/// Skips a module's fields and their end marker. Returns false if a field has an unknown type.
/// `input.length()` must return 0 once the input has failed.
template <typename Input>
[[nodiscard]] bool skip_module_fields(Input& input) {
  enum class Field : uint64_t { kEnd, kSigned, kUnsigned, kFloat, kDouble, kString };
  while (true) {
    switch (static_cast<Field>(input.length())) {
      case Field::kEnd:
        return true;
      case Field::kSigned:
      case Field::kUnsigned:
        input.length();
        break;
      case Field::kFloat:
        input.skip(sizeof(float));
        break;
      case Field::kDouble:
        input.skip(sizeof(double));
        break;
      case Field::kString:
        input.skip_string();
        break;
      default:
        return false;
    }
  }
}

}  // namespace kindred::rdb
