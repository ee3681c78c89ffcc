#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kindred::session {

inline constexpr std::string_view kRequestTooLargeError =
    "ERR the request needs more memory than request-memory-limit allows, nothing was applied; "
    "split the request or raise the limit";

/// Counts the memory of one command, script or transaction against `request-memory-limit`. The
/// largest single value is free, so that any key that can be stored can also be read and copied.
/// Copies are independent: charge a copy for memory that is needed only temporarily. See
/// docs/design/runtime.md.
class RequestMemory {
 public:
  /// Counts bytes that are not one stored value, such as an index or a table.
  void add(uint64_t bytes) { bytes_ += bytes; }
  /// Counts one argument, or what is read from or written to one key.
  void add_value(uint64_t bytes) {
    bytes_ += std::min(bytes, largest_);
    largest_ = std::max(bytes, largest_);
  }

  bool exceeds(uint64_t bytes_max) const { return bytes_ > bytes_max; }

 private:
  uint64_t bytes_ = 0;  // Excludes `largest_`.
  uint64_t largest_ = 0;
};

}  // namespace kindred::session
