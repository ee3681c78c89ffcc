#pragma once

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "replication/core/shard_core.h"

namespace kindred::replica {

class CatchUps;
struct CaughtUp;

/// Holds the deltas that arrive before writes on which they depend, fetches their keys from the
/// senders, and then delivers them again. Merging such a delta at once would leave a gap in the
/// key's context, and could acknowledge a removal while an older version of the element remains.
class EarlyDeltas {
 public:
  using Deliver = std::function<void(NodeId from, const Replicate& message, Now now)>;

  EarlyDeltas(core::ShardCore& core, CatchUps& catch_ups, Deliver deliver)
      : core_(core), catch_ups_(catch_ups), deliver_(std::move(deliver)) {}

  /// Returns true if a key with the version metadata `held` has not seen the writer's previous
  /// write, a version that `delta` removes, or the write that last replaced the key.
  [[nodiscard]] static bool is_early(const DeltaHeader& header, const State& delta,
                                     const State& held);
  /// Queues a copy of the write until this replica has fetched the earlier writes of its key. The
  /// write is rejected if the queue is full or the fetch fails.
  void hold(NodeId from, const Replicate& message, Now now);

 private:
  using Source = std::pair<std::string, NodeId>;  // A key and the sender of its deltas.
  struct Held {
    Replicate message;  // Its views are restored from the fields below on delivery.
    Value record;
    Value locators;
    size_t bytes = 0;
  };

  void release(const Source& source, const CaughtUp& result, Now now);
  void refuse(NodeId from, const Replicate& message);

  core::ShardCore& core_;
  CatchUps& catch_ups_;
  const Deliver deliver_;
  std::map<Source, std::vector<Held>> held_;
  size_t bytes_ = 0;
};

}  // namespace kindred::replica
