#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace kindred::context {

/// Encodes bytes as URL-safe base64 without padding (RFC 4648, section 5). Thread-safe.
[[nodiscard]] std::string encode_base64url(std::string_view bytes);

/// Returns the decoded size of `text_size` characters.
constexpr size_t base64url_decoded_size(size_t text_size) {
  return text_size * 3 / 4;
}

/// Writes base64url_decoded_size(text.size()) bytes to `to`. Decoding is strict: it returns false
/// for invalid characters, padding, an impossible length or non-zero trailing bits.
[[nodiscard]] bool decode_base64url(std::string_view text, char* to);

}  // namespace kindred::context
