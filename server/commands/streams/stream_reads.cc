#include <algorithm>
#include <memory>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/stream/stream_requests.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_wait.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/stages.h"
#include "server/commands/streams/stream_ids.h"

// Implements XREAD and XREADGROUP.

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

/// The parsed options of XREAD and XREADGROUP.
struct ReadOptions {
  int64_t count = 0;  // The COUNT option, or 0 for no limit.
  // The argument index of the group name, or 0 for none. The consumer name follows it.
  size_t group = 0;
  bool no_ack = false;
  size_t first_key = 0;
  size_t keys = 0;
  std::optional<uint64_t> timeout_ms = {};  // The BLOCK timeout. A value of 0 waits forever.
};

/// Reads the entries after a given id from each stream, and optionally blocks until there are some.
class ReadStreams final : public Stages {
 public:
  explicit ReadStreams(const ReadOptions& options) : options_(options) {}

 private:
  using Keys = std::span<const uint32_t>;  // Indexes into the command's list of stream keys.

  void begin(Call& call) override {
    prepare();
    if (options_.timeout_ms) {
      const KeyWait::Options wait_options{.type = kTypeStream,
                                          .takes = false,
                                          .first_key = options_.first_key,
                                          .keys = options_.keys,
                                          .timeout_ms = *options_.timeout_ms,
                                          .checks = is_group_read()};
      wait_.emplace(
          wait_options, [this](Call& woken, Keys keys) { try_keys(woken, keys); },
          [](Call& late) { late.reply().null_array(); });
      wait_->begin(call, args());
      if (is_group_read() && wait_->is_client_gone(call)) {
        return call.reply().null_array();
      }
    }
    try_keys(call, std::vector<uint32_t>(keys_));
  }

  bool is_group_read() const { return options_.group != 0; }
  What what() const { return is_group_read() ? What::kReadGroup : What::kEntries; }

  void prepare() {
    keys_.resize(options_.keys);
    std::iota(keys_.begin(), keys_.end(), 0);
    for (size_t i = options_.first_key + options_.keys; i < args().size(); ++i) {
      ids_.push_back(arg(i) == "+" ? types::StreamId{} : parse_stream_id(arg(i)));
    }
  }

  /// Tries to read from the given streams. In two cases it fetches their metadata first. XREADGROUP
  /// must check that all groups exist before it delivers any entry. A blocking read must replace
  /// "$" with the stream's last id, and note the latest write so that only newer writes wake it.
  void try_keys(Call& call, Keys keys) {
    keys_.assign(keys.begin(), keys.end());
    only_checks_ = keys.empty();
    if (only_checks_) {
      keys_.resize(options_.keys);
      std::iota(keys_.begin(), keys_.end(), 0);
    }
    results_.assign(options_.keys, Outcome{});
    has_delivered_ = false;
    memory_ = call.memory();
    const bool has_open_id = std::find(ids_.begin(), ids_.end(), std::nullopt) != ids_.end();
    const bool needs_metadata =
        is_group_read() ? wait_.has_value() || options_.keys > 1 : wait_.has_value() && has_open_id;
    submit_batch(call, 0, needs_metadata ? What::kExistence : what());
  }

  uint64_t group_read_flags() const {
    using namespace types::stream_flag;
    const bool is_retry = wait_ && wait_->has_waited();
    return (options_.no_ack ? kNotPending : 0) | (is_retry ? 0 : kRecordsAttempt) |
           (wait_ ? kMayBlock : 0);
  }

  Operation operation_on(Call& call, uint32_t key, What what, std::string* bytes) {
    const size_t index = options_.first_key + key;
    const std::optional<types::StreamId>& id = ids_[key];
    // Read the entries after `id`. If the id is "$" (nullopt) or the highest possible id, there are
    // none, so `from` and `to` form an empty range.
    const types::StreamId from =
        id ? types::id_after(*id).value_or(types::kHighestStreamId) : types::kHighestStreamId;
    const types::StreamId to =
        id && id != types::kHighestStreamId ? types::kHighestStreamId : types::StreamId{};
    types::ElementRequest request{.what = what, .type = kTypeStream};
    request.integer = options_.count;
    if (what == What::kEntries) {
      request.arguments = {types::bytes_of(from), types::bytes_of(to)};
      if (arg(index + options_.keys) == "+") {
        request.integer = 1;
        request.cursor = types::stream_flag::kReversed;
      }
    } else if (what == What::kReadGroup) {
      request.arguments = {arg(index), arg(options_.group), arg(options_.group + 1)};
      request.cursor = group_read_flags();
      request.reply_bytes_max = call.memory_limit() / std::min(keys_.size(), batch_size(call));
      if (id) {
        request.arguments.push_back(types::bytes_of(*id));
      }
    } else if (is_group_read()) {
      request.arguments = {arg(options_.group)};
    }
    return request_operation(key_argument(call, index), request, bytes);
  }

  /// A batch is limited because each read may scan a long stream.
  static size_t batch_size(Call& call) { return call.session().internal().is_in_procedure ? 1 : 8; }

  /// Submits the next batch of requests, starting at position `first` of `keys_`.
  void submit_batch(Call& call, size_t first, What what) {
    const size_t end = std::min(keys_.size(), first + batch_size(call));
    std::vector<std::string> bytes(end - first);
    std::vector<Operation> operations;
    operations.reserve(end - first);
    for (size_t i = first; i < end; ++i) {
      operations.push_back(operation_on(call, keys_[i], what, &bytes[i - first]));
      if (wait_ && what == What::kReadGroup) {
        wait_->set_wait_position(&operations.back());
      }
    }
    submit_all(
        call, operations, [this, first, end, what](Call& later, std::vector<Outcome>& outcomes) {
          if (what == What::kReadGroup && has_delivered(outcomes)) {
            leave_out_failed(&outcomes);
          }
          if (should_keep_waiting(outcomes)) {
            return wait_->found_nothing(later);
          }
          if (is_refused(later, outcomes, first)) {
            return;
          }
          what == What::kExistence ? take_metadata(outcomes, first) : take_answers(outcomes, first);
          if (stop_if_too_large(later)) {
            return;
          }
          if (end < keys_.size()) {
            submit_batch(later, end, what);
          } else if (only_checks_) {
            wait_->found_nothing(later);
          } else if (what == What::kExistence) {
            submit_batch(later, 0, this->what());
          } else {
            write_reply(later);
          }
        });
  }

  /// Ends the command if its results exceed the memory limit. A blocking XREADGROUP cannot be
  /// rolled back, so it returns what it has delivered and leaves the other streams for the next
  /// call.
  bool stop_if_too_large(Call& call) {
    if (is_group_read() && !call.session().internal().is_in_procedure &&
        memory_.exceeds(call.memory_limit())) {
      write_reply(call);
      return true;
    }
    return call.lacks_memory(memory_);
  }

  /// Returns whether XREADGROUP has already assigned entries of any stream to the consumer. No
  /// other consumer will receive those entries, so the reply must include them even if reading
  /// another stream fails.
  bool has_delivered(const std::vector<Outcome>& outcomes) {
    const auto has_entries = [](const Outcome& outcome) {
      return outcome.code == OutcomeCode::kOk && outcome.has_value && outcome.value.size() > 0;
    };
    has_delivered_ = has_delivered_ || std::ranges::any_of(outcomes, has_entries);
    return has_delivered_;
  }
  static void leave_out_failed(std::vector<Outcome>* outcomes) {
    for (Outcome& outcome : *outcomes) {
      if (outcome.code != OutcomeCode::kOk || outcome.integer < 0) {
        outcome = Outcome{};
      }
    }
  }

  bool should_keep_waiting(const std::vector<Outcome>& outcomes) {
    return wait_ && std::any_of(outcomes.begin(), outcomes.end(), [this](const Outcome& outcome) {
             const bool has_lost_group = is_group_read() && outcome.code == OutcomeCode::kWrongType;
             return outcome.code != OutcomeCode::kOk && !has_lost_group &&
                    wait_->should_keep_waiting(outcome);
           });
  }

  void take_metadata(const std::vector<Outcome>& outcomes, size_t first) {
    for (size_t i = 0; i < outcomes.size(); ++i) {
      const uint32_t key = keys_[first + i];
      if (wait_ && !only_checks_) {
        wait_->saw(key, outcomes[i].state.highest_stamp());
      }
      if (!is_group_read() && !ids_[key]) {
        ids_[key] = types::id_from(outcomes[i].value.bytes()).value_or(types::StreamId{});
      }
    }
  }

  void take_answers(std::vector<Outcome>& outcomes, size_t first) {
    for (size_t i = 0; i < outcomes.size(); ++i) {
      const uint32_t key = keys_[first + i];
      if (wait_ && !is_group_read()) {
        wait_->saw(key, outcomes[i].state.highest_stamp());
      }
      memory_.add_value(outcomes[i].value.size());
      if (is_group_read() && outcomes[i].applied) {
        const size_t entries =
            options_.no_ack ? 0 : types::ItemReader(outcomes[i].value.bytes()).count() / 2;
        // A stream without entries still stores the consumer.
        memory_.add(types::delivery_bytes(std::max<size_t>(entries, 1), arg(options_.group),
                                          arg(options_.group + 1)));
      }
      results_[key] = std::move(outcomes[i]);
    }
  }

  /// If any key failed, writes the first error and returns true.
  bool is_refused(Call& call, std::span<const Outcome> outcomes, size_t first) {
    for (size_t i = 0; i < outcomes.size(); ++i) {
      if (any_failed(call, outcomes.subspan(i, 1), is_group_read() && first > 0)) {
        return true;
      }
      if (is_group_read() && outcomes[i].integer < 0) {
        call.error(no_group_error(arg(options_.first_key + keys_[first + i]), arg(options_.group)) +
                   " in XREADGROUP with GROUP option");
        return true;
      }
    }
    return false;
  }

  /// Returns whether a stream is included in the reply. Streams without entries are omitted, except
  /// when XREADGROUP reads a consumer's pending entries.
  bool is_in_reply(const Outcome& answer) const {
    return answer.has_value && (is_group_read() || answer.value.size() > 0);
  }

  void write_reply(Call& call) {
    std::vector<std::pair<std::string, Outcome>> streams;
    size_t bytes = 0;
    for (size_t i = 0; i < results_.size(); ++i) {
      if (is_in_reply(results_[i])) {
        bytes += results_[i].value.size();
        streams.emplace_back(arg(options_.first_key + i), std::move(results_[i]));
      }
    }
    if (streams.empty()) {
      return wait_ ? wait_->found_nothing(call) : call.reply().null_array();
    }
    format_reply(call, bytes, [all = std::move(streams)](resp::ReplyWriter& reply) {
      const bool is_map = reply.version() == resp::RespVersion::kResp3;
      is_map ? reply.map(all.size()) : reply.array(all.size());
      for (const auto& [key, entries] : all) {
        if (!is_map) {
          reply.array(2);
        }
        reply.bulk(key);
        write_stream_entries(entries, reply);
      }
    });
  }

  ReadOptions options_;
  // The start id for each key, or nullopt for "$" and ">".
  std::vector<std::optional<types::StreamId>> ids_;
  std::vector<uint32_t> keys_;     // The keys of the current attempt.
  std::vector<Outcome> results_;   // The outcome for each key.
  session::RequestMemory memory_;  // Includes the values in `results_`.
  bool has_delivered_ = false;
  std::optional<KeyWait> wait_;
  // Whether this attempt only checks that the streams and groups still exist. A blocked XREADGROUP
  // checks periodically, because deleting a stream or group does not wake it.
  bool only_checks_ = false;
};

/// Parses the BLOCK timeout. On failure, writes an error reply and returns nullopt.
std::optional<uint64_t> wait_milliseconds(Call& call, size_t index) {
  const auto timeout_ms = resp::parse_int64(call.arg(index));
  if (!timeout_ms || *timeout_ms < 0) {
    return reject_arguments(
        call, timeout_ms ? error_text::kTimeoutNegative : error_text::kTimeoutNotAnInteger);
  }
  if (*timeout_ms > INT64_MAX - static_cast<int64_t>(call.now_ms())) {
    return reject_arguments(call, "ERR timeout is out of range");
  }
  return static_cast<uint64_t>(*timeout_ms);
}

/// Parses the options. On failure, writes an error reply and returns nullopt.
std::optional<ReadOptions> read_options(Call& call, bool is_group_read) {
  constexpr std::string_view kOnlyOfGroups =
      " option is only supported by XREADGROUP. You called XREAD instead.";
  ReadOptions options;
  size_t i = 1;
  for (; i < call.arg_count(); ++i) {
    const std::string_view word = call.arg(i);
    const size_t left = call.arg_count() - i - 1;
    if (left > 0 && is_word(word, "block")) {
      options.timeout_ms = wait_milliseconds(call, ++i);
      if (!options.timeout_ms) {
        return std::nullopt;
      }
      continue;
    }
    if (left > 0 && is_word(word, "count")) {
      const auto count = integer_argument(call, ++i);
      if (!count) {
        return std::nullopt;
      }
      options.count = std::max<int64_t>(*count, 0);
    } else if (left > 0 && is_word(word, "streams")) {
      if (left % 2 != 0) {
        return reject_arguments(call, "ERR Unbalanced '" + std::string(call.spec().name) +
                                          "' list of streams: for each stream key an ID or '" +
                                          (is_group_read ? ">" : "$") + "' must be specified.");
      }
      options.first_key = i + 1;
      options.keys = left / 2;
      break;
    } else if ((left > 1 && is_word(word, "group")) || is_word(word, "noack")) {
      const bool is_group = is_word(word, "group");
      if (!is_group_read) {
        return reject_arguments(
            call, (is_group ? "ERR The GROUP" : "ERR The NOACK") + std::string(kOnlyOfGroups));
      }
      options.group = is_group ? i + 1 : options.group;
      options.no_ack = options.no_ack || !is_group;
      i += is_group ? 2 : 0;
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  if (options.first_key == 0) {
    return reject_arguments(call, error_text::kSyntax);
  }
  if (is_group_read && options.group == 0) {
    return reject_arguments(call, "ERR Missing GROUP option for XREADGROUP");
  }
  return options;
}

/// Validates the ids that follow the keys. On failure, writes an error reply and returns false.
bool validate_ids(Call& call, const ReadOptions& options) {
  for (size_t i = options.first_key + options.keys; i < call.arg_count(); ++i) {
    const std::string_view text = call.arg(i);
    const bool is_from_end = text == "$" || text == "+";
    if (is_from_end && options.group != 0) {
      call.error(
          "ERR The " + std::string(text) +
          " ID is meaningless in the context of XREADGROUP: you want to read the history of this "
          "consumer by specifying a proper ID, or use the > ID to get new messages. The " +
          std::string(text) + " ID would just return an empty result set.");
      return false;
    }
    if (text == ">" && options.group == 0) {
      call.error(
          "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
          "<consumer> option.");
      return false;
    }
    if (!is_from_end && text != ">" && !parse_stream_id(text)) {
      call.error(kInvalidStreamId);
      return false;
    }
  }
  return true;
}

/// Handles XREAD and XREADGROUP.
void run_xread(Call& call) {
  const auto options = read_options(call, call.spec().id == CommandId::kXreadgroup);
  if (options && validate_ids(call, *options)) {
    call.start(std::make_unique<ReadStreams>(*options));
  }
}

constexpr CommandSpec kStreamReadsCommands[] = {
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
};

}  // namespace

std::span<const CommandSpec> stream_reads_commands() {
  return kStreamReadsCommands;
}

}  // namespace kindred::commands
