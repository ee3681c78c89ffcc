#pragma once

#include <cstdint>
#include <map>
#include <span>

#include "replication/atomic/log/log_context.h"
#include "replication/ports/site_messages.h"

namespace kindred::atomic {

/// Records up to which change (see ChangeCounter) a leader has merged each replica of its
/// partitions, so that it need not ask a site about keys that have not changed since.
class MergedChanges {
 public:
  explicit MergedChanges(LogContext& context) : context_(context) {}

  /// Returns true if this replica certainly has all writes of the key that the summarised replicas
  /// had. Otherwise it starts anti-entropy with them, for the benefit of later requests.
  bool includes(std::span<const ChangeSummary> summaries, const KeyRef& key, Now now);

 private:
  struct Peer {
    ActorId actor = 0;  // `actor` and `count` are from a summary that preceded a complete exchange.
    uint64_t count = 0;
    bool is_merging = false;
    uint64_t merge_at_us = 0;
  };

  void merge(uint16_t partition, const ChangeSummary& summary, Peer& peer, Now now);

  LogContext& context_;

  std::map<std::pair<uint16_t, NodeId>, Peer> peers_;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
