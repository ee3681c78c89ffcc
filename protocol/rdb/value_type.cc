#include "protocol/rdb/value_type.h"

namespace kindred::rdb {

std::string describe_unsupported_type(uint8_t type, uint16_t version) {
  const auto known = static_cast<ValueType>(type);
  if (known == ValueType::kModule || known == ValueType::kModuleUnmarked) {
    return "a Redis module value";
  }
  if (is_valkey_type(type, version)
          ? type == kValkeyHashWithTtls
          : known == ValueType::kHashWithTtls || known == ValueType::kHashListpackWithTtls) {
    return "a hash with per-field TTLs";
  }
  return "a value of type " + std::to_string(type) + " of RDB version " + std::to_string(version);
}

}  // namespace kindred::rdb
