#pragma once

#include <compare>
#include <cstdint>

#include "replication/ports/ports.h"

namespace kindred::session {

/// Identifies a session within a worker. An `index` is reused after its session ends, but with a
/// different `generation`, so an old id does not find the new session.
struct SessionId {
  uint32_t index = 0;
  uint16_t generation = 0;
  friend auto operator<=>(const SessionId&, const SessionId&) = default;
};

/// The fields of a ClientToken, which routes a response back to its request: the session, the
/// command's reply slot, and `part`, which numbers the requests of one command. The node may use
/// the top 8 bits, but must clear them before it returns the token.
struct TokenParts {
  static constexpr unsigned kPartBits = 12;
  static constexpr unsigned kSlotBits = 10;
  static constexpr unsigned kGenerationBits = 16;
  static constexpr unsigned kIndexBits = 18;

  SessionId session;
  uint32_t slot = 0;
  uint32_t part = 0;
  friend bool operator==(const TokenParts&, const TokenParts&) = default;

  constexpr ClientToken pack() const {
    ClientToken token = session.index;
    token = token << kGenerationBits | session.generation;
    token = token << kSlotBits | slot;
    return token << kPartBits | part;
  }
  static constexpr TokenParts unpack(ClientToken token) {
    TokenParts parts;
    parts.part = token & ((1U << kPartBits) - 1);
    token >>= kPartBits;
    parts.slot = token & ((1U << kSlotBits) - 1);
    token >>= kSlotBits;
    parts.session.generation = static_cast<uint16_t>(token);
    token >>= kGenerationBits;
    parts.session.index = token & ((1U << kIndexBits) - 1);
    return parts;
  }
};

/// The maximum numbers of sessions per worker, commands in flight per session, and operations in
/// flight per command. They follow from the widths of the token's fields.
/// The highest session index is reserved for key migration and WatchAudit, which have no client.
inline constexpr uint32_t kSessionsMax = (1U << TokenParts::kIndexBits) - 1;
inline constexpr uint32_t kSlotsMax = 1U << TokenParts::kSlotBits;
inline constexpr uint32_t kPartsMax = 1U << TokenParts::kPartBits;
inline constexpr ClientToken kFirstAuditToken = TokenParts{{kSessionsMax, 1U << 15}, 0, 0}.pack();

}  // namespace kindred::session
