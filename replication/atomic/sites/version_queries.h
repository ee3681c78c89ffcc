#pragma once

#include <algorithm>
#include <array>
#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/atomic/leader/key_checks.h"
#include "replication/atomic/leader_network.h"
#include "replication/core/shard_core.h"
#include "replication/ports/site_messages.h"

namespace kindred::atomic {

/// Numbers the changes that bypass the log at one replica, and remembers the latest number for each
/// of a fixed set of hash buckets. A key may appear to have changed later than it did, but never
/// earlier.
class ChangeCounter {
 public:
  void note(uint64_t key_hash) { last_[key_hash % kBuckets] = ++count_; }

  ChangeSummary summary(NodeId node, ActorId actor) const {
    ChangeSummary result{node, actor, count_};
    result.ages.reserve(kBuckets);
    for (const uint64_t last : last_) {
      result.ages.push_back(static_cast<uint8_t>(std::min<uint64_t>(count_ - last, UINT8_MAX)));
    }
    return result;
  }

  /// Returns true if the key has certainly not changed since the count was `count`.
  static bool is_unchanged_since(const ChangeSummary& summary, uint64_t key_hash, uint64_t count) {
    return summary.ages.size() == kBuckets &&
           summary.count <= count + summary.ages[key_hash % kBuckets];
  }

 private:
  static constexpr size_t kBuckets = 127;

  uint64_t count_ = 0;
  std::array<uint64_t, kBuckets> last_{};
};

/// Sends VersionQuery messages and collects a quorum of replies, and answers them for this shard's
/// replicas. Keys may belong to any partition, but `home` must be a partition of this shard. Each
/// callback runs exactly once, from run().
class VersionQueries {
 public:
  /// `view` is null if too few replicas answered in time. Only survey() fills it.
  using Callback = std::function<void(std::shared_ptr<const SiteView> view, Now now)>;
  /// Returns the latest term that the local replica of a partition has accepted.
  using TermOf = std::function<Term(uint16_t partition)>;

  VersionQueries(core::ShardCore& core, LeaderNetwork& network, KeyChecks& checks, TermOf term_of)
      : core_(core),
        network_(network),
        checks_(checks),
        term_of_(std::move(term_of)),
        counter_(core.config.id_seed) {}

  /// Finds all writes of the keys that the client's site has acknowledged. With `wants_changes`, it
  /// also collects the change summaries of `home`.
  void survey(uint16_t home, const ClientSite& client, std::vector<KeyVersion> keys,
              bool wants_changes, Callback then, Now now);
  /// Waits until every local quorum of the client's site includes a replica that has the writes.
  void spread(uint16_t home, const ClientSite& client, std::vector<KeyVersion> keys, Callback then,
              Now now);
  /// Waits until a majority of all replicas has stored the writes before leaving `term`.
  void secure(uint16_t home, Term term, std::vector<KeyVersion> keys, Callback then, Now now);

  /// If a query fails, no reply is sent, and the requester asks again.
  void on_query(NodeId from, uint16_t partition, const VersionQuery& query, Now now);
  void on_reply(NodeId from, const VersionReply& reply);
  /// Called when something other than a log entry has changed the key.
  void on_key_changed(const KeyRef& key) {
    if (counters_.empty()) {
      return;
    }
    if (const auto found = counters_.find(key.partition); found != counters_.end()) {
      found->second.note(key.hash);
    }
  }
  /// Sends new queries, and calls the callbacks of the finished calls.
  void run(Now now);
  void tick(Now now);
  bool needs_run() const { return !unsent_.empty() || !finished_.empty(); }
  bool empty() const { return queries_.empty() && finished_.empty(); }

 private:
  struct Call {
    std::vector<Callback> callbacks;
    SiteView view;
    Term term = 0;  // It is set only by secure().
    size_t open_queries = 0;
    bool has_failed = false;
  };
  /// The part of a call that concerns one partition.
  struct Query {
    std::shared_ptr<Call> call;
    uint16_t partition = 0;
    VersionQuery message;
    uint64_t began_us = 0;
    uint64_t resend_at_us = 0;
    /// The replicas that have replied, and whether each counts towards the quorum.
    boost::container::flat_map<NodeId, bool> replies = {};
  };
  using Queries = std::map<uint64_t, Query>;
  using Requester = std::pair<NodeId, uint64_t>;  // A node and the id of its query.
  struct Answer {
    uint16_t partition = 0;
    uint16_t home = 0;
    VersionReply reply;
    size_t missing = 0;  // The number of finish_part() calls that complete the reply.
    Epoch epoch = 0;
    bool has_failed = false;
  };

  void start(Call call, uint16_t home, VersionQuery::Kind kind, std::vector<KeyVersion> keys,
             Now now);
  [[nodiscard]] bool try_share(Call& call, uint16_t home, VersionQuery::Kind kind,
                               std::span<const KeyVersion> keys);
  bool is_asked(const Query& query, NodeId node) const;
  bool is_down(const ClientSite& client, NodeId node) const;
  size_t smallest_local_quorum(const VersionQuery& message, uint8_t replicas) const;
  bool has_quorum(const Query& query) const;
  bool has_quorum_among(const Query& query, std::span<const NodeId> nodes) const;
  const membership::Move* move_to_cover(const Query& query) const;
  void advance(Queries::iterator position, Now now);
  void end(Queries::iterator position, bool ok);
  void finish_part(const Requester& name, bool ok);

  core::ShardCore& core_;
  LeaderNetwork& network_;
  KeyChecks& checks_;
  const TermOf term_of_;
  uint64_t counter_;
  Queries queries_;
  std::vector<uint64_t> unsent_;  // The ids of the queries that the next run() sends.
  std::vector<std::shared_ptr<Call>> finished_;
  std::map<Requester, Answer> answers_;
  /// A partition's changes are counted from the first request for its summary.
  std::unordered_map<uint16_t, ChangeCounter> counters_;
};

}  // namespace kindred::atomic
