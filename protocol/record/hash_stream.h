#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

namespace kindred::record {

/// Computes hash64() incrementally. Not thread-safe.
class HashStream {
 public:
  HashStream();
  ~HashStream();
  HashStream(const HashStream&) = delete;
  HashStream& operator=(const HashStream&) = delete;

  void reset();
  void add(std::string_view bytes);
  /// Returns the hash of all bytes added since the last reset().
  [[nodiscard]] uint64_t value() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace kindred::record
