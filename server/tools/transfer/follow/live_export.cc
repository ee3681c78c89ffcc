#include "server/tools/transfer/follow/live_export.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <span>
#include <utility>

#include "protocol/rdb/file_writer.h"
#include "server/tools/transfer/copying.h"

namespace kindred::transfer {

namespace {

using Clock = std::chrono::steady_clock;
using Keys = std::vector<std::string>;
using Request = FollowOperator::Request;

/// An invalidation arrives within this time.
constexpr std::chrono::seconds kStaleTimeMax(2);

class LiveExport {
 public:
  LiveExport(const FollowOptions& options, FollowOperator& user, TransferStatus& status)
      : options_(options), user_(user), status_(status) {}

  void run() {
    check_servers();
    Request request = options_.finishes ? Request::kFinish : Request::kNone;
    while (copy_changes(request == Request::kNone ? "following" : "draining")) {
      if (const Request next = user_.take_request(); next > request) {
        request = next;
        last_write_ = Clock::now();
      }
      if (request == Request::kNone || !is_quiet()) {
        tracker_.connection().wait_for_input(std::chrono::milliseconds(100));
      } else if (request == Request::kFinish && options_.skips_comparison) {
        return;
      } else if (const auto result = compare(); result && copy_changes("draining") && is_quiet()) {
        user_.show(*result);
        if (std::exchange(request, Request::kNone) == Request::kFinish) {
          if (!result->differences.empty()) {
            status_.fail(
                "the target differs from the source",
                "Resolve the siblings or add --drop-siblings, and check that the target neither "
                "evicts keys nor has other writers. Then run the command with --overwrite.");
          }
          return;
        }
      }
    }
  }

 private:
  bool is_quiet() const { return copied_until_ >= last_write_ + kStaleTimeMax; }

  void check_servers() {
    cluster_id_ = info_field(source_.call({"INFO"}).text, "cluster_id");
    const resp::Reply info = target_.call({"INFO"});
    const resp::Reply libraries = target_.ask(kListLibraries);
    databases_ = databases_in(info);
    is_for_valkey_ = !info_field(info.text, "valkey_version").empty();
    if (cluster_id_.empty() || !info_field(info.text, "kindred_version").empty() ||
        libraries.text.starts_with("ERR")) {
      status_.fail("the source must be Kindred, and the target Valkey or Redis 7.0 or later",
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

  /// Collects the invalidations that the source has sent, and shows the progress.
  void poll() {
    while (status_.ok() && !(progress_.is_connected && read_invalidations())) {
      progress_.is_connected = false;
      show();
      const Replies replies = tracker_.require(0, {Command{"HELLO", "3"},
                                                   Command{"INFO", "kindred"},
                                                   {"CLIENT", "TRACKING", "ON", "BCAST"}});
      const std::string cluster = info_field(replies[1].text, "cluster_id");
      progress_.is_connected = cluster == cluster_id_;
      if (!progress_.is_connected && status_.ok()) {
        tracker_.back_off("the source is not a member of the cluster that is being exported");
      }
      stale_ = databases_;
    }
    show();
  }

  bool read_invalidations() {
    tracker_.connection().append({"PING"});
    while (const client::Reply reply = tracker_.read()) {
      if (reply->type != resp::ReplyType::kPush) {
        return true;
      }
      if (element_of(*reply, 1).is_null()) {
        stale_ = databases_;
      }
      for (const resp::Reply& key : element_of(*reply, 1).elements) {
        changed_.insert(key.text);
      }
    }
    return false;
  }

  void show() {
    progress_.lag_ms =
        static_cast<uint64_t>((Clock::now() - copied_until_) / std::chrono::milliseconds(1));
    user_.show(progress_);
  }

  void add_database(uint64_t database) {
    if (databases_.insert(database).second) {
      stale_.insert(database);
      last_write_ = Clock::now();
    }
  }

  /// Looks for what no invalidation announces: new databases, functions and a restarted target.
  void check_untracked() {
    for (const uint64_t database : databases_in(source_.call({"INFO", "keyspace"}))) {
      add_database(database);
    }
    for (uint64_t database = 0; database < database_count_; ++database) {
      if (!databases_.contains(database) && source_.call({"DBSIZE"}, database).integer != 0) {
        add_database(database);
      }
    }
    const std::string run_id = info_field(target_.call({"INFO", "server"}).text, "run_id");
    if (std::exchange(target_run_id_, run_id) != run_id) {
      stale_ = databases_;
      libraries_.clear();
    }
    const std::string libraries = source_.call({"FUNCTION", "DUMP"}).text;
    poll();
    if (std::exchange(libraries_, libraries) != libraries) {
      target_.call({"FUNCTION", "RESTORE", libraries, "FLUSH"});
    }
  }

  /// Copies every change that is known so far. Returns false if the export has failed.
  bool copy_changes(std::string_view phase) {
    const Clock::time_point began = Clock::now();
    if (began >= next_check_) {
      check_untracked();
      next_check_ = Clock::now() + std::chrono::seconds(1);
    }
    poll();
    for (const uint64_t database : std::exchange(stale_, {})) {
      copy_database(database);
    }
    progress_.phase = phase;
    const Keys keys(changed_.begin(), changed_.end());
    changed_.clear();
    for (const uint64_t database : databases_) {  // An invalidation does not name its database.
      if (copy_keys(database, keys)) {
        last_write_ = Clock::now();
      }
    }
    copied_until_ = began;
    return status_.ok();
  }

  void copy_database(uint64_t database) {
    progress_.phase = "copying";
    progress_.keys = 0;
    target_.scan(database, [&](const Keys& keys) {
      copy_keys(database, missing_keys(source_, database, keys));
      return true;
    });
    source_.scan(database, [&](const Keys& keys) {
      copy_keys(database, keys);
      progress_.keys += keys.size();
      return true;
    });
  }

  /// Returns false if neither side has any of the keys, as is the case after they have expired.
  bool copy_keys(uint64_t database, std::span<const std::string> keys) {
    bool any_exists = false;
    for (size_t first = 0; first < keys.size() && status_.ok(); first += kKeysAtOnce) {
      const auto batch = keys.subspan(first, std::min(kKeysAtOnce, keys.size() - first));
      const Commands writes = writes_for(database, batch);
      poll();  // This also confirms that the values came from the right cluster.
      const Replies replies = target_.repeat(database, writes);
      for (size_t i = 0; i < batch.size(); ++i) {
        check(database, batch[i], "target", replies[i]);
        any_exists |= writes[i][0] == "RESTORE" || replies[i].integer != 0;
      }
      progress_.commands += writes.size();
    }
    return any_exists;
  }

  /// The reads of a key are not atomic, but a write between them invalidates it again.
  Commands writes_for(uint64_t database, std::span<const std::string> keys) {
    Commands reads;
    for (const std::string& key : keys) {
      reads.push_back({"DUMP", key});
      reads.push_back({"PEXPIRETIME", key});
    }
    Replies replies = source_.repeat(database, reads);
    Commands writes;
    for (size_t i = 0; i < keys.size(); ++i) {
      resp::Reply& value = replies[2 * i];
      const resp::Reply& expiry = replies[2 * i + 1];
      check(database, keys[i], "source", value.is_error() ? value : expiry);
      if (constexpr int64_t kNoKey = -2; value.is_null() || expiry.integer == kNoKey) {
        writes.push_back({"UNLINK", keys[i]});
      } else {
        writes.push_back(restore_command(
            keys[i],
            is_for_valkey_ ? rdb::payload_for_valkey(std::move(value.text)) : std::move(value.text),
            static_cast<uint64_t>(std::max<int64_t>(expiry.integer, 0))));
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

  std::optional<ComparisonResult> compare() {
    progress_.phase = "comparing";
    auto result = compare_idle_servers(source_, target_, databases_, [this](uint64_t keys) {
      progress_.keys = keys;
      poll();
    });
    // DBSIZE counts replicas that may lag, so only a scan proves that a database is empty.
    for (uint64_t database = 0; result && database < database_count_; ++database) {
      source_.scan(database, [&](const Keys& keys) {
        if (!keys.empty()) {
          add_database(database);
        }
        poll();
        return options_.drops_siblings ? keys.empty()
                                       : find_siblings(database, keys, &result->differences);
      });
    }
    return result;
  }

  /// Returns whether there is room for more differences.
  bool find_siblings(uint64_t database, const Keys& keys, std::vector<Difference>* found) {
    Commands inspections(keys.size());
    std::ranges::transform(keys, inspections.begin(), inspect_command);
    const Replies replies = source_.require(database, inspections);
    for (size_t i = 0; i < keys.size(); ++i) {
      if (shows_siblings(replies[i])) {
        found->push_back({database, keys[i], "the target has only one of its siblings"});
      }
    }
    return found->size() < ComparisonResult::kDifferencesMax;
  }

  const FollowOptions& options_;
  FollowOperator& user_;
  TransferStatus& status_;
  RetryingClient source_{options_.source, RetryingClient::Role::kLive, status_};
  RetryingClient tracker_{options_.source, RetryingClient::Role::kLive, status_};
  RetryingClient target_{options_.target, RetryingClient::Role::kLive, status_};
  std::string cluster_id_;
  std::string target_run_id_;
  std::string libraries_;  // The FUNCTION DUMP that the target has received.
  bool is_for_valkey_ = false;
  uint64_t database_count_ = 0;
  std::set<uint64_t> databases_;  // Those that either side has used.
  std::set<uint64_t> stale_;      // Those in which any key may have changed.
  std::set<std::string> changed_;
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
