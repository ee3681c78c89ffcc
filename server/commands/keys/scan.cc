#include "replication/ports/scan.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/glob.h"
#include "replication/colocation/migrating_page.h"
#include "replication/types/items.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/keys/databases.h"
#include "server/session/scripting/script_session.h"
#include "server/session/service/outcome_text.h"
#include "server/session/transactions/key_access.h"

namespace kindred::commands {

namespace {

constexpr uint64_t kCursorEnd = uint64_t{1} << ScanRequest::kCursorBits;
constexpr uint64_t kSkippedKeysPerCount = 1000;
constexpr uint32_t kFullScanPageKeys = 1000;
constexpr size_t kLookupsInFlightMax = 64;

/// Returns the generation of cursors (see kScanGenerations). It is 0 only before the first key
/// migration ends.
uint64_t generation_of(const colocation::KeyLayout& layout) {
  const uint64_t migrations = layout.placement() / 2;
  return migrations == 0 ? 0 : 1 + (migrations - 1) % (kScanGenerations - 1);
}

/// Selects what counts towards the request timeout. kForAll counts the whole scan. kForWaiting
/// counts only the excess time of unusually slow pages, so that a command such as KEYS can scan a
/// large database without timing out.
enum class TimeoutScope : uint8_t { kForAll, kForWaiting };

/// Reads the cluster's keys page by page, starting at a cursor. Subclasses decide what to do with
/// the keys and when to stop.
class KeyScan : public session::Task {
 public:
  /// `cursor` includes its generation.
  KeyScan(uint64_t cursor, uint32_t count, TimeoutScope timeout, bool of_all_databases = false)
      : cursor_(cursor % kCursorEnd),
        generation_(cursor / kCursorEnd),
        count_(count),
        timeout_(timeout),
        of_all_databases_(of_all_databases) {}

  void start(Call& call) override {
    timeout_ms_ = call.hub().request_timeout_ms();
    advance(call);
  }

  /// Returning true makes the connection's later commands wait, so that the scan does not see their
  /// writes.
  bool holds_arguments() const final { return true; }

  void scan_done(Call& call, ScanPage& page) final {
    --in_flight_;
    const colocation::KeyLayout& layout = call.hub().gateway().layout();
    if (!page.ok) {
      error_ = session::scan_error(page, call.hub().request_timeout_ms());
    } else if (page.placement != placement_ || layout.placement() != placement_) {
      is_outdated_ = true;
    } else if (migrating_) {
      migrating_->take(page);
    } else {
      const uint64_t page_ms = call.service().mono_ms() - sent_at_ms_;
      const uint64_t work_ms =
          timeout_ == TimeoutScope::kForAll ? 0 : std::min(page_ms, work_ms_max());
      spent_ms_ += page_ms - work_ms;
      if (is_migrating(call)) {
        migrating_.emplace(layout, within(call), std::move(page));
      } else {
        take_page(call, std::move(page));
      }
    }
    advance(call);
  }

 protected:
  /// Returns the cursor from which a client can continue, or 0 at the end.
  uint64_t cursor() const { return cursor_ == 0 ? 0 : generation_ * kCursorEnd + cursor_; }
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
  /// Called when the scan starts again from cursor 0, because a key migration has ended.
  virtual void restart() {}
  virtual void finish(Call& call) = 0;

 private:
  void advance(Call& call) {
    pump_.run([&] { return in_flight_ == 0 && !ended_ && step(call); });
  }

  /// Sends the next requests. Returns false if it has written the reply instead.
  bool step(Call& call) {
    if (std::exchange(is_outdated_, false)) {
      migrating_.reset();
    }
    if (migrating_ && error_.empty()) {
      if (const auto lookups = migrating_->next_lookups(kLookupsInFlightMax); !lookups.empty()) {
        std::ranges::for_each(lookups, [&](const ScanRequest& lookup) { ask(call, lookup); });
        return true;
      }
      take_page(call, std::exchange(migrating_, std::nullopt)->finish());
    }
    if (!error_.empty()) {
      call.error(error_);
    } else if (!call.lacks_memory_for(kept_bytes())) {
      if (!std::exchange(has_new_page_, false) || wants_more()) {
        ask_for_page(call);
        return true;
      }
      finish(call);
    }
    ended_ = true;
    return false;
  }

  void ask_for_page(Call& call) {
    const colocation::KeyLayout& layout = call.hub().gateway().layout();
    placement_ = layout.placement();
    if (std::exchange(generation_, generation_of(layout)) != generation_of(layout) &&
        std::exchange(cursor_, 0) != 0) {
      restart();
    }
    sent_at_ms_ = call.service().mono_ms();
    ask(call, {.cursor = cursor_,
               .count = std::max(count_, static_cast<uint32_t>(std::min<uint64_t>(
                                             skipped_ / (seen_ + 1), kSkippedKeysPerCount))),
               .timeout_ms = page_timeout_ms(),
               .within = within(call),
               .includes_dead = is_migrating(call)});
  }

  void ask(Call& call, const ScanRequest& request) {
    ++in_flight_;
    call.call_service([&](session::NodeService& service, ClientToken token) {
      service.submit_scan(token, request);
    });
  }

  std::string within(Call& call) const {
    return of_all_databases_ ? "" : full_pattern(call.database_id(), key_prefix() + "*");
  }

  bool is_migrating(Call& call) const {
    const colocation::KeyLayout& layout = call.hub().gateway().layout();
    bool is_found = layout.is_being_migrated(call.session().database());
    for (uint32_t other = 0; of_all_databases_ && other < call.session().database_count();
         ++other) {
      is_found = is_found || layout.is_being_migrated(static_cast<uint8_t>(other));
    }
    return is_found;
  }

  void take_page(Call& call, ScanPage page) {
    if (const session::StoreOverlay* const overlay = call.session().internal().store_overlay) {
      overlay->correct_page(cursor_, &page);
    }
    cursor_ = page.cursor;
    has_new_page_ = true;
    wraparounds_ += cursor_ == 0 ? 1 : 0;
    const DatabaseId selected = call.database_id();
    for (ScannedKey& key : page.keys) {
      const DatabaseId database = database_of(key.key);
      if ((!of_all_databases_ && database != selected) || key.life != ScannedKey::Life::kLive) {
        ++skipped_;
        continue;
      }
      key.key.erase(0, key.key.size() - key_name(key.key).size());
      if (may_see(call, key.key) && !take(database, key)) {
        error_ = resp::kGlobTooCostlyError;
        return;
      }
      ++seen_;
    }
  }

  virtual bool may_see(Call& call, std::string_view name) const {
    return !call.session().info().is_console || call.session().user().may_read_key(name);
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
  uint64_t generation_;
  uint64_t placement_ = 0;  // The KeyLayout::placement() for which the current page was requested.
  std::optional<colocation::MigratingPage> migrating_;
  uint32_t count_;
  TimeoutScope timeout_;
  bool of_all_databases_;
  uint32_t timeout_ms_ = 0;
  uint64_t sent_at_ms_ = 0;
  uint64_t spent_ms_ = 0;
  uint64_t seen_ = 0;
  uint64_t skipped_ = 0;  // The number of keys skipped because they are in other databases.
  unsigned wraparounds_ = 0;
  size_t in_flight_ = 0;
  std::string error_;
  bool has_new_page_ = false;
  bool is_outdated_ = false;  // The current page must be read again.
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
  void restart() override { keys_ = types::ItemWriter(); }
  Value take_keys() { return keys_.take(); }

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
  /// Ends the call after one page, so that the client sees a cursor of the new generation.
  void restart() override {
    FilteredScan::restart();
    wanted_ = 0;
  }
  bool wants_more() const override { return cursor() != 0 && seen() < wanted_ && !half_spent(); }
  void finish(Call& call) override {
    const Value keys = take_keys();
    format_reply(call, keys.size(), [keys, next = cursor()](resp::ReplyWriter& reply) {
      reply.array(2);
      reply.bulk(std::to_string(next));
      kNameArray.write_items(kTypeSet, keys.bytes(), reply);
    });
  }

  uint64_t wanted_;
};

class Keys final : public FilteredScan {
 public:
  explicit Keys(std::string_view pattern)
      : FilteredScan(0, kFullScanPageKeys, TimeoutScope::kForWaiting,
                     Filter{std::string(pattern), {}}) {}

 private:
  bool wants_more() const override { return cursor() != 0; }
  void finish(Call& call) override {
    const Value keys = take_keys();
    format_reply(call, keys.size(), [keys](resp::ReplyWriter& reply) {
      kNameArray.write_items(kTypeSet, keys.bytes(), reply);
    });
  }
};

class FlushScan final : public KeyScan {
 public:
  FlushScan(const session::InternalMode& mode, bool of_all_databases)
      : KeyScan(0, kFullScanPageKeys, TimeoutScope::kForWaiting, of_all_databases),
        keys_(*mode.owner->keys()) {}

 private:
  bool take(DatabaseId database, ScannedKey& key) override {
    keys_.list_for_deletion(database, key.key);
    return true;
  }
  bool wants_more() const override { return cursor() != 0; }
  void finish(Call& call) override { call.reply().ok(); }

  session::KeyAccess& keys_;
};

/// Implements DBSIZE. It scans only if the replicas' key counts are unusable, as they are during a
/// key migration and until the replicas have counted again.
class KeyCount final : public KeyScan {
 public:
  KeyCount() : KeyScan(0, kFullScanPageKeys, TimeoutScope::kForWaiting) {}

  void start(Call& call) override {
    const colocation::KeyLayout& layout = call.hub().gateway().layout();
    if (layout.is_being_migrated(call.session().database())) {
      return KeyScan::start(call);
    }
    counted_placement_ = layout.placement();
    call.call_service([&](session::NodeService& service, ClientToken token) {
      service.count_keys(token, call.database_id());
    });
  }
  void number_done(Call& call, uint64_t number) override {
    if (call.hub().gateway().layout().placement() != counted_placement_) {
      return start(call);
    }
    const session::StoreOverlay* const overlay = call.session().internal().store_overlay;
    keys_ = overlay != nullptr ? overlay->corrected_count(call.database_id(), number) : number;
    finish(call);
  }
  void status_done(Call& call, std::string& error) override {
    error.starts_with("LOADING") ? KeyScan::start(call) : call.error(error);
  }

 private:
  bool may_see(Call& /*call*/, std::string_view /*name*/) const override { return true; }
  bool take(DatabaseId /*database*/, ScannedKey& /*key*/) override {
    ++keys_;
    return true;
  }
  bool wants_more() const override { return cursor() != 0; }
  void restart() override { keys_ = 0; }
  void finish(Call& call) override { call.reply().integer(static_cast<int64_t>(keys_)); }

  uint64_t counted_placement_ = 0;
  uint64_t keys_ = 0;
};

/// Scans from a random cursor, wrapping around if necessary, until it finds a key.
class RandomKey final : public KeyScan {
 public:
  RandomKey(uint64_t random, uint64_t generation)
      : KeyScan(generation * kCursorEnd + random % kCursorEnd, kPageKeys,
                TimeoutScope::kForWaiting),
        random_(random) {}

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
  if (*cursor >= kScanGenerations * kCursorEnd) {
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
  call.start(std::make_unique<RandomKey>(call.hub().random(),
                                         generation_of(call.hub().gateway().layout())));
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

void run_dbsize(Call& call) {
  call.start(std::make_unique<KeyCount>());
}

std::span<const CommandSpec> scan_commands() {
  return kScanCommands;
}

}  // namespace kindred::commands
