#include "protocol/context/base64url.h"

#include <array>
#include <cstdint>

namespace kindred::context {

namespace {

constexpr std::string_view kAlphabet =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr uint8_t kInvalid = 0xff;

constexpr std::array<uint8_t, 256> make_values() {
  std::array<uint8_t, 256> values{};
  values.fill(kInvalid);
  for (size_t i = 0; i < kAlphabet.size(); ++i) {
    values[static_cast<uint8_t>(kAlphabet[i])] = static_cast<uint8_t>(i);
  }
  return values;
}

constexpr std::array<uint8_t, 256> kDigitValues = make_values();

}  // namespace

std::string encode_base64url(std::string_view bytes) {
  std::string text;
  text.reserve((bytes.size() * 4 + 2) / 3);
  uint32_t bits = 0;
  unsigned bit_count = 0;
  for (const char byte : bytes) {
    bits = (bits << 8) | static_cast<uint8_t>(byte);
    for (bit_count += 8; bit_count >= 6;) {
      bit_count -= 6;
      text.push_back(kAlphabet[(bits >> bit_count) & 63]);
    }
  }
  if (bit_count > 0) {
    text.push_back(kAlphabet[(bits << (6 - bit_count)) & 63]);
  }
  return text;
}

bool decode_base64url(std::string_view text, char* to) {
  if (text.size() % 4 == 1) {
    return false;
  }
  uint32_t bits = 0;
  unsigned bit_count = 0;
  for (const char character : text) {
    const uint8_t value = kDigitValues[static_cast<uint8_t>(character)];
    if (value == kInvalid) {
      return false;
    }
    bits = (bits << 6) | value;
    bit_count += 6;
    if (bit_count >= 8) {
      bit_count -= 8;
      *to++ = static_cast<char>(bits >> bit_count);
    }
  }
  return (bits & ((1U << bit_count) - 1)) == 0;
}

}  // namespace kindred::context
