#include "server/tools/transfer/follow/live_export.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <span>
#include <utility>

#include "server/tools/transfer/copying.h"
#include "server/tools/transfer/databases.h"
#include "server/tools/transfer/key_usage.h"
#include "server/tools/transfer/payload_adapter.h"

namespace kindred::transfer {

namespace {

using Clock = std::chrono::steady_clock;
using Keys = std::vector<std::string>;
using Request = FollowOperator::Request;

/// An invalidation arrives within this time.
constexpr std::chrono::seconds kStaleTimeMax(2);
/// The memory for the names of changed keys. Beyond it, all keys are compared instead.
constexpr size_t kChangedBytesMax = size_t{256} << 20;
/// The target's changed keys are compared in batches of this size, so that hot keys cost little.
constexpr size_t kComparedAtOnce = 1000;
constexpr size_t kSuspectsMax = 100'000;

/// Collects the names of the keys that change in any database of a server.
class ChangeTracker {
 public:
  ChangeTracker(const client::Endpoint& server, TransferStatus& status)
      : server_(server, RetryingClient::Role::kLive, status) {}

  /// Reads the invalidations that the server has sent so far. Returns false if it is not tracking.
  bool read() {
    if (is_tracking_) {
      server_.connection().append({"PING"});
      while (const client::Reply reply = server_.read()) {
        if (reply->type != resp::ReplyType::kPush) {
          return true;
        }
        has_gap_ |= element_of(*reply, 1).is_null();
        for (const resp::Reply& key : element_of(*reply, 1).elements) {
          add(key.text);
        }
      }
    }
    return is_tracking_ = false;
  }

  /// `cluster_id` is empty for a server other than Kindred.
  void start(const std::string& cluster_id) {
    const Replies replies = server_.require(
        0,
        {Command{"HELLO", "3"}, Command{"INFO", "kindred"}, {"CLIENT", "TRACKING", "ON", "BCAST"}});
    has_gap_ = true;
    is_tracking_ = info_field(replies[1].text, "cluster_id") == cluster_id;
    if (!is_tracking_ && server_.status().ok()) {
      server_.back_off("the server belongs to another cluster than when the export started");
    }
  }

  void add(const std::string& key) {
    constexpr size_t kOverheadBytes = 80;
    bytes_ += keys_.insert(key).second ? kOverheadBytes + key.size() : 0;
    if (bytes_ > kChangedBytesMax) {
      take_keys();
      has_gap_ = true;
    }
  }

  Keys take_keys() {
    bytes_ = 0;
    const std::set<std::string> keys = std::exchange(keys_, {});
    return {keys.begin(), keys.end()};
  }

  /// Returns whether other keys than the collected ones may have changed since the last call.
  bool take_gap() { return std::exchange(has_gap_, false); }
  size_t size() const { return keys_.size(); }

  void wait() {
    if (keys_.empty()) {
      server_.connection().wait_for_input(std::chrono::milliseconds(100));
    }
  }

 private:
  RetryingClient server_;
  std::set<std::string> keys_;
  size_t bytes_ = 0;
  bool is_tracking_ = false;
  bool has_gap_ = false;
};

class LiveExport {
 public:
  LiveExport(const FollowOptions& options, FollowOperator& user, TransferStatus& status)
      : options_(options), user_(user), status_(status) {}

  void run() {
    check_servers();
    leave_keys_untouched(source_);
    source_.relax_pipeline_order();
    leave_keys_untouched(target_);
    copy_changes();
    sweep(Sweep::kCopy);
    is_stale_ |= !options_.skips_comparison;
    while (copy_changes()) {
      if (is_stale_) {
        sweep(Sweep::kRepair);
        continue;
      }
      if (const Request next = options_.finishes ? Request::kFinish : user_.take_request();
          next > request_) {
        request_ = next;
        last_write_ = Clock::now();
      }
      progress_.phase = request_ == Request::kFinish ? "draining" : "following";
      if (request_ == Request::kCompare) {
        compare_all();
      } else if (request_ == Request::kFinish && is_quiet() && finish()) {
        return;
      }
      compare_changes(kComparedAtOnce);
      source_changes_.wait();
    }
  }

 private:
  /// What a pass over all keys does. kRepair copies those that differ, and kCheck suspects them.
  enum class Sweep : uint8_t { kCopy, kRepair, kCheck };

  bool is_quiet() const { return !is_stale_ && copied_until_ >= last_write_ + kStaleTimeMax; }

  void check_servers() {
    cluster_id_ = info_field(source_.call({"INFO"}).text, "cluster_id");
    const resp::Reply info = target_.call({"INFO"});
    const resp::Reply libraries = target_.ask(kListLibraries);
    databases_ = databases_in(info);
    if (!source_.has_scan_option("DATABASES") || cluster_id_.empty() ||
        !info_field(info.text, "kindred_version").empty() || libraries.text.starts_with("ERR")) {
      status_.fail(
          "the source must be a current Kindred, and the target Valkey or Redis 7.0 or later",
          "Use `kindred-ctl copy` for other servers.");
    } else if (!options_.overwrites && !(databases_.empty() && libraries.elements.empty())) {
      status_.fail("the target is not empty",
                   "Add --overwrite to replace all its keys and functions.");
    }
    for (; status_.ok(); ++database_count_) {
      // Other errors than the end of the range are reported when the database is read.
      if (const Result<> selected = source_.select(std::to_string(database_count_)); !selected) {
        database_count_ += selected.error().starts_with("ERR") ? 0 : 1;
        break;
      }
    }
  }

  /// Collects the source's invalidations, and shows the progress.
  void poll() {
    while (status_.ok() && !(progress_.is_connected = source_changes_.read())) {
      show();
      source_changes_.start(cluster_id_);
    }
    if (source_changes_.take_gap()) {
      mark_stale("the source cannot tell which have changed");
    }
    show();
  }

  void show() {
    progress_.lag_ms =
        static_cast<uint64_t>((Clock::now() - copied_until_) / std::chrono::milliseconds(1));
    user_.show(progress_);
  }

  void mark_stale(const std::string& cause) {
    if (!std::exchange(is_stale_, true) && !is_catching_up_) {
      status_.notice("Comparing all keys again, because " + cause + ".");
    }
    last_write_ = Clock::now();
  }

  /// Looks for what no invalidation announces: new databases, functions, and some writes at the
  /// target.
  void check_untracked() {
    const std::string statistics = target_.call({"INFO", "commandstats"}).text;
    std::string calls;
    for (const char* name :
         {"swapdb", "xack", "xreadgroup", "xclaim", "xautoclaim", "xsetid", "xgroup|create",
          "xgroup|setid", "xgroup|destroy", "xgroup|delconsumer"}) {
      calls += info_field(statistics, std::string("cmdstat_") + name);
    }
    if (std::exchange(untracked_calls_, calls) != calls) {
      mark_stale("another client has written to the target");
    }
    std::set<uint64_t> used = databases_in(source_.call({"INFO", "keyspace"}));
    used.merge(databases_in(target_.call({"INFO", "keyspace"})));
    key_count_ = 0;
    for (uint64_t database = 0; database < database_count_; ++database) {
      if (const int64_t keys = source_.call({"DBSIZE"}, database).integer; keys != 0) {
        key_count_ += static_cast<uint64_t>(keys);
        used.insert(database);
      }
    }
    if (!std::ranges::includes(databases_, used)) {
      databases_.merge(used);
      mark_stale("another database is in use");
    }
    const std::string libraries = source_.call({"FUNCTION", "DUMP"}).text;
    poll();
    if (std::exchange(libraries_, libraries) != libraries) {
      target_.call({"FUNCTION", "RESTORE", libraries, "FLUSH"});
    }
    next_check_ = Clock::now() + std::chrono::seconds(1);
  }

  /// Copies every change that is known so far. Returns false if the export has failed.
  bool copy_changes() {
    const Clock::time_point began = Clock::now();
    while (status_.ok() && !target_changes_.read()) {
      target_changes_.start("");
    }
    if (target_changes_.take_gap()) {
      libraries_.clear();
      adapter_.emplace(target_);  // The target may be new, or have been upgraded.
      mark_stale("the target was flushed or disconnected");
    }
    began >= next_check_ ? check_untracked() : poll();
    const Keys keys = source_changes_.take_keys();
    for (const uint64_t database : databases_) {  // An invalidation does not name its database.
      // Both sides expire keys and fields by themselves, which must not count as writing.
      if (request_ == Request::kFinish && last_write_ < began &&
          !differing_keys(source_, target_, database, keys).empty()) {
        last_write_ = Clock::now();
      }
      copy_keys(database, keys);
    }
    copied_until_ = is_stale_ || is_catching_up_ ? copied_until_ : began;
    return status_.ok();
  }

  /// Visits the keys of both sides, and keeps copying changes meanwhile. A comparison ends early if
  /// it would have to be repeated.
  void sweep(Sweep kind) {
    progress_.phase = kind == Sweep::kCopy ? "copying" : "comparing";
    progress_.keys = 0;
    is_stale_ = false;
    is_catching_up_ = kind != Sweep::kCheck;
    suspects_.clear();
    const auto continues = [&] {
      if (kind == Sweep::kCopy) {
        target_changes_.take_keys();  // The next sweep compares them.
      }
      compare_changes(kComparedAtOnce);
      return copy_changes() && (kind == Sweep::kCopy || !is_stale_);
    };
    databases_.merge(scan_for_databases(source_, continues));
    for (const uint64_t database : databases_) {
      const auto visit = [&](const Keys& keys) {
        if (kind == Sweep::kCheck) {
          find_suspects(database, keys);
        } else {
          copy_keys(database,
                    kind == Sweep::kCopy ? keys : differing_keys(source_, target_, database, keys));
        }
        return continues();
      };
      target_.scan(database,
                   [&](const Keys& keys) { return visit(missing_keys(source_, database, keys)); });
      source_.scan(database, [&](const Keys& keys) {
        progress_.keys += keys.size();
        return visit(keys);
      });
    }
    is_catching_up_ = is_stale_;
  }

  void copy_keys(uint64_t database, std::span<const std::string> keys) {
    if (!keys.empty() && checked_databases_.insert(database).second) {
      if (const Result<> separate = check_separate_database(target_, database); !separate) {
        status_.fail("database " + std::to_string(database) + ": " + separate.error());
      }
    }
    for (size_t first = 0; first < keys.size() && status_.ok(); first += kKeysAtOnce) {
      const auto batch = keys.subspan(first, std::min(kKeysAtOnce, keys.size() - first));
      const Commands writes = writes_for(database, batch);
      poll();  // This also confirms that the values came from the right cluster.
      const Replies replies = target_.repeat(database, writes);
      for (size_t i = 0; i < batch.size(); ++i) {
        check(database, batch[i], "target", replies[i]);
        suspects_[database].erase(batch[i]);
        target_changes_.add(batch[i]);  // The target reports no write that it has ignored.
      }
      progress_.commands += writes.size();
    }
  }

  /// The reads of a key are not atomic, but a write between them invalidates it again.
  Commands writes_for(uint64_t database, std::span<const std::string> keys) {
    Commands reads;
    const size_t queries = usage_.is_useful() ? keys.size() : 0;
    for (const std::string& key : keys.first(queries)) {
      reads.push_back(usage_.command_for(key));
    }
    for (const std::string& key : keys) {
      reads.push_back({"DUMP", key});
      reads.push_back({"PEXPIRETIME", key});
    }
    Replies replies = source_.repeat(database, reads);
    Commands writes;
    for (size_t i = 0; i < keys.size(); ++i) {
      resp::Reply& value = replies[queries + 2 * i];
      const resp::Reply& expiry = replies[queries + 2 * i + 1];
      check(database, keys[i], "source", value.is_error() ? value : expiry);
      if (constexpr int64_t kNoKey = -2; value.is_null() || expiry.integer == kNoKey) {
        writes.push_back({"UNLINK", keys[i]});
      } else {
        rdb::FileKey key{
            .name = keys[i],
            .payload = std::move(value.text),
            .expire_at_ms = static_cast<uint64_t>(std::max<int64_t>(expiry.integer, 0)),
            .usage = i < queries ? usage_.usage_in(replies[i]) : rdb::Usage()};
        if (const Result<> adapted = adapter_->adapt(&key); !adapted) {
          status_.fail("key '" + key.name.substr(0, 200) + "': " + adapted.error());
        }
        writes.push_back(restore_command(std::move(key)));
      }
    }
    return writes;
  }

  void check(uint64_t database, const std::string& key, const char* side,
             const resp::Reply& reply) {
    if (reply.is_error()) {
      status_.fail("key '" + key.substr(0, 200) + "' in database " + std::to_string(database) +
                       " failed at the " + side + ": " + reply.text,
                   "Remove the cause, and run the command with --overwrite. Field TTLs need Redis "
                   "7.4 or Valkey 9.");
    }
  }

  /// Compares the keys that have changed at the target, if there are at least `keys_min`.
  void compare_changes(size_t keys_min) {
    const Keys keys = target_changes_.size() >= keys_min ? target_changes_.take_keys() : Keys();
    if (!options_.skips_comparison) {
      for (const uint64_t database : databases_) {
        find_suspects(database, keys);
      }
    }
  }

  void find_suspects(uint64_t database, const Keys& keys) {
    const Keys differing = differing_keys(source_, target_, database, keys);
    if (suspects_[database].size() > kSuspectsMax && !is_stale_) {
      fail_as_different();
    }
    suspects_[database].insert(differing.begin(), differing.end());
  }

  /// Compares all keys again, while the source may be taking writes.
  void compare_all() {
    sweep(Sweep::kCheck);
    const Clock::time_point cleared_by = Clock::now() + kStaleTimeMax;
    while (copy_changes() && !is_stale_ && copied_until_ < cleared_by) {
      source_changes_.wait();
    }
    if (const auto result = conclude(); result && !is_stale_) {
      user_.show(*result);
      request_ = Request::kNone;
    }
  }

  /// Returns false if the source has changed meanwhile, or is about to.
  bool finish() {
    if (!options_.may_lack_writes && !has_all_writes(source_)) {
      if (status_.ok() && !std::exchange(has_awaited_writes_, true)) {
        status_.notice(kAwaitingWritesNotice);
      }
      last_write_ = Clock::now();
      return false;
    }
    const Clock::time_point began = Clock::now();
    const auto result = options_.skips_comparison ? std::nullopt : conclude();
    check_untracked();
    if (!copy_changes() || last_write_ >= began) {
      return false;
    }
    if (result) {
      user_.show(*result);
      if (!result->differences.empty()) {
        fail_as_different();
      }
    }
    return true;
  }

  /// Returns the suspects and function libraries that still differ, and the keys with siblings.
  std::optional<ComparisonResult> conclude() {
    progress_.phase = "comparing";
    check_untracked();
    decltype(ComparisonResult::differences) siblings;
    for (const uint64_t database : options_.drops_siblings ? std::set<uint64_t>() : databases_) {
      const auto add = [&](const Keys& keys) {
        for (const std::string& key : keys) {
          siblings.push_back({database, key, "the target has only one of its siblings"});
        }
        return copy_changes() && !is_stale_ && siblings.size() < ComparisonResult::kDifferencesMax;
      };
      source_.scan(database, add, "*", /*refuses_repeats=*/false, "SIBLINGS");
    }
    if (request_ == Request::kFinish) {
      compare_changes(0);  // The target may also have changed during that scan.
    }
    auto result = explain_differences(source_, target_, suspects_);
    if (!result || !status_.ok()) {
      return std::nullopt;
    }
    result->keys = key_count_;
    result->differences.insert(result->differences.end(), siblings.begin(), siblings.end());
    return result;
  }

  void fail_as_different() {
    status_.fail("the target differs from the source",
                 "Resolve the siblings or add --drop-siblings, and check that the target neither "
                 "evicts keys nor has other writers. Then run the command with --overwrite.");
  }

  const FollowOptions& options_;
  FollowOperator& user_;
  TransferStatus& status_;
  RetryingClient source_{options_.source, RetryingClient::Role::kLive, status_};
  RetryingClient target_{options_.target, RetryingClient::Role::kLive, status_};
  UsageQuery usage_{source_};
  ChangeTracker source_changes_{options_.source, status_};  // The keys to copy.
  ChangeTracker target_changes_{options_.target, status_};  // The keys to compare.
  Request request_ = Request::kNone;
  std::string cluster_id_;
  std::string libraries_;  // The FUNCTION DUMP that the target has received.
  std::string untracked_calls_;
  std::optional<PayloadAdapter> adapter_;
  bool has_awaited_writes_ = false;
  uint64_t database_count_ = 0;
  std::set<uint64_t> databases_;  // Those that either side has used.
  std::set<uint64_t> checked_databases_;
  uint64_t key_count_ = 0;
  /// The keys that have differed and were not copied since. Their invalidations may be on the way.
  KeysByDatabase suspects_;
  bool is_stale_ = true;        // Whether a change may have been missed since the last sweep began.
  bool is_catching_up_ = true;  // Whether a sweep is making up for such changes.
  Clock::time_point copied_until_ = Clock::now();  // The target has all changes known by then.
  Clock::time_point last_write_ = Clock::now();
  Clock::time_point next_check_;
  FollowProgress progress_;
};

}  // namespace

void run_live_export(const FollowOptions& options, FollowOperator& user, TransferStatus& status) {
  LiveExport(options, user, status).run();
}

}  // namespace kindred::transfer
