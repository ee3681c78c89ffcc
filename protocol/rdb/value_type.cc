#include "protocol/rdb/value_type.h"

#include "protocol/rdb/module_data.h"

namespace kindred::rdb {

std::string describe_unsupported_type(uint8_t type, uint16_t version) {
  const auto known = value_type_of(type, version);
  if (known == ValueType::kModule || known == ValueType::kModuleUnmarked) {
    return "a Redis module value";
  }
  if (is_key_metadata(type, version)) {
    return "a key with metadata of a Redis module";
  }
  if (known == ValueType::kArray) {
    return "a Redis array";
  }
  return "a value of type " + std::to_string(type) + " of RDB version " + std::to_string(version);
}

}  // namespace kindred::rdb
