#include "server/routing/regrouper.h"

#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/membership/key_edits.h"

namespace kindred {

namespace {

// How long to wait for members to be up and for hints and sweeps to finish. Other clients are not
// blocked during this wait.
constexpr uint64_t kQuietWaitMs =
    10'000;
constexpr uint64_t kClosingMsMax = 3000;
constexpr uint64_t kRestMs = 250;
constexpr uint64_t kComplaintMs = 10'000;
/// Two polls are needed, because a request that finishes during the first one may leave a hint on a
/// member that has already answered.
constexpr unsigned kQuietPasses = 2;

constexpr std::string_view kNotQuiet =
    "TRYAGAIN keys are moved only while all members are up, no hints are pending and no"
    " flush cleanup is running; nothing was changed";

bool is_quiet(const MembersState& members) {
  return members.all_answered && !members.any_behind && !members.any_writes;
}

}  // namespace

void Regrouper::begin(Keyspaces wanted, std::function<void(std::string_view error)> done,
                      uint64_t now_ms) {
  if (!is_idle()) {
    return done(kRegroupingUnderWay);
  }
  request_ = {ports_.document()->keyspaces, std::move(wanted), std::move(done),
              now_ms + kQuietWaitMs};
}

void Regrouper::tick(uint64_t now_ms) {
  now_ms_ = now_ms;
  const auto document = ports_.document();
  const Regrouping& regrouping = document->regrouping;
  if (request_ && regrouping.is_under_way()) {
    request_->deadline_ms = now_ms + kQuietWaitMs;
  }
  if (is_waiting_ || now_ms < rests_until_ms_) {
    return;
  }
  if (!regrouping.is_under_way()) {
    if (request_) {
      request_->has_begun ? answer_when_swept() : start_when_quiet();
    }
    return;
  }
  if (ports_.driver_for(regrouping.driver) != self_) {
    return;
  }
  if (std::exchange(driven_, regrouping.since_epoch) != regrouping.since_epoch) {
    closes_until_ms_ = now_ms + kClosingMsMax;
    quiet_passes_ = 0;
    has_carried_ = false;
    ports_.tell_operator("Starting key migration after a keyspace change");
  }
  regrouping.phase == Regrouping::Phase::kClosing ? close(regrouping) : carry(regrouping);
}

/// Starts the migration once the cluster is quiescent. Sweeps must have finished, because stale
/// records from an earlier migration may occupy the keys' new locations.
void Regrouper::start_when_quiet() {
  const Stamp swept = ports_.document()->flush_stamp;
  ask_members([this, swept](const MembersState& members) {
    if (!is_quiet(members) || members.any_sweeps) {
      return now_ms_ >= request_->deadline_ms ? answer(kNotQuiet) : void();
    }
    is_waiting_ = true;
    ports_.edit_document(
        [self = self_, swept, before = request_->before,
         wanted = request_->wanted](ClusterDocument* next) {
          return next->keyspaces == before && next->flush_stamp == swept
                     ? begin_regrouping(wanted, self, next)
                     : "TRYAGAIN a flush or another keyspace change ran concurrently; retry the command";
        },
        [this](std::string_view error, uint64_t /*epoch*/) {
          is_waiting_ = false;
          request_->has_begun = true;
          return error.empty() ? void() : answer(error);
        });
  });
}

void Regrouper::close(const Regrouping& regrouping) {
  if (quiet_passes_ >= kQuietPasses || KINDRED_BUG(closing_not_awaited)) {
    return enter_phase(begin_carrying, regrouping.since_epoch);
  }
  if (now_ms_ >= closes_until_ms_) {
    return enter_phase(give_up_regrouping, regrouping.since_epoch);
  }
  ask_members([this](const MembersState& members) {
    quiet_passes_ = is_quiet(members) ? quiet_passes_ + 1 : 0;
  });
}

void Regrouper::carry(const Regrouping& regrouping) {
  if (has_carried_) {
    return enter_phase(end_regrouping, regrouping.since_epoch);
  }
  is_waiting_ = true;
  ports_.carry_all([this](bool ok, uint64_t keys) {
    is_waiting_ = false;
    has_carried_ = ok;
    if (ok) {
      ports_.tell_operator("Key migration finished; " + std::to_string(keys) +
                           " keys were moved by the final scan");
    } else {
      rests_until_ms_ = now_ms_ + kRestMs;
      if (now_ms_ >= complains_from_ms_) {
        complains_from_ms_ = now_ms_ + kComplaintMs;
        ports_.tell_operator(
            "Key migration stalled after " + std::to_string(keys) +
            " keys: a quorum is unavailable or the new replicas are out of space; retrying");
      }
    }
  });
}

/// Delays the reply until the old records have been swept, so that DBSIZE is accurate. On a large
/// store, the deadline may pass first.
void Regrouper::answer_when_swept() {
  if (ports_.document()->keyspaces == request_->before) {
    return answer(kNotQuiet);
  }
  ask_members([this](const MembersState& members) {
    if ((!members.any_behind && !members.any_sweeps) || now_ms_ >= request_->deadline_ms) {
      answer({});
    }
  });
}

void Regrouper::ask_members(std::function<void(const MembersState&)> then) {
  is_waiting_ = true;
  ports_.ask_members(ports_.document()->epoch,
                     [this, next = std::move(then)](const MembersState& members) {
                       is_waiting_ = false;
                       next(members);
                     });
}

/// Proposes the next phase. After a failure, tick() retries unless another node has advanced the
/// phase.
void Regrouper::enter_phase(std::string (*edit)(uint64_t, ClusterDocument*), uint64_t since_epoch) {
  is_waiting_ = true;
  ports_.edit_document(
      [edit, since_epoch](ClusterDocument* next) { return edit(since_epoch, next); },
      [this](std::string_view error, uint64_t /*epoch*/) {
        is_waiting_ = false;
        rests_until_ms_ = error.empty() ? 0 : now_ms_ + kRestMs;
      });
}

void Regrouper::answer(std::string_view error) {
  std::exchange(request_, std::nullopt)->done(error);
}

}  // namespace kindred
