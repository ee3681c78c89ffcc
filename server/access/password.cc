#include "server/access/password.h"

#include <openssl/evp.h>

#include <cstdio>
#include <cstdlib>

#include <boost/algorithm/hex.hpp>
#include <iterator>
#include "protocol/hmac/hmac.h"

namespace kindred::access {

namespace {

// Aborts if OpenSSL failed, for example for lack of memory. Continuing with an invalid digest could
// authenticate the wrong client.
void require_crypto(bool done) {
  if (!done) [[unlikely]] {
    std::fprintf(stderr, "OpenSSL could not hash a password; aborting\n");
    std::abort();
  }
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
  boost::algorithm::hex_lower(digest, std::back_inserter(hex));
  return hex;
}

std::optional<PasswordDigest> digest_from_hex(std::string_view hex) {
  PasswordDigest digest;
  if (hex.size() != 2 * digest.size() ||
      hex.find_first_not_of("0123456789abcdef") != std::string_view::npos) {
    return std::nullopt;
  }
  boost::algorithm::unhex(hex.begin(), hex.end(), digest.begin());
  return digest;
}

bool same_digest(const PasswordDigest& a, const PasswordDigest& b) {
  return hmac::constant_time_equals(hmac::as_bytes(a), hmac::as_bytes(b));
}

std::string random_password(unsigned bits) {
  const size_t digits = (bits + 3) / 4;
  std::string bytes((digits + 1) / 2, '\0');
  hmac::fill_random(bytes.data(), bytes.size());
  return boost::algorithm::hex_lower(bytes).substr(0, digits);
}

}  // namespace kindred::access
