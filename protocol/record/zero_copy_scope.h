#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "replication/base/bytes.h"
#include "replication/causal/value.h"

namespace kindred::record {

/// While this object exists, store_payload() on the same thread does not copy large values. It
/// leaves gaps in the output and records them here, so the values can be sent from their original
/// buffers.
class ZeroCopyScope {
 public:
  struct Gap {
    const char* at = nullptr;
    Value bytes;  // Owns the bytes that belong in the gap.
  };

  ZeroCopyScope() { current() = this; }
  ~ZeroCopyScope() { current() = nullptr; }
  ZeroCopyScope(const ZeroCopyScope&) = delete;
  ZeroCopyScope& operator=(const ZeroCopyScope&) = delete;

  /// Returns the gaps in the order they were written.
  const std::vector<Gap>& gaps() const { return gaps_; }

 private:
  friend char* store_payload(char* to, std::string_view bytes);

  static ZeroCopyScope*& current() {
    thread_local ZeroCopyScope* of_thread = nullptr;
    return of_thread;
  }
  static char* store_large(char* to, std::string_view bytes) {
    if (current() == nullptr) {
      return store_bytes(to, bytes);
    }
    current()->gaps_.push_back({to, Value::kept(bytes)});
    return to + bytes.size();
  }

  std::vector<Gap> gaps_;
};

/// Like store_bytes(), but skips copying a large value while a `ZeroCopyScope` exists.
inline char* store_payload(char* to, std::string_view bytes) {
  return bytes.size() < kLargeValueBytes ? store_bytes(to, bytes)
                                         : ZeroCopyScope::store_large(to, bytes);
}

}  // namespace kindred::record
