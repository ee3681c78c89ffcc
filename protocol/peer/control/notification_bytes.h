#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "replication/notifications/notification_message.h"

namespace kindred::peer {

/// Encodes a message as the payload of a kPublication frame. The first byte identifies the message
/// type. PollQuery::large_message is not included, to avoid copying it, so the caller must send it
/// directly after the returned bytes.
[[nodiscard]] std::string encode_notifications(const notifications::NotificationMessage& message);
/// Decodes a message. Returns nullopt if it is malformed or of another kind.
[[nodiscard]] std::optional<notifications::NotificationMessage> decode_notifications(
    std::string_view bytes);

}  // namespace kindred::peer
