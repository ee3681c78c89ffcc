#pragma once

#include <array>

#include "replication/types/data_type.h"

namespace kindred::types {

// Each function returns the only instance of a type, and is defined in that type's folder.
const DataType& string_type();
const DataType& hash_type();
const DataType& set_type();
const DataType& sorted_set_type();
const DataType& list_type();
const DataType& hyperloglog_type();
const DataType& stream_type();
const DataType& chunk_type();

/// All data types. A type must be listed here for data_type() to find it.
inline constexpr std::array kDataTypes = {
    string_type, hash_type,        set_type,    sorted_set_type,
    list_type,   hyperloglog_type, stream_type, chunk_type,
};

}  // namespace kindred::types
