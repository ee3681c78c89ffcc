#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "replication/core/peers.h"

namespace kindred::core {

/// Serves blocked clients in the order in which they blocked (docs/design/types.md). Clients that
/// are woken together retry from different nodes, so their retries can arrive in any order. The
/// parameter `blocked_since` identifies a client by the time at which it blocked (Await::since).
/// Other times are microseconds on the caller's clock.
class WokenRetries {
 public:
  /// How long later clients wait for an earlier client's retry. It is short enough that their nodes
  /// do not consider this node unresponsive.
  static constexpr uint64_t kTimeoutUs = Peers::kUnresponsiveUs / 2;

  bool empty() const { return retries_.empty(); }

  /// Records that a client was woken and is expected to retry.
  void expect(uint64_t key_hash, uint64_t blocked_since, uint64_t now_us);
  /// Stops expecting a retry, because the client disconnected or was served from another key.
  void cancel(uint64_t key_hash, uint64_t blocked_since);
  /// Holds a request's id, which must not be 0, until take_due() returns it.
  void hold(uint64_t key_hash, uint64_t blocked_since, uint64_t request);
  /// Removes and returns, in execution order, the requests that need not wait for an earlier
  /// client.
  [[nodiscard]] std::vector<uint64_t> take_due(uint64_t now_us);

 private:
  struct Retry {
    uint64_t request = 0;   // The request's id, or 0 if the retry has not arrived yet.
    uint64_t until_us = 0;  // The time until which the retry is expected.
  };

  /// The retries, ordered by key hash and then by when the client blocked.
  std::multimap<std::pair<uint64_t, uint64_t>, Retry> retries_;
};

}  // namespace kindred::core
