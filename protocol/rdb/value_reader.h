#pragma once

#include "protocol/rdb/contents.h"
#include "protocol/rdb/fields.h"
#include "protocol/rdb/value_type.h"

namespace kindred::rdb {

/// Reads a value in any supported RDB encoding. Errors are recorded in `fields`.
void read_value(ValueType type, FieldReader& fields, Budget budget, Contents* contents);

}  // namespace kindred::rdb
