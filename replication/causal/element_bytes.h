#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string_view>
#include <utility>

#include "replication/causal/dot.h"

namespace kindred {

// The stored form of named elements. It is defined here because whether a hash field has expired
// depends on the other siblings with its name. The functions tolerate any bytes.

/// An element with a value is stored as the name's length (one byte), the name and the value. This
/// length byte means that the real length follows in four bytes.
inline constexpr uint8_t kLongName = 0xff;
/// A stored element that starts with these bytes continues with its position (eight bytes) and its
/// normal encoding. They cannot start a hash field, because they would announce a name of 4 GB. A
/// set member that starts with them is always stored with a position, which may be 0.
inline constexpr std::string_view kPositionPrefix = "\xffKpo\xf3\x9d\xc1\x86";
inline constexpr size_t kPositionHeaderBytes = kPositionPrefix.size() + sizeof(Stamp);

/// Removes the position from the front of `bytes` and returns it, or returns 0 if there is none.
inline Stamp take_element_position(std::string_view* bytes) {
  Stamp position = 0;
  if (bytes->size() >= kPositionHeaderBytes && bytes->starts_with(kPositionPrefix)) {
    std::memcpy(&position, bytes->data() + kPositionPrefix.size(), sizeof position);
    bytes->remove_prefix(kPositionHeaderBytes);
  }
  return position;
}

/// Splits an element without a position into its name and its value.
inline std::pair<std::string_view, std::string_view> split_name_and_value(std::string_view bytes) {
  if (bytes.empty()) {
    return {};
  }
  size_t length = static_cast<uint8_t>(bytes.front());
  bytes.remove_prefix(1);
  if (length == kLongName) {
    uint32_t long_length = 0;
    if (bytes.size() < sizeof long_length) {
      return {};
    }
    std::memcpy(&long_length, bytes.data(), sizeof long_length);
    bytes.remove_prefix(sizeof long_length);
    length = long_length;
  }
  length = std::min(length, bytes.size());
  return {bytes.substr(0, length), bytes.substr(length)};
}

}  // namespace kindred
