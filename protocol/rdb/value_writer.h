#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/rdb/value_type.h"

namespace kindred::rdb {

/// Appends a type byte and a value in its oldest encoding, and returns the RDB version to use.
/// Only streams use listpacks, because Redis compacts other small values when loading them.
/// `contents` has the format of types::contents_of().
/// Returns nullopt if Redis has no such type.
std::optional<uint16_t> write_value(uint8_t type, std::string_view contents, std::string* out);

}  // namespace kindred::rdb
