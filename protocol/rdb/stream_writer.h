#pragma once

#include <string_view>

#include "protocol/rdb/fields.h"

namespace kindred::rdb {

/// Writes a stream and its consumer groups in the format of Redis 7.0, without the leading type
/// byte.
void write_stream(std::string_view contents, FieldWriter& fields);

}  // namespace kindred::rdb
