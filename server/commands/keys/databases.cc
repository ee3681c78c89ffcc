#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/rdb/file_writer.h"
#include "protocol/rdb/payload.h"
#include "protocol/rdb/trailers.h"
#include "protocol/resp/glob.h"
#include "protocol/resp/number.h"
#include "protocol/resp/reply_parser.h"
#include "replication/base/fields.h"
#include "replication/colocation/migrating_page.h"
#include "replication/ports/scan.h"
#include "replication/types/items.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/scripting/shared_catalog.h"
#include "server/session/procedures/key_access.h"
#include "server/session/procedures/script_session.h"
#include "server/session/procedures/worker_scripts.h"
#include "server/session/service/outcome_text.h"

// Implements the commands on whole databases, such as SCAN, DBSIZE and FLUSHDB.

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

struct ScanOptions {
  uint64_t cursor = 0;  // It includes its generation.
  uint32_t count = kFullScanPageKeys;
  TimeoutScope timeout = TimeoutScope::kForWaiting;
  bool of_all_databases = false;
  std::string pattern = "*";  // It only narrows the quorums. See ScanRequest::within.
  bool wants_siblings = false;
};

/// Reads the cluster's keys page by page. The coroutines that use it keep their arguments, so that
/// the scan does not see the writes of the connection's later commands.
class KeyScan {
 public:
  struct Found {
    DatabaseId database;
    std::string name;
    uint8_t type;
    bool has_siblings;  // See ScannedKey for this and the next field.
    uint8_t read_quorum;
  };

  KeyScan(Call& call, const ScanOptions& options)
      : call_(call),
        options_(options),
        cursor_(options.cursor % kCursorEnd),
        generation_(options.cursor / kCursorEnd),
        timeout_ms_(call.hub().request_timeout_ms()) {}

  /// On failure, writes an error reply and returns false.
  Async<bool> read_page() {
    has_restarted_ = false;
    AsyncTask& task = AsyncTask::of(call_);
    std::optional<colocation::MigratingPage> migrating;
    for (;;) {
      const std::vector<ScanRequest> requests =
          migrating ? migrating->next_lookups(kLookupsInFlightMax) : std::vector{page_request()};
      if (requests.empty()) {
        take_page(migrating->finish());
        co_return true;
      }
      for (const ScanRequest& request : requests) {
        task.send([&request](session::NodeService& service, ClientToken token) {
          service.submit_scan(token, request);
        });
      }
      co_await task.until_pending(0);
      std::vector<NodeResponse> responses = task.take_responses();
      bool is_outdated = layout().placement() != placement_;
      for (const NodeResponse& response : responses) {
        const ScanPage& page = std::get<ScanPage>(response);
        if (!page.ok) {
          call_.error(session::scan_error(page, call_.hub().request_timeout_ms()));
          co_return false;
        }
        is_outdated |= page.placement != placement_;
      }
      if (is_outdated) {
        migrating.reset();  // The current page must be read again.
      } else if (migrating) {
        for (NodeResponse& response : responses) {
          migrating->take(std::get<ScanPage>(response));
        }
      } else {
        const uint64_t page_ms = call_.service().mono_ms() - sent_at_ms_;
        spent_ms_ += page_ms - std::min(page_ms, work_ms_max());
        ScanPage page = std::get<ScanPage>(std::move(responses.front()));
        if (!is_migrating()) {
          take_page(std::move(page));
          co_return true;
        }
        migrating.emplace(layout(), within(), std::move(page));
      }
    }
  }

  /// Returns the live keys of the last page.
  const std::vector<Found>& keys() const { return keys_; }
  /// Returns whether the last page started again from cursor 0, because a key migration has ended.
  bool has_restarted() const { return has_restarted_; }
  /// Returns the cursor from which a client can continue, or 0 after the last page.
  uint64_t cursor() const { return cursor_ == 0 ? 0 : generation_ * kCursorEnd + cursor_; }
  /// Returns the number of keys that count towards SCAN's COUNT. The scan also passes over dead
  /// keys and those of other databases. Each kSkippedKeysPerCount of those count as one key, so
  /// that a small database next to a large one can be scanned in few calls.
  uint64_t seen() const { return seen_ + skipped_ / kSkippedKeysPerCount; }
  /// Returns whether half the timeout has passed, so that another page might not finish in time.
  bool half_spent() const { return spent_ms_ >= timeout_ms_ / 2; }

 private:
  const colocation::KeyLayout& layout() const { return call_.hub().gateway().layout(); }

  bool ignores_expiry() const { return call_.session().info().ignores_expiry; }

  ScanRequest page_request() {
    placement_ = layout().placement();
    if (std::exchange(generation_, generation_of(layout())) != generation_of(layout()) &&
        std::exchange(cursor_, 0) != 0) {
      has_restarted_ = true;
    }
    sent_at_ms_ = call_.service().mono_ms();
    const uint64_t sparseness =
        std::min(options_.count * skipped_ / (seen_ + 1), kSkippedKeysPerCount);
    const uint64_t left_ms = timeout_ms_ - std::min<uint64_t>(spent_ms_, timeout_ms_);
    return {.cursor = cursor_,
            .count = std::max(options_.count, static_cast<uint32_t>(sparseness)),
            .timeout_ms = static_cast<uint32_t>(
                std::clamp<uint64_t>(left_ms + work_ms_max(), 1, timeout_ms_)),
            .within = within(),
            .includes_dead = is_migrating() || ignores_expiry()};
  }

  std::string within() const {
    constexpr size_t kPrefixBytesMax = 1024;  // It is sent again for each page.
    const std::string start = options_.pattern.substr(0, kPrefixBytesMax);
    const std::string prefix = start.substr(0, start.find_first_of("*?[\\"));
    return options_.of_all_databases ? "" : full_pattern(call_.database_id(), prefix + "*");
  }

  bool is_migrating() const {
    bool is_found = layout().is_being_migrated(call_.session().database());
    for (uint32_t other = 0; options_.of_all_databases && other < call_.session().database_count();
         ++other) {
      is_found = is_found || layout().is_being_migrated(static_cast<uint8_t>(other));
    }
    return is_found;
  }

  void take_page(ScanPage page) {
    if (const session::StoreOverlay* const overlay = call_.session().internal().store_overlay) {
      overlay->correct_page(cursor_, &page);
    }
    cursor_ = page.cursor;
    keys_.clear();
    const DatabaseId selected = call_.database_id();
    for (ScannedKey& key : page.keys) {
      const DatabaseId database = database_of(key.key);
      if ((options_.of_all_databases || database == selected) &&
          (key.life == ScannedKey::Life::kLive ||
           (key.life == ScannedKey::Life::kExpired && ignores_expiry()))) {
        key.key.erase(0, key.key.size() - key_name(key.key).size());
        keys_.push_back(
            {database, std::move(key.key), key.type, key.has_siblings, key.read_quorum});
      }
    }
    seen_ += keys_.size();
    skipped_ += page.keys.size() - keys_.size() + page.dead_keys;
  }

  /// Returns the time that one page is normally allowed to take. Only the time beyond this counts
  /// towards the request timeout.
  uint64_t work_ms_max() const {
    return options_.timeout == TimeoutScope::kForAll ? 0 : timeout_ms_ / 4;
  }

  Call& call_;
  const ScanOptions& options_;
  uint64_t cursor_;
  uint64_t generation_;
  uint32_t timeout_ms_;
  uint64_t placement_ = 0;  // The KeyLayout::placement() for which the current page was requested.
  uint64_t sent_at_ms_ = 0;
  uint64_t spent_ms_ = 0;
  uint64_t seen_ = 0;
  uint64_t skipped_ = 0;  // The number of skipped keys, which are dead or in other databases.
  bool has_restarted_ = false;
  std::vector<Found> keys_;
};

uint8_t number_of_database(Call& call, DatabaseId id) {
  uint8_t number = 0;
  while (call.hub().gateway().layout().id_of(number) != id) {
    ++number;
  }
  return number;
}

bool has_fields(const KeyScan::Found& key) {
  return key.type == kTypeHash || key.type == kTypeSortedSet;
}

bool may_see(Call& call, std::string_view name) {
  return !call.session().info().is_console || call.session().user().may_read_key(name);
}

/// Adds those of `keys` whose fields have siblings to `names`. Pages hold no fields, so each key
/// takes a quorum read. On failure, writes an error reply and returns false.
Async<bool> add_conflicting_keys(Call& call, std::span<const KeyScan::Found> keys,
                                 types::ItemWriter* names) {
  while (!keys.empty()) {
    std::vector<Operation> reads;
    for (const KeyScan::Found& key : keys.first(std::min(keys.size(), kLookupsInFlightMax))) {
      const uint8_t database = number_of_database(call, key.database);
      reads.push_back(step_operation(
          call, call.hub().gateway().layout().client_key(database, key.name), check_siblings_step));
      reads.back().quorum.r = key.read_quorum;
    }
    const std::vector<Outcome> outcomes = co_await execute_all(call, reads);
    if (any_failed(call, outcomes)) {
      co_return false;
    }
    for (size_t i = 0; i < outcomes.size(); ++i) {
      if (integer_reply(outcomes[i]) == 1) {
        names->add(keys[i].name);
      }
    }
    keys = keys.subspan(reads.size());
  }
  co_return true;
}

/// Implements KEYS and SCAN. `type_name` is the value of the TYPE option. An unknown type matches
/// no key.
Async<> list_keys(Call& call, ScanOptions options, std::optional<std::string_view> type_name) {
  const bool is_scan = call.spec().id == CommandId::kScan;
  const std::optional<uint8_t> type = type_named(type_name.value_or(""));
  KeyScan scan(call, options);
  resp::GlobMatcher glob;
  types::ItemWriter names;
  std::set<DatabaseId> listed;
  for (bool wants_more = true; wants_more;) {
    const bool is_read = co_await scan.read_page();
    if (!is_read) {
      co_return;
    }
    if (scan.has_restarted()) {
      names = types::ItemWriter();
      listed.clear();
    }
    std::vector<KeyScan::Found> with_fields;
    for (const KeyScan::Found& key : scan.keys()) {
      if ((type_name && type != key.type) || !may_see(call, key.name) ||
          (options.wants_siblings && !call.session().user().may_read_key(key.name))) {
        continue;
      }
      const resp::GlobMatch match = glob.match(options.pattern, key.name);
      if (match == resp::GlobMatch::kTooCostly) {
        co_return call.error(resp::kGlobTooCostlyError);
      }
      if (match != resp::GlobMatch::kYes) {
        continue;
      }
      if (options.of_all_databases) {
        if (listed.insert(key.database).second) {
          names.add(std::to_string(number_of_database(call, key.database)));
        }
      } else if (!options.wants_siblings || key.has_siblings) {
        names.add(key.name);
      } else if (has_fields(key)) {
        with_fields.push_back(key);
      }
    }
    const bool is_checked = co_await add_conflicting_keys(call, with_fields, &names);
    if (!is_checked || call.lacks_memory_for(names.size())) {
      co_return;
    }
    // After a restart, SCAN ends at once, so that the client sees a cursor of the new generation.
    const bool is_enough =
        scan.seen() >= options.count || scan.half_spent() || scan.has_restarted();
    wants_more = scan.cursor() != 0 && !(is_scan && is_enough);
  }
  const Value keys = names.take();
  format_reply(call, keys.size(), [keys, is_scan, next = scan.cursor()](resp::ReplyWriter& reply) {
    if (is_scan) {
      reply.array(2);
      reply.bulk(std::to_string(next));
    }
    kNameArray.write_items(kTypeSet, keys.bytes(), reply);
  });
}

Async<> keys_matching(Call& call) {
  return list_keys(call, {.pattern = std::string(call.arg(1))}, std::nullopt);
}

void run_scan(Call& call) {
  ArgumentReader args(call, 1);
  ScanOptions options{.cursor = read_cursor(args), .count = 10, .timeout = TimeoutScope::kForAll};
  std::optional<std::string_view> type;
  while (args.has_more()) {
    if (args.take("count", 1)) {
      const int64_t count = args.integer();
      args.require(count >= 1);
      options.count = static_cast<uint32_t>(std::min<int64_t>(count, 1'000'000));
    } else if (args.take("match", 1)) {
      options.pattern = args.next();
    } else if (args.take("type", 1)) {
      type = args.next();
    } else if (!options.wants_siblings && args.take("databases")) {
      options.of_all_databases = true;
    } else if (!options.of_all_databases && args.take("siblings")) {
      args.require(
          !call.session().is_internal(),
          "ERR SIBLINGS is not allowed in a transaction or script; send the SCAN by itself");
      options.wants_siblings = true;
    } else {
      args.fail();
    }
  }
  if (args.failed()) {
    return;
  }
  if (options.cursor >= kScanGenerations * kCursorEnd) {
    call.reply().array(2);
    call.reply().bulk("0");
    return call.reply().array(0);
  }
  start_async(call, [options, type](Call& lasting) { return list_keys(lasting, options, type); });
}

/// Scans from a random cursor, wrapping around if necessary, until it finds a key.
Async<> random_key(Call& call) {
  const uint64_t random = call.hub().random();
  const ScanOptions options{
      .cursor = generation_of(call.hub().gateway().layout()) * kCursorEnd + random % kCursorEnd,
      .count = 16};
  KeyScan scan(call, options);
  std::vector<std::string_view> names;
  // The scan has seen all keys only when it reaches the end for the second time.
  for (int ends = 0; names.empty() && ends < 2; ends += scan.cursor() == 0 ? 1 : 0) {
    const bool is_read = co_await scan.read_page();
    if (!is_read) {
      co_return;
    }
    for (const KeyScan::Found& key : scan.keys()) {
      if (may_see(call, key.name)) {
        names.push_back(key.name);
      }
    }
  }
  names.empty() ? call.reply().null() : call.reply().bulk(names[random % names.size()]);
}

/// DBSIZE scans the hash slots for which no replica is known to have a complete count, and all of
/// them during a key migration.
Async<> dbsize(Call& call) {
  const auto count_keys = [&call](session::NodeService& service, ClientToken token) {
    service.count_keys(token, call.database_id());
  };
  const session::StoreGateway& gateway = call.hub().gateway();
  const session::StoreOverlay* const overlay = call.session().internal().store_overlay;
  for (;;) {
    const uint64_t placement = gateway.layout().placement();
    const uint64_t generation = generation_of(gateway.layout());
    session::KeyCount count{.uncounted = {{0, kSlotCount - 1}}};
    if (!gateway.layout().is_being_migrated(call.session().database())) {
      const NodeResponse response = co_await ask_node(call, count_keys);
      if (node_failed(call, response)) {
        co_return;
      }
      if (const uint64_t* const keys = std::get_if<uint64_t>(&response)) {
        count = {overlay != nullptr ? overlay->corrected_count(call.database_id(), *keys) : *keys};
      } else if (overlay == nullptr) {  // An overlay cannot correct a part of the count.
        count = codec::decode<session::KeyCount>(std::get<std::string>(response)).value_or(count);
      }
    }
    for (const auto& [first, last] : count.uncounted) {
      const ScanOptions options{.cursor = generation * kCursorEnd + scan_position_of(first, 0)};
      KeyScan scan(call, options);
      do {
        const bool is_read = co_await scan.read_page();
        if (!is_read) {
          co_return;
        }
        count.keys += scan.keys().size();
      } while (scan.cursor() != 0 &&
               (scan.cursor() % kCursorEnd) >> ScanRequest::kHashBits <= last &&
               gateway.layout().placement() == placement);
    }
    if (gateway.layout().placement() == placement) {
      co_return call.reply().integer(static_cast<int64_t>(count.keys));
    }
  }
}

// --- SELECT, FLUSHDB, FLUSHALL and SWAPDB ---

/// Replies with the result of a request. The connection's later commands wait meanwhile.
Async<> change_databases(Call& call, NodeRequest request) {
  const NodeResponse response = co_await ask_node(call, request);
  if (!node_failed(call, response)) {
    call.reply().ok();
  }
}

/// Implements a flush inside a transaction, which lists the keys in the transaction's KeyAccess.
Async<> list_flushed_keys(Call& call, bool of_all_databases) {
  const ScanOptions options{.of_all_databases = of_all_databases};
  session::KeyAccess& access = *call.session().internal().owner->keys();
  KeyScan scan(call, options);
  do {
    const bool is_read = co_await scan.read_page();
    if (!is_read) {
      co_return;
    }
    for (const KeyScan::Found& key : scan.keys()) {
      if (may_see(call, key.name)) {
        access.list_for_deletion(key.database, key.name);
      }
    }
    if (call.lacks_memory_for(0)) {  // The listed keys count towards the transaction's memory.
      co_return;
    }
  } while (scan.cursor() != 0);
  call.reply().ok();
}

void run_select(Call& call) {
  ArgumentReader args(call, 1);
  const uint8_t database = read_database(call, args);
  if (!args.failed()) {
    call.session().select(database);
    call.reply().ok();
  }
}

Async<> flush_databases(Call& call) {
  ArgumentReader args(call, 1);
  read_flush_mode(args);
  if (args.failed()) {
    co_return;
  }
  const bool flushes_all = call.spec().id == CommandId::kFlushall;
  if (call.session().internal().is_in_procedure) {
    co_await list_flushed_keys(call, flushes_all);
    co_return;
  }
  if (flushes_all) {
    call.session().write_history().clear();
  }
  const DatabaseSet databases = flushes_all ? kAllDatabases : only_database(call.database_id());
  const auto flush = [databases](session::NodeService& service, ClientToken token) {
    service.flush(token, databases);
  };
  co_await change_databases(call, flush);
}

Async<> swap_databases(Call& call) {
  constexpr std::string_view kSecond = "ERR invalid second DB index";
  const auto is_int = [&call](size_t position) {
    const auto number = resp::parse_int64(call.arg(position));
    return number && std::in_range<int32_t>(*number);
  };
  ArgumentReader args(call, 1);
  args.require(!is_int(1) || is_int(2), kSecond);  // Redis parses both before it checks a range.
  const uint8_t one = read_database(call, args, "ERR invalid first DB index");
  const uint8_t other = read_database(call, args, kSecond);
  if (args.failed()) {
    co_return;
  }
  if (one == other) {
    co_return call.reply().ok();
  }
  const auto swap = [one, other](session::NodeService& service, ClientToken token) {
    service.swap_databases(token, one, other);
  };
  co_await change_databases(call, swap);
}

// --- REPLCONF and SYNC ---

constexpr std::string_view kNoReplicationStream =
    "ERR Kindred cannot have Redis replicas; use `kindred-ctl export --follow`, or `redis-cli "
    "--rdb` of Redis 6.2 or later";

void run_replconf(Call& call) {
  session::ClientInfo& client = call.session().info();
  ArgumentReader args(call, 1);
  while (args.has_more()) {
    if (args.take("capa", 1)) {
      client.accepts_eof_marker |= is_word(args.next(), "eof");
    } else if (args.take("rdb-only", 1)) {
      client.wants_only_rdb = args.integer() != 0;
    } else if (args.take("rdb-filter-only", 1)) {
      client.wants_only_functions = is_word(args.next(), "functions");
      args.require(client.wants_only_functions, "ERR the only rdb-filter-only is 'functions'");
    } else {
      args.require(false, kNoReplicationStream);
    }
  }
  if (!args.failed()) {
    call.reply().ok();
  }
}

/// The part of an RDB file that has not been sent yet. A background thread may encode it.
struct UnsentRdb {
  struct Key {
    uint8_t database = 0;
    std::string name;
    uint8_t type = 0;
    uint64_t expire_at_ms = 0;
    Value contents;
    rdb::Usage usage;
  };

  void encode() {
    for (const Key& key : std::exchange(keys, {})) {
      const std::string payload = rdb::encode_payload(key.type, key.contents.bytes());
      if (rdb::trailers_in(payload)) {
        error =
            "ERR a stream has a value that would crash some releases of Redis and Valkey; "
            "`kindred-ctl export` names it, and writes it for your release with --trailers";
      } else if (!file.add_key(key.database, key.name, payload, key.expire_at_ms, key.usage)) {
        error = "ERR a key has a type that RDB files cannot hold; `kindred-ctl export` names it";
      }
    }
  }

  std::vector<Key> keys;
  std::string bytes;
  std::string_view error;  // The reply if a key could not be encoded.
  rdb::FileWriter file{[this](std::string_view more) { bytes += more; }, rdb::kVersionOfFunctions};
};

/// Recognises the keys that a scan returns a second time, because it starts again when a key
/// migration ends. A key's position shows whether an earlier pass has covered it, so only the names
/// of keys that were read while they were being moved are kept.
class RepeatFilter {
 public:
  /// Takes a page that has just been read under `layout`, and returns its new keys.
  std::vector<KeyScan::Found> new_keys(const KeyScan& scan, const colocation::KeyLayout& layout) {
    if (passes_.empty() || passes_.back().layout.placement() != layout.placement()) {
      passes_.push_back({layout});
    }
    passes_.back().end = scan.cursor() % kCursorEnd;
    std::vector<KeyScan::Found> keys;
    for (const KeyScan::Found& key : scan.keys()) {
      const auto covers = [&key](const Pass& pass) { return pass.covers(key); };
      if (std::any_of(passes_.begin(), passes_.end() - 1, covers) ||
          (!moving_.empty() && moving_.contains({key.database, key.name}))) {
        continue;
      }
      if (passes_.back().is_moving(key)) {
        moving_.emplace(key.database, key.name);
      }
      keys.push_back(key);
    }
    return keys;
  }

 private:
  /// The part of the scan that ran under one KeyLayout::placement().
  struct Pass {
    bool is_moving(const KeyScan::Found& key) const {
      return layout.placement() % 2 != 0 && layout.moves(key.database, key.name);
    }
    bool covers(const KeyScan::Found& key) const {
      const std::string stored = layout.full_key(key.database, key.name);
      const KeyRef place = layout.make_key(stored);
      return !is_moving(key) && scan_position_of(place.slot, place.hash) < end;
    }

    colocation::KeyLayout layout;
    uint64_t end = 0;  // The position that the scan had reached.
  };

  std::vector<Pass> passes_;
  std::set<std::pair<DatabaseId, std::string>> moving_;
};

/// Sends the cluster's data as an RDB file, only as fast as the client reads it. A method that
/// fails writes an error reply and returns false.
class RdbStream {
 public:
  explicit RdbStream(Call& call) : call_(call), database_ids_(database_ids()) {}

  Async<bool> send() {
    std::string marker(40, '0');
    std::ranges::generate(marker, [this] { return "0123456789abcdef"[call_.hub().random() % 16]; });
    unsent_->bytes = "$EOF:" + marker + "\r\n" + unsent_->file.head();
    const auto catalog = call_.hub().scripts().catalog().table();
    for (const auto& entry : catalog->libraries) {
      unsent_->file.add_library(entry.second->body);
    }
    ScanOptions options{.of_all_databases = true};
    for (bool has_more = !call_.session().info().wants_only_functions; has_more;) {
      KeyScan scan(call_, options);  // Each page gets the whole timeout.
      bool is_ok = co_await scan.read_page();
      if (is_ok) {
        unread_ = repeats_.new_keys(scan, layout());
        is_ok = co_await refuse_siblings();
      }
      while (is_ok && !unread_.empty()) {
        is_ok = co_await send_keys();
      }
      if (!is_ok || !may_continue()) {
        co_return false;
      }
      options.cursor = scan.cursor();
      has_more = options.cursor != 0;
    }
    call_.reply().raw(unsent_->bytes + unsent_->file.tail() + marker);
    co_return true;
  }

 private:
  const colocation::KeyLayout& layout() const { return call_.hub().gateway().layout(); }

  /// Returns the database that each number stands for.
  std::vector<DatabaseId> database_ids() const {
    std::vector<DatabaseId> ids;
    for (unsigned number = 0; number < kDatabases; ++number) {
      ids.push_back(layout().id_of(static_cast<uint8_t>(number)));
    }
    return ids;
  }

  bool may_continue() {
    if (!call_.session().user().may_read_all_keys_in(call_.spec(), call_.args())) {
      call_.error("NOPERM SYNC needs permission to read all keys");
    } else if (call_.hub().is_stopping()) {
      call_.error(error_text::kStopping);
    } else if (database_ids() != database_ids_) {
      call_.error("TRYAGAIN SWAPDB has moved keys during SYNC; start again");
    } else if (!unsent_->error.empty()) {
      call_.error(unsent_->error);
    } else {
      return true;
    }
    return false;
  }

  Async<bool> refuse_siblings() {
    std::vector<KeyScan::Found> with_fields = unread_;
    std::erase_if(with_fields, [](const KeyScan::Found& key) { return !has_fields(key); });
    types::ItemWriter names;
    const bool is_checked = co_await add_conflicting_keys(call_, with_fields, &names);
    if (!is_checked || !may_continue()) {
      co_return false;
    }
    if (names.size() == types::ItemWriter().size() &&
        std::ranges::none_of(unread_, &KeyScan::Found::has_siblings)) {
      co_return true;
    }
    call_.error(
        "ERR a key has siblings, which an RDB file cannot hold; `kindred-ctl export` lists such "
        "keys, or keeps one value with --drop-siblings");
    co_return false;
  }

  /// Reads what OBJECT IDLETIME or OBJECT FREQ returns, if the node tracks accesses.
  Async<bool> read_usages(std::span<const KeyScan::Found> keys, std::span<rdb::Usage> usages) {
    if (!call_.hub().settings().cache.tracks_accesses()) {
      co_return true;
    }
    std::vector<Operation> reads(keys.size());
    for (size_t i = 0; i < keys.size(); ++i) {
      reads[i].kind = OpKind::kRead;
      reads[i].key = layout().client_key(number_of_database(call_, keys[i].database), keys[i].name);
      reads[i].flags = op_flag::kWithoutValues | op_flag::kWantUsage;
    }
    const std::vector<Outcome> outcomes = co_await execute_all(call_, reads);
    const uint64_t now_ms = call_.now_ms();
    for (size_t i = 0; i < keys.size(); ++i) {
      const auto* usage = std::get_if<KeyUsage>(&outcomes[i].detail);
      if (usage != nullptr && call_.hub().settings().cache.is_lfu()) {
        usages[i].frequency = usage->frequency;
      } else if (usage != nullptr) {
        usages[i].idle_s = (now_ms - std::min(now_ms, usage->accessed_ms)) / 1000;
      }
    }
    co_return !any_failed(call_, outcomes);
  }

  /// Sends some of the unread keys.
  Async<bool> send_keys() {
    const auto batch =
        std::span(unread_).last(std::min(unread_.size(), read_window(largest_bytes_)));
    const std::vector<KeyScan::Found> keys(batch.begin(), batch.end());
    unread_.resize(unread_.size() - keys.size());
    std::vector<rdb::Usage> usages(keys.size());
    const bool has_usages = co_await read_usages(keys, usages);
    if (!has_usages) {
      co_return false;
    }
    Outcome failed;
    size_t bytes = 0;
    largest_bytes_ -= largest_bytes_ / 4;
    const auto receive = [&](uint32_t part, Outcome& outcome) {
      if (outcome.code != OutcomeCode::kOk) {
        failed = std::move(outcome);
      } else if (bytes > kBatchBytesMax) {
        unread_.push_back(keys[part]);
      } else if (const Sibling* const found = found_sibling(outcome, call_.now_ms())) {
        outcome.value.own();
        bytes += outcome.value.size();
        largest_bytes_ = std::max<size_t>(largest_bytes_, outcome.value.size());
        unsent_->keys.push_back({number_of_database(call_, keys[part].database), keys[part].name,
                                 found->type, found->expire_at_ms, outcome.value, usages[part]});
      }
    };
    AsyncTask& task = AsyncTask::of(call_);
    for (uint32_t i = 0; i < keys.size(); ++i) {
      const uint8_t database = number_of_database(call_, keys[i].database);
      const auto key = layout().client_key(database, keys[i].name);
      Operation read = contents_operation(call_, key);
      read.quorum.r =
          keys[i].read_quorum;  // A smaller quorum could miss a key that the scan found.
      task.send(read, i, receive);
    }
    co_await task.until_pending(0);
    co_await compute(call_, bytes, [unsent = unsent_] { unsent->encode(); });
    if (call_.failed(failed) || !may_continue()) {
      co_return false;
    }
    const std::string encoded = std::exchange(unsent_->bytes, {});
    for (size_t sent = 0; sent < encoded.size(); sent += Call::kInlineBytesMax) {
      const std::string_view piece = std::string_view(encoded).substr(sent, Call::kInlineBytesMax);
      co_await task.stream(piece);
    }
    co_return true;
  }

  static constexpr size_t kBatchBytesMax = size_t{16} << 20;

  Call& call_;
  std::vector<KeyScan::Found> unread_;
  const std::vector<DatabaseId> database_ids_;
  RepeatFilter repeats_;
  const std::shared_ptr<UnsentRdb> unsent_ = std::make_shared<UnsentRdb>();
  size_t largest_bytes_ = kBatchBytesMax;  // Estimates the largest of the next values.
};

/// Returns whether reads see every acknowledged write, which hints or a lagging site can prevent.
Async<bool> are_writes_delivered(Call& call) {
  const auto request = [](session::NodeService& service, ClientToken token) {
    service.report_cluster(token, resp::RespVersion::kResp2, /*with_partitions=*/false);
  };
  const NodeResponse response = co_await ask_node(call, request);
  resp::ReplyParser parser;
  parser.feed(std::get<std::string>(response));
  resp::Reply report;
  const resp::Reply* delivered =
      parser.next(report) == resp::ReplyStatus::kReply ? report.find("writes_delivered") : nullptr;
  co_return delivered != nullptr && delivered->integer != 0;
}

Async<> sync_rdb(Call& call) {
  session::Session& client = call.session();
  if (!client.info().wants_only_rdb || !client.info().accepts_eof_marker) {
    co_return call.error(kNoReplicationStream);
  }
  if (client.subscriber().is_active() || client.tracker() != nullptr) {
    co_return call.error("ERR SYNC needs a connection without subscriptions, MONITOR or tracking");
  }
  if (!client.info().wants_only_functions && !call.hub().counters().has_all_writes) {
    co_return call.error(
        "NOREPLICAS acknowledged writes may exist only on nodes that are down; start those nodes, "
        "or do without them with `kindred-ctl export --partial`");
  }
  if (!client.info().wants_only_functions) {
    const bool is_current = co_await are_writes_delivered(call);
    if (!is_current) {
      co_return call.error(
          "TRYAGAIN replicas have not yet received the writes that they missed; retry, or use "
          "`kindred-ctl export`, which waits for them");
    }
  }
  client.info().no_touch = true;
  RdbStream stream(call);
  const bool is_complete = co_await stream.send();
  // A client that is reading the file notices a failure only by the end of the connection.
  client.start_close(is_complete ? ""
                                 : client.info().describe() +
                                       ": SYNC failed; the last line that it received says why");
}

constexpr CommandSpec kDatabasesCommands[] = {
    {.name = "replconf",
     .run = run_replconf,
     .arity = -1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale, CommandFlag::kAllowBusy},
     .group = "server",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Prepares the connection for SYNC.",
     .syntax = "[CAPA capability] [RDB-ONLY flag] [RDB-FILTER-ONLY filter]"},
    {.name = "sync",
     .run = run_async<sync_rdb>,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoAsyncLoading,
               CommandFlag::kNoMulti},
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(N) in the size of the data",
     .summary = "Sends the whole cluster's data to redis-cli --rdb. Replicas are refused.",
     .audited = true},
    {.name = "keys",
     .id = CommandId::kKeys,
     .run = run_async<keys_matching>,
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
     .run = run_async<random_key>,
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
     .summary = "Iterates over the keys of the selected database across the whole cluster. "
                "SIBLINGS selects those that have concurrent versions. DATABASES instead visits "
                "all databases, and returns the numbers of those that have keys.",
     .syntax = "cursor [MATCH pattern] [COUNT count] [TYPE type] [SIBLINGS | DATABASES]",
     .tips = "nondeterministic_output request_policy:special response_policy:special"},
    {.name = "dbsize",
     .id = CommandId::kDbsize,
     .run = run_async<dbsize>,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 1,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace},
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Counts the keys of the selected database across the whole cluster.",
     .tips = "request_policy:all_shards response_policy:agg_sum"},
    {.name = "flushall",
     .id = CommandId::kFlushall,
     .run = run_async<flush_databases>,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -1,
     .flags = {CommandFlag::kWrite},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1) to take effect, O(N) in the number of keys to free space",
     .summary = "Deletes every key of every database.",
     .syntax = "[ASYNC | SYNC]",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    {.name = "flushdb",
     .id = CommandId::kFlushdb,
     .run = run_async<flush_databases>,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -1,
     .flags = {CommandFlag::kWrite},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1) to take effect, O(N) in the number of keys to free space",
     .summary = "Deletes every key of the selected database.",
     .syntax = "[ASYNC | SYNC]",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    {.name = "select",
     .id = CommandId::kSelect,
     .run = run_select,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale, CommandFlag::kFast},
     .group = "connection",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Selects a database by its number.",
     .syntax = "index"},
    {.name = "swapdb",
     .id = CommandId::kSwapdb,
     .run = run_async<swap_databases>,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Swaps two databases across the whole cluster.",
     .syntax = "index1 index2",
     .audited = true},
};

}  // namespace

std::span<const CommandSpec> databases_commands() {
  return kDatabasesCommands;
}

}  // namespace kindred::commands
