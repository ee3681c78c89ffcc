#include "server/commands/streams/stream_ids.h"

#include <cerrno>
#include <cstdlib>

#include "protocol/resp/number.h"
#include "replication/types/stream/stream_access.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

namespace {

constexpr size_t kIdBytesMax = 127;

/// Parses one half of an id as Redis does, first strictly and then with strtoull().
std::optional<uint64_t> parse_part(std::string_view text) {
  if (const auto number = resp::parse_int64(text); number) {
    return *number < 0 ? std::nullopt : std::optional(static_cast<uint64_t>(*number));
  }
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const uint64_t number = std::strtoull(terminated.c_str(), &end, 10);
  return errno != 0 || text.empty() || *end != '\0' ? std::nullopt : std::optional(number);
}

/// Returns the text before the first NUL byte, which is where Redis stops parsing.
std::string_view terminated(std::string_view text) {
  return text.substr(0, text.find('\0'));
}

}  // namespace

std::optional<types::StreamId> parse_stream_id(std::string_view text, uint64_t missing_sequence) {
  if (text.size() > kIdBytesMax) {
    return std::nullopt;
  }
  text = terminated(text);
  const size_t hyphen = text.find('-');
  const auto ms = parse_part(text.substr(0, hyphen));
  const auto sequence = hyphen == std::string_view::npos ? std::optional(missing_sequence)
                                                         : parse_part(text.substr(hyphen + 1));
  return ms && sequence ? std::optional(types::StreamId{*ms, *sequence}) : std::nullopt;
}

std::optional<types::StreamId> stream_id_argument(session::Arguments& call, size_t index) {
  const auto id = parse_stream_id(call.arg(index));
  if (!id) {
    call.error(kInvalidStreamId);
  }
  return id;
}

std::optional<types::StreamId> range_end_argument(session::Arguments& call, size_t index,
                                                  RangeEnd end) {
  const std::string_view text = call.arg(index);
  const bool is_lowest = end == RangeEnd::kLowest;
  if (terminated(text) == "-") {
    return types::StreamId{};
  }
  if (terminated(text) == "+") {
    return types::kHighestStreamId;
  }
  const bool is_open = text.size() > 1 && text.front() == '(';
  const auto id = parse_stream_id(is_open ? text.substr(1) : text, is_lowest ? 0 : UINT64_MAX);
  if (!id) {
    return reject_arguments(call, kInvalidStreamId);
  }
  if (!is_open) {
    return id;
  }
  const auto next = is_lowest ? types::id_after(*id) : types::id_before(*id);
  if (!next) {
    call.error(is_lowest ? "ERR invalid start ID for the interval"
                         : "ERR invalid end ID for the interval");
  }
  return next;
}

std::optional<std::vector<types::StreamId>> parse_stream_ids(
    KeyCall& call, types::Names texts, std::optional<std::string_view> group) {
  if (texts.size() * group.value_or("").size() > call.key().memory_bytes_max()) {
    call.key().fail(OutcomeCode::kRequestTooLarge);
  }
  std::vector<types::StreamId> ids;
  ids.reserve(texts.size());
  for (const std::string_view text : texts) {
    const auto id = parse_stream_id(text);
    if (!id) {
      return std::nullopt;
    }
    ids.push_back(*id);
  }
  return ids;
}

bool reject_ids_if_present(KeyCall& call, std::optional<std::string_view> group) {
  const auto view = types::StreamView::of_group(call.key(), group.value_or(""));
  const bool is_present =
      view.stream().exists && (!group || view.stream().find_group(*group) != nullptr);
  if (is_present) {
    call.error(kInvalidStreamId);
  }
  return is_present;
}

void write_stream_entry(const types::StreamEntry& entry, resp::ReplyWriter& reply) {
  reply.array(2);
  reply.bulk(types::text_of(entry.id));
  entry.fields.empty() ? reply.null_array() : write_bulks(reply, types::split_items(entry.fields));
}

EntryReply::~EntryReply() {
  call_.fill_gap(header_, [this](resp::ReplyWriter& reply) { reply.array(count_); });
}

void EntryReply::operator()(const types::StreamEntry& entry) {
  ids_only_ ? call_.reply().bulk(types::text_of(entry.id))
            : write_stream_entry(entry, call_.reply());
  ++count_;
}

std::string no_group_error(std::string_view key, std::string_view group) {
  return "NOGROUP No such key '" + std::string(key) + "' or consumer group '" + std::string(group) +
         "'";
}

std::string no_group_of_key_error(std::string_view key, std::string_view group) {
  return "NOGROUP No such consumer group '" + std::string(group) + "' for key name '" +
         std::string(key) + "'";
}

}  // namespace kindred::commands
