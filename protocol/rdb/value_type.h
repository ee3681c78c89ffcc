#pragma once

#include <cstdint>
#include <string>

namespace kindred::rdb {

/// Added to the type bytes that only Valkey uses, to distinguish them from those of Redis.
inline constexpr uint16_t kValkeyTypeOffset = 256;

/// The type byte of an RDB value. Numbers up to 21 come from rdb.h and are common to Redis and
/// Valkey. The two diverge from 22 onwards; the values here were determined from payloads written
/// by Redis 7.4, 8.6 and 8.8, and by Valkey 9. Use value_type_of() to convert a byte.
enum class ValueType : uint16_t {
  kString = 0,
  kList = 1,
  kSet = 2,
  kSortedSetOfText = 3,  // Scores are stored as decimal text.
  kHash = 4,
  kSortedSet = 5,
  kModuleUnmarked = 6,
  kModule = 7,
  kHashZipmap = 9,
  kListZiplist = 10,
  kSetIntset = 11,
  kSortedSetZiplist = 12,
  kHashZiplist = 13,
  kListOfZiplists = 14,
  kStream1 = 15,
  kHashListpack = 16,
  kSortedSetListpack = 17,
  kListOfListpacks = 18,
  kStream2 = 19,
  kSetListpack = 20,
  kStream3 = 21,
  kHashWithTtls = 24,
  kHashListpackWithTtls = 25,
  kStream4 = 26,
  kStream5 = 27,
  kArray = 28,
  kValkeyHashWithTtls = kValkeyTypeOffset + 22,
};

/// Returns true for any stream encoding. Each version extends the previous one.
[[nodiscard]] constexpr bool is_stream(ValueType type) {
  return type == ValueType::kStream1 || type == ValueType::kStream2 ||
         type == ValueType::kStream3 || type == ValueType::kStream4 || type == ValueType::kStream5;
}

/// The quicklist node types. A plain node holds one large element, and a packed node holds a
/// listpack.
inline constexpr uint64_t kNodePlain = 1;
inline constexpr uint64_t kNodePacked = 2;

/// RDB format versions.
inline constexpr uint16_t kVersionOfScoresAsDoubles = 8;  // Introduced in Redis 4.0.
inline constexpr uint16_t kVersionOfStream2 = 10;         // Introduced in Redis 7.0.
inline constexpr uint16_t kVersionOfFieldTtls = 12;       // Introduced in Redis 7.4.
/// Valkey's RDB versions start here, to avoid colliding with those of Redis.
inline constexpr uint16_t kValkeyVersionMin = 80;
/// The first type byte whose meaning differs between Redis and Valkey.
inline constexpr uint8_t kVendorTypeMin = 22;

/// Interprets a type byte of the given RDB version. The result need not be a named enumerator.
[[nodiscard]] constexpr ValueType value_type_of(uint8_t type, uint16_t version) {
  const bool is_valkeys = version >= kValkeyVersionMin && type >= kVendorTypeMin;
  return static_cast<ValueType>(is_valkeys ? kValkeyTypeOffset + type : type);
}

/// Describes an unsupported value type for error messages.
[[nodiscard]] std::string describe_unsupported_type(uint8_t type, uint16_t version);

}  // namespace kindred::rdb
