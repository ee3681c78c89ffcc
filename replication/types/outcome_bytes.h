#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/ports/operation.h"
#include "replication/ports/site_messages.h"

namespace kindred::types {

/// Encodes the reply that a log entry keeps for retries: the outcome, and the versions that its
/// request has seen. The result is never empty. If `recipient` is set, the log must keep the reply
/// until that node has received it.
[[nodiscard]] std::string encode_logged_reply(const Outcome& outcome,
                                              std::span<const KeyVersion> versions,
                                              NodeId recipient = 0);
/// Returns the `recipient` of an encoded reply, or 0.
[[nodiscard]] NodeId recipient_of(std::string_view bytes);
/// Returns false if the bytes are malformed. The results own their values.
[[nodiscard]] bool decode_logged_reply(std::string_view bytes, Outcome* outcome,
                                       std::vector<KeyVersion>* versions);

}  // namespace kindred::types
