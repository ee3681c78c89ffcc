#include "server/transfer/follow/comparison.h"

#include <algorithm>
#include <deque>

#include "protocol/resp/number.h"
#include "server/transfer/follow/held_expiry.h"
#include "server/transfer/follow/key_reads.h"

namespace kindred::transfer {

namespace {

/// The limit for the sum of KeyRead::size in one pipeline.
constexpr size_t kPipelineElementsMax = 512 << 10;
constexpr int64_t kMissingKey = -2;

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
  return !server.repeat(0, {Command{"HPEXPIRETIME", "", "FIELDS", "1", ""}})
              .front()
              .text.starts_with("ERR");
}

/// Returns whether the target's expiry time has passed according to the source's reply to TIME.
bool is_due(const resp::Reply& expiry, const resp::Reply& time) {
  const int64_t now_ms = resp::parse_int64(element_of(time, 0).text).value_or(0) * 1000 +
                         resp::parse_int64(element_of(time, 1).text).value_or(0) / 1000;
  return expiry.integer > 0 && released_time(expiry.integer) <= now_ms;
}

class Comparison {
 public:
  Comparison(RetryingClient& source, ImportTarget& target, const CatchUp& catch_up,
             const ImportStatus& status)
      : source_(source),
        target_(target),
        catch_up_(catch_up),
        status_(status),
        with_field_ttls_(supports_field_ttls(source) && supports_field_ttls(target.server())) {}

  std::optional<ComparisonResult> run(const std::function<void(uint64_t)>& on_progress) {
    compare_libraries();
    std::set<uint64_t> databases = target_.checkpoint().databases;
    databases.merge(databases_in(source_.call({"INFO", "keyspace"}).text));
    for (const uint64_t database : databases) {
      database_ = database;
      source_.scan(database, [&](const std::vector<std::string>& keys) {
        on_progress(result_.keys += keys.size());
        return compare_keys(keys);
      });
      target_.scan(database, [&](const std::vector<std::string>& keys) {
        return compare_keys(missing_at_source(keys));
      });
    }
    return is_in_step_ && status_.ok() ? std::optional(result_) : std::nullopt;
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
    auto actual = libraries_in(target_.server().call(kListLibraries));
    for (const auto& [name, code] : libraries_in(element_of(replies, 0))) {
      if (actual[name] != code) {
        result_.differences.push_back({0, name, "the function library differs"});
      }
    }
  }

  std::vector<std::string> missing_at_source(const std::vector<std::string>& keys) {
    Commands queries;
    for (const std::string& key : keys) {
      queries.push_back({"EXISTS", key});
    }
    const Replies replies = source_.require(database_, queries);
    std::vector<std::string> missing;
    for (size_t i = 0; i < keys.size(); ++i) {
      if (replies[i].integer == 0) {
        missing.push_back(keys[i]);
      }
    }
    return missing;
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
    const Replies actual = run_reads(target_.server(), database_, compared);
    auto reply = actual.begin();
    for (size_t i = 0; i < reads.size() && continues(); ++i) {
      if (reads[i].is_compared() && !replies_agree(reads[i], expected[i], *reply++) &&
          !is_reported(reads[i].key())) {
        compare_exactly(reads[i]);
      }
      std::ranges::move(reads_after(reads[i], expected[i], with_field_ttls_),
                        std::back_inserter(queue_));
    }
  }

  bool is_reported(const std::string& key) const {
    return std::ranges::any_of(result_.differences, [&](const Difference& known) {
      return known.database == database_ && known.key == key;
    });
  }

  /// The source hides expired data before it replicates the deletion, which it cannot do while its
  /// writes are paused. Such data is no difference, because the release will delete it.
  void compare_exactly(const KeyRead& read) {
    const Command expiry_query = {"PEXPIRETIME", read.key()};
    const resp::Reply replies = read_in_step({read.command, expiry_query, Command{"TIME"}});
    const resp::Reply& expected = element_of(replies, 0);
    const bool is_extra = element_of(replies, 1).integer == kMissingKey;
    const resp::Reply& time = element_of(replies, 2);
    Replies found = run_reads(target_.server(), database_, {read.command, expiry_query});
    resp::Reply& actual = found[0];
    const resp::Reply& expiry = found[1];
    hide_expired_fields(read, time, expected, &actual);
    if (replies_agree(read, expected, actual) || (is_extra && is_due(expiry, time))) {
      return;
    }
    result_.differences.push_back({database_, read.key(),
                                   is_extra                        ? "only the target has the key"
                                   : expiry.integer == kMissingKey ? "the target lacks the key"
                                   : actual.text.starts_with("WRONGTYPE")
                                       ? "the type differs"
                                       : read.subject() + " differs"});
  }

  void hide_expired_fields(const KeyRead& read, const resp::Reply& time,
                           const resp::Reply& expected, resp::Reply* actual) {
    if (!with_field_ttls_ || (read.command[0] != "HMGET" && read.command[0] != "HPEXPIRETIME")) {
      return;
    }
    const Replies times = run_reads(target_.server(), database_, {field_expiry_query(read)});
    for (size_t i = 0; i < actual->elements.size(); ++i) {
      const resp::Reply& field = element_of(expected, i);
      if ((field.is_null() || field.integer == kMissingKey) &&
          is_due(element_of(times.front(), i), time)) {
        actual->elements[i] = field;
      }
    }
  }

  RetryingClient& source_;
  ImportTarget& target_;
  const CatchUp& catch_up_;
  const ImportStatus& status_;
  const bool with_field_ttls_;
  bool is_in_step_ = true;
  uint64_t database_ = 0;
  std::deque<KeyRead> queue_;
  ComparisonResult result_;
};

}  // namespace

std::optional<ComparisonResult> compare_servers(RetryingClient& source, ImportTarget& target,
                                                const CatchUp& catch_up,
                                                const std::function<void(uint64_t)>& on_progress,
                                                const ImportStatus& status) {
  return Comparison(source, target, catch_up, status).run(on_progress);
}

}  // namespace kindred::transfer
