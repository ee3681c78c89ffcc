#include "server/commands/streams/stream_ids.h"

#include <cerrno>
#include <cstdlib>

#include "protocol/resp/number.h"
#include "server/commands/common/elements.h"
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

std::optional<types::StreamId> stream_id_argument(Call& call, size_t index) {
  const auto id = parse_stream_id(call.arg(index));
  if (!id) {
    call.error(kInvalidStreamId);
  }
  return id;
}

std::optional<types::StreamId> range_end_argument(Call& call, size_t index, RangeEnd end) {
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

bool add_stream_ids(Call& call, size_t first, std::vector<types::StreamId>* ids,
                    types::ElementRequest* request) {
  ids->reserve(call.arg_count() - first);
  for (size_t i = first; i < call.arg_count(); ++i) {
    const auto id = parse_stream_id(call.arg(i));
    if (!id) {
      return false;
    }
    request->arguments.push_back(types::bytes_of(ids->emplace_back(*id)));
  }
  return true;
}

void refuse_stream_ids(Call& call, std::optional<std::string_view> group) {
  types::ElementRequest request{.what = types::ElementRequest::What::kExistence,
                                .type = kTypeStream};
  if (group) {
    request.arguments = {*group};
  }
  submit_request(call, request, [](Call& later, Outcome& outcome) {
    if (later.failed(outcome)) {
      return;
    }
    if (outcome.integer == 0) {
      later.error(kInvalidStreamId);
    } else {
      later.reply().integer(0);
    }
  });
}

void write_stream_id(std::string_view bytes, resp::ReplyWriter& reply) {
  reply.bulk(types::text_of(types::id_from(bytes).value_or(types::StreamId{})));
}

void write_stream_entry(std::string_view id, std::optional<std::string_view> fields,
                        resp::ReplyWriter& reply) {
  reply.array(2);
  write_stream_id(id, reply);
  if (!fields) {
    return reply.null_array();
  }
  types::ItemReader items(*fields);
  const size_t count = items.count();
  reply.array(count);
  for (size_t i = 0; i < count; ++i) {
    reply.bulk(items.next().value_or(std::string_view()));
  }
}

void write_stream_entries(types::ItemReader& items, size_t count, resp::ReplyWriter& reply) {
  reply.array(count);
  for (size_t i = 0; i < count; ++i) {
    const std::string_view id = items.next().value_or(std::string_view());
    write_stream_entry(id, items.next(), reply);
  }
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
