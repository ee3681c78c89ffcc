#include <xxhash.h>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "protocol/command/comparison.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/string/string_write.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/snapshot_read.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::commands {
namespace {

/// The options of SET, MSETEX and GETEX.
struct StringOptions {
  OpFlags flags = 0;  // For NX, XX, GET and KEEPTTL.
  bool persist = false;
  std::optional<Comparison> comparison;
  size_t compared_at = 0;  // The argument index of the comparison's value or digest.
  uint64_t expire_at_ms = 0;

  bool has(OpFlags flag) const { return (flags & flag) != 0; }
};

/// As in Redis, an option may be repeated, but conflicting options are an error, and only the last
/// expiry time is checked.
StringOptions read_string_options(ArgumentReader& args, types::MutationTime time) {
  using namespace op_flag;
  const bool is_set = args.spec().id == CommandId::kSet;
  const bool is_getex = args.spec().id == CommandId::kGetex;
  StringOptions options;
  std::optional<TimeArgument> expiry;
  size_t expiry_at = 0;
  while (args.has_more()) {
    const bool takes_condition = !is_getex && !options.comparison;
    if (const auto kind = args.take(kExpiryWords, 1)) {
      args.require(!options.persist && !options.has(kKeepExpiry) &&
                   expiry.value_or(*kind) == *kind);
      expiry = kind;
      expiry_at = args.skip();
    } else if (takes_condition && !options.has(kIfPresent) && args.take("nx")) {
      options.flags |= kIfAbsent;
    } else if (takes_condition && !options.has(kIfAbsent) && args.take("xx")) {
      options.flags |= kIfPresent;
    } else if (is_set && args.take("get")) {
      options.flags |= kReturnOld;
    } else if (!expiry && !is_getex && args.take("keepttl")) {
      options.flags |= kKeepExpiry;
    } else if (!expiry && is_getex && args.take("persist")) {
      options.persist = true;
    } else {
      const std::optional<Comparison> comparison = comparison_named(args.next());
      args.require(comparison && is_set && !options.has(kIfAbsent | kIfPresent) &&
                   (!options.comparison || options.comparison == comparison));
      options.comparison = comparison;
      options.compared_at = args.skip();
    }
  }
  if (expiry) {
    options.expire_at_ms = read_expiry(args.at(expiry_at), *expiry, time);
  }
  return options;
}

/// Builds a SET that reads the key first. The value follows the key in the arguments.
Operation conditional_set(Call& call, OpFlags flags, uint64_t expire_at_ms = 0,
                          size_t key_index = 1) {
  Operation set = call.operation(OpKind::kModify, key_index);
  set.modification = Modification::kSet;
  set.flags = flags;
  set.value = Value::borrowed(call.arg(key_index + 1));
  set.expire_at_ms = expire_at_ms;
  return set;
}

// --- conditional writes and DIGEST ---

// These commands read keys to decide whether to write them. They run as procedures at a partition
// leader, which makes their steps atomic.

constexpr size_t kDigestDigits = 16;

Async<Value> digest_of_string(Call& call, const Value& value) {
  return make_value(call, value.size(), [value] {
    return Value::taken(session::hex(XXH3_64bits(value.bytes().data(), value.size())));
  });
}

/// Reads the string at the first key into `value`, if the key exists. On failure, writes an error
/// reply and returns false.
Async<bool> read_first_string(Call& call, std::optional<Value>* value) {
  const Outcome outcome = co_await execute(call, call.operation(OpKind::kRead, 1));
  const Sibling* found = found_sibling(outcome, call.now_ms());
  if (call.spec().id == CommandId::kDelex && (outcome.code == OutcomeCode::kWrongType ||
                                              (found != nullptr && found->type != kTypeString))) {
    call.error("ERR Key should be of string type if conditions are specified");
    co_return false;
  }
  std::string_view bytes;
  const StringRead read = read_string(call, outcome, &bytes);
  if (read == StringRead::kFound) {
    *value = Value::kept(bytes);
  }
  co_return read != StringRead::kFailed;
}

/// Compares `value` with the argument at `index`. On failure, writes an error reply and returns
/// nullopt.
Async<std::optional<bool>> compare_string(Call& call, Value value, Comparison comparison,
                                          size_t index) {
  if (!comparison.is_of_digest) {
    co_return (value.bytes() == call.arg(index)) == comparison.wants_equal;
  }
  if (call.arg(index).size() != kDigestDigits) {
    call.error("ERR must be exactly 16 hexadecimal characters");
    co_return std::nullopt;
  }
  const Value digest = co_await digest_of_string(call, value);
  co_return is_word(call.arg(index), digest.bytes()) == comparison.wants_equal;
}

Async<> digest_string(Call& call) {
  std::optional<Value> value;
  const bool is_read = co_await read_first_string(call, &value);
  if (value) {
    const Value digest = co_await digest_of_string(call, *value);
    call.reply().bulk(digest.bytes());
  } else if (is_read) {
    call.reply().null();
  }
}

Async<> set_if_compared(Call& call, StringOptions options) {
  std::optional<Value> old;
  const bool is_read = co_await read_first_string(call, &old);
  std::optional<bool> holds = !options.comparison->wants_equal;
  if (old) {
    holds = co_await compare_string(call, *old, *options.comparison, options.compared_at);
  }
  if (!is_read || !holds) {
    co_return;
  }
  if (*holds) {
    const Operation write =
        conditional_set(call, options.flags & op_flag::kKeepExpiry, options.expire_at_ms);
    const Outcome written = co_await execute(call, write);
    if (call.failed(written)) {
      co_return;
    }
  }
  if (options.has(op_flag::kReturnOld)) {
    old ? call.reply().bulk(old->bytes()) : call.reply().null();
  } else {
    *holds ? call.reply().ok() : call.reply().null();
  }
}

/// Implements DELEX and DELIFEQ, whose last argument is the value to compare.
Async<> delete_if_compared(Call& call) {
  std::optional<Value> old;
  const bool is_read = co_await read_first_string(call, &old);
  if (!is_read) {
    co_return;
  }
  std::optional<bool> holds = false;
  if (old) {
    // An invalid condition is an error only if the key exists.
    const auto comparison =
        call.spec().id == CommandId::kDelex ? comparison_named(call.arg(2)) : Comparison{};
    if (!comparison) {
      co_return call.error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    }
    holds = co_await compare_string(call, *old, *comparison, call.arg_count() - 1);
  }
  if (holds == true) {
    const Operation removal = call.deletion();
    Outcome removed = co_await execute(call, removal);
    render_applied(call, removed);
  } else if (holds) {
    call.reply().integer(0);
  }
}

/// Implements MSETNX and MSETEX, which set all their keys if each meets the condition. The
/// key-value pairs are the arguments from `first` up to, but not including, `end`.
Async<> set_all_or_none(Call& call, size_t first, size_t end, StringOptions options) {
  const bool is_conditional = options.has(op_flag::kIfAbsent | op_flag::kIfPresent);
  for (size_t index = first; index < end && is_conditional; index += 2) {
    Operation read = call.operation(OpKind::kRead, index);
    read.flags = op_flag::kWithoutValues;
    const Outcome found = co_await execute(call, read);
    if (call.failed(found)) {
      co_return;
    }
    if ((found_sibling(found, call.now_ms()) != nullptr) != options.has(op_flag::kIfPresent)) {
      co_return call.reply().integer(0);
    }
  }
  // Keys that are known to be absent are still written like SET NX, because such a write waits
  // until a key that has just expired has expired on every node's clock. The NX condition fails
  // only if the command names a key twice. The write is then repeated without it, so that the last
  // value wins.
  bool is_repeated = false;
  for (size_t index = first; index < end; index += is_repeated ? 0 : 2) {
    const bool if_absent = options.has(op_flag::kIfAbsent) && !is_repeated;
    const OpFlags flags =
        (options.flags & op_flag::kKeepExpiry) | (if_absent ? op_flag::kIfAbsent : 0);
    const Operation write = conditional_set(call, flags, options.expire_at_ms, index);
    const Outcome written = co_await execute(call, write);
    if (failed_midway(call, written, index > first)) {
      co_return;
    }
    is_repeated = if_absent && !written.applied;
  }
  call.reply().integer(1);
}

void run_msetnx(Call& call) {
  if (call.arg_count() % 2 == 0) {
    return call.error(arity_error(call.spec()));
  }
  StringOptions options;
  options.flags = op_flag::kIfAbsent;
  start_async(call, [options](Call& lasting) {
    return set_all_or_none(lasting, 1, lasting.arg_count(), options);
  });
}

void run_msetex(Call& call) {
  constexpr std::string_view kBadCount = "ERR invalid numkeys value";
  ArgumentReader args(call, 1);
  const int64_t count = args.integer_at_least(1, kBadCount);
  args.require(count <= INT32_MAX, kBadCount);
  args.require(static_cast<size_t>(count) <= args.left() / 2,
               "ERR wrong number of key-value pairs");
  const size_t end = 2 + args.next(2 * static_cast<size_t>(count)).size();
  const StringOptions options = read_string_options(args, call.time());
  if (!args.failed()) {
    start_async(
        call, [end, options](Call& lasting) { return set_all_or_none(lasting, 2, end, options); });
  }
}

void run_delex(Call& call) {
  if (call.arg_count() == 2) {
    return call.submit(call.deletion(), render_applied);
  }
  if (call.arg_count() != 4) {
    return call.error(arity_error(call.spec()));
  }
  run_async<delete_if_compared>(call);
}

/// Runs a SET whose options include a comparison.
void compare_and_set(Call& call, const StringOptions& options) {
  if (call.session().internal().is_in_procedure) {
    start_async(call, [options](Call& lasting) { return set_if_compared(lasting, options); });
  } else if (!call.stall_until_first()) {
    // For example, a script that is not atomic called the command.
    session::run_as_procedure(call);
  }
}

// --- commands on one key ---

void render_ok_or_null(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    outcome.applied ? call.reply().ok() : call.reply().null();
  }
}

void render_value(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    outcome.has_value ? call.reply().bulk(outcome.value.bytes()) : call.reply().null();
  }
}

void render_string(Call& call, Outcome& outcome) {
  std::string_view value;
  switch (read_string(call, outcome, &value)) {
    case StringRead::kFailed:
      return;
    case StringRead::kMissing:
      return call.reply().null();
    case StringRead::kFound:
      return call.reply().bulk(value);
  }
}

void run_get(Call& call) {
  call.submit(call.operation(OpKind::kRead), render_string);
}

void string_length(KeyCall& call) {
  const auto string = call.key().string();
  call.reply().integer(string ? static_cast<int64_t>(string->size) : 0);
}

void run_set(Call& call) {
  uint64_t expire_at_ms = 0;
  if (call.arg_count() > 3) {
    ArgumentReader args(call, 3);
    const StringOptions options = read_string_options(args, call.time());
    if (args.failed()) {
      return;
    }
    if (options.comparison) {
      return compare_and_set(call, options);
    }
    if (options.flags != 0) {
      return call.submit(conditional_set(call, options.flags, options.expire_at_ms),
                         options.has(op_flag::kReturnOld) ? render_value : render_ok_or_null);
    }
    expire_at_ms = options.expire_at_ms;
  }
  Operation operation = call.operation(OpKind::kSet);
  operation.value = Value::borrowed(call.arg(2));
  operation.expire_at_ms = expire_at_ms;
  call.submit(operation, render_ok);
}

void run_setex(Call& call) {
  ArgumentReader args(call, 2);
  Operation operation = call.operation(OpKind::kSet);
  operation.expire_at_ms = read_expiry(
      args, call.spec().id == CommandId::kSetex ? kTtlInSeconds : kTtlInMs, call.time());
  operation.value = Value::borrowed(args.next());
  if (!args.failed()) {
    call.submit(operation, render_ok);
  }
}

void run_setnx(Call& call) {
  call.submit(conditional_set(call, op_flag::kIfAbsent), render_applied);
}

void run_getset(Call& call) {
  call.submit(conditional_set(call, op_flag::kReturnOld), render_value);
}

void reply_with_string(KeyCall& call, std::optional<Value> string) {
  string ? call.set_result(std::move(*string)) : call.reply().null();
}

void getdel(KeyCall& call) {
  std::optional<Value> taken = types::take_string(call.key());
  call.notify("del", taken.has_value());
  reply_with_string(call, std::move(taken));
}

void run_getex(Call& call) {
  // Invalid options must not count as a lookup of the key.
  ArgumentReader args(call, 2);
  if (args.checked(read_string_options(args, call.time()))) {
    call.arg_count() == 2 ? run_get(call) : run_on_key(call);
  }
}

void getex(KeyCall& call) {
  ArgumentReader args(call, 2);
  const StringOptions options = read_string_options(args, call.sent_time());
  if (args.failed()) {
    return;
  }
  std::optional<Value> string;
  if (options.persist) {
    call.notify("persist", types::persist_key(call.key(), &string));
  } else if (types::expire_key(call.key(), options.expire_at_ms, {}, &string)) {
    options.expire_at_ms <= call.now_ms() ? call.notify("del") : call.notify("expire");
  }
  reply_with_string(call, std::move(string));
}

void append(KeyCall& call) {
  types::StringEdit edit{.appends = true, .patch = call.arg(2)};
  call.notify("append", types::edit_string(call.key(), &edit));
  call.reply().integer(static_cast<int64_t>(edit.size));
}

/// On failure, writes an error reply and returns nullopt.
std::optional<uint64_t> read_setrange_offset(Arguments& call) {
  ArgumentReader args(call, 2);
  const int64_t offset = args.integer();
  args.require(offset >= 0, error_text::kOffsetOutOfRange);
  return args.checked(static_cast<uint64_t>(offset));
}

void run_setrange(Call& call) {
  if (const std::optional<uint64_t> offset = read_setrange_offset(call)) {
    submit_on_key(call, {*offset});
  }
}

void setrange(KeyCall& call) {
  if (const std::optional<uint64_t> offset = read_setrange_offset(call)) {
    types::StringEdit edit{.offset = *offset, .patch = call.arg(3)};
    call.notify("setrange", types::edit_string(call.key(), &edit));
    call.reply().integer(static_cast<int64_t>(edit.size));
  }
}

void getrange(KeyCall& call) {
  ArgumentReader args(call, 2);
  const int64_t start = args.integer();
  const int64_t end = args.integer();
  if (!args.failed()) {
    const auto string = call.key().string();
    const Value part = string ? types::slice(*string, start, end) : Value();
    pages::charge_work(0, part.size());
    call.reply().bulk(part.bytes());
  }
}

void increment(KeyCall& call) {
  const bool subtracts = call.spec().id == CommandId::kDecr || call.spec().id == CommandId::kDecrby;
  ArgumentReader args(call, 2);
  const int64_t by = args.has_more() ? args.integer() : 1;
  args.require(!subtracts || by != INT64_MIN, error_text::kDecrementOverflow);
  if (!args.failed()) {
    call.set_result(types::increment_string(call.key(), subtracts ? -by : by));
    call.notify("incrby");
  }
}

void incrbyfloat(KeyCall& call) {
  call.set_result(types::increment_string_by_float(call.key(), call.arg(2)));
  call.notify("incrbyfloat");
}

// --- MGET and MSET ---

/// Returns the string that a read has found, as a value that outlives the outcome.
std::optional<Value> owned_string(Call& call, const Outcome& outcome) {
  const Sibling* sibling = found_sibling(outcome, call.now_ms());
  if (sibling == nullptr || sibling->type != kTypeString) {
    return std::nullopt;  // As in Redis, MGET reports a key of another type as missing.
  }
  const bool is_kept = sibling->value.fills_its_block() ||
                       (sibling->value.is_owned() && sibling->value.size() < kLargeValueBytes);
  return is_kept ? sibling->value : Value::copied(sibling->value.bytes());
}

Async<> mget(Call& call) {
  const GatherOptions options{.repeats = Repeats(call.args().subspan(1)), .keeps_values = true};
  std::vector<std::optional<Value>> values(call.arg_count() - 1);
  const auto take = [&](size_t key, Outcome& found) { values[key] = owned_string(call, found); };
  const bool is_read = co_await read_snapshot(call, options, /*flags=*/0, take);
  if (!is_read) {
    co_return;
  }
  size_t bytes = 0;
  for (size_t key = 0; key < values.size(); ++key) {
    if (options.repeats.is_repeat(key)) {
      values[key] = values[options.repeats.first(key)];
    }
    bytes += values[key] ? values[key]->size() : 0;
  }
  format_reply(call, bytes, [all = std::move(values)](resp::ReplyWriter& reply) {
    reply.array(all.size());
    for (const std::optional<Value>& value : all) {
      value ? reply.bulk(value->bytes()) : reply.null();
    }
  });
}

/// Implements MSET with parallel writes. If a key is repeated, each of its writes uses the last
/// value, so their order does not matter.
Async<> set_all(Call& call) {
  std::unordered_map<std::string_view, std::string_view> values;
  for (size_t index = 1; index < call.arg_count(); index += 2) {
    values.insert_or_assign(call.arg(index), call.arg(index + 1));
  }
  const GatherOptions options{.stride = 2};
  const auto prepare = [&](size_t index, Operation* write) {
    write->kind = OpKind::kSet;
    write->value = Value::borrowed(values.at(call.arg(index)));
  };
  const auto take = [](size_t, Outcome&) {};
  const bool is_written = co_await gather(call, options, prepare, take);
  if (is_written) {
    call.reply().ok();
  }
}

void run_mset(Call& call) {
  call.arg_count() % 2 == 0 ? call.error(arity_error(call.spec())) : run_async<set_all>(call);
}

/// Builds the table row of INCR or one of its variants.
constexpr CommandSpec counter_command(std::string_view name, CommandId id, int arity,
                                      std::string_view summary, std::string_view syntax) {
  return {.name = name,
          .id = id,
          .on_key = increment,
          .arity = arity,
          .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
          .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
          .since = "1.0.0",
          .complexity = "O(1)",
          .summary = summary,
          .syntax = syntax};
}

// --- LCS, the longest common subsequence (https://redis.io/commands/lcs/) ---

constexpr std::string_view kLcsNeedsStrings = "ERR The specified keys must contain string values";

struct LcsOptions {
  bool only_length = false;
  bool with_ranges = false;
  bool with_lengths = false;
  int64_t length_min = 0;
};

/// A run of matching bytes, given as an inclusive range in each string.
struct LcsMatch {
  uint32_t a_first, a_last;
  uint32_t b_first, b_last;
  uint32_t length() const { return a_last - a_first + 1; }
};

class LcsTable {
 public:
  LcsTable(std::string_view a, std::string_view b)
      : a_(a), b_(b), cells_((a.size() + 1) * (b.size() + 1)) {
    for (size_t i = 1; i <= a.size(); ++i) {
      for (size_t j = 1; j <= b.size(); ++j) {
        at(i, j) =
            a[i - 1] == b[j - 1] ? at(i - 1, j - 1) + 1 : std::max(at(i - 1, j), at(i, j - 1));
      }
    }
  }

  uint32_t length() { return at(a_.size(), b_.size()); }

  /// Backtracks through the table. Returns the subsequence, and stores its matches in reverse
  /// order.
  std::string trace(std::vector<LcsMatch>* matches) {
    std::string common(length(), '\0');
    size_t left = common.size();
    size_t i = a_.size();
    size_t j = b_.size();
    while (i > 0 && j > 0) {
      if (a_[i - 1] == b_[j - 1]) {
        common[--left] = a_[i - 1];
        add(static_cast<uint32_t>(i - 1), static_cast<uint32_t>(j - 1), matches);
        --i;
        --j;
      } else if (at(i - 1, j) > at(i, j - 1)) {
        --i;
      } else {
        --j;
      }
    }
    return common;
  }

 private:
  uint32_t& at(size_t i, size_t j) { return cells_[i * (b_.size() + 1) + j]; }

  static void add(uint32_t a, uint32_t b, std::vector<LcsMatch>* matches) {
    if (!matches->empty() && matches->back().a_first == a + 1 && matches->back().b_first == b + 1) {
      matches->back().a_first = a;
      matches->back().b_first = b;
    } else {
      matches->push_back({a, a, b, b});
    }
  }

  std::string_view a_;
  std::string_view b_;
  std::vector<uint32_t> cells_;
};

void write_match_range(uint32_t first, uint32_t last, resp::ReplyWriter& reply) {
  reply.array(2);
  reply.integer(first);
  reply.integer(last);
}

void write_matches(const LcsOptions& options, uint32_t length, std::vector<LcsMatch>& matches,
                   resp::ReplyWriter& reply) {
  std::erase_if(matches, [&](const LcsMatch& match) {
    return options.length_min > 0 && match.length() < options.length_min;
  });
  reply.map(2);
  reply.bulk("matches");
  reply.array(matches.size());
  for (const LcsMatch& match : matches) {
    reply.array(options.with_lengths ? 3 : 2);
    write_match_range(match.a_first, match.a_last, reply);
    write_match_range(match.b_first, match.b_last, reply);
    if (options.with_lengths) {
      reply.integer(match.length());
    }
  }
  reply.bulk("len");
  reply.integer(length);
}

void write_lcs(const LcsOptions& options, std::string_view a, std::string_view b,
               resp::ReplyWriter& reply) {
  LcsTable table(a, b);
  if (options.only_length) {
    return reply.integer(table.length());
  }
  std::vector<LcsMatch> matches;
  const std::string common = table.trace(&matches);
  options.with_ranges ? write_matches(options, table.length(), matches, reply) : reply.bulk(common);
}

std::optional<LcsOptions> lcs_options(Call& call) {
  LcsOptions options;
  ArgumentReader args(call, 3);
  while (args.has_more()) {
    if (args.take("idx")) {
      options.with_ranges = true;
    } else if (args.take("len")) {
      options.only_length = true;
    } else if (args.take("withmatchlen")) {
      options.with_lengths = true;
    } else if (args.take("minmatchlen", 1)) {
      options.length_min = std::max<int64_t>(args.integer(), 0);
    } else {
      args.fail();
    }
  }
  args.require(!options.with_ranges || !options.only_length,
               "ERR If you want both the length and indexes, please just use IDX.");
  return args.checked(options);
}

/// If a read has failed or its key is not a string, writes an error reply and returns false.
bool are_strings(Call& call, std::span<const Outcome> reads) {
  for (const Outcome& read : reads) {
    if (const Sibling* found = found_sibling(read, call.now_ms());
        found != nullptr && found->type != kTypeString) {
      call.error(kLcsNeedsStrings);
      return false;
    }
  }
  return !any_failed(call, reads);
}

Async<> lcs(Call& call) {
  const auto options = lcs_options(call);
  if (!options) {
    co_return;
  }
  // Measure the strings first, because a sparse one takes memory only when it is read.
  const std::array measures = {measure_operation(call, call.key(1)),
                               measure_operation(call, call.key(2))};
  const std::vector<Outcome> sizes = co_await execute_all(call, measures);
  if (!are_strings(call, sizes) ||
      call.lacks_memory_for((measured_key(sizes[0]).bytes + 1) *
                            (measured_key(sizes[1]).bytes + 1) * sizeof(uint32_t))) {
    co_return;
  }
  const std::array reads = {call.operation(OpKind::kRead, 1), call.operation(OpKind::kRead, 2)};
  const std::vector<Outcome> outcomes = co_await execute_all(call, reads);
  if (!are_strings(call, outcomes)) {
    co_return;
  }
  std::array<Value, 2> values;
  for (size_t i = 0; i < 2; ++i) {
    const Sibling* found = found_sibling(outcomes[i], call.now_ms());
    values[i] = found != nullptr ? found->value : Value();
  }
  const uint64_t cells = uint64_t{values[0].size() + 1} * (values[1].size() + 1);
  if (!call.lacks_memory_for(cells * sizeof(uint32_t))) {
    format_reply(call, cells, [options, values](resp::ReplyWriter& reply) {
      write_lcs(*options, values[0].bytes(), values[1].bytes(), reply);
    });
  }
}

constexpr CommandSpec kStringsCommands[] = {
    {.name = "delex",
     .id = CommandId::kDelex,
     .run = run_delex,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete, KeyFlag::kVariableFlags}),
     .since = "8.4.0",
     .complexity = {"O(N) in the length of the value", Growth::kReads},
     .summary = "Deletes a key if its value or digest meets a condition.",
     .syntax = "key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]"},
    {.name = "delifeq",
     .run = run_async<delete_if_compared>,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRm, KeyFlag::kDelete}),
     .since = "9.0.0",
     .complexity = {"O(N) in the length of the value", Growth::kReads},
     .summary = "Deletes a key if it has the given value, as in Valkey.",
     .syntax = "key value"},
    {.name = "digest",
     .run = run_async<digest_string>,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "8.4.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the XXH3 hash of a value, for the options IFDEQ and IFDNE.",
     .syntax = "key"},
    {.name = "msetex",
     .run = run_msetex,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 2,
              .last = -1,
              .stride = 2,
              .flags = {KeyFlag::kOw, KeyFlag::kUpdate},
              .count_at = 1},
     .since = "8.4.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Atomically sets several keys with a common expiry time.",
     .syntax = "numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT "
               "unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
     .tips = "request_policy:multi_shard response_policy:all_succeeded"},
    {.name = "msetnx",
     .run = run_msetnx,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1, .last = -1, .stride = 2, .flags = {KeyFlag::kOw, KeyFlag::kInsert}},
     .since = "1.0.1",
     .complexity = "O(N) in the number of keys",
     .summary = "Sets several keys unless one of them exists.",
     .syntax = "key value [key value ...]"},
    {.name = "append",
     .id = CommandId::kAppend,
     .on_key = append,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.0.0",
     .complexity =
         {"O(M) in the length of the argument", Growth::kNone,
          "The first edit after a SET also splits a long value into chunks, which takes O(N) once"},
     .summary = "Appends to a string and returns its new length.",
     .syntax = "key value"},
    counter_command("decr", CommandId::kDecr, 2, "Decrements an integer by one.", "key"),
    counter_command("decrby", CommandId::kDecrby, 3, "Decrements an integer by an amount.",
                    "key decrement"),
    {.name = "get",
     .id = CommandId::kGet,
     .run = run_get,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the value of a key.",
     .syntax = "key"},
    {.name = "getdel",
     .id = CommandId::kGetdel,
     .on_key = getdel,
     .arity = 2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "6.2.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the value of a key and deletes it.",
     .syntax = "key"},
    {.name = "getex",
     .id = CommandId::kGetex,
     .run = run_getex,
     .on_key = getex,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "6.2.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the value of a key and optionally changes its expiry time.",
     .syntax = "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
               "unix-time-milliseconds | PERSIST]"},
    {.name = "getrange",
     .on_key = getrange,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.4.0",
     .complexity = "O(N) in the length of the substring",
     .summary = "Returns a substring of a value.",
     .syntax = "key start end"},
    {.name = "getset",
     .id = CommandId::kGetset,
     .run = run_getset,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Sets a key and returns its previous value.",
     .syntax = "key value",
     .deprecated_since = "6.2.0",
     .replaced_by = "SET with GET"},
    counter_command("incr", CommandId::kIncr, 2, "Increments an integer by one.", "key"),
    counter_command("incrby", CommandId::kIncrby, 3, "Increments an integer by an amount.",
                    "key increment"),
    {.name = "incrbyfloat",
     .id = CommandId::kIncrbyfloat,
     .on_key = incrbyfloat,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Adds an amount to a floating point number.",
     .syntax = "key float-increment"},
    {.name = "mget",
     .id = CommandId::kMget,
     .run = run_async<mget>,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = key_range(1, -1, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N) in the number of keys", Growth::kSends},
     .summary = "Returns the values of several keys.",
     .syntax = "key [key ...]",
     .tips = "request_policy:multi_shard"},
    {.name = "mset",
     .id = CommandId::kMset,
     .run = run_mset,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1, .last = -1, .stride = 2, .flags = {KeyFlag::kOw, KeyFlag::kUpdate}},
     .since = "1.0.1",
     .complexity = "O(N) in the number of keys",
     .summary = "Sets several keys atomically.",
     .syntax = "key value [key value ...]",
     .tips = "request_policy:multi_shard response_policy:all_succeeded"},
    {.name = "psetex",
     .id = CommandId::kPsetex,
     .run = run_setex,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Sets a key with a time to live in milliseconds.",
     .syntax = "key milliseconds value"},
    {.name = "set",
     .id = CommandId::kSet,
     .run = run_set,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys =
         single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate, KeyFlag::kVariableFlags}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Sets a key.",
     .syntax = "key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] "
               "[EX seconds | PX milliseconds | EXAT unix-time-seconds | "
               "PXAT unix-time-milliseconds | KEEPTTL]"},
    {.name = "setex",
     .id = CommandId::kSetex,
     .run = run_setex,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Sets a key with a time to live in seconds.",
     .syntax = "key seconds value"},
    {.name = "setnx",
     .id = CommandId::kSetnx,
     .run = run_setnx,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kInsert}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Sets a key unless it exists.",
     .syntax = "key value"},
    {.name = "setrange",
     .run = run_setrange,
     .on_key = setrange,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "2.2.0",
     .complexity =
         {"O(M) in the length of the argument", Growth::kNone,
          "The first edit after a SET also splits a long value into chunks, which takes O(N) once"},
     .summary = "Overwrites a part of a value.",
     .syntax = "key offset value"},
    {.name = "strlen",
     .on_key = string_length,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Returns the length of a value.",
     .syntax = "key"},
    {.name = "substr",
     .on_key = getrange,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the length of the substring",
     .summary = "Returns a substring of a value. It is identical to GETRANGE.",
     .syntax = "key start end",
     .deprecated_since = "2.0.0",
     .replaced_by = "GETRANGE"},
    {.name = "lcs",
     .run = run_async<lcs>,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, 2, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.0.0",
     .complexity = {"O(N*M) in the lengths of the values", Growth::kSends},
     .summary = "Finds the longest common subsequence of two values.",
     .syntax = "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]"},
};

}  // namespace

std::span<const CommandSpec> strings_commands() {
  return kStringsCommands;
}

}  // namespace kindred::commands
