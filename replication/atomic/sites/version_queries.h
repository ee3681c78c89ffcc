#pragma once

#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "replication/atomic/leader_network.h"
#include "replication/core/shard_core.h"
#include "replication/ports/site_messages.h"

namespace kindred::atomic {

/// Sends VersionQuery messages and collects a quorum of replies. Keys may belong to any partition,
/// but `home` must be a partition of this shard. Each callback runs exactly once, from run().
class VersionQueries {
 public:
  /// `view` is null if too few replicas answered in time. Only survey() fills it.
  using Callback = std::function<void(std::shared_ptr<const SiteView> view, Now now)>;

  VersionQueries(core::ShardCore& core, LeaderNetwork& network)
      : core_(core), network_(network), counter_(core.config.id_seed) {}

  /// Finds all writes of the keys that the client's site has acknowledged. With `wants_changes`, it
  /// also collects the change summaries of `home`.
  void survey(uint16_t home, const ClientSite& client, std::vector<KeyVersion> keys,
              bool wants_changes, Callback then, Now now);
  /// Waits until every local quorum of the client's site includes a replica that has the writes.
  void spread(uint16_t home, const ClientSite& client, std::vector<KeyVersion> keys, Callback then,
              Now now);
  /// Waits until a majority of all replicas has stored the writes before leaving `term`.
  void secure(uint16_t home, Term term, std::vector<KeyVersion> keys, Callback then, Now now);

  void on_reply(NodeId from, const VersionReply& reply);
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

  core::ShardCore& core_;
  LeaderNetwork& network_;
  uint64_t counter_;
  Queries queries_;
  std::vector<uint64_t> unsent_;  // The ids of the queries that the next run() sends.
  std::vector<std::shared_ptr<Call>> finished_;
};

}  // namespace kindred::atomic
