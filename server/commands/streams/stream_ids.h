#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/element_request.h"
#include "replication/types/stream/stream.h"
#include "server/session/call.h"

// Parsing and formatting of stream ids and entries.

namespace kindred::commands {

inline constexpr std::string_view kInvalidStreamId =
    "ERR Invalid stream ID specified as stream command argument";

/// Parses an id such as "5-1". An id such as "5" gets the sequence number `missing_sequence`.
/// Returns nullopt if the text is invalid.
[[nodiscard]] std::optional<types::StreamId> parse_stream_id(std::string_view text,
                                                             uint64_t missing_sequence = 0);
/// Parses an argument as a stream id. On failure, writes an error reply and returns nullopt.
[[nodiscard]] std::optional<types::StreamId> stream_id_argument(Call& call, size_t index);
/// Selects which bound range_end_argument() parses. A bound may also be "-", "+", or an exclusive
/// id such as "(5-1".
enum class RangeEnd : uint8_t { kLowest, kHighest };
[[nodiscard]] std::optional<types::StreamId> range_end_argument(Call& call, size_t index,
                                                                RangeEnd end);
/// Adds the ids starting at argument `first` to the request, using `ids` as their storage. Returns
/// false if an id is invalid.
[[nodiscard]] bool add_stream_ids(Call& call, size_t first, std::vector<types::StreamId>* ids,
                                  types::ElementRequest* request);

/// Replies to a command with an invalid id. As in Redis, the reply is an error only if the stream
/// and the given group exist, and is 0 otherwise.
void refuse_stream_ids(Call& call, std::optional<std::string_view> group);

void write_stream_id(std::string_view bytes, resp::ReplyWriter& reply);
/// Writes one entry. `fields` holds the encoded fields, or is nullopt for a deleted entry.
void write_stream_entry(std::string_view id, std::optional<std::string_view> fields,
                        resp::ReplyWriter& reply);
/// Writes the next `count` entries of `items` as an array.
void write_stream_entries(types::ItemReader& items, size_t count, resp::ReplyWriter& reply);
inline void write_stream_entries(const Outcome& outcome, resp::ReplyWriter& reply) {
  types::ItemReader items(outcome.value.bytes());
  write_stream_entries(items, items.count() / 2, reply);
}

/// Returns "NOGROUP No such key 'k' or consumer group 'g'".
[[nodiscard]] std::string no_group_error(std::string_view key, std::string_view group);
/// Returns "NOGROUP No such consumer group 'g' for key name 'k'".
[[nodiscard]] std::string no_group_of_key_error(std::string_view key, std::string_view group);

}  // namespace kindred::commands
