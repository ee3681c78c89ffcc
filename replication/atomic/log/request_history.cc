#include "replication/atomic/log/request_history.h"

#include <algorithm>

namespace kindred::atomic {

namespace {

constexpr uint64_t kHistoryRetentionMs = 10'000;
constexpr size_t kObservedSetsMax = 65'536;
constexpr size_t kRepliesPerSourceMax = 131'072;

}  // namespace

void RequestHistory::add(std::span<const LoggedReply> replies, std::span<const Dot> observed_sets,
                         Now now) {
  for (const LoggedReply& reply : replies) {
    Source& source = sources_[reply.request.source];
    source.used_us = now.mono_us;
    source.finished_below = std::max(source.finished_below, reply.finished_below);
    auto& outcomes = source.outcomes;
    outcomes.insert_or_assign(outcomes.end(), reply.request.sequence, reply.outcome);
    while (!outcomes.empty() && outcomes.begin()->first < source.finished_below) {
      outcomes.erase(outcomes.begin());
    }
    if (outcomes.size() > kRepliesPerSourceMax) {
      forget({.requests = outcomes.extract(outcomes.begin()).key()});
    }
  }
  observed_sets_.insert(observed_sets.begin(), observed_sets.end());
  expire_sets(now);
}

void RequestHistory::expire_sets(Now now) {
  while (!observed_sets_.empty() &&
         (observed_sets_.size() > kObservedSetsMax ||
          stamp_unix_ms(observed_sets_.begin()->stamp) + kHistoryRetentionMs < now.cluster_ms)) {
    forget({.sets = observed_sets_.extract(observed_sets_.begin()).value().stamp});
  }
}

void RequestHistory::expire(Now now) {
  expire_sets(now);
  std::erase_if(sources_, [&](const auto& one) {
    const Source& source = one.second;
    const bool is_idle = now.mono_us > source.used_us + kHistoryRetentionMs * 1000;
    if (is_idle) {
      forget({.requests = source.outcomes.empty() ? source.finished_below
                                                  : source.outcomes.rbegin()->first});
    }
    return is_idle;
  });
}

const Value* RequestHistory::find(const RequestId& request) const {
  const auto source = sources_.find(request.source);
  if (source == sources_.end()) {
    return nullptr;
  }
  const auto outcome = source->second.outcomes.find(request.sequence);
  return outcome == source->second.outcomes.end() ? nullptr : &outcome->second;
}

bool RequestHistory::is_finished(const RequestId& request) const {
  const auto source = sources_.find(request.source);
  return source != sources_.end() && request.sequence < source->second.finished_below;
}

std::vector<LoggedReply> RequestHistory::replies() const {
  std::vector<LoggedReply> all;
  for (const auto& [id, source] : sources_) {
    for (const auto& [sequence, outcome] : source.outcomes) {
      all.push_back({{id, sequence}, source.finished_below, outcome});
    }
  }
  return all;
}

}  // namespace kindred::atomic
