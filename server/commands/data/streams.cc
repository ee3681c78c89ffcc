#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/packing.h"
#include "replication/types/stream/stream.h"
#include "replication/types/stream/stream_access.h"
#include "server/commands/common/async.h"
#include "server/commands/common/blocking_call.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/key_wait.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/waiting_read.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::commands {
namespace {

// --- ids and entries ---

constexpr std::string_view kInvalidStreamId =
    "ERR Invalid stream ID specified as stream command argument";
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

/// Parses an id such as "5-1". An id such as "5" gets the sequence number `missing_sequence`.
/// Returns nullopt if the text is invalid.
std::optional<types::StreamId> parse_stream_id(std::string_view text,
                                               uint64_t missing_sequence = 0) {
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

types::StreamId read_stream_id(ArgumentReader& args) {
  const auto id = parse_stream_id(args.next());
  args.require(id.has_value(), kInvalidStreamId);
  return id.value_or(types::StreamId{});
}

enum class RangeEnd : uint8_t { kLowest, kHighest };

/// Reads one bound of a range. It may also be "-", "+", or an exclusive id such as "(5-1".
types::StreamId read_range_end(ArgumentReader& args, RangeEnd end) {
  const std::string_view text = args.next();
  const bool is_lowest = end == RangeEnd::kLowest;
  if (terminated(text) == "-") {
    return {};
  }
  if (terminated(text) == "+") {
    return types::kHighestStreamId;
  }
  const bool is_open = text.size() > 1 && text.front() == '(';
  auto id = parse_stream_id(is_open ? text.substr(1) : text, is_lowest ? 0 : UINT64_MAX);
  args.require(id.has_value(), kInvalidStreamId);
  if (id && is_open) {
    id = is_lowest ? types::id_after(*id) : types::id_before(*id);
    args.require(id.has_value(), is_lowest ? "ERR invalid start ID for the interval"
                                           : "ERR invalid end ID for the interval");
  }
  return id.value_or(types::StreamId{});
}

/// Parses a list of ids, or returns nullopt if one is invalid. The command looks up `group`, if it
/// has one, with each id, so the key fails if that would take too much memory.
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

/// As in Redis, an invalid id is an error only if the stream and the group exist. Returns whether
/// this has written that error.
bool reject_ids_if_present(KeyCall& call, std::optional<std::string_view> group) {
  const auto view = types::StreamView::of_group(call.key(), group.value_or(""));
  const bool is_present =
      view.stream().exists && (!group || view.stream().find_group(*group) != nullptr);
  if (is_present) {
    call.error(kInvalidStreamId);
  }
  return is_present;
}

/// Writes one entry. Empty fields stand for a deleted entry.
void write_stream_entry(const types::StreamEntry& entry, resp::ReplyWriter& reply) {
  reply.array(2);
  reply.bulk(types::text_of(entry.id));
  entry.fields.empty() ? reply.null_array() : write_bulks(reply, types::split_items(entry.fields));
}

/// Writes the entries that it visits as an array. Its destructor completes the array.
class EntryReply {
 public:
  explicit EntryReply(KeyCall& call, bool ids_only = false)
      : call_(call), header_(call.leave_gap()), ids_only_(ids_only) {}
  EntryReply(const EntryReply&) = delete;
  EntryReply& operator=(const EntryReply&) = delete;
  ~EntryReply() {
    call_.fill_gap(header_, [this](resp::ReplyWriter& reply) { reply.array(count_); });
  }

  void operator()(const types::StreamEntry& entry) {
    ids_only_ ? call_.reply().bulk(types::text_of(entry.id))
              : write_stream_entry(entry, call_.reply());
    ++count_;
  }

 private:
  KeyCall& call_;
  size_t header_;
  bool ids_only_;
  size_t count_ = 0;
};

std::string no_group_error(std::string_view key, std::string_view group) {
  return "NOGROUP No such key '" + std::string(key) + "' or consumer group '" + std::string(group) +
         "'";
}

std::string no_group_of_key_error(std::string_view key, std::string_view group) {
  return "NOGROUP No such consumer group '" + std::string(group) + "' for key name '" +
         std::string(key) + "'";
}

// --- commands on entries ---

types::IdToAdd read_id_to_add(ArgumentReader& args) {
  const std::string_view text = args.next();
  if (text == "*") {
    return {{}, /*is_any=*/true};
  }
  const size_t hyphen = text.find('-');
  const bool has_any_sequence = hyphen != std::string_view::npos && text.substr(hyphen) == "-*";
  const auto id = parse_stream_id(has_any_sequence ? text.substr(0, hyphen) : text);
  args.require(id.has_value(), kInvalidStreamId);
  return {id.value_or(types::StreamId{}), /*is_any=*/false, has_any_sequence};
}

constexpr Keyword<types::References> kReferenceWords[] = {
    {"keepref", types::References::kKeep},
    {"delref", types::References::kDrop},
    {"acked", types::References::kOnlyAcknowledged}};

/// The options of XADD and XTRIM.
struct TrimOptions {
  types::StreamTrim trim;
  bool only_if_present = false;
  types::IdToAdd id = {};
};

/// Reads the threshold that follows MAXLEN or MINID.
void read_threshold(ArgumentReader& args, types::StreamTrim::By by, types::StreamTrim* trim) {
  args.require(trim->by == types::StreamTrim::By::kNothing,
               "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
  trim->by = by;
  trim->is_approximate = args.take<bool>({{"~", true}, {"=", false}}, 1).value_or(false);
  if (by == types::StreamTrim::By::kId) {
    trim->id = read_stream_id(args);
  } else {
    const int64_t length = args.integer();
    args.require(length >= 0, "ERR The MAXLEN argument must be >= 0.");
    trim->length = static_cast<uint64_t>(length);
  }
}

/// For XADD, the options end with the id, which Redis checks before the combination of options.
TrimOptions read_trim_options(ArgumentReader& args, bool adds) {
  using By = types::StreamTrim::By;
  constexpr uint64_t kDefaultLimit = 10'000;  // Redis's default, 100 * stream-node-max-entries.
  TrimOptions options;
  types::StreamTrim& trim = options.trim;
  std::optional<int64_t> limit;
  std::optional<types::References> references;
  while (args.has_more()) {
    if (const auto by = args.take<By>({{"maxlen", By::kLength}, {"minid", By::kId}}, 1)) {
      read_threshold(args, *by, &trim);
    } else if (args.take("limit", 1)) {
      limit = args.integer();
      args.require(limit >= 0, "ERR The LIMIT argument must be >= 0.");
    } else if (const auto given = references ? std::nullopt : args.take(kReferenceWords)) {
      references = given;
    } else if (!adds) {
      args.fail();
    } else if (args.take("nomkstream")) {
      options.only_if_present = true;
    } else if (args.take("idmp") || args.take("idmpauto")) {
      args.fail(
          "ERR Kindred does not support IDMP and IDMPAUTO; give the entry an explicit id to make "
          "XADD idempotent");
    } else {
      options.id = read_id_to_add(args);
      break;
    }
  }
  args.require(limit.value_or(0) == 0 || trim.by != By::kNothing,
               "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
  args.require(adds || trim.by != By::kNothing,
               "ERR syntax error, XTRIM must be called with a trimming strategy");
  args.require(!limit || trim.is_approximate,
               "ERR syntax error, LIMIT cannot be used without the special ~ option");
  trim.limit = static_cast<uint64_t>(limit.value_or(trim.is_approximate ? kDefaultLimit : 0));
  trim.references = references.value_or(types::References::kKeep);
  return options;
}

void xadd(KeyCall& call) {
  ArgumentReader args(call, 2);
  const TrimOptions options = read_trim_options(args, true);
  if (args.left() == 0 || args.left() % 2 != 0) {
    args.fail(arity_error(call.spec()));
  }
  args.require(options.id.is_any || options.id.has_any_sequence || !options.id.id.is_zero(),
               "ERR The ID specified in XADD must be greater than 0-0");
  if (args.failed()) {
    return;
  }
  types::ItemWriter fields;
  while (args.has_more()) {
    fields.add(args.next());
  }
  const types::AddedEntry added = types::add_entry(call.key(), options.id, fields.bytes(),
                                                   options.trim, options.only_if_present);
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
  ArgumentReader args(call, 2);
  const TrimOptions options = read_trim_options(args, false);
  if (!args.failed()) {
    const size_t removed = types::trim_entries(call.key(), options.trim);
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

/// Runs XDELEX, or XACKDEL if there is a group.
void delete_entries(KeyCall& call, std::optional<std::string_view> group) {
  std::optional<types::References> policy;
  types::Names texts;
  ArgumentReader args(call, group ? 3 : 2);
  while (args.has_more()) {
    if (args.take("ids", 1)) {
      const size_t count = args.integer_at_least(1, "ERR Number of IDs must be a positive integer");
      args.require(count <= args.left(),
                   "ERR The `numids` parameter must match the number of arguments");
      texts = args.next(count);
    } else {
      args.require(!policy);
      policy = args.one_of(kReferenceWords);
    }
  }
  if (args.failed()) {
    return;
  }
  std::vector<types::EntryDeletion> results;
  if (const auto ids = parse_stream_ids(call, texts, group)) {
    const types::References references = policy.value_or(types::References::kKeep);
    call.notify("xdel", types::delete_entries(call.key(), *ids, references, group, &results) > 0);
  } else if (reject_ids_if_present(call, group)) {
    return;
  }
  results.resize(texts.size(), types::EntryDeletion::kNotFound);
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
  ArgumentReader args(call, 2);
  types::StreamSetIdArgs given;
  given.last_id = read_stream_id(args);
  while (args.has_more()) {
    if (args.take("entriesadded", 1)) {
      given.entries_added = args.integer();
      args.require(given.entries_added >= 0, "ERR entries_added must be positive");
    } else if (args.take("maxdeletedid", 1)) {
      given.max_deleted_id = read_stream_id(args);
      args.require(
          given.max_deleted_id <= given.last_id,
          "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    } else {
      args.fail();
    }
  }
  if (args.failed()) {
    return;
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
  ArgumentReader args(call, 2);
  const types::StreamId lowest = read_range_end(args.at(is_reversed ? 3 : 2), RangeEnd::kLowest);
  const types::StreamId highest = read_range_end(args.at(is_reversed ? 2 : 3), RangeEnd::kHighest);
  int64_t wanted = INT64_MAX;
  for (args.at(4); args.has_more();) {
    args.require(args.take("count", 1));
    wanted = std::max<int64_t>(args.integer(), 0);
  }
  if (args.failed()) {
    return;
  }
  if (wanted == 0 && call.key().holds(kTypeStream)) {
    return call.reply().null_array();  // Redis returns an empty array only for a missing key.
  }
  types::visit_entries(call.key(), lowest, highest, static_cast<size_t>(wanted), is_reversed,
                       EntryReply(call));
}

// --- consumer groups and their pending entries ---

/// Reports what an XCLAIM or XAUTOCLAIM has done besides its reply, or replaces the reply with an
/// error.
void finish_claim(KeyCall& call, const types::ConsumerGroup& group) {
  call.notify("xgroup-createconsumer", group.has_new_consumer());
  call.add_memory(group.delivered_bytes());
  if (group.error() != types::StreamError::kNone) {
    call.discard_reply();
    call.error(no_group_error(call.arg(1), call.arg(2)));
  }
}

/// If an XGROUP subcommand has failed, writes the error reply and returns true.
bool xgroup_failed(KeyCall& call, const types::ConsumerGroup& group) {
  if (group.error() == types::StreamError::kNoKey) {
    call.error(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want "
        "to use the MKSTREAM option to create an empty stream automatically.");
  } else if (group.error() == types::StreamError::kNoGroup) {
    call.error(no_group_of_key_error(call.arg(2), call.arg(3)));
  } else if (group.error() == types::StreamError::kGroupExists) {
    call.error("BUSYGROUP Consumer Group name already exists");
  }
  return group.error() != types::StreamError::kNone;
}

/// Handles XGROUP CREATE and XGROUP SETID.
void xgroup_create_or_setid(KeyCall& call) {
  const bool creates = call.spec().id == CommandId::kXgroupCreate;
  bool makes_stream = false;
  int64_t entries_read = types::StreamGroup::kUnknown;
  ArgumentReader args(call, 5);
  while (args.has_more()) {
    if (creates && args.take("mkstream")) {
      makes_stream = true;
    } else if (args.take("entriesread", 1)) {
      entries_read = args.integer();
      args.require(entries_read >= 0 || entries_read == types::StreamGroup::kUnknown,
                   "ERR value for ENTRIESREAD must be positive or -1");
    } else {
      args.fail(subcommand_error(call));
    }
  }
  std::optional<types::StreamId> id;
  if (!args.at(4).take("$")) {
    id = creates ? read_stream_id(args) : read_range_end(args, RangeEnd::kLowest);
  }
  if (args.failed()) {
    return;
  }
  types::ConsumerGroup group(call.key(), call.arg(3));
  creates ? group.create(id, entries_read, makes_stream) : group.set_id(id, entries_read);
  if (!xgroup_failed(call, group)) {
    call.notify("xgroup-create", creates);
    call.notify("xgroup-setid", !creates);
    call.reply().ok();
  }
}

void xgroup_destroy(KeyCall& call) {
  types::ConsumerGroup group(call.key(), call.arg(3));
  const bool existed = group.destroy();
  call.notify("xgroup-destroy", existed);
  if (group.error() == types::StreamError::kNoGroup || !xgroup_failed(call, group)) {
    call.reply().integer(existed ? 1 : 0);
  }
}

void xgroup_createconsumer(KeyCall& call) {
  types::ConsumerGroup group(call.key(), call.arg(3), call.arg(4));
  const bool is_new = group.create_consumer();
  call.notify("xgroup-createconsumer", is_new);
  if (!xgroup_failed(call, group)) {
    call.reply().integer(is_new ? 1 : 0);
  }
}

void xgroup_delconsumer(KeyCall& call) {
  types::ConsumerGroup group(call.key(), call.arg(3), call.arg(4));
  const std::optional<size_t> pending = group.delete_consumer();
  call.notify("xgroup-delconsumer", pending.has_value());
  if (!xgroup_failed(call, group)) {
    call.reply().integer(static_cast<int64_t>(pending.value_or(0)));
  }
}

void xack(KeyCall& call) {
  if (auto ids = parse_stream_ids(call, call.args().subspan(3), call.arg(2))) {
    types::ConsumerGroup group(call.key(), call.arg(2));
    call.reply().integer(static_cast<int64_t>(group.acknowledge(*ids)));
  } else if (!reject_ids_if_present(call, call.arg(2))) {
    call.reply().integer(0);
  }
}

void read_claim_options(ArgumentReader& args, types::StreamClaim* claim) {
  while (args.has_more()) {
    if (args.take("force")) {
      claim->is_forced = true;
    } else if (args.take("justid")) {
      claim->ids_only = true;
    } else if (args.take("idle", 1)) {
      claim->idle_ms = args.integer("ERR Invalid IDLE option argument for XCLAIM");
      claim->delivered_ms.reset();
    } else if (args.take("time", 1)) {
      claim->delivered_ms = args.integer("ERR Invalid TIME option argument for XCLAIM");
      claim->idle_ms.reset();
    } else if (args.take("retrycount", 1)) {
      const int64_t count = args.integer("ERR Invalid RETRYCOUNT option argument for XCLAIM");
      claim->deliveries = count >= 0 ? std::optional(count) : std::nullopt;
    } else if (args.take("lastid", 1)) {
      claim->last_id = read_stream_id(args);
    } else {
      args.fail("ERR Unrecognized XCLAIM option '" + std::string(args.next()) + "'");
    }
  }
}

void xclaim(KeyCall& call) {
  ArgumentReader args(call, 4);
  types::StreamClaim claim;
  claim.idle_min_ms = args.integer("ERR Invalid min-idle-time argument for XCLAIM");
  while (args.has_more() && parse_stream_id(args.peek())) {
    args.skip();
  }
  const types::Names texts = call.args().subspan(5, args.position() - 5);
  read_claim_options(args, &claim);
  if (const auto ids = args.failed() ? std::nullopt : parse_stream_ids(call, texts, call.arg(2))) {
    types::ConsumerGroup group(call.key(), call.arg(2), call.arg(3));
    group.claim(claim, *ids, EntryReply(call, claim.ids_only));
    finish_claim(call, group);
  }
}

void xautoclaim(KeyCall& call) {
  constexpr int64_t kDefaultCount = 100;
  constexpr std::string_view kBadCount = "ERR COUNT must be > 0";
  ArgumentReader args(call, 4);
  types::StreamClaim claim;
  claim.idle_min_ms = args.integer("ERR Invalid min-idle-time argument for XAUTOCLAIM");
  claim.from = read_range_end(args, RangeEnd::kLowest);
  claim.count = kDefaultCount;
  while (args.has_more()) {
    if (args.take("count", 1)) {
      claim.count = args.integer_at_least(1, kBadCount);
      args.require(claim.count <= INT64_MAX / 16, kBadCount);
    } else {
      args.require(args.take("justid"));
      claim.ids_only = true;
    }
  }
  if (args.failed()) {
    return;
  }
  call.reply().array(3);
  const size_t cursor_gap = call.leave_gap();
  types::ConsumerGroup group(call.key(), call.arg(2), call.arg(3));
  std::vector<std::string> deleted;
  types::StreamId cursor;
  {
    EntryReply claimed(call, claim.ids_only);
    cursor = group.claim_next(claim, [&](const types::StreamEntry& entry) {
      entry.fields.empty() ? deleted.push_back(types::text_of(entry.id)) : claimed(entry);
    });
  }
  write_bulks(call.reply(), deleted);
  call.fill_gap(cursor_gap, [&](resp::ReplyWriter& reply) { reply.bulk(types::text_of(cursor)); });
  finish_claim(call, group);
}

void summarize_pending(KeyCall& call) {
  const std::string_view name = call.arg(2);
  const auto view = types::StreamView::of_pending(call.key(), name);
  const types::StreamGroup* group = view.stream().find_group(name);
  if (group == nullptr) {
    return call.error(no_group_error(call.arg(1), name));
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(4);
  reply.integer(static_cast<int64_t>(view.pending(name)));
  if (group->pending.empty()) {
    reply.null();
    reply.null();
    return reply.null_array();
  }
  reply.bulk(types::text_of(group->pending.front().id));
  reply.bulk(types::text_of(group->pending.back().id));
  std::set<std::string_view> consumers;
  for (const types::PendingEntry& pending : group->pending) {
    consumers.insert(pending.consumer);
  }
  reply.array(consumers.size());
  for (const std::string_view consumer : consumers) {
    reply.array(2);
    reply.bulk(consumer);
    reply.bulk(std::to_string(view.pending(name, consumer)));
  }
}

void list_pending(KeyCall& call, const types::PendingRange& range) {
  const auto view = types::StreamView::of_pending(call.key(), call.arg(2), range);
  const types::StreamGroup* group = view.stream().find_group(call.arg(2));
  if (group == nullptr) {
    return call.error(no_group_error(call.arg(1), call.arg(2)));
  }
  std::vector<const types::PendingEntry*> listed;
  for (const types::PendingEntry& pending : group->pending) {
    if (std::ssize(listed) < range.count && range.matches(pending, call.now_ms())) {
      listed.push_back(&pending);
    }
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(listed.size());
  for (const types::PendingEntry* pending : listed) {
    reply.array(4);
    reply.bulk(types::text_of(pending->id));
    reply.bulk(pending->consumer);
    reply.integer(std::max<int64_t>(pending->idle_ms(call.now_ms()), 0));
    reply.integer(pending->deliveries);
  }
}

void xpending(KeyCall& call) {
  if (call.arg_count() == 3) {
    return summarize_pending(call);
  }
  ArgumentReader args(call, 3);
  args.require(args.left() >= 3 && args.left() <= 6);
  types::PendingRange range;
  if (args.take("idle")) {
    range.idle_min_ms = args.integer();
  }
  args.require(args.left() >= 3);
  if (args.is_ok()) {
    // As in Redis, the count is checked before the ids that precede it.
    const size_t first = args.position();
    range.count = args.at(first + 2).integer();
    if (args.left() > 0) {
      range.consumer = args.next();
    }
    range.from = read_range_end(args.at(first), RangeEnd::kLowest);
    range.to = read_range_end(args, RangeEnd::kHighest);
  }
  if (!args.failed()) {
    list_pending(call, range);
  }
}

constexpr CommandSpec kXgroupSubcommands[] = {
    {.name = "xgroup|create",
     .id = CommandId::kXgroupCreate,
     .on_key = xgroup_create_or_setid,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Creates a consumer group.",
     .syntax = "key group <id | $> [MKSTREAM] [ENTRIESREAD entries-read]"},
    {.name = "xgroup|createconsumer",
     .id = CommandId::kXgroupCreateconsumer,
     .on_key = xgroup_createconsumer,
     .arity = 5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}, 2),
     .since = "6.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Creates a consumer in a group. Returns 0 if the consumer already exists.",
     .syntax = "key group consumer"},
    {.name = "xgroup|delconsumer",
     .on_key = xgroup_delconsumer,
     .arity = 5,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes a consumer and returns how many entries it had pending.",
     .syntax = "key group consumer"},
    {.name = "xgroup|destroy",
     .on_key = xgroup_destroy,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Deletes a consumer group.",
     .syntax = "key group"},
    help_subcommand("xgroup|help", "5.0.0"),
    {.name = "xgroup|setid",
     .id = CommandId::kXgroupSetid,
     .on_key = xgroup_create_or_setid,
     .arity = -5,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Sets the last-delivered id of a consumer group.",
     .syntax = "key group <id | $> [ENTRIESREAD entries-read]"},
};

// --- XREAD and XREADGROUP ---

/// The parsed options of XREAD and XREADGROUP.
struct ReadOptions {
  int64_t count = INT64_MAX;
  // The argument index of the group name, or 0 for none. The consumer name follows it.
  size_t group = 0;
  bool no_ack = false;
  size_t first_key = 0;
  size_t keys = 0;
  std::optional<uint64_t> timeout_ms = {};  // The BLOCK timeout. A value of 0 waits forever.

  KeyWait::Options wait() const { return {first_key, keys, *timeout_ms}; }
};

constexpr std::string_view kInGroupRead = " in XREADGROUP with GROUP option";

/// Reads the entries after a given id from each stream, and optionally blocks until there are some.
class ReadStreams {
 public:
  ReadStreams(Call& call, const ReadOptions& options) : call_(call), options_(options) {
    for (size_t key = 0; key < options_.keys; ++key) {
      ids_.push_back(id_argument(key) == "+" ? types::StreamId{}
                                             : parse_stream_id(id_argument(key)));
    }
  }

  Async<> run() {
    if (options_.timeout_ms && !is_group_read()) {
      wait_ = &AsyncTask::of(call_).begin_wait(options_.wait());
      positions_.resize(is_waiting_read(call_) ? options_.keys : 0);
    }
    keys_.resize(options_.keys);
    std::iota(keys_.begin(), keys_.end(), 0);
    for (;;) {
      const Progress progress = co_await try_keys();
      if (progress == Progress::kReplied) {
        co_return;
      }
      if (wait_ == nullptr) {
        co_return call_.reply().null_array();
      }
      if (!positions_.empty()) {
        co_return reply_positions(call_, positions_);
      }
      keys_ = co_await AsyncTask::of(call_).await_keys();
    }
  }

 private:
  enum class Progress : uint8_t { kGoesOn, kFoundNothing, kReplied };

  bool is_group_read() const { return options_.group != 0; }
  std::string_view id_argument(size_t key) const {
    return call_.arg(options_.first_key + options_.keys + key);
  }
  /// A batch is limited because each read may scan a long stream.
  size_t batch_size() const { return call_.session().internal().is_in_procedure ? 1 : 8; }

  /// Tries to read from the streams in `keys_`. In two cases it fetches their metadata first.
  /// XREADGROUP must check that all groups exist before it delivers any entry. A blocking read must
  /// replace "$" with the stream's last id, and note the latest write so that only newer ones wake
  /// it.
  Async<Progress> try_keys() {
    results_.assign(options_.keys, Value());
    has_delivered_ = false;
    memory_ = call_.memory();
    const bool has_open_id = std::find(ids_.begin(), ids_.end(), std::nullopt) != ids_.end();
    bool checks = is_group_read() ? options_.keys > 1 : wait_ != nullptr && has_open_id;
    for (size_t first = 0; first < keys_.size();) {
      const auto batch =
          std::span(keys_).subspan(first, std::min(batch_size(), keys_.size() - first));
      std::vector<Operation> operations;
      for (const uint32_t key : batch) {
        operations.push_back(checks            ? check_operation(key)
                             : is_group_read() ? group_operation(key)
                                               : range_operation(key));
      }
      std::vector<Outcome> outcomes = co_await execute_all(call_, operations);
      if (const Progress progress = examine(batch, checks, first > 0, &outcomes);
          progress != Progress::kGoesOn) {
        co_return progress;
      }
      for (size_t i = 0; i < batch.size(); ++i) {
        checks ? take_metadata(batch[i], outcomes[i]) : take_entries(batch[i], outcomes[i]);
      }
      if (call_.lacks_memory(memory_)) {
        co_return Progress::kReplied;
      }
      first += batch.size();
      if (first == keys_.size() && std::exchange(checks, false)) {
        first = 0;
      }
    }
    co_return write_reply();
  }

  Operation check_operation(uint32_t key) const {
    return step_operation(call_, call_.key(options_.first_key + key), check_group_step,
                          is_group_read() ? "group" : "",
                          is_group_read() ? call_.arg(options_.group) : "");
  }

  Operation range_operation(uint32_t key) const {
    const KeyRef stream = call_.key(options_.first_key + key);
    if (id_argument(key) == "+") {
      return command_operation(call_, stream, "xrevrange", "+", "-", "count", "1");
    }
    // No entry follows "$" or the highest possible id, but the key's type must still be checked.
    const auto from = ids_[key] ? types::id_after(*ids_[key]) : std::nullopt;
    return command_operation(call_, stream, "xrange", from ? types::text_of(*from) : "+",
                             from ? "+" : "-", "count", std::to_string(options_.count));
  }

  Operation group_operation(uint32_t key) const {
    using Attempt = types::ConsumerGroup::Attempt;
    const Attempt attempt = !options_.timeout_ms ? Attempt::kRecorded
                            : has_waited(call_)  ? Attempt::kUnrecorded
                                                 : Attempt::kBlocking;
    const std::string terms = types::pack_fields(options_.count, options_.no_ack, attempt);
    types::Command read = new_command(call_);
    read.name = name_of_step(read_group_step);
    read.args = {terms, call_.arg(options_.group), call_.arg(options_.group + 1), id_argument(key)};
    read.memory_bytes_max /= std::min(keys_.size(), batch_size());
    return operation_for(call_.key(options_.first_key + key), read);
  }

  /// Deals with the failures among a batch's outcomes.
  Progress examine(std::span<const uint32_t> batch, bool checks, bool is_later_batch,
                   std::vector<Outcome>* outcomes) {
    const auto lacks_group = [&](const Outcome& one) {
      return is_group_read() && one.value.bytes().starts_with('-');
    };
    // No other consumer will receive the entries that XREADGROUP has assigned to this one, so the
    // reply must include them even if reading another stream fails.
    has_delivered_ |=
        is_group_read() && !checks && std::ranges::any_of(*outcomes, [](const Outcome& one) {
          return one.value.bytes().starts_with('*') && one.value.bytes() != kNoEntries;
        });
    for (Outcome& one : *outcomes) {
      if (has_delivered_ && (one.code != OutcomeCode::kOk || lacks_group(one))) {
        one = Outcome{};
      }
      if (wait_ != nullptr && one.code != OutcomeCode::kOk && wait_->should_keep_waiting(one)) {
        return Progress::kFoundNothing;
      }
    }
    for (size_t i = 0; i < batch.size(); ++i) {
      if (failed_midway(call_, (*outcomes)[i], is_group_read() && is_later_batch)) {
        return Progress::kReplied;
      }
      if (lacks_group((*outcomes)[i])) {
        call_.error(
            no_group_error(call_.arg(options_.first_key + batch[i]), call_.arg(options_.group))
                .append(kInGroupRead));
        return Progress::kReplied;
      }
    }
    return Progress::kGoesOn;
  }

  void take_metadata(uint32_t key, const Outcome& outcome) {
    if (wait_ != nullptr) {
      wait_->saw(key, outcome.state.highest_stamp());
    }
    if (!is_group_read() && !ids_[key]) {
      ids_[key] = parse_stream_id(bulk_reply(outcome).value_or("0"));
    }
  }

  /// A stream without entries is left out, except when XREADGROUP reads pending entries.
  void take_entries(uint32_t key, const Outcome& outcome) {
    if (wait_ != nullptr) {
      wait_->saw(key, outcome.state.highest_stamp());
    }
    if (!positions_.empty()) {
      positions_[key] = {id_argument(key) == "+" ? "+" : types::text_of(*ids_[key]),
                         outcome.state.highest_stamp()};
    }
    memory_.add_value(outcome.value.size());
    memory_.add(outcome.memory_bytes);
    if (outcome.value.bytes() != kNoEntries || (is_group_read() && ids_[key])) {
      results_[key] = outcome.value;
    }
  }

  Progress write_reply() {
    std::vector<std::pair<std::string, Value>> streams;
    size_t bytes = 0;
    for (size_t i = 0; i < results_.size(); ++i) {
      if (results_[i].size() != 0) {
        bytes += results_[i].size();
        streams.emplace_back(call_.arg(options_.first_key + i), std::move(results_[i]));
      }
    }
    if (streams.empty()) {
      return Progress::kFoundNothing;
    }
    format_reply(call_, bytes, [all = std::move(streams)](resp::ReplyWriter& reply) {
      const bool is_map = reply.version() == resp::RespVersion::kResp3;
      is_map ? reply.map(all.size()) : reply.array(all.size());
      for (const auto& [key, entries] : all) {
        if (!is_map) {
          reply.array(2);
        }
        reply.bulk(key);
        reply.raw(entries.bytes());
      }
    });
    return Progress::kReplied;
  }

  static constexpr std::string_view kNoEntries = "*0\r\n";

  Call& call_;
  ReadOptions options_;
  KeyWait* wait_ = nullptr;
  // The start id for each key, or nullopt for "$" and ">".
  std::vector<std::optional<types::StreamId>> ids_;
  std::vector<uint32_t> keys_;             // The keys of the current attempt.
  std::vector<Value> results_;             // Each key's entries as a RESP array, or nothing.
  session::RequestMemory memory_;          // Includes the values in `results_`.
  std::vector<StreamPosition> positions_;  // Empty unless is_waiting_read().
  bool has_delivered_ = false;
};

/// Reads the options that precede the keys.
ReadOptions read_stream_options(Call& call, ArgumentReader& args) {
  const bool is_group_read = call.spec().id == CommandId::kXreadgroup;
  ReadOptions options;
  while (args.is_ok() && !args.take("streams", 1)) {
    if (args.take("block", 1)) {
      options.timeout_ms = read_timeout_ms(args, call.now_ms());
    } else if (args.take("count", 1)) {
      const int64_t count = args.integer();
      options.count = count > 0 ? count : INT64_MAX;
    } else if (args.take("group", 2)) {
      args.require(
          is_group_read,
          "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.");
      options.group = args.position();
      args.next(2);
    } else if (args.take("noack")) {
      args.require(
          is_group_read,
          "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.");
      options.no_ack = true;
    } else {
      args.fail();
    }
  }
  if (args.left() % 2 != 0) {
    args.fail("ERR Unbalanced '" + std::string(call.spec().name) +
              "' list of streams: for each stream key an ID or '" + (is_group_read ? ">" : "$") +
              "' must be specified.");
  }
  args.require(!is_group_read || options.group != 0, "ERR Missing GROUP option for XREADGROUP");
  options.first_key = args.position();
  options.keys = args.left() / 2;
  return options;
}

/// Validates one of the ids that follow the keys.
void check_start_id(ArgumentReader& args, bool is_group_read) {
  const std::string_view text = args.next();
  if (text == ">") {
    args.require(is_group_read,
                 "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                 "<group> <consumer> option.");
  } else if (text != "$" && text != "+") {
    args.require(parse_stream_id(text).has_value(), kInvalidStreamId);
  } else if (is_group_read) {
    args.fail(
        "ERR The " + std::string(text) +
        " ID is meaningless in the context of XREADGROUP: you want to read the history of this "
        "consumer by specifying a proper ID, or use the > ID to get new messages. The " +
        std::string(text) + " ID would just return an empty result set.");
  }
}

Async<> read_streams(Call& call, ReadOptions options) {
  ReadStreams streams(call, options);
  co_await streams.run();
}

/// Handles XREAD and XREADGROUP.
void run_xread(Call& call) {
  ArgumentReader args(call, 1);
  const ReadOptions options = read_stream_options(call, args);
  for (args.next(options.keys); args.has_more();) {
    check_start_id(args, options.group != 0);
  }
  if (args.failed()) {
    return;
  }
  if (options.group != 0 && !call.session().internal().is_in_procedure) {
    if (options.timeout_ms) {
      const auto group = static_cast<uint32_t>(call.key(options.group).hash);
      return run_blocking(call, {kTypeStream, group}, *options.timeout_ms);
    }
    if (options.keys > 1) {
      return session::run_as_procedure(call);
    }
  }
  session::Session& client = call.session();
  if (options.timeout_ms && !client.is_internal() && !client.transaction().running() &&
      session::has_several_strict_keys(client, call.spec(), call.args())) {
    return run_waiting_read(call, options.wait());
  }
  start_async(call, [options](Call& lasting) { return read_streams(lasting, options); });
}

// --- XINFO ---

void write_id(std::string_view name, const types::StreamId& id, resp::ReplyWriter& reply) {
  reply.bulk(name);
  reply.bulk(types::text_of(id));
}

/// Writes a consumer group's entries-read and lag fields.
void write_progress(const types::Stream& stream, const types::StreamGroup& group,
                    resp::ReplyWriter& reply) {
  reply.bulk("entries-read");
  if (group.entries_read == types::StreamGroup::kUnknown) {
    reply.null();
  } else {
    reply.integer(group.entries_read);
  }
  reply.bulk("lag");
  if (const auto lag = stream.lag_of(group); lag) {
    reply.integer(*lag);
  } else {
    reply.null();
  }
}

/// The pending entries of each consumer, ordered by id.
using PendingOfConsumers = std::map<std::string_view, std::vector<const types::PendingEntry*>>;

PendingOfConsumers pending_of_consumers(const types::StreamGroup& group) {
  PendingOfConsumers pending;
  for (const auto& [consumer, times] : group.consumers) {
    pending[consumer];
  }
  for (const types::PendingEntry& entry : group.pending) {
    pending[entry.consumer].push_back(&entry);
  }
  return pending;
}

void xinfo_groups(KeyCall& call) {
  const auto view = types::StreamView::of_groups(call.key());
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(view.stream().groups.size());
  for (const auto& [name, group] : view.stream().groups) {
    reply.map(6);
    session::write_text_field(reply, "name", name);
    session::write_number_field(reply, "consumers", view.consumers(name));
    session::write_number_field(reply, "pending", view.pending(name));
    write_id("last-delivered-id", group.last_id, reply);
    write_progress(view.stream(), group, reply);
  }
}

void xinfo_consumers(KeyCall& call) {
  const auto view = types::StreamView::of_consumers(call.key(), call.arg(3));
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  const types::StreamGroup* group = view.stream().find_group(call.arg(3));
  if (group == nullptr) {
    return call.error(no_group_of_key_error(call.arg(2), call.arg(3)));
  }
  const uint64_t now_ms = call.now_ms();
  resp::ReplyWriter& reply = call.reply();
  reply.array(group->consumers.size());
  for (const auto& [name, times] : group->consumers) {
    reply.map(4);
    session::write_text_field(reply, "name", name);
    session::write_number_field(reply, "pending", view.pending(call.arg(3), name));
    session::write_number_field(reply, "idle", now_ms - std::min(now_ms, times.seen_ms));
    reply.bulk("inactive");
    reply.integer(times.active_ms == types::StreamConsumer::kNever
                      ? -1
                      : static_cast<int64_t>(now_ms - std::min(now_ms, times.active_ms)));
  }
}

/// Writes the fields that XINFO STREAM reports both with and without FULL.
void write_metrics(const types::Stream& stream, resp::ReplyWriter& reply) {
  constexpr uint64_t kEntriesPerNode = 100;  // Redis's default stream-node-max-entries.
  const uint64_t keys = (stream.length + kEntriesPerNode - 1) / kEntriesPerNode;
  session::write_number_field(reply, "length", stream.length);
  session::write_number_field(reply, "radix-tree-keys", keys);
  session::write_number_field(reply, "radix-tree-nodes", keys + 1);
  write_id("last-generated-id", stream.metadata.last_id, reply);
  write_id("max-deleted-entry-id", stream.metadata.max_deleted_id, reply);
  session::write_number_field(reply, "entries-added", stream.metadata.entries_added);
  write_id("recorded-first-entry-id", stream.first_id(), reply);
}

void describe_stream(KeyCall& call) {
  const auto view = types::StreamView::of_first_entry(call.key());
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.map(10);
  write_metrics(view.stream(), reply);
  session::write_number_field(reply, "groups", view.groups());
  for (const bool is_first : {true, false}) {
    reply.bulk(is_first ? "first-entry" : "last-entry");
    if (view.stream().entries.empty()) {
      reply.null();
    } else {
      write_stream_entry(is_first ? view.stream().entries.front() : view.stream().entries.back(),
                         reply);
    }
  }
}

/// Writes up to `count` pending entries, each with its consumer's name if `names_consumer` is set.
void write_pending(std::span<const types::PendingEntry* const> pending, bool names_consumer,
                   size_t count, resp::ReplyWriter& reply) {
  pending = pending.first(std::min(count, pending.size()));
  reply.bulk("pending");
  reply.array(pending.size());
  for (const types::PendingEntry* entry : pending) {
    reply.array(names_consumer ? 4 : 3);
    reply.bulk(types::text_of(entry->id));
    if (names_consumer) {
      reply.bulk(entry->consumer);
    }
    reply.integer(static_cast<int64_t>(entry->delivered_ms));
    reply.integer(entry->deliveries);
  }
}

void write_full_group(const types::StreamView& view, std::string_view name,
                      const types::StreamGroup& group, size_t count, resp::ReplyWriter& reply) {
  reply.map(7);
  session::write_text_field(reply, "name", name);
  write_id("last-delivered-id", group.last_id, reply);
  write_progress(view.stream(), group, reply);
  session::write_number_field(reply, "pel-count", view.pending(name));
  std::vector<const types::PendingEntry*> all;
  all.reserve(group.pending.size());
  for (const types::PendingEntry& entry : group.pending) {
    all.push_back(&entry);
  }
  write_pending(all, true, count, reply);
  const PendingOfConsumers pending = pending_of_consumers(group);
  reply.bulk("consumers");
  reply.array(group.consumers.size());
  for (const auto& [consumer, times] : group.consumers) {
    reply.map(5);
    session::write_text_field(reply, "name", consumer);
    session::write_number_field(reply, "seen-time", times.seen_ms);
    reply.bulk("active-time");
    reply.integer(static_cast<int64_t>(times.active_ms));  // kNever becomes -1.
    session::write_number_field(reply, "pel-count", view.pending(name, consumer));
    write_pending(pending.at(consumer), false, count, reply);
  }
}

void describe_full_stream(KeyCall& call, size_t count) {
  const auto view = types::StreamView::of_all(call.key(), count);
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.map(9);
  write_metrics(view.stream(), reply);
  reply.bulk("entries");
  const size_t entries = std::min(count, view.stream().entries.size());
  reply.array(entries);
  for (size_t i = 0; i < entries; ++i) {
    write_stream_entry(view.stream().entries[i], reply);
  }
  reply.bulk("groups");
  reply.array(view.stream().groups.size());
  for (const auto& [name, group] : view.stream().groups) {
    write_full_group(view, name, group, count, reply);
  }
}

void xinfo_stream(KeyCall& call) {
  constexpr int64_t kDefaultCount = 10;
  if (call.arg_count() == 3) {
    return describe_stream(call);
  }
  const bool has_count = call.arg_count() == 6;
  if ((call.arg_count() != 4 && !has_count) || !is_word(call.arg(3), "full") ||
      (has_count && !is_word(call.arg(4), "count"))) {
    return call.error(subcommand_error(call));
  }
  if (const auto given = has_count ? integer_argument(call, 5) : kDefaultCount) {
    const int64_t count = *given < 0 ? kDefaultCount : *given;
    describe_full_stream(call, count == 0 ? SIZE_MAX : static_cast<size_t>(count));
  }
}

constexpr CommandSpec kXinfoSubcommands[] = {
    {.name = "xinfo|consumers",
     .on_key = xinfo_consumers,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each consumer, where N is the size of the collection",
     .summary = "Lists the consumers of a group.",
     .syntax = "key group",
     .tips = "nondeterministic_output"},
    {.name = "xinfo|groups",
     .on_key = xinfo_groups,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each group, where N is the size of the collection",
     .summary = "Lists the groups of a stream.",
     .syntax = "key"},
    help_subcommand("xinfo|help", "5.0.0"),
    {.name = "xinfo|stream",
     .on_key = xinfo_stream,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Describes a stream. FULL includes its entries and consumer groups.",
     .syntax = "key [FULL [COUNT count]]"},
};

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
    {.name = "xack",
     .on_key = xack,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Acknowledges pending entries of a group and returns the number acknowledged.",
     .syntax = "key group id [id ...]"},
    {.name = "xautoclaim",
     .on_key = xautoclaim,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "6.2.0",
     .complexity =
         "O(log N) for each pending entry examined, where N is the size of the collection",
     .summary = "Finds idle pending entries and transfers them to a consumer.",
     .syntax = "key group consumer min-idle-time start [COUNT count] [JUSTID]",
     .tips = "nondeterministic_output"},
    {.name = "xclaim",
     .on_key = xclaim,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Transfers the given pending entries to a consumer.",
     .syntax = "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME "
               "unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]",
     .tips = "nondeterministic_output"},
    {.name = "xgroup",
     .arity = -2,
     .since = "5.0.0",
     .summary = "Manages consumer groups.",
     .subcommands = kXgroupSubcommands},
    {.name = "xpending",
     .on_key = xpending,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "5.0.0",
     .complexity = {"O(log N) for each entry or consumer returned and O(1) for each entry that "
                    "IDLE skips, where N is the size of the collection",
                    Growth::kReads},
     .summary = "Summarizes or lists the pending entries of a consumer group.",
     .syntax = "key group [[IDLE min-idle-time] start end count [consumer]]",
     .tips = "nondeterministic_output"},
    {.name = "xread",
     .run = run_xread,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kReadonly, CommandFlag::kBlocking},
     .keys = {.first = 1,
              .last = -1,
              .stride = 1,
              .flags = {KeyFlag::kRo, KeyFlag::kAccess},
              .are_streams = true},
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns the entries after a given id from one or more streams.",
     .syntax = "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]"},
    {.name = "xreadgroup",
     .id = CommandId::kXreadgroup,
     .run = run_xread,
     .waits_for_all = true,
     .arity = -7,
     .flags = {CommandFlag::kWrite, CommandFlag::kBlocking},
     .keys = {.first = 4,
              .last = -1,
              .stride = 1,
              .flags = {KeyFlag::kRo, KeyFlag::kAccess},
              .are_streams = true},
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Delivers new entries to a consumer in a group, or returns its pending entries.",
     .syntax = "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key "
               "...] id [id ...]"},
    {.name = "xinfo",
     .arity = -2,
     .since = "5.0.0",
     .summary = "Inspects streams, consumer groups and consumers.",
     .subcommands = kXinfoSubcommands},
};

}  // namespace

/// Replies with the stream's last id, or with an error if the stream lacks the group.
void check_group_step(KeyCall& call) {
  const auto view = types::StreamView::of_group(call.key(), call.arg(1));
  !call.arg(0).empty() && view.stream().find_group(call.arg(1)) == nullptr
      ? call.error("NOGROUP")
      : call.reply().bulk(types::text_of(view.stream().metadata.last_id));
}

void read_group_step(KeyCall& call) {
  size_t count = 0;
  bool no_ack = false;
  types::ConsumerGroup::Attempt attempt{};
  types::PackedDecoder(call.arg(0)).read(&count, &no_ack, &attempt);
  types::ConsumerGroup group(call.key(), call.arg(1), call.arg(2));
  const auto after = parse_stream_id(call.arg(3));
  after ? group.read_pending(*after, count, EntryReply(call))
        : group.read_new(count, !no_ack, attempt, EntryReply(call));
  call.notify("xgroup-createconsumer", group.has_new_consumer());
  // A stream without entries still stores the consumer.
  call.add_memory(
      std::max(group.delivered_bytes(), types::delivery_bytes(1, call.arg(1), call.arg(2))));
  if (group.error() != types::StreamError::kNone) {
    call.discard_reply();
    call.error("NOGROUP");
  }
}

std::span<const CommandSpec> streams_commands() {
  return kStreamsCommands;
}

}  // namespace kindred::commands
