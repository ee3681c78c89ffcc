#include "protocol/hmac/hmac.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/params.h>
#include <openssl/rand.h>

#include <cstdio>
#include <cstdlib>

namespace kindred::hmac {

namespace {

const unsigned char* as_unsigned(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

// Aborts the process if an OpenSSL call failed. That happens only if memory is exhausted, or
// SHA-256 or the random source is unavailable.
void require_hmac(bool done) {
  if (!done) [[unlikely]] {
    std::fprintf(stderr, "OpenSSL failed to compute HMAC-SHA-256\n");
    std::abort();
  }
}

}  // namespace

void Hmac::Release::operator()(evp_mac_ctx_st* context) const {
  EVP_MAC_CTX_free(context);
}

Hmac::Hmac(std::string_view key) {
  const std::unique_ptr<EVP_MAC, decltype(&EVP_MAC_free)> mac(
      EVP_MAC_fetch(nullptr, "HMAC", nullptr), EVP_MAC_free);
  require_hmac(mac != nullptr);
  context_.reset(EVP_MAC_CTX_new(mac.get()));
  char name[] = "SHA256";
  const OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, name, 0),
                                   OSSL_PARAM_construct_end()};
  require_hmac(context_ != nullptr &&
               EVP_MAC_init(context_.get(), as_unsigned(key), key.size(), parameters) == 1);
}

Hmac::Digest Hmac::digest(std::initializer_list<std::string_view> parts) {
  EVP_MAC_CTX* const mac = context_.get();
  require_hmac(EVP_MAC_init(mac, nullptr, 0, nullptr) == 1);
  for (const std::string_view part : parts) {
    require_hmac(EVP_MAC_update(mac, as_unsigned(part), part.size()) == 1);
  }
  Digest full_digest;
  size_t size = 0;
  require_hmac(EVP_MAC_final(mac, full_digest.data(), &size, full_digest.size()) == 1 &&
               size == full_digest.size());
  return full_digest;
}

bool constant_time_equals(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

void fill_random(char* to, size_t size) {
  require_hmac(RAND_bytes(reinterpret_cast<unsigned char*>(to), static_cast<int>(size)) == 1);
}

}  // namespace kindred::hmac
