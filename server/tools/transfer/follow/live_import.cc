#include "server/tools/transfer/follow/live_import.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "protocol/rdb/file_reader.h"
#include "protocol/rdb/payload.h"
#include "server/tools/transfer/follow/import_target.h"
#include "server/tools/transfer/follow/replica_link.h"
#include "server/tools/transfer/follow/shard_group.h"
#include "server/tools/transfer/key_usage.h"
#include "server/tools/transfer/source_shards.h"

namespace kindred::transfer {

namespace {

/// Moves what a ReplicaLink receives into the target, and shows the progress. The target changes
/// only during calls of this class. Not thread-safe.
class Follower {
 public:
  Follower(const FollowOptions& options, ImportTarget& target, FollowOperator& user,
           TransferStatus& status);

  /// Waits until the source answers, and switches to the link's newest feed. Returns whether that
  /// feed begins with a snapshot, which must be loaded next.
  bool attach();
  /// Returns false if the import has failed, or the source has started another feed.
  bool is_attached();
  /// Replaces the imported data by the snapshot.
  void load_snapshot();
  /// Applies one batch that ends at or before the offset `limit`, or waits briefly for input.
  /// Returns whether the batch was full.
  bool advance(uint64_t limit = UINT64_MAX);
  /// Applies the stream up to exactly `position`. Returns false if the source's history has
  /// changed.
  bool catch_up(const StreamPosition& position);

  /// Returns how long ago a write was applied that cannot have been caused by expiry.
  std::chrono::steady_clock::duration quiet_time() const {
    return std::chrono::steady_clock::now() - last_write_;
  }
  /// Discards the rest of the received stream, and returns the number of such writes in it.
  uint64_t count_late_writes();

  void show(std::string_view phase, uint64_t keys = 0);

 private:
  void poll_link();
  void show();
  void measure_lag();

  ImportTarget& target_;
  FollowOperator& user_;
  TransferStatus& status_;
  ReplicaLink link_;
  ReplicaLink::State link_state_;
  std::shared_ptr<Feed> feed_;
  std::optional<BatchReader> reader_;
  std::chrono::steady_clock::time_point last_write_;
  /// Offsets that have not been applied, and the last measurement before each arrived.
  std::deque<std::pair<uint64_t, std::chrono::steady_clock::time_point>> arrivals_;
  std::chrono::steady_clock::time_point measured_ = std::chrono::steady_clock::now();
  FollowProgress progress_;
};

/// Returns false for the commands that a source can replicate after its writers have stopped.
bool is_application_write(const Change& change) {
  constexpr std::string_view kOthers[] = {"DEL",     "UNLINK",  "HDEL",
                                          "PFCOUNT", "PUBLISH", "SPUBLISH"};
  return std::ranges::count(kOthers, change.words[0]) == 0;
}

/// Fills a batch with RESTORE commands. Returns false at the end of the snapshot.
bool read_snapshot_batch(rdb::FileReader& file, ChangeBatch* batch, TransferStatus& status) {
  for (rdb::FileKey key; !batch->is_full();) {
    if (file.next(&key) != rdb::FileReader::Next::kKey) {
      if (!file.defect().empty()) {
        status.fail("can't read the source's snapshot" +
                        (key.name.empty() ? "" : " at key '" + key.name + "'") + ": " +
                        file.defect(),
                    "If Kindred lacks the key's data type, delete the key at the source. Then run "
                    "the import again.");
      }
      return false;
    }
    batch->add(change_for(std::move(key)));
  }
  return true;
}

Follower::Follower(const FollowOptions& options, ImportTarget& target, FollowOperator& user,
                   TransferStatus& status)
    : target_(target),
      user_(user),
      status_(status),
      link_(options.source, options.resyncs ? StreamPosition() : target.checkpoint().position,
            options.work_directory) {}

void Follower::poll_link() {
  const bool was_down = !std::exchange(link_state_, link_.state()).outage.empty();
  const bool is_down = !link_state_.outage.empty();
  progress_.is_connected = link_state_.feed != nullptr && !is_down;
  if (!link_state_.refusal.empty()) {
    status_.fail(link_state_.refusal,
                 "The source's user needs PSYNC and REPLCONF. If a hosted service forbids them, "
                 "use `kindred-ctl copy`.");
  } else if (feed_ != nullptr && !feed_->error().empty()) {
    status_.fail(feed_->error(), "Choose another directory with --work-dir.");
  } else if (is_down != was_down) {
    status_.notice(is_down ? "Retrying: " + link_state_.outage : "Reconnected to the source.");
  }
}

bool Follower::is_attached() {
  poll_link();
  return status_.ok() && link_state_.feed == feed_;
}

bool Follower::attach() {
  while (is_attached()) {
    show("connecting");
    link_.wait_for_input();
  }
  if (!status_.ok()) {
    return false;
  }
  reader_.reset();
  arrivals_.clear();
  feed_ = link_state_.feed;
  last_write_ = std::chrono::steady_clock::now();
  if (!feed_->has_snapshot) {
    reader_.emplace(feed_->stream, feed_->start_offset, target_.checkpoint().position.database,
                    status_);
    feed_->applied_offset = feed_->start_offset;
  }
  return feed_->has_snapshot;
}

void Follower::load_snapshot() {
  while (is_attached() && link_state_.replication_id.empty()) {
    show("receiving");
    link_.wait_for_input();
  }
  if (!is_attached()) {
    return;
  }
  const std::string replication_id = link_state_.replication_id;
  show("clearing");
  target_.reset();
  rdb::FileReader file(
      [this](char* to, size_t size) {
        return feed_->snapshot.read({to, size});
      },
      rdb::ContentLimits().bytes_max);
  ChangeBatch libraries;
  file.on_library([&](std::string code) {
    libraries.add({{"FUNCTION", "LOAD", std::move(code)}});
  });
  uint64_t keys = 0;
  for (bool has_more = true; has_more;) {
    progress_.loaded_bytes = file.position();
    show("loading", keys);
    ChangeBatch batch{target_.batch_size()};
    has_more = read_snapshot_batch(file, &batch, status_);
    keys += batch.changes.size();
    target_.apply(std::move(batch), {});
    if (!is_attached()) {
      return;
    }
  }
  target_.apply(std::move(libraries), {});
  target_.apply({}, {replication_id, feed_->start_offset, file.stream_database()});
  if (status_.ok()) {
    reader_.emplace(feed_->stream, feed_->start_offset, file.stream_database(), status_);
    feed_->applied_offset = feed_->start_offset;
    status_.notice("Loaded a snapshot of " + std::to_string(keys) + " keys.");
  }
}

bool Follower::advance(uint64_t limit) {
  ChangeBatch batch = reader_->next(limit, target_.batch_size());
  // The link is polled after the read, so that its replication id covers the whole batch.
  if (!is_attached()) {
    return false;
  }
  const StreamPosition end{link_state_.replication_id, reader_->offset(), reader_->database()};
  const bool is_full = batch.is_full();
  if (end == target_.checkpoint().position) {
    link_.wait_for_input();
  } else {
    const bool has_write = std::ranges::any_of(batch.changes, is_application_write);
    progress_.commands += batch.changes.size();
    target_.apply(std::move(batch), end);
    feed_->applied_offset = target_.checkpoint().position.offset;
    last_write_ = has_write ? std::chrono::steady_clock::now() : last_write_;
  }
  show();
  return is_full;
}

bool Follower::catch_up(const StreamPosition& position) {
  while (is_attached() && position.replication_id == link_state_.replication_id) {
    if (reader_->offset() >= position.offset) {
      return true;
    }
    advance(position.offset);
  }
  return false;
}

uint64_t Follower::count_late_writes() {
  const uint64_t end = feed_->received_offset();
  uint64_t writes = 0;
  for (ChangeBatch batch = reader_->next(end); !batch.changes.empty(); batch = reader_->next(end)) {
    writes += static_cast<uint64_t>(std::ranges::count_if(batch.changes, is_application_write));
  }
  return writes;
}

void Follower::show(std::string_view phase, uint64_t keys) {
  progress_.phase = phase;
  progress_.keys = keys;
  show();
}

void Follower::show() {
  if (feed_ != nullptr) {
    progress_.snapshot_bytes = feed_->snapshot.appended();
    measure_lag();
  }
  user_.show(progress_);
}

void Follower::measure_lag() {
  const auto now = std::chrono::steady_clock::now();
  const uint64_t received = feed_->received_offset();
  progress_.offset = feed_->applied_offset;
  const uint64_t applied = std::max(progress_.offset, feed_->start_offset);
  if (arrivals_.empty() || arrivals_.back().first < received) {
    arrivals_.emplace_back(received, measured_);
  }
  measured_ = now;
  while (!arrivals_.empty() && arrivals_.front().first <= applied) {
    arrivals_.pop_front();
  }
  progress_.lag_bytes = received - applied;
  progress_.lag_ms =
      arrivals_.empty()
          ? 0
          : static_cast<uint64_t>((now - arrivals_.front().second) / std::chrono::milliseconds(1));
}

/// How long the source must have been without writes before the import ends.
constexpr std::chrono::seconds kQuietTime(2);

/// The default target is Redis's port, so a forgotten option could make an import erase its source.
void check_target_is_kindred(RetryingClient& target, const std::string& address) {
  if (info_field(target.call({"INFO", "server"}).text, "kindred_version").empty()) {
    target.status().fail(
        "the target " + address + " is not a Kindred node",
        "Name a Kindred node with -h and -p, and the Redis to import from with --follow.");
  }
}

void check_source_version(RetryingClient& source) {
  const std::string version = info_field(source.call({"INFO"}).text, "redis_version");
  if (std::strtol(version.c_str(), nullptr, 10) < 7) {
    source.status().fail(
        "the source runs Redis " + version + ", but --follow needs Redis 7.0 or later, or Valkey",
        "Upgrade the source, or use `kindred-ctl copy`.");
  }
}

/// Ends the import of the named source, and of the other shards if it is one of a Redis Cluster.
void detach_import(const FollowOptions& options, RetryingClient& server, FollowOperator& user,
                   TransferStatus& status) {
  const std::map<std::string, std::string> imports = unfinished_imports(server);
  const auto named = imports.find(options.source.address());
  if (named == imports.end()) {
    if (announced_import(server) == options.source.address()) {
      return announce_imports(server);  // The checkpoint is gone, for example after a flush.
    }
    std::string others;
    for (const auto& [source, key] : imports) {
      others += " " + source;
    }
    return status.fail("the target has no unfinished import from " + options.source.address(),
                       others.empty() ? "" : "It has imports from:" + others);
  }
  FollowProgress progress{.phase = "finishing"};
  for (const auto& [source, key] : imports) {
    if ((key == kCheckpointKey) == (named->second == kCheckpointKey)) {
      ImportTarget target(server, key, false);
      if (target.checkpoint().position.replication_id.empty()) {
        status.notice("Warning: the target has only a part of the data of " + source + ".");
      }
      progress.offset += target.checkpoint().position.offset;
      user.show(progress);
      target.finish();
    }
  }
}

/// Takes the import of one shard from the first contact to the cut-over. The public methods are its
/// steps, in order. All shards take each step before any takes the next.
class LiveImport {
 public:
  LiveImport(FollowOptions options, const SourceShard& shard, ShardGroup::Member& user)
      : options_(with_source(std::move(options), shard)),
        slots_(shard.slots),
        user_(user),
        status_(user.status()),
        target_(server_, checkpoint_key(slots_), options_.overwrites),
        owns_checkpoint_(status_.ok()),
        request_(options_.finishes ? Request::kFinish : Request::kNone) {
    if (!target_.checkpoint().position.replication_id.empty() &&
        announced_import(server_).empty()) {
      status_.notice("The import cannot resume, because the target has not kept its expired data.");
      target_.apply({}, {});
    }
  }

  /// Registers the import at the target, and refuses what can be refused without a snapshot.
  void begin() {
    const std::string earlier = target_.checkpoint().source;
    if (!earlier.empty() && slots_ != target_.checkpoint().slots) {
      status_.fail("the source's hash slots have changed during the import",
                   "Empty the target with FLUSHALL, and run the import again.");
    }
    target_.set_source(earlier.empty() ? options_.source.address() : earlier, slots_);
    target_.check_claimable(databases_in(source_.call({"INFO", "keyspace"})));
  }

  /// Returns when all shards may finish, or the import has failed.
  void run() {
    follower_.emplace(options_, target_, user_, status_);
    do {
      synchronize();
    } while (!follow() && status_.ok());
    check_slots(source_, slots_);
  }

  void finish() {
    follower_->show("finishing");
    target_.finish();
  }

  void check_for_late_writes() {
    if (const uint64_t late = follower_->count_late_writes(); late > 0) {
      status_.fail("the source received " + std::to_string(late) +
                       " writes after the cut-over, which the target lacks",
                   "Stop all writers. If no application uses the target yet, run the import again "
                   "with --overwrite.");
    }
  }

  /// Removes the traces of a failed import that has written no keys.
  void withdraw() const {
    if (owns_checkpoint_ && target_.checkpoint().databases.empty()) {
      target_.withdraw(options_.target);
    }
  }

 private:
  using Request = FollowOperator::Request;

  static FollowOptions with_source(FollowOptions options, const SourceShard& shard) {
    options.source = shard.endpoint;
    return options;
  }

  static std::string checkpoint_key(const std::string& slots) {
    return std::string(kCheckpointKey) +
           (slots.empty() ? "" : ":" + slots.substr(0, slots.find(' ')));
  }

  void synchronize() {
    const bool has_snapshot = follower_->attach();
    const Checkpoint saved = target_.checkpoint();
    const std::string address = options_.source.address();
    const bool replaces_data = has_snapshot && !saved.databases.empty();
    if (replaces_data && saved.source != address && !options_.resyncs) {
      status_.fail("the target has an unfinished import from " + saved.source + ", which " +
                       address + " cannot continue",
                   "Add --resync to replace the imported data.");
    }
    check_slots(source_, slots_);
    target_.set_source(address, slots_);
    if (!status_.ok()) {
      return;
    }
    if (!has_snapshot) {
      return status_.notice("Resuming at offset " + std::to_string(saved.position.offset) + ".");
    }
    if (replaces_data) {
      status_.notice("Starting again: a new snapshot will replace the imported data.");
    }
    target_.claim(databases_in(source_.call({"INFO", "keyspace"})));
    follower_->load_snapshot();
  }

  /// Applies the stream and serves requests. Returns true when the import may finish.
  bool follow() {
    while (follower_->is_attached()) {
      follower_->show("following");
      const bool is_behind = follower_->advance();
      if (is_behind || !follower_->is_attached()) {
        continue;
      }
      request_ = request_ == Request::kNone ? user_.take_request() : request_;
      if (request_ == Request::kCompare && compare()) {
        request_ = Request::kNone;
      } else if (request_ == Request::kFinish && drain() &&
                 (options_.skips_comparison || verify()) && await_other_shards() && drain()) {
        return true;
      }
    }
    return false;
  }

  /// Waits until the writers have stopped and the target has all their writes.
  bool drain() {
    follower_->show("draining");
    while (follower_->catch_up(position_in(source_.call({"INFO", "replication"}).text))) {
      if (follower_->quiet_time() >= kQuietTime) {
        check_link_to_primary(source_);  // A replica is also quiet when it is cut off.
        return status_.ok();
      }
      follower_->advance();
    }
    return false;
  }

  /// Keeps applying the stream until all shards are verified and quiet.
  bool await_other_shards() {
    follower_->show("draining");
    while (follower_->is_attached()) {
      if (user_.may_finish(follower_->quiet_time() >= kQuietTime)) {
        return true;
      }
      follower_->advance();
    }
    user_.may_finish(false);
    return false;
  }

  std::optional<ComparisonResult> compare() {
    follower_->show("comparing");
    leave_keys_untouched(source_);
    // The source's writes count as accesses at the target, but the comparison's reads do not.
    const auto catch_up = [this](const StreamPosition& position) {
      server_.set_touches_keys(true);
      const bool is_in_step = follower_->catch_up(position);
      server_.set_touches_keys(false);
      return is_in_step;
    };
    server_.set_touches_keys(false);
    auto result = compare_servers(source_, target_, catch_up,
                                  [this](uint64_t keys) { follower_->show("comparing", keys); });
    server_.set_touches_keys(true);
    if (result) {
      for (const uint64_t database : databases_in(target_.server().call({"INFO", "keyspace"}))) {
        if (!target_.checkpoint().databases.contains(database)) {
          mention_other_keys(database);
        }
      }
      user_.show(*result);
    }
    return result;
  }

  void mention_other_keys(uint64_t database) {
    target_.scan(database, [&](const std::vector<std::string>& keys) {
      if (!target_.first_live(database, keys)) {
        return true;
      }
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

  const FollowOptions options_;
  const std::string slots_;
  ShardGroup::Member& user_;
  TransferStatus& status_;
  RetryingClient source_{options_.source, RetryingClient::Role::kLive, status_};
  RetryingClient server_{options_.target, RetryingClient::Role::kLive, status_};
  ImportTarget target_;
  const bool owns_checkpoint_;
  std::optional<Follower> follower_;  // It asks the source for a snapshot as soon as it exists.
  Request request_;  // It stays set until it has been served, even across a new snapshot.
};

}  // namespace

void run_live_import(const FollowOptions& options, FollowOperator& user, TransferStatus& status) {
  RetryingClient server(options.target, RetryingClient::Role::kLive, status);
  check_target_is_kindred(server, options.target.address());
  if (options.detaches) {
    return detach_import(options, server, user, status);
  }
  RetryingClient source(options.source, RetryingClient::Role::kLive, status);
  check_source_version(source);
  const std::vector<SourceShard> shards = find_shards(source);
  ShardGroup group(user, status);
  for (const SourceShard& shard : shards) {
    group.add(shards.size() == 1 ? "" : "shard " + shard.endpoint.address() + ": ");
  }
  std::deque<LiveImport> imports;
  group.in_turn([&](size_t i) { imports.emplace_back(options, shards[i], group.member(i)); });
  group.in_turn([&](size_t i) { imports[i].begin(); });
  group.at_once([&](size_t i) { imports[i].run(); });
  group.in_turn([&](size_t i) { imports[i].finish(); });
  group.in_turn([&](size_t i) { imports[i].check_for_late_writes(); });
  if (!status.ok()) {
    std::ranges::for_each(imports, &LiveImport::withdraw);
  }
}

}  // namespace kindred::transfer
