#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "replication/types/collections/named_elements.h"

namespace kindred::types {

// Expiry times are Unix milliseconds on the cluster clock.

/// The latest expiry time of a field, as in Redis.
inline constexpr uint64_t kFieldExpiryMsMax = (uint64_t{1} << 48) - 1;

/// The values of a time argument that are not expiry times. Any other time that has already
/// passed, including 0, deletes the fields.
inline constexpr int64_t kNoFieldTtl = -1;    // Removes the TTL.
inline constexpr int64_t kKeepFieldTtl = -2;  // Leaves the TTL as it is.

/// Converts a stored expiry time, in which 0 means none.
constexpr int64_t as_field_time(uint64_t expire_at_ms) {
  return expire_at_ms == 0 ? kNoFieldTtl : static_cast<int64_t>(expire_at_ms);
}

/// The conditions of a write.
namespace field_flag {
// For Hash::expire().
inline constexpr uint64_t kIfNoTtl = 1;    // NX
inline constexpr uint64_t kIfTtl = 2;      // XX
inline constexpr uint64_t kIfLater = 4;    // GT
inline constexpr uint64_t kIfEarlier = 8;  // LT
// For Hash::set_expiring().
inline constexpr uint64_t kIfNoneExists = 16;   // FNX
inline constexpr uint64_t kIfAllExist = 32;     // FXX
inline constexpr uint64_t kIfKeyAbsent = 64;    // NX
inline constexpr uint64_t kIfKeyPresent = 128;  // XX
}  // namespace field_flag

/// The results for one field, with the numbers that Redis replies.
namespace field_result {
inline constexpr int64_t kMissing = -2;
inline constexpr int64_t kNoTtl = -1;
inline constexpr int64_t kRefused = 0;  // A condition such as NX was not met.
inline constexpr int64_t kChanged = 1;
inline constexpr int64_t kDeleted = 2;
}  // namespace field_result

/// What a write did to its fields. Each bit corresponds to a keyspace event.
namespace field_change {
inline constexpr int64_t kValueSet = 1;  // Set exactly if the conditions were met.
inline constexpr int64_t kTtlSet = 2;
inline constexpr int64_t kTtlRemoved = 4;
inline constexpr int64_t kDeleted = 8;
}  // namespace field_change

/// One kRemoveExpiredFields request handles at most this many fields of a paged hash.
inline constexpr size_t kExpiredFieldsPerRequest = 1024;

/// Typed access to a hash. The methods follow the rules of Key.
class Hash : public NamedElements {
 public:
  explicit Hash(Key& key) : NamedElements(key, kTypeHash) {}

  /// Returns each field's expiry time, kNoFieldTtl or field_result::kMissing.
  std::vector<int64_t> expiry_times(Names names);

  /// Executes HSETNX, and returns whether the field was new.
  bool put_if_absent(const Element& field);
  /// These execute HINCRBY and HINCRBYFLOAT. They return the sum, or nullopt if the field does not
  /// hold such a number.
  std::optional<int64_t> increment(std::string_view name, int64_t by);
  std::optional<std::string> increment_by_float(std::string_view name, long double by);
  /// Sets the TTLs of the fields that meet the field_flag `conditions`. Stores a field_result for
  /// each field, and returns field_change bits.
  int64_t expire(Names names, int64_t time, uint64_t conditions, std::vector<int64_t>* results);
  /// Executes HSETEX, and returns field_change bits.
  int64_t set_expiring(std::span<const Element> fields, int64_t time, uint64_t conditions);

 private:
  /// Gives a field the value that `compute` returns for its old one, if any, and keeps its TTL.
  bool update(std::string_view name,
              FunctionRef<std::optional<std::string>(std::optional<std::string_view>)> compute);
};

/// Encodes an expiry time or kNoFieldTtl for each field, as the last item of a hash's contents.
[[nodiscard]] std::string encode_field_numbers(std::span<const int64_t> numbers);
/// The items of a whole hash are pairs of a name and a value. If any field has a TTL, one more item
/// follows. Returns the times in that item, or nothing if it is absent.
[[nodiscard]] std::vector<int64_t> field_expiries_in(Names items);
/// Writes the fields of a whole hash, with those times.
void restore_fields(std::span<const Element> fields, std::span<const int64_t> expiries,
                    ElementEditor& editor, uint64_t now_ms);

/// Returns the part of a paged hash that a Modification::kRemoveExpiredFields handles, and sets
/// `other_fields` to the number of fields outside it that are not retired.
[[nodiscard]] State expired_fields_of(const Operation& operation, const Collection& all,
                                      size_t* other_fields);
/// Executes such an operation, which unlike others also applies to a key that clients do not see.
/// New TTL records have no dots yet.
[[nodiscard]] Outcome remove_expired_fields(const Operation& operation, State* state,
                                            size_t other_fields, uint64_t now_ms);

}  // namespace kindred::types
