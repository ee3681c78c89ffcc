#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/base/bytes.h"

// The fixed-width layout of stored elements, and of the arguments of internal commands.
namespace kindred::types {

template <typename T>
void put(std::string* out, T value) {
  ByteWriter(out).fixed(value);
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

/// Decodes values written by put() and put_bytes().
class PackedDecoder : public ByteReader {
 public:
  using ByteReader::ByteReader;

  /// Decodes several fields in order.
  template <typename... T>
  void read(T*... fields) {
    (read_field(fields), ...);
  }
  std::string_view take_bytes() { return raw(u32()); }

 private:
  template <typename T>
  void read_field(T* field) {
    *field = fixed<T>();
  }
  void read_field(bool* field) { *field = boolean(); }
};

}  // namespace kindred::types
