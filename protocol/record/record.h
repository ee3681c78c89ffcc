#pragma once

#include <string>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred::record {

/// The size of the checksum that starts each record. The checksum also covers the key's hash.
inline constexpr size_t kRecordChecksumBytes = 4;

/// Encodes a key's state into `out` as a record, the canonical form used on disk and between nodes.
/// A state that was never written becomes an empty record. Only `key.hash` is used. Reusing `out`
/// without clearing it avoids zero-filling. Thread-safe.
void encode_record(const KeyRef& key, const State& state, std::string* out);
/// Like encode_record(), but returns a view of the buffer `buffer`, which grows as needed and never
/// shrinks.
[[nodiscard]] std::string_view encode_record_in(const KeyRef& key, const State& state,
                                                std::string* buffer);

/// Encodes a non-empty state with large values into a reference-counted buffer. If there is spare
/// space in front of the last value (see Value::widened()), the record is built there without
/// copying that value.
[[nodiscard]] Value encode_large_record(const KeyRef& key, const State& state);
/// Returns true if encode_large_record() could currently build the record without copying its last
/// value.
[[nodiscard]] bool can_encode_in_place(const State& state);

/// Returns the part of the record between the checksum and the last value. Returns an empty string
/// if there is no value or that part may exceed kHeadRoomBytes.
[[nodiscard]] std::string record_head(const State& state);

/// Verifies the record's checksum against its contents and `key`.
[[nodiscard]] bool has_valid_checksum(const KeyRef& key, std::string_view record);
/// Overwrites `out` with a checksum for `key`, followed by `content`.
void encode_with_checksum(const KeyRef& key, std::string_view content, std::string* out);
/// Like has_valid_checksum(), but yields the CPU between chunks. Intended for storage threads.
[[nodiscard]] bool verify_large_record(const KeyRef& key, std::string_view record);

/// Converts a hint (a write held for an unreachable replica) into an ordinary record, by removing
/// the tombstone cleanup round number that hints carry. Returns an empty value if the record has no
/// such number. Yields the CPU while copying.
[[nodiscard]] Value record_without_round(const KeyRef& key, std::string_view record);
/// Returns an owned copy of a large record, or shares its block if possible. Yields the CPU while
/// copying.
[[nodiscard]] Value copy_of_record(std::string_view record);

/// Decodes a record into `state`, whose values point into `record`. Returns false, leaving `state`
/// unspecified, if the record is corrupt, not canonical or belongs to another key. Only `key.hash`
/// is used. Thread-safe.
[[nodiscard]] bool decode_record(const KeyRef& key, std::string_view record, State* state);

}  // namespace kindred::record
