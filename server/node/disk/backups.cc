#include "server/node/disk/backups.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "replication/base/fields.h"
#include "server/io/random_number.h"
#include "server/worker/settings.h"

namespace kindred::node {
namespace {

constexpr uint64_t kBackupTickMs = 5;
constexpr uint64_t kScheduleCheckMs = 1000;
/// A node that has just started first asks its peers this often about the backups that it missed.
constexpr uint64_t kHistoryExchangesMin = 2;
constexpr uint64_t kBackupLeaseMsMin = 2000;
/// A key migration changes the cluster configuration three times.
constexpr unsigned kBackupAttemptsMax = 10;

uint64_t backup_clock_ms() {
  return io::Loop::mono_us() / 1000;
}

}  // namespace

Backups::Backups(const NodeContext& context, const StorageLifecycle& storage,
                 Checkpoints& checkpoints, PeerChannel& channel)
    : context_(context),
      directory_(storage.directory()),
      checkpoints_(checkpoints),
      channel_(channel),
      steps_(context, storage, checkpoints, channel, [this](const snapshot::Plan& plan) {
        schedule_.note_success(plan, cluster_ms());
        save_history();
      }) {
  for (const survey::Topic topic : {survey::Topic::kBackupStep, survey::Topic::kLastBackup}) {
    channel.surveys().serve(topic, std::bind_front(&Backups::receive, this));
  }
}

void Backups::start() {
  load_history();
  steps_.remove_leftovers();
  schedule_timer_.start(kScheduleCheckMs, kScheduleCheckMs);
}

uint64_t Backups::cluster_ms() const {
  return context_.workers.main().state().refresh_now().cluster_ms;
}

void Backups::begin(const std::string& name, bool may_be_partial, Done done) {
  if (is_running()) {
    return done(
        make_error("another backup is in progress; retry when backup_in_progress in INFO is 0"));
  }
  const config::Config& config = *context_.config;
  const uint64_t now_ms = cluster_ms();
  requested_ = {.name = name.empty() ? checkpoint_name_at(now_ms) : name,
                .time_ms = now_ms,
                .is_automatic = name.empty(),
                .keep = config.backup_keep,
                .lease_ms = std::max(kBackupLeaseMsMin, uint64_t{config.request_timeout_ms} * 2),
                .is_partial = may_be_partial};
  context_.log.notice("Backup '" + requested_.name + "' started");
  done_ = std::move(done);
  schedule_.note_attempt(now_ms);
  attempts_ = 0;
  begin_attempt();
  after_event();
}

void Backups::begin_attempt() {
  ++attempts_;
  attempt_began_ms_ = backup_clock_ms();
  requested_.id = io::random_number();
  coordinator_.emplace(channel_.surveys(), channel_.cluster_config(), requested_,
                       worker::quorum_defaults(*context_.config), attempt_began_ms_);
}

/// Returns whether the attempt has failed, and is to be repeated under a newer cluster
/// configuration. Other nodes may have received that before this one.
bool Backups::awaits_next_attempt() const {
  return coordinator_ && coordinator_->is_outdated() && attempts_ < kBackupAttemptsMax &&
         !context_.state.is_stopping &&
         (has_newer_config() ||
          backup_clock_ms() <
              attempt_began_ms_ + requested_.silence_ms_max(snapshot::Step::kPrepare));
}

bool Backups::has_newer_config() const {
  const auto cluster = channel_.cluster_config();
  const snapshot::Plan& plan = coordinator_->plan();
  return cluster->generation != plan.generation || cluster->epoch != plan.epoch;
}

void Backups::receive(NodeId from, const survey::Request& request, const survey::Respond& respond) {
  if (request.topic == survey::Topic::kLastBackup) {
    if (const auto history = codec::decode<snapshot::History>(request.body)) {
      merge_history(from, *history);
    }
  } else if (const auto wanted = codec::decode<snapshot::Request>(request.body)) {
    if (wanted->step != snapshot::Step::kConfirm) {
      schedule_.note_attempt(cluster_ms());
    }
    participant_.receive(from, *wanted, respond, backup_clock_ms());
    after_event();
  }
}

void Backups::tick() {
  participant_.tick(backup_clock_ms());
  if (awaits_next_attempt() && has_newer_config()) {
    context_.log.notice("Backup '" + requested_.name +
                        "' starts again, because the cluster configuration has changed");
    begin_attempt();
  } else if (coordinator_) {
    coordinator_->tick(backup_clock_ms());
  }
  after_event();
}

void Backups::after_event() {
  if (coordinator_ && coordinator_->has_ended() && !awaits_next_attempt()) {
    const Result<Summaries> result = conclude();
    coordinator_.reset();
    std::exchange(done_, nullptr)(result);
  }
  if (!is_running()) {
    tick_timer_.stop();
  } else if (!tick_timer_.active()) {
    tick_timer_.start(kBackupTickMs, kBackupTickMs);
  }
}

/// Returns the result of the backup that has ended, and records it if it is a failure.
Result<Backups::Summaries> Backups::conclude() {
  if (const Result<>& result = coordinator_->result(); !result) {
    ++failures_;
    last_error_ = result.error();
    history_before_error_ = schedule_.history();
    context_.log.warning("Backup '" + coordinator_->plan().name + "' failed: " + last_error_);
    return make_error(last_error_);
  }
  const auto cluster = channel_.cluster_config();
  const bool is_partial = coordinator_->plan().is_partial;
  Summaries summaries;
  for (const membership::Member& member : cluster->members) {
    summaries.push_back({member.name, coordinator_->directory_of(member.id), is_partial});
  }
  return summaries;
}

void Backups::check_schedule() {
  const uint64_t interval_ms = uint64_t{context_.config->backup_interval_s} * 1000;
  if (!context_.state.is_ready || context_.state.is_stopping ||
      (interval_ms == 0 && schedule_.history().success_ms == 0)) {
    return;
  }
  const std::vector<NodeId> peers = channel_.surveys().live_peers();
  if (!peers.empty()) {
    channel_.surveys().tell({peers[schedule_checks_ % peers.size()]}, survey::Topic::kLastBackup,
                            codec::encode(schedule_.history()));
  }
  const auto rank = static_cast<size_t>(
      std::ranges::count_if(peers, [this](NodeId peer) { return peer < channel_.self_id(); }));
  if (++schedule_checks_ > kHistoryExchangesMin && !is_running() &&
      schedule_.should_start(interval_ms, rank, cluster_ms())) {
    begin("", /*may_be_partial=*/false, [](const Result<Summaries>&) {});
  }
}

void Backups::merge_history(NodeId from, const snapshot::History& history) {
  if (!context_.state.is_ready) {
    return;  // The cluster time is not known yet.
  }
  const snapshot::History before = schedule_.history();
  schedule_.merge(history, cluster_ms());
  if (schedule_.history() != before) {
    save_history();
  } else if (before.success_ms > history.success_ms) {
    channel_.surveys().tell({from}, survey::Topic::kLastBackup, codec::encode(before));
  }
}

void Backups::load_history() {
  const auto file = directory_.read(kBackupHistoryFile);
  std::istringstream text(file ? file->value_or("0 0") : "");
  snapshot::History history;
  if (text >> history.success_ms >> history.automatic_ms) {
    text >> history.partial_ms;  // Version 0.10 lacks it.
    schedule_.merge(history, std::max(history.success_ms, history.partial_ms));
  } else {
    context_.log.warning(
        "'" + directory_.path_of(kBackupHistoryFile) +
        "', which holds the time of the last backup, is unreadable; the next backup replaces it");
  }
}

void Backups::save_history() {
  const snapshot::History& history = schedule_.history();
  const std::string text = std::to_string(history.success_ms) + " " +
                           std::to_string(history.automatic_ms) + " " +
                           std::to_string(history.partial_ms) + "\n";
  checkpoints_.run_or_warn("record the time of the last backup",
                           [this, text] { return directory_.write(kBackupHistoryFile, text); });
}

metrics::BackupMetrics Backups::metrics() const {
  const uint64_t success_ms = schedule_.history().success_ms;
  const auto age_s = static_cast<int64_t>((std::max(cluster_ms(), success_ms) - success_ms) / 1000);
  return {.is_running = is_running(),
          .last_success_s = success_ms / 1000,
          .last_success_age_s = success_ms != 0 ? age_s : -1,
          .failures = failures_,
          .last_pause_ms = steps_.last_pause_ms(),
          .last_added_bytes = steps_.last_added_bytes()};
}

}  // namespace kindred::node
