#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "protocol/record/bytes.h"
#include "replication/causal/value.h"

namespace kindred {

/// While one lives, store_load() on its thread copies no large bytes. It leaves their places empty
/// and notes them here, so that they can be sent from where they lie.
class LeftOut {
 public:
  struct Gap {
    const char* at = nullptr;
    Value bytes;  // owned
  };

  LeftOut() { current() = this; }
  ~LeftOut() { current() = nullptr; }
  LeftOut(const LeftOut&) = delete;
  LeftOut& operator=(const LeftOut&) = delete;

  /// In the order in which they were left.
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

/// store_bytes() for a value or a record, which may be large.
inline char* store_load(char* to, std::string_view bytes) {
  return bytes.size() < kLargeValueBytes ? store_bytes(to, bytes) : LeftOut::store_large(to, bytes);
}

}  // namespace kindred
