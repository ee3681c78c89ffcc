#pragma once

#include <cstdint>

namespace kindred::rdb {

/// RDB opcodes, which appear in place of a value type.
enum class Opcode : uint8_t {
  kSlotImport = 243,  // Only in Valkey. Redis uses the number for key metadata.
  kSlotInfo = 244,
  kFunction = 245,
  kModuleData = 247,
  kIdleTime = 248,
  kFrequency = 249,
  kNote = 250,
  kSizes = 251,
  kExpiryMs = 252,
  kExpirySeconds = 253,
  kDatabase = 254,
  kEnd = 255,
};

}  // namespace kindred::rdb
