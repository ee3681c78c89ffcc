#include "replication/health/cluster_health.h"

#include <algorithm>
#include <utility>

#include "replication/base/timing.h"

namespace kindred::health {
namespace {

constexpr uint64_t kAnnounceIntervalUs = timing::kGossipIntervalUs;
/// A problem is forgotten unless it is announced again, because the news of its end may be lost.
constexpr uint64_t kProblemLifetimeUs = timing::kGossipIntervalUs * 10;
constexpr uint64_t kQueryResendUs = timing::kBackgroundResendUs;
constexpr uint64_t kQueryPausePerMemberUs = 20'000;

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

void ClusterHealth::receive(NodeId from, const HealthMessage& message, uint64_t now_us) {
  if (from == local_.self || local_.cluster->find_member(from) == nullptr) {
    return;
  }
  if (message.kind == HealthMessage::Kind::kReply && surveys_.contains(message.id)) {
    surveys_.at(message.id).replies[from] = message.report;
  }
  const auto before = problems_.extract(from);
  if (!message.report.is_healthy()) {
    problems_[from] = {message.report, now_us + kProblemLifetimeUs};
  }
  if (before ? before.mapped().report != message.report : !message.report.is_healthy()) {
    recompute();
  }
}

void ClusterHealth::answer(NodeId to, uint64_t id) {
  ports_.send(to, {HealthMessage::Kind::kReply, id, local_.report});
}

void ClusterHealth::survey(uint64_t deadline_us, SurveyDone done, uint64_t start_us) {
  surveys_[++last_id_] = {deadline_us, std::move(done), start_us};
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
  std::vector<Survey> finished;
  for (auto next = surveys_.begin(); next != surveys_.end();) {
    if (const auto current = next++; advance(current->first, current->second, now_us)) {
      finished.push_back(std::move(surveys_.extract(current).mapped()));
    }
  }
  for (Survey& one : finished) {
    // A member that went down after it answered does not count.
    std::erase_if(one.replies, [&](const auto& reply) { return !reports_.contains(reply.first); });
    one.replies[local_.self] = local_.report;
    one.done(one.replies, now_us);
  }
}

bool ClusterHealth::is_departing(NodeId member) const {
  return std::ranges::binary_search(departing_, member);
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

  std::vector<NodeId> departing;
  for (const auto& [member, report] : reports_) {
    if (report.lifecycle == Lifecycle::kDrained || report.lifecycle == Lifecycle::kStopping) {
      departing.push_back(member);
    }
  }
  if (std::exchange(departing_, departing) != departing) {
    ports_.set_departing(departing_);
  }
}

void ClusterHealth::announce(uint64_t now_us) {
  announced_us_ = now_us;
  for (const auto& [member, report] : reports_) {
    if (member != local_.self) {
      ports_.send(member, {.report = local_.report});
    }
  }
}

/// Queries the live members that have not answered. Returns true if the survey is over.
bool ClusterHealth::advance(uint64_t id, Survey& survey, uint64_t now_us) {
  const bool is_due = now_us >= survey.resend_us;
  survey.resend_us =
      is_due ? now_us + std::max(kQueryResendUs, query_pause_us()) : survey.resend_us;
  bool is_complete = true;
  for (const auto& [member, report] : reports_) {
    if (member != local_.self && !survey.replies.contains(member)) {
      is_complete = false;
      if (is_due) {
        ports_.send(member, {HealthMessage::Kind::kQuery, id, local_.report});
      }
    }
  }
  return is_complete || now_us >= survey.deadline_us;
}

}  // namespace kindred::health
