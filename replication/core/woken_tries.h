#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "replication/core/silent_peers.h"

namespace kindred {

/// Clients that were woken at once ask from different nodes, so their requests arrive in any order.
/// This puts them back into the order in which the clients came (docs/design/waiting.md). A client
/// is named by its turn, Await::since. Pure; times are microseconds of the caller's clock.
class WokenTries {
 public:
  /// How long later clients wait for a woken one's request. Not so long that their nodes take this
  /// one for silent.
  static constexpr uint64_t kPatienceUs = SilentPeers::kPatienceUs / 2;

  bool empty() const { return tries_.empty(); }

  /// The client was woken: its request will come.
  void expect(uint64_t key_hash, uint64_t turn, uint64_t now_us);
  /// It won't: the client has gone, or was served by another key.
  void cancel(uint64_t key_hash, uint64_t turn);
  /// Keeps a request's id, which is not 0, until take_due() returns it.
  void hold(uint64_t key_hash, uint64_t turn, uint64_t request);
  /// The requests that no earlier one is expected before, in the order in which they are to run.
  [[nodiscard]] std::vector<uint64_t> take_due(uint64_t now_us);

 private:
  struct Try {
    uint64_t request = 0;   // 0: it is expected,
    uint64_t until_us = 0;  // so long
  };

  std::multimap<std::pair<uint64_t, uint64_t>, Try> tries_;  // by key hash and turn
};

}  // namespace kindred
