#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kindred::access {

/// The SHA-256 digest of a password. Users store only digests, never passwords.
using PasswordDigest = std::array<uint8_t, 32>;

PasswordDigest digest_of(std::string_view password);
/// Formats a digest as 64 lower-case hex digits, as used in ACL rules and files.
std::string to_hex(const PasswordDigest& digest);
/// Parses a digest. Returns nullopt unless `hex` is exactly 64 lower-case hex digits.
std::optional<PasswordDigest> digest_from_hex(std::string_view hex);
/// Compares two digests in constant time.
bool same_digest(const PasswordDigest& a, const PasswordDigest& b);

/// Returns a password of lower-case hex digits from the system's secure random source. `bits` is
/// rounded up to a multiple of four.
std::string random_password(unsigned bits);

}  // namespace kindred::access
