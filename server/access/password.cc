#include "server/access/password.h"

#include <openssl/evp.h>

#include <cstdio>
#include <cstdlib>

#include "protocol/hmac/hmac.h"

namespace kindred::access {

namespace {

constexpr char kHexDigits[] = "0123456789abcdef";

// Aborts if OpenSSL failed, for example for lack of memory. Continuing with an invalid digest could
// authenticate the wrong client.
void require_crypto(bool done) {
  if (!done) [[unlikely]] {
    std::fprintf(stderr, "OpenSSL could not hash a password; aborting\n");
    std::abort();
  }
}

int hex_value(char digit) {
  if (digit >= '0' && digit <= '9') {
    return digit - '0';
  }
  return digit >= 'a' && digit <= 'f' ? digit - 'a' + 10 : -1;
}

}  // namespace

PasswordDigest digest_of(std::string_view password) {
  PasswordDigest digest;
  unsigned size = 0;
  require_crypto(EVP_Digest(password.data(), password.size(), digest.data(), &size, EVP_sha256(),
                            nullptr) == 1 &&
                 size == digest.size());
  return digest;
}

std::string to_hex(const PasswordDigest& digest) {
  std::string hex;
  for (const uint8_t byte : digest) {
    hex += kHexDigits[byte >> 4];
    hex += kHexDigits[byte & 15];
  }
  return hex;
}

std::optional<PasswordDigest> digest_from_hex(std::string_view hex) {
  PasswordDigest digest;
  if (hex.size() != 2 * digest.size()) {
    return std::nullopt;
  }
  for (size_t i = 0; i < digest.size(); ++i) {
    const int high = hex_value(hex[2 * i]);
    const int low = hex_value(hex[2 * i + 1]);
    if (high < 0 || low < 0) {
      return std::nullopt;
    }
    digest[i] = static_cast<uint8_t>(high << 4 | low);
  }
  return digest;
}

bool same_digest(const PasswordDigest& a, const PasswordDigest& b) {
  return hmac::constant_time_equals(hmac::as_bytes(a), hmac::as_bytes(b));
}

std::string random_password(unsigned bits) {
  const size_t digits = (bits + 3) / 4;
  std::string bytes((digits + 1) / 2, '\0');
  hmac::fill_random(bytes.data(), bytes.size());
  std::string hex;
  for (size_t i = 0; i < digits; ++i) {
    const auto byte = static_cast<uint8_t>(bytes[i / 2]);
    hex += kHexDigits[i % 2 == 0 ? byte >> 4 : byte & 15];
  }
  return hex;
}

}  // namespace kindred::access
