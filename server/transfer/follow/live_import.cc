#include "server/transfer/follow/live_import.h"

#include <cstdlib>

#include "server/transfer/follow/follower.h"

namespace kindred::transfer {

namespace {

/// How long the source must have been without writes before the import ends.
constexpr std::chrono::seconds kQuietTime(2);

/// The default target is Redis's port, so a forgotten option could make an import erase its source.
void check_target_is_kindred(RetryingClient& target, const std::string& address,
                             ImportStatus& status) {
  if (info_field(target.call({"INFO", "server"}).text, "kindred_version").empty()) {
    status.fail("the target " + address + " is not a Kindred node",
                "Name a Kindred node with -h and -p, and the Redis to import from with --follow.");
  }
}

/// Checks that the source can be followed, and returns its slots in the form of
/// SourceSlots::text().
std::string inspect_source(RetryingClient& source, ImportStatus& status) {
  const std::string info = source.call({"INFO"}).text;
  const std::string version = info_field(info, "redis_version");
  if (std::strtol(version.c_str(), nullptr, 10) < 7) {
    status.fail(
        "the source runs Redis " + version + ", but --follow needs Redis 7.0 or later, or Valkey",
        "Upgrade the source, or use `kindred-ctl copy`.");
  }
  if (info_field(info, "cluster_enabled") != "1") {
    return "";
  }
  std::string slots = SourceSlots::listed_in(source.call({"CLUSTER", "NODES"}).text);
  if (slots.empty() || slots.find('[') != std::string::npos) {
    status.fail("the source is a cluster node that has no slots or is migrating some",
                "Follow each primary of the cluster, and do not reshard it meanwhile.");
  }
  return slots;
}

void finish_without_source(ImportTarget& target, FollowOperator& user) {
  const uint64_t offset = target.checkpoint().position.offset;
  target.finish([&](uint64_t keys) {
    user.show(FollowProgress{.phase = "releasing", .keys = keys, .offset = offset});
  });
}

void detach_import(const FollowOptions& options, RetryingClient& server, FollowOperator& user,
                   ImportStatus& status) {
  const resp::Reply keys = server.call({"KEYS", std::string(kCheckpointKey) + "*"});
  std::string others;
  for (const resp::Reply& key : keys.elements) {
    const Checkpoint saved =
        checkpoint_in(server.call({"GET", key.text}).text).value_or(Checkpoint());
    if (saved.source == options.source.address()) {
      ImportTarget target(server, key.text, false, status);
      if (target.checkpoint().position.replication_id.empty()) {
        status.notice("Warning: the target has only a part of the source's data.");
      }
      return finish_without_source(target, user);
    }
    others += " " + saved.source;
  }
  status.fail("the target has no unfinished import from " + options.source.address(),
              others.empty() ? "" : "It has imports from:" + others);
}

/// Takes an import from the first contact with the source to the cut-over.
class LiveImport {
 public:
  LiveImport(const FollowOptions& options, RetryingClient& source, ImportTarget& target,
             FollowOperator& user, ImportStatus& status)
      : options_(options),
        source_(source),
        target_(target),
        user_(user),
        status_(status),
        follower_(options, target, user, status),
        request_(options.finishes ? Request::kFinish : Request::kNone) {}

  void run() {
    while (status_.ok()) {
      synchronize();
      if (follow()) {
        return finish();
      }
    }
  }

 private:
  using Request = FollowOperator::Request;

  /// Returns the source's slots, which must be those with which the import began.
  std::string checked_slots() {
    std::string slots = inspect_source(source_, status_);
    if (!target_.checkpoint().source.empty() && slots != target_.checkpoint().slots) {
      status_.fail("the source's hash slots have changed during the import",
                   "Empty the target with FLUSHALL, and import all shards again.");
    }
    return slots;
  }

  void synchronize() {
    const bool has_snapshot = follower_.attach();
    const Checkpoint saved = target_.checkpoint();
    const std::string address = options_.source.address();
    const bool replaces_data = has_snapshot && !saved.databases.empty();
    if (replaces_data && saved.source != address && !options_.resyncs) {
      status_.fail("the target has an unfinished import from " + saved.source + ", which " +
                       address + " cannot continue",
                   "Add --resync to replace the imported data.");
    }
    target_.set_source(address, checked_slots());
    if (!status_.ok()) {
      return;
    }
    if (!has_snapshot) {
      return status_.notice("Resuming at offset " + std::to_string(saved.position.offset) + ".");
    }
    if (replaces_data) {
      status_.notice("Starting again: a new snapshot will replace the imported data.");
    }
    target_.claim(databases_in(source_.call({"INFO", "keyspace"}).text));
    follower_.load_snapshot();
  }

  /// Applies the stream and serves requests. Returns true when the import may finish.
  bool follow() {
    while (follower_.is_attached()) {
      follower_.show("following");
      const bool is_behind = follower_.advance();
      if (is_behind || !follower_.is_attached()) {
        continue;
      }
      request_ = request_ == Request::kNone ? user_.take_request() : request_;
      if (request_ == Request::kCompare && compare()) {
        request_ = Request::kNone;
      } else if (request_ == Request::kFinish && drain() &&
                 (options_.skips_comparison || (verify() && drain()))) {
        return true;
      }
    }
    return false;
  }

  /// Waits until the writers have stopped and the target has all their writes.
  bool drain() {
    follower_.show("draining");
    while (follower_.catch_up(position_in(source_.call({"INFO", "replication"}).text))) {
      if (follower_.quiet_time() >= kQuietTime) {
        return true;
      }
      follower_.advance();
    }
    return false;
  }

  std::optional<ComparisonResult> compare() {
    follower_.show("comparing");
    auto result = compare_servers(
        source_, target_,
        [this](const StreamPosition& position) { return follower_.catch_up(position); },
        [this](uint64_t keys) { follower_.show("comparing", keys); }, status_);
    if (result) {
      for (const uint64_t database :
           databases_in(target_.server().call({"INFO", "keyspace"}).text)) {
        if (!target_.checkpoint().databases.contains(database)) {
          mention_other_keys(database);
        }
      }
      user_.show(*result);
    }
    return result;
  }

  void mention_other_keys(uint64_t database) {
    target_.scan(database, [&](const std::vector<std::string>& /*keys*/) {
      status_.notice("The target also has keys in database " + std::to_string(database) +
                     ", which is not part of the import.");
      return false;
    });
  }

  bool verify() {
    const std::optional<ComparisonResult> result = compare();
    if (result && !result->differences.empty()) {
      status_.fail("the source and the target differ",
                   "Do not switch. Make sure that nothing else writes to the target and that it "
                   "evicts no keys, and run the import again with --resync. To accept the "
                   "differences, use --finish --no-compare.");
    }
    return result && status_.ok();
  }

  void finish() {
    checked_slots();
    follower_.show("releasing");
    target_.finish([this](uint64_t keys) { follower_.show("releasing", keys); });
    if (const uint64_t late = follower_.count_late_writes(); late > 0) {
      status_.fail("the source received " + std::to_string(late) +
                       " writes after the cut-over, which the target lacks",
                   "Stop all writers. If no application uses the target yet, run the import again "
                   "with --overwrite.");
    }
  }

  const FollowOptions& options_;
  RetryingClient& source_;
  ImportTarget& target_;
  FollowOperator& user_;
  ImportStatus& status_;
  Follower follower_;
  Request request_;  // It stays set until it has been served, even across a new snapshot.
};

}  // namespace

void run_live_import(const FollowOptions& options, FollowOperator& user, ImportStatus& status) {
  RetryingClient server(options.target, status);
  check_target_is_kindred(server, options.target.address(), status);
  if (options.detaches) {
    return detach_import(options, server, user, status);
  }
  RetryingClient source(options.source, status);
  const std::string slots = inspect_source(source, status);
  const std::string key =
      std::string(kCheckpointKey) + (slots.empty() ? "" : ":" + slots.substr(0, slots.find(' ')));
  ImportTarget target(server, key, options.overwrites, status);
  if (!status.ok()) {
    return;
  }
  if (target.checkpoint().is_releasing) {
    status.notice(
        "Completing an interrupted cut-over. Later writes to the source are not imported.");
    return finish_without_source(target, user);
  }
  LiveImport(options, source, target, user, status).run();
  if (!status.ok() && target.checkpoint().databases.empty()) {
    target.withdraw(options.target);
  }
}

}  // namespace kindred::transfer
