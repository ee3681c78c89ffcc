#pragma once

#include <cstdint>
#include <map>
#include <unordered_map>
#include <utility>

#include "replication/atomic/leader_network.h"
#include "replication/atomic/sites/change_counter.h"
#include "replication/atomic/sites/version_waits.h"

namespace kindred::atomic {

/// Answers VersionQuery messages for a shard's replicas. If a query fails, it sends no reply, and
/// the requester asks again.
class VersionResponder {
 public:
  /// Returns the latest term that the local replica of a partition has accepted.
  using TermOf = std::function<Term(uint16_t partition)>;

  VersionResponder(core::ShardCore& core, LeaderNetwork& network, VersionWaits& waits,
                   TermOf term_of)
      : core_(core), network_(network), waits_(waits), term_of_(std::move(term_of)) {}

  void on_query(NodeId from, uint16_t partition, const VersionQuery& query, Now now);
  /// Called when something other than a log entry has changed the key.
  void on_key_changed(const KeyRef& key) {
    if (counters_.empty()) {
      return;
    }
    if (const auto found = counters_.find(key.partition); found != counters_.end()) {
      found->second.note(key.hash);
    }
  }

 private:
  using Name = std::pair<NodeId, uint64_t>;  // The requester and the query's id.
  struct Answer {
    uint16_t partition = 0;
    uint16_t home = 0;
    VersionReply reply;
    size_t missing = 0;  // The number of finish_part() calls that complete the reply.
    Epoch epoch = 0;
    bool has_failed = false;
  };

  void report(const Name& name, const KeyRef& key, size_t index, Now now);
  void finish_part(const Name& name, bool ok);

  core::ShardCore& core_;
  LeaderNetwork& network_;
  VersionWaits& waits_;
  const TermOf term_of_;
  std::map<Name, Answer> answers_;
  /// A partition's changes are counted from the first request for its summary.
  std::unordered_map<uint16_t, ChangeCounter> counters_;
};

}  // namespace kindred::atomic
