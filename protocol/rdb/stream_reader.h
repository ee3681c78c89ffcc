#pragma once

#include "protocol/rdb/contents.h"
#include "protocol/rdb/fields.h"
#include "protocol/rdb/value_type.h"

namespace kindred::rdb {

/// The flags of a stream entry in a listpack. Source: t_stream.c and rdb.c of Redis 7.0.15.
namespace entry_flag {
inline constexpr int64_t kDeleted = 1;
/// The entry has the same field names as the first entry of its listpack.
inline constexpr int64_t kSameFields = 2;
}  // namespace entry_flag

/// Reads a stream and its consumer groups. kStream1 lacks the entries-added and entries-read
/// counters, so they are estimated as Redis does.
void read_stream(ValueType type, FieldReader& fields, Budget budget, Contents* contents);

}  // namespace kindred::rdb
