#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/cluster.h"

namespace kindred::membership {

/// A change that this node wants to include in the next cluster configuration.
struct PendingConfigChange {
  /// Applies the change and returns an empty string. After an error, the result is discarded.
  std::function<std::string(ClusterConfig*)> apply;
  std::function<void(std::string_view error, uint64_t epoch)> done;
  uint64_t deadline_us = 0;
  bool is_proposed = false;
};

/// Holds this node's configuration changes until they commit, fail or time out.
class ChangeQueue {
 public:
  static constexpr std::size_t kChangesMax = 256;

  bool is_full() const { return pending_changes_.size() >= kChangesMax; }
  void push(PendingConfigChange change) { pending_changes_.push_back(std::move(change)); }
  /// Adds a forced removal that the caller has already applied. It becomes the only proposed
  /// change, and fails if a different configuration is installed.
  void push_forced(PendingConfigChange forced);
  /// Applies the pending changes to `next`. Those that fail or need no commit complete immediately.
  void apply(uint64_t current_epoch, ClusterConfig* next);
  /// Completes the proposed changes if the new configuration is this node's own proposal. Otherwise
  /// they wait for the next proposal.
  void config_installed(uint64_t epoch, bool is_own);
  /// Removes and returns the changes that have timed out. The caller must complete them.
  std::vector<PendingConfigChange> take_expired(LocalTime now);
  uint64_t next_deadline_us() const;

 private:
  std::vector<PendingConfigChange> pending_changes_;
};

}  // namespace kindred::membership
