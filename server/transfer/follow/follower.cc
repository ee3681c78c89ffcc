#include "server/transfer/follow/follower.h"

#include <algorithm>

#include "protocol/rdb/file_reader.h"
#include "protocol/rdb/payload.h"

namespace kindred::transfer {

namespace {

/// Returns false for the commands that a source can replicate after its writers have stopped.
bool is_application_write(const Change& change) {
  constexpr std::string_view kOthers[] = {"DEL",     "UNLINK",  "HDEL",
                                          "PFCOUNT", "PUBLISH", "SPUBLISH"};
  return std::ranges::count(kOthers, change.words[0]) == 0;
}

/// Fills a batch with RESTORE commands. Returns false at the end of the snapshot.
bool read_snapshot_batch(rdb::FileReader& file, ChangeBatch* batch, ImportStatus& status) {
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
    const bool is_too_large = key.payload.empty();
    batch->add({restore_command(std::move(key.name), std::move(key.payload), key.expire_at_ms),
                key.database});
    if (is_too_large) {
      report_rejection(batch->changes.back(), "the value exceeds 512 MiB", status);
    }
  }
  return true;
}

}  // namespace

Follower::Follower(const FollowOptions& options, ImportTarget& target, FollowOperator& user,
                   ImportStatus& status)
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
    ChangeBatch batch{batch_size_};
    has_more = read_snapshot_batch(file, &batch, status_);
    keys += batch.changes.size();
    apply(std::move(batch), {});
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

void Follower::apply(ChangeBatch batch, const StreamPosition& end) {
  constexpr std::chrono::seconds kShortTime(1);
  const bool is_full = batch.is_full();
  const auto start = std::chrono::steady_clock::now();
  target_.apply(std::move(batch), end);
  const auto time = std::chrono::steady_clock::now() - start;
  if (time > 3 * kShortTime) {
    batch_size_ = std::max(batch_size_ / 2, kBatchChangesMin);
  } else if (time < kShortTime && is_full) {
    batch_size_ = std::min(batch_size_ * 2, kBatchChangesMax);
  }
}

bool Follower::advance(uint64_t limit) {
  ChangeBatch batch = reader_->next(limit, batch_size_);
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
    apply(std::move(batch), end);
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

}  // namespace kindred::transfer
