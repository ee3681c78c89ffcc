#pragma once

#include <string>
#include <string_view>

#include "replication/ports/operation.h"
#include "replication/ports/site_messages.h"

namespace kindred::types {

/// Encodes every field of an outcome except `epoch` and `replicas`. The result is never empty. It
/// is stored on disk in log entries, so format changes must be backward compatible
/// (docs/design/formats.md).
[[nodiscard]] std::string encode_outcome(const Outcome& outcome);
/// Decodes the output of encode_outcome(), and returns false if it is malformed. Values are copied,
/// so the outcome may outlive `bytes`.
[[nodiscard]] bool decode_outcome(std::string_view bytes, Outcome* outcome);

/// Like the functions above, for a logged reply, which may also list the versions that its request
/// has seen. Without versions, the encoding is that of the outcome.
[[nodiscard]] std::string encode_logged_reply(const Outcome& outcome,
                                              std::span<const KeyVersion> versions);
[[nodiscard]] bool decode_logged_reply(std::string_view bytes, Outcome* outcome,
                                       std::vector<KeyVersion>* versions);

}  // namespace kindred::types
