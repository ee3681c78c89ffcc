#include "server/backup/sha256.h"

#include <array>

#include "replication/base/assert.h"

namespace kindred::backup {

Sha256::Sha256() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  const bool ok =
      context_ != nullptr && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1;
  KINDRED_ASSERT(ok, "OpenSSL provides SHA-256.");
}

void Sha256::add(std::string_view bytes) {
  const bool ok = EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1;
  KINDRED_ASSERT(ok, "SHA-256 accepts any input.");
}

std::string Sha256::finish() {
  std::array<unsigned char, 32> digest{};
  const bool ok = EVP_DigestFinal_ex(context_.get(), digest.data(), nullptr) == 1;
  KINDRED_ASSERT(ok, "A checksum is finished only once.");
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text;
  for (const unsigned char byte : digest) {
    text += {kDigits[byte >> 4], kDigits[byte & 15]};
  }
  return text;
}

}  // namespace kindred::backup
