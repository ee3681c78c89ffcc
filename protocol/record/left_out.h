#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "protocol/record/bytes.h"
#include "replication/causal/value.h"

namespace kindred {

/// While this object exists, store_load() on the same thread does not copy large values. It leaves
/// gaps in the output and records them here, so the values can be sent from their original buffers.
class LeftOut {
 public:
  struct Gap {
    const char* at = nullptr;
    Value bytes;  // Owns the bytes that belong in the gap.
  };

  LeftOut() { current() = this; }
  ~LeftOut() { current() = nullptr; }
  LeftOut(const LeftOut&) = delete;
  LeftOut& operator=(const LeftOut&) = delete;

  /// Returns the gaps in the order they were written.
  const std::vector<Gap>& gaps() const { return gaps_; }

 private:
  friend char* store_load(char* to, std::string_view bytes);

  static LeftOut*& current() {
    thread_local LeftOut* of_thread = nullptr;
    return of_thread;
  }
  [[gnu::noinline]] static char* store_large(char* to, std::string_view bytes) {
    if (current() == nullptr) {
      return store_bytes(to, bytes);
    }
    current()->gaps_.push_back({to, Value::kept(bytes)});
    return to + bytes.size();
  }

  std::vector<Gap> gaps_;
};

/// Like store_bytes(), but skips copying a large value while a `LeftOut` exists.
inline char* store_load(char* to, std::string_view bytes) {
  return bytes.size() < kLargeValueBytes ? store_bytes(to, bytes) : LeftOut::store_large(to, bytes);
}

}  // namespace kindred
