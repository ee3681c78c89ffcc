#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace kindred::resp {

/// Encodes bytes as standard base64 with padding (RFC 4648). The input must be smaller than 1 GB.
std::string encode_base64(std::string_view bytes);
/// The inverse of encode_base64(). Returns nullopt for any text that it would not produce.
std::optional<std::string> decode_base64(std::string_view text);

}  // namespace kindred::resp
