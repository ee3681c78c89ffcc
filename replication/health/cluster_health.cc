#include "replication/health/cluster_health.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "replication/base/fields.h"
#include "replication/base/timing.h"

namespace kindred::health {
namespace {

constexpr uint64_t kAnnounceIntervalUs = timing::kGossipIntervalUs;
/// A problem is forgotten unless it is announced again, because the news of its end may be lost.
constexpr uint64_t kProblemLifetimeUs = timing::kGossipIntervalUs * 10;
/// Memory pressure stops the writes of the whole cluster, so it is forgotten sooner.
constexpr uint64_t kPressureLifetimeUs = 2 * kAnnounceIntervalUs;
constexpr uint64_t kQueryResendUs = timing::kBackgroundResendUs;
constexpr uint64_t kQueryPausePerMemberUs = 20'000;

struct Condition {
  Report report;
  MemoryPressure memory = MemoryPressure::kNone;

  static void fields(auto& io, auto& self) {
    io(self.report);
    io.choice(self.memory, MemoryPressure::kFull);
  }
};

}  // namespace

void ClusterHealth::update(LocalView view, uint64_t now_us) {
  view.report.generation = view.cluster->generation;
  view.report.epoch = view.cluster->epoch;
  if (view == local_) {
    return;
  }
  const bool was_healthy = local_.report.is_healthy();
  // A starting node finds its peers one by one. Announcing each to all the others would take a
  // cubic number of messages when a cluster starts, so that news waits for the periodic
  // announcement.
  local_.report.unreachable = view.report.unreachable;
  const bool is_urgent = local_.report != view.report;
  local_ = std::move(view);
  recompute();
  if (is_urgent && (!was_healthy || !local_.report.is_healthy())) {
    announce(now_us);
  }
}

void ClusterHealth::set_memory_pressure(MemoryPressure pressure, uint64_t now_us) {
  if (std::exchange(memory_, pressure) != pressure ||
      (pressure != MemoryPressure::kNone && now_us >= announced_us_ + kPressureLifetimeUs / 4)) {
    announce(now_us);
  }
}

std::string ClusterHealth::condition() const {
  return codec::encode(Condition{local_.report, memory_});
}

void ClusterHealth::receive(NodeId from, std::string_view bytes, uint64_t now_us) {
  const std::optional<Condition> theirs = codec::decode<Condition>(bytes);
  if (!theirs || from == local_.self || local_.cluster->find_member(from) == nullptr) {
    return;
  }
  pressures_.erase(from);
  if (theirs->memory != MemoryPressure::kNone) {
    pressures_[from] = {theirs->memory, now_us + kPressureLifetimeUs};
  }
  const Report& report = theirs->report;
  const auto before = problems_.extract(from);
  if (!report.is_healthy()) {
    problems_[from] = {report, now_us + kProblemLifetimeUs};
  }
  if (before ? before.mapped().report != report : !report.is_healthy()) {
    recompute();
  }
}

// Queries and answers also serve as announcements. Each is therefore encoded when it is sent and
// recorded when it arrives, so that it cannot override a later announcement.
void ClusterHealth::survey(uint64_t deadline_us, SurveyDone done, uint64_t start_us) {
  const auto record = [this](NodeId from, std::string_view answer, uint64_t now_us) {
    receive(from, answer, now_us);
    ports_.refresh();
    return true;
  };
  const auto finish = [this, then = std::move(done)](const survey::Answers& answers,
                                                     uint64_t now_us) {
    ports_.refresh();
    Reports replies = {{local_.self, local_.report}};
    for (const auto& [member, answer] : answers) {
      // A member that went down after it answered does not count.
      if (const auto theirs = codec::decode<Condition>(answer);
          theirs && reports_.contains(member)) {
        replies[member] = theirs->report;
      }
    }
    then(replies, now_us);
    ports_.refresh();  // The result may have started or refused a drain.
  };
  surveys_.ask({.topic = survey::Topic::kHealth,
                .asks_self = false,
                .deadline_us = deadline_us,
                .send_at_us = start_us,
                .repeat_us = std::max(kQueryResendUs, query_pause_us()),
                .on_send = [this](std::string* body, uint64_t) { *body = condition(); },
                .on_answer = record},
               finish);
}

uint64_t ClusterHealth::query_pause_us() const {
  return kQueryPausePerMemberUs * reports_.size();
}

void ClusterHealth::tick(uint64_t now_us) {
  if (std::erase_if(problems_, [&](const auto& one) { return one.second.expires_us <= now_us; })) {
    recompute();
  }
  if (!local_.report.is_healthy() && now_us >= announced_us_ + kAnnounceIntervalUs) {
    announce(now_us);
  }
  std::erase_if(pressures_, [&](const auto& one) { return one.second.expires_us <= now_us; });
}

bool ClusterHealth::is_departing(NodeId member) const {
  return std::ranges::binary_search(departing_, member);
}

MemoryPressure ClusterHealth::peer_memory_pressure(uint64_t now_us) const {
  MemoryPressure worst = MemoryPressure::kNone;
  for (const auto& [member, pressure] : pressures_) {
    if (now_us < pressure.expires_us && reports_.contains(member)) {
      worst = std::max(worst, pressure.level);
    }
  }
  return worst;
}

void ClusterHealth::recompute() {
  reports_ = {{local_.self, local_.report}};
  for (const membership::Member& member : local_.cluster->members) {
    if (!std::ranges::binary_search(local_.report.unreachable, member.id)) {
      const auto problem = problems_.find(member.id);
      reports_.emplace(member.id, problem == problems_.end() ? Report{} : problem->second.report);
    }
  }
  const Availability availability(*local_.cluster, local_.quorum, reports_);
  unavailable_ = availability.unavailable_partitions();
  serves_any_key_ = availability.serves_any_key(local_.self);
  has_all_writes_ = availability.has_all_writes();

  const auto quorums_if_full_members = [this](bool refuse_writes) {
    Reports assumed = reports_;
    for (auto& [member, report] : assumed) {
      report.refuses_writes = report.uses_disk_reserve ? refuse_writes : report.refuses_writes;
    }
    return Availability(*local_.cluster, local_.quorum, assumed).count_quorums();
  };
  are_disks_full_ = needs_full_members_ = false;
  if (std::ranges::any_of(reports_, [](const auto& one) { return one.second.uses_disk_reserve; })) {
    const size_t possible = quorums_if_full_members(/*refuse_writes=*/false);
    are_disks_full_ = quorums_if_full_members(/*refuse_writes=*/true) < possible;
    needs_full_members_ = availability.count_quorums() < possible;
  }

  std::vector<NodeId> departing;
  std::vector<NodeId> refusing;
  for (const auto& [member, report] : reports_) {
    if (report.lifecycle == Lifecycle::kDrained || report.lifecycle == Lifecycle::kStopping) {
      departing.push_back(member);
    }
    if (report.refuses_writes) {
      refusing.push_back(member);
    }
  }
  if (std::exchange(departing_, departing) != departing) {
    ports_.set_departing(departing_);
  }
  if (std::exchange(refusing_, refusing) != refusing) {
    ports_.set_refusing(refusing_);
  }
}

void ClusterHealth::announce(uint64_t now_us) {
  announced_us_ = now_us;
  std::vector<NodeId> peers;
  for (const auto& [member, report] : reports_) {
    if (member != local_.self) {
      peers.push_back(member);
    }
  }
  surveys_.tell(std::move(peers), survey::Topic::kCondition, condition());
}

}  // namespace kindred::health
