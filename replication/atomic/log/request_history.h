#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "replication/causal/clock.h"
#include "replication/ports/log_entry.h"

namespace kindred::atomic {

/// Prevents retried requests from taking effect twice. It remembers the replies to committed
/// requests, and the SETs whose values those requests read, even after the log is truncated.
/// horizon() tells up to which point this history may be incomplete.
class RequestHistory {
 public:
  void add(std::span<const LoggedReply> replies, std::span<const Dot> observed_sets, Now now);
  void forget(const HistoryHorizon& horizon) { horizon_.raise(horizon); }
  /// Forgets the requests and SETs that are too old to be retried.
  void expire(Now now);

  /// Returns the request's encoded result, or null if it is not recorded. The pointer is valid
  /// until the history changes.
  const Value* find(const RequestId& request) const;
  /// Returns true if the node that sent the request has reported that it will not retry it.
  bool is_finished(const RequestId& request) const;
  bool has_observed(const Dot& set) const { return observed_sets_.contains(set); }
  const HistoryHorizon& horizon() const { return horizon_; }

  std::vector<LoggedReply> replies() const;
  std::vector<Dot> observed_sets() const { return {observed_sets_.begin(), observed_sets_.end()}; }

 private:
  struct Source {
    Stamp finished_below = 0;
    uint64_t used_us = 0;
    std::map<Stamp, Value> outcomes;  // The encoded results, indexed by request sequence number.
  };

  void expire_sets(Now now);

  std::map<uint64_t, Source> sources_;
  std::set<Dot> observed_sets_;
  HistoryHorizon horizon_;
};

}  // namespace kindred::atomic
