#pragma once

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

// Helpers that serialize requests and replies into the `value` field of an Operation or Outcome.
// Numbers use native byte order, which bitfield.cc asserts to be little-endian.

namespace kindred {

template <typename T>
void put(std::string* out, T value) {
  out->append(reinterpret_cast<const char*>(&value), sizeof value);
}

inline void put_bytes(std::string* out, std::string_view bytes) {
  put(out, static_cast<uint32_t>(bytes.size()));
  out->append(bytes);
}

/// Decodes values written by put() and put_bytes(). After reading past the end, ok() stays false.
/// Returned views point into the input.
class PackedDecoder {
 public:
  explicit PackedDecoder(std::string_view bytes) : rest_(bytes) {}

  template <typename T>
  T take() {
    T value{};
    if (rest_.size() < sizeof value) {
      ok_ = false;
      rest_ = {};
      return value;
    }
    std::memcpy(&value, rest_.data(), sizeof value);
    rest_.remove_prefix(sizeof value);
    return value;
  }
  std::string_view take_bytes(size_t size) {
    if (rest_.size() < size) {
      ok_ = false;
      rest_ = {};
      return {};
    }
    const std::string_view bytes = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return bytes;
  }
  std::string_view take_bytes() { return take_bytes(take<uint32_t>()); }
  std::string_view take_rest() { return take_bytes(rest_.size()); }
  /// Marks the input as malformed unless `holds` is true.
  void expect(bool holds) { ok_ = ok_ && holds; }
  bool ok() const { return ok_; }
  bool at_end() const { return rest_.empty(); }

 private:
  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace kindred
