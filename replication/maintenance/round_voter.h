#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"

namespace kindred::maintenance {

/// The participant side of tombstone cleanup, in which the replicas agree to remove one batch of
/// keys per round. The coordinator (see Reaper) takes part too. A replica votes on the keys and
/// removes them after the commit. Every member confirms that it holds no hints for the partition.
/// See docs/design/repair.md.
class RoundVoter {
 public:
  using OwnReply = std::function<void(const RoundReply& reply, Now now)>;

  /// `own_reply` receives the replies to this node's own requests, possibly during on_call().
  RoundVoter(core::ShardCore& core, OwnReply own_reply)
      : core_(core), own_reply_(std::move(own_reply)) {}

  void on_call(NodeId from, const RoundCall& call, Now now);
  bool active() const { return !tasks_.empty(); }

 private:
  struct Item {
    KeyHolder key;
    Digest digest = 0;
    bool is_drop = false;
  };
  /// A request in progress. It outlives its loads and writes.
  struct Task {
    NodeId from = 0;
    RoundCall call;  // Its lists are cleared, because the message owned them.
    ActorId actor = 0;
    std::vector<ActorId> in_use;
    std::vector<Item> items;
    std::string agreed;
    size_t next = 0;  // The index of the next item to start.
    /// The number of items in progress. take_items() adds one while it runs, so that the request
    /// cannot complete during its loop.
    size_t open = 0;
    bool has_failed = false;
    bool is_marking = false;
  };

  void report_round(NodeId from, const RoundCall& call, Now now);
  void prepare(NodeId from, const RoundCall& call, Now now);
  void block_old_hints(NodeId from, const RoundCall& call, Now now);
  void commit(NodeId from, const RoundCall& call, Now now);
  Task& make_task(NodeId from, const RoundCall& call);
  bool is_owner_of(NodeId node, uint16_t partition) const;
  bool may_vote(NodeId from, const RoundCall& call) const;
  bool may_still_vote(const Task& task) const;
  size_t items_at_once() const;
  void take_items(Task& task, Now now);
  void take_item(Task& task, size_t index, LoadStatus status, const core::LocalKeyState& held,
                 Now now);
  void vote_for_item(Task& task, size_t index, const core::LocalKeyState& held,
                     const core::KeyStats& mark, Now now);
  void reap_item(Task& task, size_t index, const core::LocalKeyState& held,
                 const core::KeyStats& mark, Now now);
  StoreStatus store_item(Task& task, size_t index, const core::KeyStats& before,
                         const core::LocalKeyState& after, Now now);
  void item_done(Task& task, Now now);
  void items_done(Task& task, Now now);
  void save_mark(Task& task, const core::RoundMark& mark, Now now);
  void on_mark_saved(Task& task, bool ok, Now now);
  void send_votes(Task& task, Now now);
  void answer(NodeId to, const RoundCall& call, RoundStatus status, Now now);
  void answer(NodeId to, const RoundReply& reply, Now now);
  void end(Task& task, RoundStatus status, Now now);
  void free(const Task& task);

  core::ShardCore& core_;
  const OwnReply own_reply_;
  std::list<Task> tasks_;
};

/// Asks peers for the number of a partition's latest tombstone cleanup round (see Reaper) when this
/// node does not know it, for example because its replica is new. The replica needs the number to
/// reject data that was deleted before that cleanup.
class RoundLookup {
 public:
  explicit RoundLookup(core::ShardCore& core) : core_(core), counter_(core.config.id_seed) {}

  /// Sends the requests, and abandons earlier ones. Call this when replicas are added.
  void request_unknown(Now now);
  /// Sends only the requests that are not in flight. Call this when a peer comes up.
  void request_missing(Now now);
  /// Makes the next tick call request_unknown().
  void note_unknown() {
    has_unknown_ = true;
    retry_at_us_ = 0;
  }
  void on_reply(const RoundReply& reply, Now now);
  void tick(Now now);
  bool active() const { return has_unknown_; }

 private:
  void request_current_round(uint16_t partition);
  void on_current_round(uint16_t partition, const RoundReply& reply);

  core::ShardCore& core_;
  uint64_t counter_;
  bool has_unknown_ = false;
  uint64_t retry_at_us_ = 0;
  std::map<uint64_t, uint16_t> requests_;  // Maps request ids to partitions.
};

}  // namespace kindred::maintenance
