#include "server/tools/transfer/follow/comparison.h"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "protocol/resp/number.h"
#include "replication/types/hll/hyperloglog.h"
#include "server/tools/transfer/retrying_client.h"

namespace kindred::transfer {

namespace {

/// A command that reads a bounded part of a key. Starting with TYPE, the source's reply to each
/// read determines further reads, which together cover the key.
struct KeyRead {
  Command command;
  size_t size = 128;  // About how many elements the reply may have.

  const std::string& key() const { return command[command[0] == "XINFO" ? 2 : 1]; }
  /// Returns false if the read only serves to find further reads.
  bool is_compared() const;
  bool is_of_groups() const {
    return command[0] == "XPENDING" || (command[0] == "XINFO" && command[1] == "GROUPS");
  }
  /// Names the part of the key that is read, such as "the expiry time".
  std::string subject() const;
};

/// Each part of a key is twice as large as the one before, up to this many elements.
constexpr size_t kPartSizeMax = 8192;
/// The bytes of a string that count as one element. A HyperLogLog fits into the first part.
constexpr size_t kBytesPerElement = 256;

size_t range_length(const std::string& name, size_t size) {
  return name == "GETRANGE" ? size * kBytesPerElement : size;
}

/// Builds a GETRANGE, LRANGE or ZRANGE. The last part is never full, so it also checks the length.
KeyRead range_read(const std::string& name, const std::string& key, size_t first, size_t size) {
  KeyRead read{
      {name, key, std::to_string(first), std::to_string(first + range_length(name, size) - 1)},
      size};
  if (name == "ZRANGE") {
    read.command.emplace_back("WITHSCORES");
  }
  return read;
}

std::vector<KeyRead> first_reads(const std::string& type, const std::string& key, size_t size) {
  const std::string count = std::to_string(size);
  std::vector<KeyRead> reads;
  reads.push_back({{"PEXPIRETIME", key}});
  if (type == "hash" || type == "set") {
    reads.push_back({{type == "hash" ? "HLEN" : "SCARD", key}});
    reads.push_back({{type == "hash" ? "HSCAN" : "SSCAN", key, "0", "COUNT", count}});
  } else if (type == "stream") {
    reads.push_back({{"XINFO", "STREAM", key}});
    reads.push_back({{"XINFO", "GROUPS", key}});
    reads.push_back({{"XRANGE", key, "-", "+", "COUNT", count}});
  } else {
    reads.push_back(range_read(type == "list"   ? "LRANGE"
                               : type == "zset" ? "ZRANGE"
                                                : "GETRANGE",
                               key, 0, size));
  }
  return reads;
}

/// Returns the HPEXPIRETIME command for the fields of an HMGET or HPEXPIRETIME.
Command field_expiry_query(const KeyRead& read) {
  Command query = read.command;
  if (std::exchange(query[0], "HPEXPIRETIME") == "HMGET") {
    query.insert(query.begin() + 2, {"FIELDS", std::to_string(query.size() - 2)});
  }
  return query;
}

/// Returns the reads of the fields or members on a page of HSCAN or SSCAN.
std::vector<KeyRead> member_reads(const KeyRead& scan, const Replies& page, bool with_field_ttls) {
  if (page.empty()) {
    return {};
  }
  const bool is_hash = scan.command[0] == "HSCAN";
  Command values = {is_hash ? "HMGET" : "SMISMEMBER", scan.key()};
  for (size_t i = 0; i < page.size(); i += is_hash ? 2 : 1) {
    values.push_back(page[i].text);
  }
  std::vector<KeyRead> reads = {{values, scan.size}};
  if (is_hash && with_field_ttls) {
    reads.push_back({field_expiry_query(reads.front()), scan.size});
  }
  return reads;
}

/// Returns the read of the next part of a key, unless `reply` holds the last part.
std::optional<KeyRead> next_part(const KeyRead& read, const resp::Reply& reply) {
  const std::string& name = read.command[0];
  const size_t size = std::min(2 * read.size, kPartSizeMax);
  const auto continue_from = [&](const std::string& cursor) {
    KeyRead next{read.command, size};
    next.command[name == "XPENDING" ? 3 : 2] = cursor;
    next.command.back() = std::to_string(size);
    return next;
  };
  if ((name == "HSCAN" || name == "SSCAN") && element_of(reply, 0).text != "0") {
    return continue_from(element_of(reply, 0).text);
  }
  const size_t length =
      name == "GETRANGE" ? reply.text.size() : reply.elements.size() / (name == "ZRANGE" ? 2 : 1);
  if (length < range_length(name, read.size)) {
    return std::nullopt;
  }
  if (name == "XRANGE" || name == "XPENDING") {
    return continue_from("(" + element_of(reply.elements.back(), 0).text);
  }
  if (name.ends_with("RANGE")) {
    return range_read(name, read.key(), std::stoull(read.command[3]) + 1, size);
  }
  return std::nullopt;
}

bool are_identical(const resp::Reply& a, const resp::Reply& b) {
  return a.type == b.type && a.integer == b.integer && a.text == b.text &&
         std::ranges::equal(a.elements, b.elements, are_identical);
}

bool have_same_registers(const std::string& a, const std::string& b) {
  using types::HyperLogLog;
  HyperLogLog first;
  HyperLogLog second;
  return HyperLogLog::is_payload(a) && HyperLogLog::is_payload(b) && first.merge(a) &&
         second.merge(b) && first.registers() == second.registers();
}

/// Compares the replies to XINFO STREAM, or one group of XINFO GROUPS.
bool have_same_stream_info(const resp::Reply& a, const resp::Reply& b) {
  constexpr std::string_view kFields[] = {"length", "last-generated-id", "entries-added",
                                          "name",   "pending",           "last-delivered-id"};
  return std::ranges::all_of(kFields, [&](std::string_view name) {
    return are_identical(field_of(a, name), field_of(b, name));
  });
}

bool have_same_pending_entry(const resp::Reply& a, const resp::Reply& b) {
  // Redis does not replicate the idle time and delivery count when a consumer rereads an entry.
  return are_identical(element_of(a, 0), element_of(b, 0)) &&
         are_identical(element_of(a, 1), element_of(b, 1));
}

bool have_same_expiry(const resp::Reply& source, const resp::Reply& target) {
  return source.integer == target.integer &&
         std::ranges::equal(source.elements, target.elements, have_same_expiry);
}

bool have_same_scores(const Replies& a, const Replies& b) {
  bool is_same = a.size() == b.size();
  for (size_t i = 0; is_same && i < a.size(); ++i) {
    is_same = a[i].text == b[i].text ||
              (i % 2 == 1 && resp::parse_double(a[i].text) == resp::parse_double(b[i].text));
  }
  return is_same;
}

bool KeyRead::is_compared() const {
  return command[0] != "TYPE" && !command[0].ends_with("SCAN");
}

std::string KeyRead::subject() const {
  const std::string& name = command[0];
  if (name.ends_with("PEXPIRETIME")) {
    return name == "PEXPIRETIME" ? "the expiry time" : "a field's expiry time";
  }
  return is_of_groups() ? "a consumer group" : "the value";
}

/// Returns the reads that follow from the source's reply to `read`.
std::vector<KeyRead> reads_after(const KeyRead& read, const resp::Reply& reply,
                                 bool with_field_ttls) {
  const std::string& name = read.command[0];
  std::vector<KeyRead> reads;
  if (reply.is_error()) {
    return reads;
  }
  if (name == "TYPE") {
    reads = first_reads(reply.text, read.key(), read.size);
  } else if (name.ends_with("SCAN")) {
    reads = member_reads(read, element_of(reply, 1).elements, with_field_ttls);
  } else if (name == "XINFO" && read.command[1] == "GROUPS") {
    for (const resp::Reply& group : reply.elements) {
      reads.push_back({{"XPENDING", read.key(), field_of(group, "name").text, "-", "+",
                        std::to_string(read.size)}});
    }
  }
  if (std::optional<KeyRead> next = next_part(read, reply)) {
    reads.push_back(std::move(*next));
  }
  return reads;
}

/// Returns whether two replies describe the same data.
/// Encodings are ignored, and so is what Redis does not replicate exactly, such as idle times.
bool replies_agree(const KeyRead& read, const resp::Reply& source, const resp::Reply& target) {
  const std::string& name = read.command[0];
  if (source.is_error() || target.is_error()) {
    return source.is_error() == target.is_error();
  }
  if (name.ends_with("PEXPIRETIME")) {
    return have_same_expiry(source, target);
  }
  if (name == "ZRANGE") {
    return have_same_scores(source.elements, target.elements);
  }
  if (name == "XPENDING") {
    return std::ranges::equal(source.elements, target.elements, have_same_pending_entry);
  }
  if (name == "XINFO") {
    return read.command[1] == "STREAM"
               ? have_same_stream_info(source, target)
               : std::ranges::equal(source.elements, target.elements, have_same_stream_info);
  }
  return are_identical(source, target) || have_same_registers(source.text, target.text);
}

/// The limit for the sum of KeyRead::size in one pipeline.
constexpr size_t kPipelineElementsMax = 512 << 10;
constexpr int64_t kMissingKey = -2;
/// How far the timestamps of the target's writes may be ahead of its clock.
constexpr uint64_t kClockSkewMs = 250;

/// Runs reads. Errors that a change of the key can cause are results, and others stop the import.
Replies run_reads(RetryingClient& server, uint64_t database, const Commands& commands) {
  Replies replies = server.repeat(database, commands);
  for (size_t i = 0; i < replies.size(); ++i) {
    const std::string& text = replies[i].text;
    if (replies[i].is_error() && !text.starts_with("WRONGTYPE") && !text.starts_with("NOGROUP") &&
        text != "ERR no such key") {
      server.fail(commands[i], replies[i]);
    }
  }
  return replies;
}

bool supports_field_ttls(RetryingClient& server) {
  return !server.ask({"HPEXPIRETIME", "", "FIELDS", "1", ""}).text.starts_with("ERR");
}

/// Returns whether the target's expiry time has passed according to the source's reply to TIME.
bool is_due(const resp::Reply& expiry, const resp::Reply& time) {
  return expiry.integer > 0 && expiry.integer <= static_cast<int64_t>(time_ms(time));
}

class Comparison {
 public:
  /// `import` tells which part of the target to compare. It is null for an export.
  Comparison(RetryingClient& source, RetryingClient& target, ImportTarget* import,
             const CatchUp& catch_up)
      : source_(source),
        target_(target),
        import_(import),
        catch_up_(catch_up),
        status_(source.status()),
        with_field_ttls_(supports_field_ttls(source) && supports_field_ttls(target)) {}

  std::optional<ComparisonResult> run(const std::function<void(uint64_t)>& on_progress) {
    compare_libraries();
    std::set<uint64_t> databases = import_->checkpoint().databases;
    databases.merge(databases_in(source_.call({"INFO", "keyspace"})));
    for (const uint64_t database : databases) {
      database_ = database;
      source_.scan(database, [&](const std::vector<std::string>& keys) {
        on_progress(result_.keys += keys.size());
        return compare_keys(keys);
      });
      const auto find_extra = [&](const std::vector<std::string>& keys) {
        return compare_keys(missing_keys(source_, database, keys));
      };
      import_->scan(database, find_extra);
    }
    return is_in_step_ && status_.ok() ? std::optional(result_) : std::nullopt;
  }

  std::optional<ComparisonResult> explain(const KeysByDatabase& suspects) {
    compare_libraries();
    for (const auto& [database, keys] : suspects) {
      database_ = database;
      compare_keys({keys.begin(), keys.end()});
    }
    return status_.ok() ? std::optional(result_) : std::nullopt;
  }

  std::vector<std::string> mismatches(uint64_t database, const std::vector<std::string>& keys) {
    database_ = database;
    mismatches_.emplace();
    compare_keys(keys);
    return {mismatches_->begin(), mismatches_->end()};
  }

 private:
  bool continues() const {
    return is_in_step_ && status_.ok() &&
           result_.differences.size() < ComparisonResult::kDifferencesMax;
  }

  bool catch_up(const resp::Reply& info) {
    is_in_step_ = is_in_step_ && status_.ok() && catch_up_(position_in(info.text));
    return is_in_step_;
  }

  /// Runs commands atomically at the source, and brings the target to the same state.
  resp::Reply read_in_step(Commands commands) {
    const size_t count = commands.size();
    commands.insert(commands.begin(), Command{"MULTI"});
    commands.push_back({"INFO", "replication"});
    commands.push_back({"EXEC"});
    resp::Reply replies = std::move(source_.require(database_, commands).back());
    catch_up(element_of(replies, count));
    return replies;
  }

  void compare_libraries() {
    const resp::Reply replies = read_in_step({kListLibraries});
    auto actual = libraries_in(target_.call(kListLibraries));
    for (const auto& [name, code] : libraries_in(element_of(replies, 0))) {
      if (actual[name] != code) {
        result_.differences.push_back({0, name, "the function library differs"});
      }
      actual.erase(name);
    }
    if (import_ == nullptr && !actual.empty()) {
      result_.differences.push_back(
          {0, actual.begin()->first, "only the target has this function library"});
    }
  }

  bool compare_keys(const std::vector<std::string>& keys) {
    for (const std::string& key : keys) {
      queue_.push_back({{"TYPE", key}});
    }
    while (!queue_.empty() && continues()) {
      std::vector<KeyRead> reads;
      for (size_t size = 0; !queue_.empty() && size < kPipelineElementsMax; queue_.pop_front()) {
        size += queue_.front().size;
        reads.push_back(std::move(queue_.front()));
      }
      compare_parts(reads);
    }
    return continues();
  }

  /// The pipeline is not atomic at the source, so a mismatch is only a reason to look again.
  void compare_parts(const std::vector<KeyRead>& reads) {
    Commands all;
    Commands compared;
    for (const KeyRead& read : reads) {
      all.push_back(read.command);
      if (read.is_compared()) {
        compared.push_back(read.command);
      }
    }
    all.push_back({"INFO", "replication"});
    const Replies expected = run_reads(source_, database_, all);
    if (!compared.empty() && !catch_up(expected.back())) {
      return;
    }
    const Replies actual = run_reads(target_, database_, compared);
    auto reply = actual.begin();
    for (size_t i = 0; i < reads.size() && continues(); ++i) {
      if (reads[i].is_compared() && !agree(reads[i], expected[i], *reply++) &&
          !is_reported(reads[i].key())) {
        if (mismatches_) {
          mismatches_->insert(reads[i].key());
          continue;
        }
        compare_exactly(reads[i]);
      }
      std::ranges::move(reads_after(reads[i], expected[i], with_field_ttls_),
                        std::back_inserter(queue_));
    }
  }

  /// Unlike Redis's replication, an export keeps consumers and delivery counts exactly.
  bool agree(const KeyRead& read, const resp::Reply& source, const resp::Reply& target) const {
    const auto count = [&read](const resp::Reply& item) {
      return (read.command[0] == "XINFO" ? field_of(item, "consumers") : element_of(item, 3))
          .integer;
    };
    return replies_agree(read, source, target) &&
           (import_ != nullptr || !read.is_of_groups() ||
            std::ranges::equal(source.elements, target.elements, {}, count, count));
  }

  bool is_reported(const std::string& key) const {
    return std::ranges::any_of(result_.differences, [&](const Difference& known) {
      return known.database == database_ && known.key == key;
    });
  }

  /// The source hides expired data before it replicates the deletion, which it cannot do while its
  /// writes are paused. Such data is no difference, because the target hides it too.
  void compare_exactly(const KeyRead& read) {
    const Command expiry_query = {"PEXPIRETIME", read.key()};
    const resp::Reply replies = read_in_step({read.command, expiry_query, Command{"TIME"}});
    const resp::Reply& expected = element_of(replies, 0);
    const bool is_extra = element_of(replies, 1).integer == kMissingKey;
    const resp::Reply& time = element_of(replies, 2);
    Replies found = read_with_expired({read.command, expiry_query});
    resp::Reply& actual = found[0];
    const resp::Reply& expiry = found[1];
    hide_expired_fields(read, time, expected, &actual);
    if (agree(read, expected, actual) || (is_extra && is_due(expiry, time))) {
      return;
    }
    // A write to an expired collection moves its expiry time up to the time of that write.
    const bool expires_later = is_extra || (read.command == expiry_query && expected.integer > 0 &&
                                            expected.integer < expiry.integer);
    if (import_ != nullptr && expires_later && expiry.integer > 0 &&
        static_cast<uint64_t>(expiry.integer) <=
            time_ms(target_.call({"TIME"}, database_)) + kClockSkewMs) {
      return;
    }
    result_.differences.push_back({database_, read.key(),
                                   is_extra                        ? "only the target has the key"
                                   : expiry.integer == kMissingKey ? "the target lacks the key"
                                   : actual.text.starts_with("WRONGTYPE")
                                       ? "the type differs"
                                       : read.subject() + " differs"});
  }

  /// Reads from the target. In an import, a transaction also sees the data that has expired there.
  Replies read_with_expired(Commands commands) {
    if (import_ == nullptr) {
      return run_reads(target_, database_, commands);
    }
    const size_t count = commands.size();
    commands.insert(commands.begin(), Command{"MULTI"});
    commands.push_back({"EXEC"});
    Replies replies = std::move(target_.require(database_, commands).back().elements);
    replies.resize(count);
    return replies;
  }

  void hide_expired_fields(const KeyRead& read, const resp::Reply& time,
                           const resp::Reply& expected, resp::Reply* actual) {
    if (!with_field_ttls_ || (read.command[0] != "HMGET" && read.command[0] != "HPEXPIRETIME")) {
      return;
    }
    const Replies times = read_with_expired({field_expiry_query(read)});
    for (size_t i = 0; i < actual->elements.size(); ++i) {
      const resp::Reply& field = element_of(expected, i);
      if ((field.is_null() || field.integer == kMissingKey) &&
          is_due(element_of(times.front(), i), time)) {
        actual->elements[i] = field;
      }
    }
  }

  RetryingClient& source_;
  RetryingClient& target_;
  ImportTarget* const import_;
  const CatchUp& catch_up_;
  const TransferStatus& status_;
  const bool with_field_ttls_;
  bool is_in_step_ = true;
  uint64_t database_ = 0;
  std::deque<KeyRead> queue_;
  ComparisonResult result_;
  std::optional<std::set<std::string>> mismatches_;  // If set, they get no second look.
};

const CatchUp kWithoutStream = [](const StreamPosition&) { return true; };

}  // namespace

std::optional<ComparisonResult> compare_servers(RetryingClient& source, ImportTarget& target,
                                                const CatchUp& catch_up,
                                                const std::function<void(uint64_t)>& on_progress) {
  return Comparison(source, target.server(), &target, catch_up).run(on_progress);
}

std::vector<std::string> differing_keys(RetryingClient& source, RetryingClient& target,
                                        uint64_t database, const std::vector<std::string>& keys) {
  return keys.empty()
             ? keys
             : Comparison(source, target, nullptr, kWithoutStream).mismatches(database, keys);
}

std::optional<ComparisonResult> explain_differences(RetryingClient& source, RetryingClient& target,
                                                    const KeysByDatabase& keys) {
  return Comparison(source, target, nullptr, kWithoutStream).explain(keys);
}

std::vector<std::string> missing_keys(RetryingClient& server, uint64_t database,
                                      const std::vector<std::string>& keys) {
  Commands queries;
  for (const std::string& key : keys) {
    queries.push_back({"EXISTS", key});
  }
  const Replies replies = server.require(database, queries);
  std::vector<std::string> missing;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (replies[i].integer == 0) {
      missing.push_back(keys[i]);
    }
  }
  return missing;
}

}  // namespace kindred::transfer
