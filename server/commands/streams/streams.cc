#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/streams/stream_ids.h"

// Implements the commands on stream entries. Consumer groups, XREAD and XINFO are in separate
// files.

namespace kindred::commands {

namespace {

std::optional<types::IdToAdd> parse_id_to_add(std::string_view text) {
  if (text == "*") {
    return types::IdToAdd{{}, /*is_any=*/true};
  }
  const size_t hyphen = text.find('-');
  const bool has_any_sequence = hyphen != std::string_view::npos && text.substr(hyphen) == "-*";
  const auto id = parse_stream_id(has_any_sequence ? text.substr(0, hyphen) : text);
  if (!id) {
    return std::nullopt;
  }
  return types::IdToAdd{*id, /*is_any=*/false, has_any_sequence};
}

/// Parses KEEPREF, DELREF or ACKED. Returns nullopt for any other word.
std::optional<types::References> reference_policy(std::string_view word) {
  if (is_word(word, "delref")) {
    return types::References::kDrop;
  }
  if (is_word(word, "acked")) {
    return types::References::kOnlyAcknowledged;
  }
  return is_word(word, "keepref") ? std::optional(types::References::kKeep) : std::nullopt;
}

/// The options of XADD and XTRIM.
struct TrimOptions {
  types::StreamTrim trim;
  bool only_if_present = false;
  std::optional<types::References> policy;  // See reference_policy().
  size_t end = 0;                           // The index of the first argument after the options.
};

/// Parses the threshold that follows MAXLEN or MINID.
bool read_trim(KeyCall& call, size_t* index, types::StreamTrim::By by, types::StreamTrim* trim) {
  if (trim->by != types::StreamTrim::By::kNothing) {
    call.error("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
    return false;
  }
  trim->by = by;
  size_t at = *index + 1;
  const bool has_sign = at + 1 < call.arg_count() && (call.arg(at) == "~" || call.arg(at) == "=");
  trim->is_approximate = has_sign && call.arg(at) == "~";
  at += has_sign ? 1 : 0;
  *index = at;
  if (by == types::StreamTrim::By::kId) {
    const auto id = stream_id_argument(call, at);
    trim->id = id.value_or(types::StreamId{});
    return id.has_value();
  }
  const auto length = integer_argument(call, at);
  if (length && *length < 0) {
    call.error("ERR The MAXLEN argument must be >= 0.");
    return false;
  }
  trim->length = static_cast<uint64_t>(length.value_or(0));
  return length.has_value();
}

/// Returns the error for an invalid combination of options, or an empty string.
std::string_view trim_options_error(const types::StreamTrim& trim, bool has_limit, bool adds) {
  if (trim.limit != 0 && trim.by == types::StreamTrim::By::kNothing) {
    return "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy";
  }
  if (!adds && trim.by == types::StreamTrim::By::kNothing) {
    return "ERR syntax error, XTRIM must be called with a trimming strategy";
  }
  if (has_limit && !trim.is_approximate) {
    return "ERR syntax error, LIMIT cannot be used without the special ~ option";
  }
  return {};
}

/// Parses the options. For XADD, they end at the first argument that is not an option. On failure,
/// writes an error reply and returns nullopt.
std::optional<TrimOptions> trim_options(KeyCall& call, bool adds) {
  constexpr uint64_t kDefaultLimit = 10'000;  // Redis's default, 100 * stream-node-max-entries.
  TrimOptions options;
  bool has_limit = false;
  size_t i = 2;
  for (; i < call.arg_count(); ++i) {
    const std::string_view word = call.arg(i);
    const bool has_value = i + 1 < call.arg_count();
    if (has_value && is_word(word, "maxlen")) {
      if (!read_trim(call, &i, types::StreamTrim::By::kLength, &options.trim)) {
        return std::nullopt;
      }
    } else if (has_value && is_word(word, "minid")) {
      if (!read_trim(call, &i, types::StreamTrim::By::kId, &options.trim)) {
        return std::nullopt;
      }
    } else if (has_value && is_word(word, "limit")) {
      const auto limit = integer_argument(call, ++i);
      if (!limit) {
        return std::nullopt;
      }
      if (*limit < 0) {
        return reject_arguments(call, "ERR The LIMIT argument must be >= 0.");
      }
      options.trim.limit = static_cast<uint64_t>(*limit);
      has_limit = true;
    } else if (adds && is_word(word, "nomkstream")) {
      options.only_if_present = true;
    } else if (!options.policy && reference_policy(word)) {
      options.policy = reference_policy(word);
    } else if (adds && (is_word(word, "idmp") || is_word(word, "idmpauto"))) {
      return reject_arguments(call,
                              "ERR Kindred does not support IDMP and IDMPAUTO; give the entry an "
                              "explicit id to make XADD idempotent");
    } else if (adds) {
      break;
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  options.end = i;
  options.trim.references = options.policy.value_or(types::References::kKeep);
  if (const std::string_view error = trim_options_error(options.trim, has_limit, adds);
      !error.empty()) {
    // Redis reports an invalid XADD id before an invalid combination of options.
    const bool is_id = !adds || i >= call.arg_count() || parse_id_to_add(call.arg(i)).has_value();
    return reject_arguments(call, is_id ? error : kInvalidStreamId);
  }
  if (options.trim.is_approximate && !has_limit) {
    options.trim.limit = kDefaultLimit;
  }
  return options;
}

void xadd(KeyCall& call) {
  const auto options = trim_options(call, true);
  if (!options) {
    return;
  }
  const size_t first = options->end + 1;
  const auto id = options->end < call.arg_count() ? parse_id_to_add(call.arg(options->end))
                                                  : std::optional(types::IdToAdd{});
  if (!id) {
    return call.error(kInvalidStreamId);
  }
  if (first + 2 > call.arg_count() || (call.arg_count() - first) % 2 != 0) {
    return call.error(arity_error(call.spec()));
  }
  if (!id->is_any && !id->has_any_sequence && id->id.is_zero()) {
    return call.error("ERR The ID specified in XADD must be greater than 0-0");
  }
  types::ItemWriter fields;
  for (size_t i = first; i < call.arg_count(); ++i) {
    fields.add(call.arg(i));
  }
  const types::AddedEntry added =
      types::add_entry(call.key(), *id, fields.bytes(), options->trim, options->only_if_present);
  switch (added.error) {
    case types::StreamError::kNone:
      call.notify("xadd");
      call.notify("xtrim", added.has_trimmed);
      return call.reply().bulk(types::text_of(added.id));
    case types::StreamError::kIdTooLow:
      return call.error(
          "ERR The ID specified in XADD is equal or smaller than the target stream top item");
    case types::StreamError::kNoIdLeft:
      return call.error(
          "ERR The stream has exhausted the last possible ID, unable to add more items");
    default:
      return call.reply().null();  // The key is missing and NOMKSTREAM was given.
  }
}

void xtrim(KeyCall& call) {
  if (const auto options = trim_options(call, false)) {
    const size_t removed = types::trim_entries(call.key(), options->trim);
    call.notify("xtrim", removed > 0);
    call.reply().integer(static_cast<int64_t>(removed));
  }
}

void xdel(KeyCall& call) {
  size_t deleted = 0;
  if (const auto ids = parse_stream_ids(call, call.args().subspan(2), std::nullopt)) {
    std::vector<types::EntryDeletion> results;
    deleted =
        types::delete_entries(call.key(), *ids, types::References::kKeep, std::nullopt, &results);
  } else if (reject_ids_if_present(call, std::nullopt)) {
    return;
  }
  call.notify("xdel", deleted > 0);
  call.reply().integer(static_cast<int64_t>(deleted));
}

/// The options of XDELEX and XACKDEL.
struct DeletionOptions {
  std::optional<types::References> policy;  // See reference_policy().
  std::span<const std::string_view> ids;
};

std::optional<DeletionOptions> deletion_options(KeyCall& call, size_t first) {
  DeletionOptions options;
  for (size_t i = first; i < call.arg_count(); ++i) {
    if (!options.policy && reference_policy(call.arg(i))) {
      options.policy = reference_policy(call.arg(i));
    } else if (is_word(call.arg(i), "ids") && i + 1 < call.arg_count()) {
      const int64_t count = resp::parse_int64(call.arg(++i)).value_or(0);
      if (count < 1) {
        return reject_arguments(call, "ERR Number of IDs must be a positive integer");
      }
      if (static_cast<size_t>(count) >= call.arg_count() - i) {
        return reject_arguments(call,
                                "ERR The `numids` parameter must match the number of arguments");
      }
      options.ids = call.args().subspan(i + 1, static_cast<size_t>(count));
      i += options.ids.size();
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  return options;
}

/// Runs XDELEX, or XACKDEL if there is a group.
void delete_entries(KeyCall& call, std::optional<std::string_view> group) {
  const auto options = deletion_options(call, group ? 3 : 2);
  if (!options) {
    return;
  }
  std::vector<types::EntryDeletion> results;
  if (const auto ids = parse_stream_ids(call, options->ids, group)) {
    const types::References references = options->policy.value_or(types::References::kKeep);
    call.notify("xdel", types::delete_entries(call.key(), *ids, references, group, &results) > 0);
  } else if (reject_ids_if_present(call, group)) {
    return;
  }
  results.resize(options->ids.size(), types::EntryDeletion::kNotFound);
  call.reply().array(results.size());
  for (const types::EntryDeletion result : results) {
    call.reply().integer(static_cast<int8_t>(result));
  }
}

void xdelex(KeyCall& call) {
  delete_entries(call, std::nullopt);
}

void xackdel(KeyCall& call) {
  delete_entries(call, call.arg(2));
}

void xsetid(KeyCall& call) {
  const auto id = stream_id_argument(call, 2);
  if (!id) {
    return;
  }
  types::StreamSetIdArgs given;
  given.last_id = *id;
  for (size_t i = 3; i < call.arg_count(); i += 2) {
    const bool has_value = i + 1 < call.arg_count();
    if (has_value && is_word(call.arg(i), "entriesadded")) {
      const auto added = integer_argument(call, i + 1);
      if (!added) {
        return;
      }
      if (*added < 0) {
        return call.error("ERR entries_added must be positive");
      }
      given.entries_added = *added;
    } else if (has_value && is_word(call.arg(i), "maxdeletedid")) {
      const auto deleted = stream_id_argument(call, i + 1);
      if (!deleted) {
        return;
      }
      if (given.last_id < *deleted) {
        return call.error(
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
      }
      given.max_deleted_id = *deleted;
    } else {
      return call.error(error_text::kSyntax);
    }
  }
  switch (types::set_last_id(call.key(), given)) {
    case types::StreamError::kNoKey:
      return call.error(error_text::kNoSuchKey);
    case types::StreamError::kBelowDeletedEntry:
      return call.error(
          "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
    case types::StreamError::kBelowTopEntry:
      return call.error(
          "ERR The ID specified in XSETID is smaller than the target stream top item");
    case types::StreamError::kEntriesAddedTooSmall:
      return call.error(
          "ERR The entries_added specified in XSETID is smaller than the target stream length");
    default:
      call.notify("xsetid");
      return call.reply().ok();
  }
}

/// Handles XRANGE and XREVRANGE.
void xrange(KeyCall& call) {
  const bool is_reversed = call.spec().id == CommandId::kXrevrange;
  const auto lowest = range_end_argument(call, is_reversed ? 3 : 2, RangeEnd::kLowest);
  if (!lowest) {
    return;
  }
  const auto highest = range_end_argument(call, is_reversed ? 2 : 3, RangeEnd::kHighest);
  if (!highest) {
    return;
  }
  int64_t wanted = std::numeric_limits<int64_t>::max();
  for (size_t i = 4; i < call.arg_count(); i += 2) {
    if (i + 1 == call.arg_count() || !is_word(call.arg(i), "count")) {
      return call.error(error_text::kSyntax);
    }
    const auto count = integer_argument(call, i + 1);
    if (!count) {
      return;
    }
    wanted = std::max<int64_t>(*count, 0);
  }
  if (wanted == 0 && call.key().holds(kTypeStream)) {
    return call.reply().null_array();  // Redis returns an empty array only for a missing key.
  }
  types::visit_entries(call.key(), *lowest, *highest, static_cast<size_t>(wanted), is_reversed,
                       EntryReply(call));
}

constexpr CommandSpec kStreamsCommands[] = {
    {.name = "xackdel",
     .on_key = xackdel,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate, KeyFlag::kDelete}),
     .since = "8.2.0",
     .complexity = "O(log N) for each id and group, where N is the size of the collection",
     .summary = "Acknowledges entries for a group and removes them from the stream.",
     .syntax = "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]"},
    {.name = "xadd",
     .id = CommandId::kXadd,
     .on_key = xadd,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "5.0.0",
     .complexity = "O(log N) for each entry added or trimmed, where N is the length of the stream",
     .summary = "Appends an entry to a stream, creating the stream if needed, and returns its id.",
     .syntax = "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [<MAXLEN | MINID> [= | ~] threshold "
               "[LIMIT count]] <* | id> field "
               "value [field value ...]",
     .tips = "nondeterministic_output"},
    {.name = "xdel",
     .on_key = xdel,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Removes entries from a stream and returns the number removed.",
     .syntax = "key id [id ...]"},
    {.name = "xdelex",
     .on_key = xdelex,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "8.2.0",
     .complexity = "O(log N) for each id and group, where N is the size of the collection",
     .summary = "Removes entries from a stream, taking its consumer groups into account.",
     .syntax = "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]"},
    {.name = "xlen",
     .on_key = count_elements<kTypeStream>,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Returns how many entries a stream has.",
     .syntax = "key"},
    {.name = "xrange",
     .on_key = xrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns the entries of a stream between two ids.",
     .syntax = "key start end [COUNT count]"},
    {.name = "xrevrange",
     .id = CommandId::kXrevrange,
     .on_key = xrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns the entries of a stream between two ids, newest first.",
     .syntax = "key end start [COUNT count]"},
    {.name = "xsetid",
     .on_key = xsetid,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Sets the last id of a stream.",
     .syntax = "key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]"},
    {.name = "xtrim",
     .on_key = xtrim,
     .arity = -4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes the oldest entries of a stream and returns the number removed.",
     .syntax = "key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]",
     .tips = "nondeterministic_output"},
};

}  // namespace

std::span<const CommandSpec> streams_commands() {
  return kStreamsCommands;
}

}  // namespace kindred::commands
