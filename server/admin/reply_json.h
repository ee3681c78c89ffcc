#pragma once

#include <string>
#include <string_view>

#include "protocol/resp/reply_parser.h"

namespace kindred::admin {

/// Appends a reply to `out` as JSON. Values that JSON or JavaScript cannot represent become objects
/// with one member whose name starts with '$' (docs/design/tools.md). Thread-safe.
void append_json(const resp::Reply& reply, std::string* out);

}  // namespace kindred::admin
