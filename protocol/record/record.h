#pragma once

#include <string>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred {

/// Bytes that a record has before its state: a checksum bound to the key.
inline constexpr size_t kRecordChecksumBytes = 4;

/// Replaces `out` by the canonical record of `state`, a key's state as engines and peers keep it;
/// its memory is used again, and keeping its length until the next call saves clearing it. A state
/// never written is the empty record. Only key.hash is read of the key. Any thread.
void encode_record(const KeyRef& key, const State& state, std::string* out);
/// The same at the start of `room`, which grows where it has to and never shrinks.
[[nodiscard]] std::string_view encode_record_in(const KeyRef& key, const State& state,
                                                std::string* room);

/// The same for a state with large values, in memory that can be shared. Not for one never written.
/// Where the last value has room in front (Value::widened()), the record is made around it.
[[nodiscard]] Value encode_large_record(const KeyRef& key, const State& state);
/// Whether that is so, as of now.
[[nodiscard]] bool can_be_made_in_place(const State& state);

/// The bytes of a state's record between the checksum and its last value. Empty where it has no
/// value, or they would not fit into kHeadRoomBytes.
[[nodiscard]] std::string record_head(const State& state);

/// Whether the record has the checksum that it should have as the key's.
[[nodiscard]] bool has_right_checksum(const KeyRef& key, std::string_view record);
/// The same for storage threads: it gives way to others between the pieces.
[[nodiscard]] bool is_sound_large_record(const KeyRef& key, std::string_view record);

/// A hint's record as the key's owners would hold it. Empty where it is that already.
[[nodiscard]] Value record_without_round(const KeyRef& key, std::string_view record);
/// Of a large one. Both are for storage threads, and give way to others as they copy.
[[nodiscard]] Value copy_of_record(std::string_view record);

/// Reads a record. False where it is damaged, another key's or not canonical; `state` is then
/// unspecified. Values borrow `record`. Only key.hash is read of the key. Any thread.
[[nodiscard]] bool decode_record(const KeyRef& key, std::string_view record, State* state);

}  // namespace kindred
