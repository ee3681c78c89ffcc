#include "protocol/rdb/value_type.h"

namespace kindred::rdb {

std::string name_of_refused(uint8_t type, uint16_t version) {
  const auto known = static_cast<ValueType>(type);
  if (known == ValueType::kModule || known == ValueType::kModuleUnmarked) {
    return "a Redis module value";
  }
  if (is_of_valkey(type, version)
          ? type == kValkeyHashOfLifetimes
          : known == ValueType::kHashOfLifetimes || known == ValueType::kHashListpackOfLifetimes) {
    return "a hash with per-field TTLs";
  }
  return "a value of type " + std::to_string(type) + " of RDB version " + std::to_string(version);
}

}  // namespace kindred::rdb
