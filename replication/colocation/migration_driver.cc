#include "replication/colocation/migration_driver.h"

#include <utility>

#include "replication/membership/changes/key_edits.h"

namespace kindred::colocation {

namespace {

// How long a migration waits to start before it fails. It can start once all members are up, have
// delivered their hinted writes and have erased their obsolete records. Other clients are not
// blocked during this wait.
constexpr uint64_t kQuietWaitMs = 10'000;
constexpr uint64_t kClosingMsMax = 3000;
constexpr uint64_t kMigrationRetryMs = 250;
constexpr uint64_t kWarningIntervalMs = 10'000;
/// All members must report no pending writes this many times in a row before keys are copied. Once
/// is not enough, because a request that finishes during the first poll may leave a hinted write on
/// a member that has already answered.
constexpr unsigned kQuietPasses = 2;

constexpr char kNotQuiet[] =
    "TRYAGAIN keys cannot be moved while a member is down, has writes to deliver to another "
    "member, or is still erasing keys after FLUSHDB, FLUSHALL or an earlier move; nothing was "
    "changed; retry when RING MEMBERS shows all members up and RING HINTS is empty";

bool is_quiet(const MembersState& members) {
  return members.all_answered && !members.any_behind && !members.any_writes;
}

}  // namespace

void MigrationDriver::begin(Keyspaces wanted, Done done, uint64_t now_ms) {
  if (!is_idle()) {
    return done(make_error(membership::kKeyMigrationUnderWay));
  }
  request_ = {ports_.cluster_config()->keyspaces, std::move(wanted), std::move(done),
              now_ms + kQuietWaitMs};
}

void MigrationDriver::colocate(Colocations wanted, Done done, uint64_t now_ms) {
  if (!is_idle()) {
    return done(make_error(membership::kKeyMigrationUnderWay));
  }
  begin(ports_.cluster_config()->keyspaces, std::move(done), now_ms);
  request_->colocations = std::move(wanted);
  request_->placement = ports_.cluster_config()->placement();
}

void MigrationDriver::tick(uint64_t now_ms) {
  now_ms_ = now_ms;
  const auto cluster = ports_.cluster_config();
  const membership::KeyMigration& key_migration = cluster->key_migration;
  if (request_ && key_migration.is_under_way()) {
    request_->deadline_ms = now_ms + kQuietWaitMs;
  }
  if (std::exchange(seen_, key_migration.since_epoch) != key_migration.since_epoch) {
    closes_until_ms_ = now_ms + kClosingMsMax;
  }
  if (is_waiting_ || now_ms < retry_at_ms_) {
    return;
  }
  if (request_ && request_->colocations && key_migration.is_under_way()) {
    answer(make_error(membership::kKeyMigrationUnderWay));
  }
  if (!key_migration.is_under_way()) {
    if (request_) {
      request_->has_begun ? answer_when_swept() : start_when_quiet();
    }
    return;
  }
  if (ports_.driver_for(key_migration.driver) != self_) {
    return;
  }
  if (std::exchange(driven_, key_migration.since_epoch) != key_migration.since_epoch) {
    quiet_passes_ = 0;
    has_migrated_ = false;
    ports_.log_notice("Starting key migration after a change of colocation");
  }
  key_migration.phase == membership::KeyMigration::Phase::kClosing ? close(key_migration)
                                                                   : migrate(key_migration);
}

/// Starts the migration if all members are up and have no pending writes. They must also have
/// finished erasing obsolete records, because leftovers from an earlier migration may occupy the
/// keys' new locations.
void MigrationDriver::start_when_quiet() {
  const Stamp swept = ports_.cluster_config()->flush_stamp;
  ask_members([this, swept](const MembersState& members) {
    if (!is_quiet(members) || members.any_sweeps) {
      return now_ms_ >= request_->deadline_ms ? answer(make_error(kNotQuiet)) : void();
    }
    is_waiting_ = true;
    ports_.edit_cluster_config(
        [self = self_, swept, request = *request_](membership::ClusterConfig* next) {
          if (next->keeps_expired_data()) {  // A migration copies only the live keys.
            return Result<>(
                make_error("ERR keys cannot be moved during a live import; end it as RING REPORT "
                           "describes, and retry"));
          }
          return next->keyspaces == request.before && next->flush_stamp == swept &&
                         (!request.colocations || next->placement() == request.placement)
                     ? membership::begin_key_migration(
                           request.wanted, request.colocations.value_or(next->colocations), self,
                           next)
                     : Result<>(make_error("TRYAGAIN a flush or another keyspace change ran "
                                           "concurrently; retry the command"));
        },
        [this](const Result<uint64_t>& epoch) {
          is_waiting_ = false;
          request_->has_begun = true;
          if (!epoch || request_->colocations) {
            answer(epoch ? Result<>() : make_error(epoch.error()));
          }
        });
  });
}

void MigrationDriver::close(const membership::KeyMigration& key_migration) {
  if (quiet_passes_ >= kQuietPasses) {
    return enter_phase(membership::begin_migrating_keys, key_migration.since_epoch);
  }
  if (now_ms_ >= closes_until_ms_) {
    warn("Abandoning the key migration, because a member is down or still writing");
    return enter_phase(membership::abort_key_migration, key_migration.since_epoch);
  }
  ask_members([this](const MembersState& members) {
    quiet_passes_ = is_quiet(members) ? quiet_passes_ + 1 : 0;
  });
}

void MigrationDriver::migrate(const membership::KeyMigration& key_migration) {
  if (has_migrated_) {
    return enter_phase(membership::end_key_migration, key_migration.since_epoch);
  }
  is_waiting_ = true;
  ports_.migrate_all([this](bool ok, uint64_t keys) {
    is_waiting_ = false;
    has_migrated_ = ok;
    if (ok) {
      ports_.log_notice("Key migration finished; " + std::to_string(keys) +
                        " keys were moved by the final scan");
    } else {
      retry_at_ms_ = now_ms_ + kMigrationRetryMs;
      warn("Key migration stalled after " + std::to_string(keys) +
           " keys: a quorum is unavailable or the new replicas are out of space; retrying");
    }
  });
}

/// Replies to the client once the records at the keys' old locations have been erased, so that
/// DBSIZE is accurate. If that takes until the deadline, as it may on a large store, it replies
/// anyway.
void MigrationDriver::answer_when_swept() {
  if (ports_.cluster_config()->keyspaces == request_->before) {
    return answer(make_error(kNotQuiet));
  }
  ask_members([this](const MembersState& members) {
    if ((!members.any_behind && !members.any_sweeps) || now_ms_ >= request_->deadline_ms) {
      answer({});
    }
  });
}

void MigrationDriver::ask_members(std::function<void(const MembersState&)> done) {
  is_waiting_ = true;
  ports_.ask_members(ports_.cluster_config()->epoch,
                     [this, next = std::move(done)](const MembersState& members) {
                       is_waiting_ = false;
                       next(members);
                     });
}

/// Proposes the next phase. After a failure, tick() retries unless another node has advanced the
/// phase.
void MigrationDriver::enter_phase(Result<> (*edit)(uint64_t, membership::ClusterConfig*),
                                  uint64_t since_epoch) {
  is_waiting_ = true;
  ports_.edit_cluster_config(
      [edit, since_epoch](membership::ClusterConfig* next) { return edit(since_epoch, next); },
      [this](const Result<uint64_t>& epoch) {
        is_waiting_ = false;
        retry_at_ms_ = epoch ? 0 : now_ms_ + kMigrationRetryMs;
      });
}

void MigrationDriver::warn(std::string_view text) {
  if (now_ms_ >= next_warning_ms_) {
    next_warning_ms_ = now_ms_ + kWarningIntervalMs;
    ports_.log_notice(text);
  }
}

void MigrationDriver::answer(const Result<>& result) {
  std::exchange(request_, std::nullopt)->done(result);
}

}  // namespace kindred::colocation
