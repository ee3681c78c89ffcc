#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <string_view>

struct evp_mac_ctx_st;

namespace kindred::hmac {

/// Computes HMAC-SHA-256 with a fixed key. Aborts the process if OpenSSL fails. Not thread-safe.
class Hmac {
 public:
  using Digest = std::array<uint8_t, 32>;

  explicit Hmac(std::string_view key);

  /// Returns the HMAC of the concatenated parts.
  Digest digest(std::initializer_list<std::string_view> parts);

 private:
  struct Release {
    void operator()(evp_mac_ctx_st* context) const;
  };
  std::unique_ptr<evp_mac_ctx_st, Release> context_;
};

/// Views a digest as bytes, for example to use it as a derived key.
inline std::string_view as_bytes(const Hmac::Digest& digest) {
  return {reinterpret_cast<const char*>(digest.data()), digest.size()};
}

/// Compares two strings in constant time. Only a difference in length returns early.
[[nodiscard]] bool constant_time_equals(std::string_view a, std::string_view b);

/// Fills `to` with cryptographically secure random bytes.
void fill_random(char* to, size_t size);

}  // namespace kindred::hmac
