#pragma once

#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>

namespace kindred {

/// Returns `bytes` in hexadecimal, two digits per byte.
inline std::string hex(std::string_view bytes) {
  std::string text;
  char room[3];
  for (const char byte : bytes) {
    std::snprintf(room, sizeof room, "%02x", static_cast<uint8_t>(byte));
    text += room;
  }
  return text;
}

inline std::string from_hex(std::string_view text) {
  std::string bytes;
  for (size_t at = 0; at < text.size(); at += 2) {
    bytes += static_cast<char>(std::stoi(std::string(text.substr(at, 2)), nullptr, 16));
  }
  return bytes;
}

}  // namespace kindred
