#include "replication/membership/change_queue.h"

#include <algorithm>

#include "replication/membership/liveness.h"

namespace kindred {

void ChangeQueue::apply(uint64_t current_epoch, ClusterConfig* next) {
  const ClusterConfig unchanged = *next;
  std::vector<std::pair<PendingConfigChange, std::string>> finished;
  std::vector<PendingConfigChange> kept;
  for (PendingConfigChange& change : pending_changes_) {
    std::string error = change.apply(next);
    change.is_proposed = error.empty() && *next != unchanged;
    if (change.is_proposed) {
      kept.push_back(std::move(change));
    } else {
      finished.emplace_back(std::move(change), std::move(error));
    }
  }
  pending_changes_ = std::move(kept);
  for (const auto& [change, error] : finished) {
    change.done(error, current_epoch);
  }
}

void ChangeQueue::config_installed(uint64_t epoch, bool is_own) {
  std::vector<PendingConfigChange> finished;
  for (auto at = pending_changes_.begin(); at != pending_changes_.end();) {
    if (is_own && at->is_proposed) {
      finished.push_back(std::move(*at));
      at = pending_changes_.erase(at);
    } else {
      at->is_proposed = false;
      ++at;
    }
  }
  for (const PendingConfigChange& change : finished) {
    change.done({}, epoch);
  }
}

void ChangeQueue::push_forced(PendingConfigChange forced) {
  for (PendingConfigChange& other : pending_changes_) {
    other.is_proposed = false;
  }
  forced.is_proposed = true;
  forced.apply = [](ClusterConfig*) {
    return std::string(
        "ERR the cluster configuration changed during this command; check RING STATUS and retry");
  };
  push(std::move(forced));
}

std::vector<PendingConfigChange> ChangeQueue::take_expired(LocalTime now) {
  std::vector<PendingConfigChange> late;
  for (auto at = pending_changes_.begin(); at != pending_changes_.end();) {
    if (at->deadline_us > now.mono_us) {
      ++at;
      continue;
    }
    late.push_back(std::move(*at));
    at = pending_changes_.erase(at);
  }
  return late;
}

uint64_t ChangeQueue::next_deadline_us() const {
  uint64_t next = Liveness::kNever;
  for (const PendingConfigChange& change : pending_changes_) {
    next = std::min(next, change.deadline_us);
  }
  return next;
}

}  // namespace kindred
