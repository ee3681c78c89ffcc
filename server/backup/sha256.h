#pragma once

#include <openssl/evp.h>

#include <memory>
#include <string>
#include <string_view>

namespace kindred::backup {

/// Computes the SHA-256 checksum of a stream of bytes.
class Sha256 {
 public:
  Sha256();

  void add(std::string_view bytes);
  /// Returns 64 hexadecimal digits. The object must not be used afterwards.
  std::string finish();

 private:
  std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context_;
};

}  // namespace kindred::backup
