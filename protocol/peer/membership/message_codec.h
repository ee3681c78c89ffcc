#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "replication/membership/messages.h"

namespace kindred::peer {

/// Encodes `message` into `out` as the payload of a kMembership frame: kind, fields and sender.
/// The frame provides the version and the checksum. Thread-safe.
void encode_membership(const membership::MembershipMessage& message, std::string* out);

/// Decodes a membership message, or returns nullopt if it is malformed.
/// Memory use is proportional to the input size. Thread-safe.
[[nodiscard]] std::optional<membership::MembershipMessage> decode_membership(
    std::string_view bytes);

}  // namespace kindred::peer
