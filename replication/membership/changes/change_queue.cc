#include "replication/membership/changes/change_queue.h"

#include <algorithm>
#include <utility>

#include "replication/membership/gossip/liveness.h"

namespace kindred::membership {
namespace {

/// Removes and returns the matching changes, preserving their order.
std::vector<PendingConfigChange> extract_if(std::vector<PendingConfigChange>& changes,
                                            auto matches) {
  const auto first = std::stable_partition(changes.begin(), changes.end(), std::not_fn(matches));
  std::vector<PendingConfigChange> extracted(std::make_move_iterator(first),
                                             std::make_move_iterator(changes.end()));
  changes.erase(first, changes.end());
  return extracted;
}

/// Applies a change, unless the result is invalid. Members reject every message that carries an
/// invalid configuration, so a node that had voted for one could not take part in the next vote.
std::string apply_if_valid(const PendingConfigChange& change, ClusterConfig* next) {
  ClusterConfig changed = *next;
  if (std::string error = change.apply(&changed); !error.empty()) {
    return error;
  }
  if (!is_valid(changed)) {
    return "ERR the cluster configuration cannot store this change; check that no name is empty "
           "and that no name or value is longer than " +
           std::to_string(kNameBytesMax) + " bytes";
  }
  *next = std::move(changed);
  return {};
}

}  // namespace

void ChangeQueue::apply(uint64_t current_epoch, ClusterConfig* next) {
  const ClusterConfig unchanged = *next;
  std::vector<std::pair<PendingConfigChange, std::string>> finished;
  for (PendingConfigChange& change : std::exchange(pending_changes_, {})) {
    std::string error = apply_if_valid(change, next);
    change.is_proposed = error.empty() && *next != unchanged;
    if (change.is_proposed) {
      pending_changes_.push_back(std::move(change));
    } else {
      finished.emplace_back(std::move(change), std::move(error));
    }
  }
  for (const auto& [change, error] : finished) {
    change.done(error, current_epoch);
  }
}

void ChangeQueue::config_installed(uint64_t epoch, bool is_own) {
  const auto finished = extract_if(
      pending_changes_, [&](const auto& change) { return is_own && change.is_proposed; });
  for (PendingConfigChange& change : pending_changes_) {
    change.is_proposed = false;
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
  return extract_if(pending_changes_,
                    [&](const auto& change) { return change.deadline_us <= now.mono_us; });
}

uint64_t ChangeQueue::next_deadline_us() const {
  uint64_t next = Liveness::kNever;
  for (const PendingConfigChange& change : pending_changes_) {
    next = std::min(next, change.deadline_us);
  }
  return next;
}

}  // namespace kindred::membership
