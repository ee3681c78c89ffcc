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
#include "replication/types/packing.h"
#include "replication/types/stream/stream_access.h"
#include "server/commands/common/key_wait.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/steps.h"
#include "server/commands/streams/stream_ids.h"

// Implements XREAD and XREADGROUP.

namespace kindred::commands {

namespace {

/// The parsed options of XREAD and XREADGROUP.
struct ReadOptions {
  int64_t count = INT64_MAX;
  // The argument index of the group name, or 0 for none. The consumer name follows it.
  size_t group = 0;
  bool no_ack = false;
  size_t first_key = 0;
  size_t keys = 0;
  std::optional<uint64_t> timeout_ms = {};  // The BLOCK timeout. A value of 0 waits forever.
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
    if (options_.timeout_ms) {
      wait_ = &AsyncTask::of(call_).begin_wait({.type = kTypeStream,
                                                .takes = false,
                                                .first_key = options_.first_key,
                                                .keys = options_.keys,
                                                .timeout_ms = *options_.timeout_ms,
                                                .checks = is_group_read()});
      if (is_group_read() && wait_->is_client_gone(call_)) {
        co_return call_.reply().null_array();
      }
    }
    std::vector<uint32_t> all(options_.keys);
    std::iota(all.begin(), all.end(), 0);
    for (keys_ = all;;) {
      // A blocked XREADGROUP is woken without keys to check that its streams and groups still
      // exist, because deleting them does not wake it.
      const bool only_checks = keys_.empty();
      if (only_checks) {
        keys_ = all;
      }
      const Progress progress = co_await try_keys(only_checks);
      if (progress == Progress::kReplied) {
        co_return;
      }
      if (wait_ == nullptr) {
        co_return call_.reply().null_array();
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
  Async<Progress> try_keys(bool only_checks) {
    results_.assign(options_.keys, Value());
    has_delivered_ = false;
    memory_ = call_.memory();
    const bool has_open_id = std::find(ids_.begin(), ids_.end(), std::nullopt) != ids_.end();
    bool checks =
        is_group_read() ? wait_ != nullptr || options_.keys > 1 : wait_ != nullptr && has_open_id;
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
      for (size_t i = 0; i < batch.size() && !only_checks; ++i) {
        checks ? take_metadata(batch[i], outcomes[i]) : take_entries(batch[i], outcomes[i]);
      }
      // A blocking XREADGROUP cannot be rolled back, so it returns what it has delivered and leaves
      // the other streams for the next call.
      if (is_group_read() && !call_.session().internal().is_in_procedure &&
          memory_.exceeds(call_.memory_limit())) {
        break;
      }
      if (call_.lacks_memory(memory_)) {
        co_return Progress::kReplied;
      }
      first += batch.size();
      if (first == keys_.size() && !only_checks && std::exchange(checks, false)) {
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
    const Attempt attempt = wait_ == nullptr      ? Attempt::kRecorded
                            : wait_->has_waited() ? Attempt::kUnrecorded
                                                  : Attempt::kBlocking;
    const std::string terms = types::pack_fields(options_.count, options_.no_ack, attempt);
    types::Command read = new_command(call_);
    read.name = name_of_step(read_group_step);
    read.args = {terms, call_.arg(options_.group), call_.arg(options_.group + 1), id_argument(key)};
    read.memory_bytes_max /= std::min(keys_.size(), batch_size());
    Operation operation = operation_for(call_.key(options_.first_key + key), read);
    if (wait_ != nullptr) {
      wait_->set_wait_position(&operation);
    }
    return operation;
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
      const bool has_lost_group = is_group_read() && one.code == OutcomeCode::kWrongType;
      if (wait_ != nullptr && one.code != OutcomeCode::kOk && !has_lost_group &&
          wait_->should_keep_waiting(one)) {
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
    if (wait_ != nullptr && !is_group_read()) {
      wait_->saw(key, outcome.state.highest_stamp());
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
  std::vector<uint32_t> keys_;     // The keys of the current attempt.
  std::vector<Value> results_;     // Each key's entries as a RESP array, or nothing.
  session::RequestMemory memory_;  // Includes the values in `results_`.
  bool has_delivered_ = false;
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
      options.count = *count > 0 ? *count : INT64_MAX;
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
Async<> xread(Call& call) {
  const auto options = read_options(call, call.spec().id == CommandId::kXreadgroup);
  if (options && validate_ids(call, *options)) {
    ReadStreams streams(call, *options);
    co_await streams.run();
  }
}

constexpr CommandSpec kStreamReadsCommands[] = {
    {.name = "xread",
     .run = run_async<xread>,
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
     .run = run_async<xread>,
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

std::span<const CommandSpec> stream_reads_commands() {
  return kStreamReadsCommands;
}

}  // namespace kindred::commands
