#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/stream/stream.h"
#include "replication/types/stream/stream_access.h"
#include "server/commands/common/key_call.h"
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
[[nodiscard]] std::optional<types::StreamId> stream_id_argument(session::Arguments& call,
                                                                size_t index);
/// Selects which bound range_end_argument() parses. A bound may also be "-", "+", or an exclusive
/// id such as "(5-1".
enum class RangeEnd : uint8_t { kLowest, kHighest };
[[nodiscard]] std::optional<types::StreamId> range_end_argument(session::Arguments& call,
                                                                size_t index, RangeEnd end);

/// Parses a list of ids, or returns nullopt if one is invalid. The command looks up `group`, if it
/// has one, with each id, so the key fails if that would take too much memory.
[[nodiscard]] std::optional<std::vector<types::StreamId>> parse_stream_ids(
    KeyCall& call, types::Names texts, std::optional<std::string_view> group);

/// As in Redis, an invalid id is an error only if the stream and the group exist. Returns whether
/// this has written that error.
bool reject_ids_if_present(KeyCall& call, std::optional<std::string_view> group);

/// Writes one entry. Empty fields stand for a deleted entry.
void write_stream_entry(const types::StreamEntry& entry, resp::ReplyWriter& reply);

/// Writes the entries that it visits as an array. Its destructor completes the array.
class EntryReply {
 public:
  explicit EntryReply(KeyCall& call, bool ids_only = false)
      : call_(call), header_(call.leave_gap()), ids_only_(ids_only) {}
  EntryReply(const EntryReply&) = delete;
  EntryReply& operator=(const EntryReply&) = delete;
  ~EntryReply();

  void operator()(const types::StreamEntry& entry);

 private:
  KeyCall& call_;
  size_t header_;
  bool ids_only_;
  size_t count_ = 0;
};

/// Returns "NOGROUP No such key 'k' or consumer group 'g'".
[[nodiscard]] std::string no_group_error(std::string_view key, std::string_view group);
/// Returns "NOGROUP No such consumer group 'g' for key name 'k'".
[[nodiscard]] std::string no_group_of_key_error(std::string_view key, std::string_view group);

}  // namespace kindred::commands
