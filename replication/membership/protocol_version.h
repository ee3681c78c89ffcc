#pragma once

#include <cstdint>
#include <string>

namespace kindred::membership {

/// A version of the protocol between nodes. See docs/design/upgrades.md.
using ProtocolVersion = uint16_t;

/// The protocol of Kindred 0.9, which is the oldest that supports rolling upgrades.
inline constexpr ProtocolVersion kFirstProtocolVersion = 7;
/// The protocol of Kindred 0.10. It adds eviction, hash field TTLs, the commands that are newer
/// than Redis 7.0, and more than 16 databases.
inline constexpr ProtocolVersion kProtocolVersion8 = 8;

/// An inclusive range of protocol versions. The defaults are the versions that this build supports.
struct ProtocolRange {
  ProtocolVersion oldest = kFirstProtocolVersion;
  ProtocolVersion newest = kProtocolVersion8;

  bool contains(ProtocolVersion version) const { return oldest <= version && version <= newest; }
  /// Returns "version 7" or "versions 7 to 8".
  std::string text() const {
    return oldest == newest
               ? "version " + std::to_string(oldest)
               : "versions " + std::to_string(oldest) + " to " + std::to_string(newest);
  }
  friend bool operator==(const ProtocolRange&, const ProtocolRange&) = default;
};

inline constexpr ProtocolRange kSupportedProtocols;

}  // namespace kindred::membership
