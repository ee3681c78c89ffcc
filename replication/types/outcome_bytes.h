#pragma once

#include <string>
#include <string_view>

#include "replication/ports/operation.h"

namespace kindred {

/// Encodes every field of an outcome except `epoch` and `replicas`. The result is never
/// empty. Log entries store it, so the format must stay readable (docs/design/formats.md).
[[nodiscard]] std::string encode_outcome(const Outcome& outcome);
/// Returns false if the bytes are malformed. The outcome owns its values.
[[nodiscard]] bool decode_outcome(std::string_view bytes, Outcome* outcome);

}  // namespace kindred
