#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "replication/causal/clock.h"
#include "replication/ports/log_entry.h"

namespace kindred {

/// What a replica remembers of committed entries after they have left the log: the replies that may
/// still be retried, and the SETs that entries have read. Forgetting either raises the horizon.
class RequestHistory {
 public:
  void add(std::span<const LoggedReply> replies, std::span<const Dot> observed_sets, Now now);
  void forget(const HistoryHorizon& horizon) { horizon_.raise(horizon); }
  /// Forgets what is too old to be retried.
  void expire(Now now);

  /// The encoded outcome of the request, or null. It is valid until the next change.
  const Value* find(const RequestId& request) const;
  /// Whether the request's source has stopped waiting for it.
  bool is_finished(const RequestId& request) const;
  bool has_observed(const Dot& set) const { return observed_sets_.contains(set); }
  const HistoryHorizon& horizon() const { return horizon_; }

  std::vector<LoggedReply> replies() const;
  std::vector<Dot> observed_sets() const { return {observed_sets_.begin(), observed_sets_.end()}; }

 private:
  struct Source {
    Stamp finished_below = 0;
    uint64_t used_us = 0;
    std::map<Stamp, Value> outcomes;  // by sequence
  };

  void expire_sets(Now now);

  std::map<uint64_t, Source> sources_;
  std::set<Dot> observed_sets_;
  HistoryHorizon horizon_;
};

}  // namespace kindred
