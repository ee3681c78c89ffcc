#pragma once

#include <atomic>

#include "replication/ports/operation.h"

namespace kindred {

/// Returns whether the error comes from unreachable or overloaded nodes. The same write would have
/// succeeded on one Redis, so the commands behind it must not run without it.
constexpr bool stops_pipeline(OutcomeCode code) {
  using enum OutcomeCode;
  return code == kNoReplicas || code == kNoQuorumWrite || code == kNoQuorumRead ||
         code == kOverloaded || code == kKeyMigrating || code == kKeyInDoubt ||
         code == kLocksLost || code == kInterrupted;
}

/// Records that a strict write of a connection has failed (docs/design/requests.md). The session
/// and the shard share it, because further requests may be on their way from one thread to the
/// other.
class PipelineStatus {
 public:
  bool has_failed() const { return cause_.load() != OutcomeCode::kOk; }
  /// Takes note of a write's result.
  void note(OutcomeCode code) {
    if (OutcomeCode none = OutcomeCode::kOk; stops_pipeline(code)) {
      cause_.compare_exchange_strong(none, code);
    }
  }
  /// No request may be in flight.
  void reset() { cause_.store(OutcomeCode::kOk); }

  /// Returns the outcome of a request that does not run because of the failure.
  Outcome refusal() const {
    using enum OutcomeCode;
    const OutcomeCode cause = cause_.load();
    const bool lacks_quorum =
        cause == kNoReplicas || cause == kNoQuorumWrite || cause == kNoQuorumRead;
    Outcome outcome = failure(lacks_quorum ? kNoReplicas : kOverloaded);
    outcome.follows_failure = true;
    return outcome;
  }

 private:
  std::atomic<OutcomeCode> cause_ = OutcomeCode::kOk;
};

}  // namespace kindred
