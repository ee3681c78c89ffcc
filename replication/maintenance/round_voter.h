#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"

namespace kindred::maintenance {

/// The participant side of tombstone cleanup, in which the replicas agree to remove one batch of
/// keys per round. The coordinator (see Reaper) takes part too. A replica votes on the keys and
/// removes them after the commit. Every member confirms that it holds no hints for the partition.
/// See docs/design/repair.md.
class RoundVoter {
 public:
  /// `after_load` is called when a load has completed, after which take_own_replies() may have
  /// more.
  RoundVoter(core::ShardCore& core, std::function<void(Now)> after_load);

  void on_call(NodeId from, const RoundCall& call, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  bool active() const { return table_.size() != 0; }

  /// A reply to a request from this node's own Reaper.
  struct OwnReply {
    RoundReply reply;
    std::string agreed;
  };
  std::vector<OwnReply> take_own_replies() { return std::exchange(own_replies_, {}); }

 private:
  struct Item {
    KeyHolder key;
    Digest digest = 0;
    bool is_drop = false;
  };
  /// A request in progress, or one of its keys that is waiting for the storage engine.
  struct Task {
    uint64_t id = 0;
    bool is_key = false;
    // The following fields are used if the task is a request (`is_key` is false).
    NodeId from = 0;
    MessageId request = 0;
    RoundStep part = RoundStep::kPrepare;
    Epoch epoch = 0;
    uint64_t config_version = 0;
    uint16_t partition = 0;
    Round round = 0;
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
    // If the task is a single key, these are the id of its request and its index in that request's
    // `items`.
    uint64_t call = 0;
    size_t index = 0;
    void reset() { *this = Task{}; }
  };

  void report_round(NodeId from, const RoundCall& call);
  void prepare(NodeId from, const RoundCall& call, Now now);
  void block_old_hints(NodeId from, const RoundCall& call, Now now);
  void commit(NodeId from, const RoundCall& call, Now now);
  Task& make_task(NodeId from, const RoundCall& call);
  bool is_owner_of(NodeId node, uint16_t partition) const;
  bool may_vote(NodeId from, uint16_t partition, Epoch epoch, uint64_t config_version) const;
  size_t items_at_once() const;
  void take_items(Task& call, Now now);
  void take_item(Task& call, size_t index, const core::LocalKeyState& held, Now now);
  void vote_for_item(Task& call, size_t index, const core::LocalKeyState& held,
                     const core::KeyStats& mark, Now now);
  void reap_item(Task& call, size_t index, const core::LocalKeyState& held,
                 const core::KeyStats& mark, Now now);
  void load_item(Task& call, size_t index);
  StoreStatus store_item(Task& call, size_t index, const core::KeyStats& before,
                         const core::LocalKeyState& after, Now now);
  void item_done(Task& call, Now now);
  void items_done(Task& call, Now now);
  void save_mark(Task& call, const core::RoundMark& mark, Now now);
  void on_mark_saved(Task& call, bool ok, Now now);
  uint64_t wait_for_key(Task& call, size_t index);
  void answer(NodeId to, MessageId id, RoundStatus status, uint16_t partition);
  void answer(NodeId to, const RoundReply& reply);
  void end(Task& call, RoundStatus status);

  core::ShardCore& core_;
  std::function<void(Now)> after_load_;
  core::OpTable<Task> table_;
  std::vector<OwnReply> own_replies_;
};

}  // namespace kindred::maintenance
