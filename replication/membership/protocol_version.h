#pragma once

#include <cstdint>
#include <string>

namespace kindred::membership {

/// A version of the protocol between nodes. See docs/design/membership.md.
using ProtocolVersion = uint16_t;

/// No release that sends a lower version in its frame headers can share a cluster with this one.
inline constexpr ProtocolVersion kFirstProtocolVersion = 10;

/// An inclusive range of protocol versions. The defaults are the versions that this build supports.
struct ProtocolRange {
  ProtocolVersion oldest = kFirstProtocolVersion;
  ProtocolVersion newest = 10;

  bool contains(ProtocolVersion version) const { return oldest <= version && version <= newest; }
  /// Returns "version 10" or "versions 10 to 11".
  std::string text() const {
    return oldest == newest
               ? "version " + std::to_string(oldest)
               : "versions " + std::to_string(oldest) + " to " + std::to_string(newest);
  }
  friend bool operator==(const ProtocolRange&, const ProtocolRange&) = default;
};

inline constexpr ProtocolRange kSupportedProtocols;

}  // namespace kindred::membership
