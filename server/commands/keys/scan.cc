#include "replication/ports/scan.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/glob.h"
#include "replication/ring/slot.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/keys/databases.h"
#include "server/session/scripting/script_session.h"
#include "server/session/service/outcome_text.h"
#include "server/session/transactions/key_access.h"
#include "server/session/transactions/store_overlay.h"

namespace kindred::commands {

namespace {

constexpr uint64_t kCursorEnd = uint64_t{kSlotCount} << ScanRequest::kHashBits;
constexpr uint64_t kSkippedKeysPerCount = 1000;

/// Selects what counts towards the request timeout. kForAll counts the whole scan. kForWaiting
/// counts only the excess time of unusually slow pages, so that a command such as KEYS can scan a
/// large database without timing out.
enum class TimeoutScope : uint8_t { kForAll, kForWaiting };

/// Reads the cluster's keys page by page, starting at a cursor. Subclasses decide what to do with
/// the keys and when to stop.
class KeyScan : public session::Task {
 public:
  KeyScan(uint64_t cursor, uint32_t count, TimeoutScope timeout, bool of_all_databases = false)
      : cursor_(cursor), count_(count), timeout_(timeout), of_all_databases_(of_all_databases) {}

  void start(Call& call) final {
    timeout_ms_ = call.hub().request_timeout_ms();
    advance(call);
  }

  /// Returning true makes the connection's later commands wait, so that the scan does not see their
  /// writes.
  bool holds_arguments() const final { return true; }

  void scan_done(Call& call, ScanPage& page) final {
    waiting_ = false;
    const uint64_t page_ms = call.service().mono_ms() - sent_at_ms_;
    const uint64_t work_ms =
        timeout_ == TimeoutScope::kForAll ? 0 : std::min(page_ms, work_ms_max());
    spent_ms_ += page_ms - work_ms;
    if (!page.ok) {
      ended_ = true;
      return call.error(session::scan_error(page, call.hub().request_timeout_ms()));
    }
    if (reject_during_migration(call)) {
      ended_ = true;
      return;
    }
    if (const session::StoreOverlay* const overlay = call.session().internal().store_overlay) {
      overlay->correct_page(cursor_, &page);
    }
    cursor_ = page.cursor;
    const DatabaseId selected = call.database_id();
    for (ScannedKey& key : page.keys) {
      if (const DatabaseId database = database_of(key.key);
          of_all_databases_ || database == selected) {
        key.key.erase(0, key.key.size() - key_name(key.key).size());
        if ((!call.session().info().is_console || call.session().user().may_read_key(key.key)) &&
            !take(database, key)) {
          ended_ = true;
          return call.error(resp::kGlobTooCostlyError);
        }
        ++seen_;
      } else {
        ++skipped_;
      }
    }
    wraparounds_ += cursor_ == 0 ? 1 : 0;
    ended_ = call.lacks_memory_for(kept_bytes());
    advance(call);
  }

 protected:
  uint64_t cursor() const { return cursor_; }
  /// Returns the number of keys that count towards SCAN's COUNT. The scan also passes over the keys
  /// of other databases. Each kSkippedKeysPerCount of those count as one key, so that a small
  /// database next to a large one can be scanned in few calls.
  uint64_t seen() const { return seen_ + skipped_ / kSkippedKeysPerCount; }
  /// Returns how many times the scan has reached the end of the store and wrapped around.
  unsigned wraparounds() const { return wraparounds_; }
  /// Returns whether half the timeout has passed, so that another page might not finish in time.
  bool half_spent() const { return spent_ms_ >= timeout_ms_ / 2; }

  /// Returns false if the key takes too long to match.
  virtual bool take(DatabaseId database, ScannedKey& key) = 0;
  /// Returns a prefix that all wanted keys have.
  virtual std::string key_prefix() const { return {}; }
  /// Returns the size of the keys that have been collected for the reply.
  virtual size_t kept_bytes() const { return 0; }
  /// Called after each page to decide whether to continue. cursor() is 0 after the last page.
  virtual bool wants_more() const = 0;
  virtual void finish(Call& call) = 0;

 private:
  void advance(Call& call) {
    pump_.run([&] {
      if (waiting_ || ended_ || (started_ && !wants_more())) {
        return false;
      }
      started_ = true;
      waiting_ = true;
      sent_at_ms_ = call.service().mono_ms();
      const ScanRequest request{
          .cursor = cursor_,
          .count = std::max(count_, static_cast<uint32_t>(std::min<uint64_t>(
                                        skipped_ / (seen_ + 1), kSkippedKeysPerCount))),
          .timeout_ms = page_timeout_ms(),
          .within = of_all_databases_ ? "" : full_pattern(call.database_id(), key_prefix() + "*")};
      call.call_service([&](session::NodeService& service, ClientToken token) {
        service.submit_scan(token, request);
      });
      return true;
    });
    if (!waiting_ && !ended_ && !wants_more()) {
      ended_ = true;
      finish(call);
    }
  }

  /// Returns the time that one page is normally allowed to take under TimeoutScope::kForWaiting.
  /// Only the time beyond this counts towards the request timeout.
  uint64_t work_ms_max() const { return timeout_ms_ / 4; }
  uint32_t page_timeout_ms() const {
    const uint64_t left_ms = timeout_ms_ - std::min<uint64_t>(spent_ms_, timeout_ms_);
    const uint64_t work_ms = timeout_ == TimeoutScope::kForAll ? 0 : work_ms_max();
    return static_cast<uint32_t>(std::clamp<uint64_t>(left_ms + work_ms, 1, timeout_ms_));
  }

  uint64_t cursor_;
  uint32_t count_;
  TimeoutScope timeout_;
  bool of_all_databases_;
  uint32_t timeout_ms_ = 0;
  uint64_t sent_at_ms_ = 0;
  uint64_t spent_ms_ = 0;
  uint64_t seen_ = 0;
  uint64_t skipped_ = 0;  // The number of keys skipped because they are in other databases.
  unsigned wraparounds_ = 0;
  bool started_ = false;
  bool waiting_ = false;
  bool ended_ = false;
  session::Pump pump_;
};

struct Filter {
  std::string pattern = "*";
  std::optional<uint8_t> type;
  bool matches_nothing = false;  // Set if TYPE names an unknown type, which matches no key.
};

/// A scan that replies with the keys that pass a filter.
class FilteredScan : public KeyScan {
 public:
  FilteredScan(uint64_t cursor, uint32_t count, TimeoutScope timeout, Filter filter)
      : KeyScan(cursor, count, timeout), filter_(std::move(filter)) {}

 protected:
  Outcome take_keys() {
    Outcome all;
    all.value = keys_.take();
    return all;
  }

 private:
  bool take(DatabaseId, ScannedKey& key) final {
    if (filter_.matches_nothing || (filter_.type && key.type != *filter_.type)) {
      return true;
    }
    const resp::GlobMatch match = glob_.match(filter_.pattern, key.key);
    if (match == resp::GlobMatch::kYes) {
      keys_.add(key.key);
    }
    return match != resp::GlobMatch::kTooCostly;
  }
  std::string key_prefix() const final {
    constexpr size_t kPrefixBytesMax = 1024;  // It is sent again for each page.
    const std::string start = filter_.pattern.substr(0, kPrefixBytesMax);
    return start.substr(0, start.find_first_of("*?[\\"));
  }
  size_t kept_bytes() const final { return keys_.size(); }

  Filter filter_;
  resp::GlobMatcher glob_;
  types::ItemWriter keys_;
};

class Scan final : public FilteredScan {
 public:
  Scan(uint64_t cursor, uint32_t count, Filter filter)
      : FilteredScan(cursor, count, TimeoutScope::kForAll, std::move(filter)), wanted_(count) {}

 private:
  bool wants_more() const override { return cursor() != 0 && seen() < wanted_ && !half_spent(); }
  void finish(Call& call) override {
    Outcome keys = take_keys();
    format_outcome(call, keys, [next = cursor()](const Outcome& all, resp::ReplyWriter& reply) {
      reply.array(2);
      reply.bulk(std::to_string(next));
      write_item_array(all, reply);
    });
  }

  uint64_t wanted_;
};

class Keys final : public FilteredScan {
 public:
  explicit Keys(std::string_view pattern)
      : FilteredScan(0, kPageKeys, TimeoutScope::kForWaiting, Filter{std::string(pattern), {}}) {}

 private:
  static constexpr uint32_t kPageKeys = 1000;

  bool wants_more() const override { return cursor() != 0; }
  void finish(Call& call) override {
    Outcome keys = take_keys();
    render_items(call, keys);
  }
};

class FlushScan final : public KeyScan {
 public:
  FlushScan(const session::InternalMode& mode, bool of_all_databases)
      : KeyScan(0, kPageKeys, TimeoutScope::kForWaiting, of_all_databases),
        keys_(*mode.owner->keys()) {}

 private:
  static constexpr uint32_t kPageKeys = 1000;

  bool take(DatabaseId database, ScannedKey& key) override {
    keys_.list_for_deletion(database, key.key);
    return true;
  }
  bool wants_more() const override { return cursor() != 0; }
  void finish(Call& call) override { call.reply().ok(); }

  session::KeyAccess& keys_;
};

/// Scans from a random cursor, wrapping around if necessary, until it finds a key.
class RandomKey final : public KeyScan {
 public:
  explicit RandomKey(uint64_t random)
      : KeyScan(random % kCursorEnd, kPageKeys, TimeoutScope::kForWaiting), random_(random) {}

 private:
  static constexpr uint32_t kPageKeys = 16;

  bool take(DatabaseId, ScannedKey& key) override {
    keys_.push_back(std::move(key.key));
    return true;
  }
  bool wants_more() const override {
    // The scan starts at a random cursor, so it has seen all keys only when it reaches the end for
    // the second time.
    return keys_.empty() && wraparounds() < 2;
  }
  void finish(Call& call) override {
    if (keys_.empty()) {
      call.reply().null();
    } else {
      call.reply().bulk(keys_[random_ % keys_.size()]);
    }
  }

  uint64_t random_;
  std::vector<std::string> keys_;
};

struct ScanOptions {
  uint32_t count = 10;
  Filter filter;
};

std::optional<ScanOptions> scan_options(Call& call) {
  ScanOptions options;
  for (size_t i = 2; i < call.arg_count(); i += 2) {
    const bool has_value = i + 1 < call.arg_count();
    if (has_value && is_word(call.arg(i), "count")) {
      const auto count = integer_argument(call, i + 1);
      if (!count) {
        return std::nullopt;
      }
      if (*count < 1) {
        return reject_arguments(call, error_text::kSyntax);
      }
      options.count = static_cast<uint32_t>(std::min<int64_t>(*count, 1'000'000));
    } else if (has_value && is_word(call.arg(i), "match")) {
      options.filter.pattern = call.arg(i + 1);
    } else if (has_value && is_word(call.arg(i), "type")) {
      options.filter.type = type_named(call.arg(i + 1));
      options.filter.matches_nothing = !options.filter.type;
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  return options;
}

void run_scan(Call& call) {
  const auto cursor = cursor_argument(call, 1);
  if (!cursor) {
    return;
  }
  auto options = scan_options(call);
  if (!options) {
    return;
  }
  if (*cursor >= kCursorEnd) {
    resp::ReplyWriter& reply = call.reply();
    reply.array(2);
    reply.bulk("0");
    reply.array(0);
    return;
  }
  call.start(std::make_unique<Scan>(*cursor, options->count, std::move(options->filter)));
}

void run_keys(Call& call) {
  call.start(std::make_unique<Keys>(call.arg(1)));
}

void run_randomkey(Call& call) {
  call.start(std::make_unique<RandomKey>(call.hub().random()));
}

constexpr CommandSpec kScanCommands[] = {
    {.name = "keys",
     .id = CommandId::kKeys,
     .run = run_keys,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .since = "1.0.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Lists the keys that match a pattern.",
     .syntax = "pattern",
     .tips = "request_policy:all_shards nondeterministic_output_order"},
    {.name = "randomkey",
     .id = CommandId::kRandomkey,
     .run = run_randomkey,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 1,
     .flags = {CommandFlag::kReadonly},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns a key chosen at random.",
     .tips = "request_policy:all_shards response_policy:special nondeterministic_output"},
    {.name = "scan",
     .id = CommandId::kScan,
     .run = run_scan,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .since = "2.8.0",
     .complexity = "O(1) for each call, O(N) in the number of keys for a full iteration",
     .summary = "Iterates over the keys of the selected database across the whole cluster.",
     .syntax = "cursor [MATCH pattern] [COUNT count] [TYPE type]",
     .tips = "nondeterministic_output request_policy:special response_policy:special"},
};

}  // namespace

void list_flushed_keys(Call& call, bool of_all_databases) {
  call.start(std::make_unique<FlushScan>(call.session().internal(), of_all_databases));
}

std::span<const CommandSpec> scan_commands() {
  return kScanCommands;
}

}  // namespace kindred::commands
