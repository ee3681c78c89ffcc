#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

// Helpers that serialize requests and replies into the `value` field of an Operation or Outcome.

static_assert(std::endian::native == std::endian::little, "Numbers are copied without conversion.");

namespace kindred::types {

template <typename T>
void put(std::string* out, T value) {
  out->append(reinterpret_cast<const char*>(&value), sizeof value);
}

/// Appends a presence byte, followed by the number or by 0.
inline void put(std::string* out, std::optional<int64_t> number) {
  put(out, number.has_value());
  put(out, number.value_or(0));
}

template <typename First, typename Second, typename... Rest>
void put(std::string* out, First first, Second second, Rest... rest) {
  put(out, first);
  put(out, second, rest...);
}

/// Returns the fields as put() encodes them.
std::string pack_fields(auto... fields) {
  std::string bytes;
  put(&bytes, fields...);
  return bytes;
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
    if (const std::string_view bytes = take_bytes(sizeof value); !bytes.empty()) {
      std::memcpy(&value, bytes.data(), sizeof value);
    }
    return value;
  }

  /// Decodes several fields in order.
  template <typename... T>
  void read(T*... fields) {
    (read_field(fields), ...);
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
  template <typename T>
  void read_field(T* field) {
    *field = take<T>();
  }
  void read_field(bool* field) {
    const auto byte = take<uint8_t>();
    expect(byte <= 1);
    *field = byte == 1;
  }
  void read_field(std::optional<int64_t>* field) {
    const bool is_present = take<uint8_t>() != 0;
    const auto number = take<int64_t>();
    *field = is_present ? std::optional(number) : std::nullopt;
  }

  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace kindred::types
