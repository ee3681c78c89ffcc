#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/packing.h"

namespace kindred::types {

// The arguments and results of the requests for hash field TTLs (see ElementRequest::What). Expiry
// times are Unix milliseconds on the cluster clock.

/// The latest expiry time of a field, as in Redis.
inline constexpr uint64_t kFieldExpiryMsMax = (uint64_t{1} << 48) - 1;

/// The values of ElementRequest::integer that are not expiry times. Any other time that has already
/// passed, including 0, deletes the fields.
inline constexpr int64_t kNoFieldTtl = -1;    // Removes the TTL.
inline constexpr int64_t kKeepFieldTtl = -2;  // Leaves the TTL as it is.

/// The bits of ElementRequest::cursor.
namespace field_flag {
// For kExpireFields.
inline constexpr uint64_t kIfNoTtl = 1;    // NX
inline constexpr uint64_t kIfTtl = 2;      // XX
inline constexpr uint64_t kIfLater = 4;    // GT
inline constexpr uint64_t kIfEarlier = 8;  // LT
// For kSetFields.
inline constexpr uint64_t kIfNoneExists = 16;   // FNX
inline constexpr uint64_t kIfAllExist = 32;     // FXX
inline constexpr uint64_t kIfKeyAbsent = 64;    // NX
inline constexpr uint64_t kIfKeyPresent = 128;  // XX
// For kRemoveExpiredFields.
inline constexpr uint64_t kOnlyRetire = 256;  // Keeps the fields; see kRetiredFieldMs.
// For kAll.
inline constexpr uint64_t kWithExpiries = 512;  // See field_expiries_in().
}  // namespace field_flag

/// The results for one field, with the numbers that Redis replies.
namespace field_result {
inline constexpr int64_t kMissing = -2;
inline constexpr int64_t kNoTtl = -1;
inline constexpr int64_t kRefused = 0;  // A condition such as NX was not met.
inline constexpr int64_t kChanged = 1;
inline constexpr int64_t kDeleted = 2;
}  // namespace field_result

/// The bits of Outcome::integer after kExpireFields, kGetAndExpireFields and kSetFields. Each
/// corresponds to a keyspace event.
namespace field_change {
inline constexpr int64_t kValueSet = 1;  // Set exactly if the conditions of kSetFields were met.
inline constexpr int64_t kTtlSet = 2;
inline constexpr int64_t kTtlRemoved = 4;
inline constexpr int64_t kDeleted = 8;
}  // namespace field_change

/// One kRemoveExpiredFields request handles at most this many fields of a paged hash.
inline constexpr size_t kExpiredFieldsPerRequest = 1024;

/// The bits of Outcome::integer after kRemoveExpiredFields.
namespace field_removal {
inline constexpr int64_t kExpired = 1;  // Some fields have expired that no earlier request found.
inline constexpr int64_t kEmptied = 2;  // Those were the last fields.
inline constexpr int64_t kMayHaveMore = 4;
}  // namespace field_removal

/// Encodes one number for each field: a result, or an expiry time.
[[nodiscard]] inline std::string encode_field_numbers(std::span<const int64_t> numbers) {
  std::string bytes;
  for (const int64_t number : numbers) {
    put(&bytes, number);
  }
  return bytes;
}

/// Decodes the result of encode_field_numbers(), ignoring an incomplete last number.
[[nodiscard]] inline std::vector<int64_t> decode_field_numbers(std::string_view bytes) {
  std::vector<int64_t> numbers(bytes.size() / sizeof(int64_t));
  PackedDecoder decoder(bytes);
  for (int64_t& number : numbers) {
    decoder.read(&number);
  }
  return numbers;
}

/// The items of a whole hash (StringQuery::What::kContents, kReplace and kPut) are pairs of a name
/// and a value. If any field has a TTL, one more item follows: encode_field_numbers() of each
/// field's expiry time or kNoFieldTtl. Returns those times, or nothing if the item is absent.
[[nodiscard]] inline std::vector<int64_t> field_expiries_in(
    std::span<const std::string_view> items) {
  return decode_field_numbers(items.size() % 2 == 0 ? std::string_view() : items.back());
}

}  // namespace kindred::types
