#include "replication/maintenance/round_voter.h"

#include <algorithm>

#include "replication/base/assert.h"
#include "replication/core/store/local_key_state.h"

namespace kindred::maintenance {

namespace {

// The limit on the requests in progress together with their keys that are being stored.
constexpr size_t kVoterTasksMax = 16'384;
// The maximum number of removed keys that a replica remembers, so that it does not store their
// tombstones again when a delayed message contains them.
constexpr size_t kReapedMax = 8192;
// The limit on keys processed concurrently, which bounds the memory used by loaded values.
constexpr size_t kItemsAtOnce = 32;
// In a cache, the coordinator limits the size of a round's values instead.
constexpr size_t kCacheItemsAtOnce = 256;

}  // namespace

RoundVoter::RoundVoter(core::ShardCore& core, std::function<void(Now)> after_load)
    : core_(core),
      after_load_(std::move(after_load)),
      table_(core.config.shard_index, core::IdKind::kRoundVote, core.config.id_seed) {}

void RoundVoter::answer(NodeId to, const RoundReply& reply) {
  if (to == core_.self) {
    own_replies_.push_back({reply, std::string(reply.agreed)});
    own_replies_.back().reply.agreed = {};
  } else {
    core_.ports.send(to, reply);
  }
}

void RoundVoter::answer(NodeId to, MessageId id, RoundStatus status, uint16_t partition) {
  RoundReply reply;
  reply.id = id;
  reply.status = status;
  if (core_.topology.has_cluster() && partition < core_.replicas.size()) {
    reply.rounds = core_.round_marks.rounds(partition);
    // Each attempt to remove tombstones (a round) needs a new, higher number. Report the highest
    // number that this node has used, even in a failed attempt, so that the coordinator can exceed
    // it.
    reply.rounds.clean =
        std::max(reply.rounds.clean, core_.replicas.at(partition).mark.hint_round_min);
  }
  answer(to, reply);
}

void RoundVoter::end(Task& call, RoundStatus status) {
  answer(call.from, call.request, status, call.partition);
  table_.free(call);
}

void RoundVoter::on_call(NodeId from, const RoundCall& call, Now now) {
  const bool is_known = core_.topology.has_cluster() && call.partition < core_.replicas.size() &&
                        core_.topology.is_mine(call.partition);
  const bool is_credible =
      core_.round_marks.is_credible(call.round) && core_.round_marks.is_credible(call.base);
  core_.metrics.future_rounds_ignored += is_credible ? 0 : 1;
  if (!is_known || !is_credible || table_.size() >= kVoterTasksMax) {
    return answer(from, call.id, RoundStatus::kNotNow, call.partition);
  }
  if (call.config_version > core_.topology.cluster_config_version()) {
    core_.ports.request_cluster_config(from);
  }
  switch (call.part) {
    case RoundStep::kPrepare:
      return prepare(from, call, now);
    case RoundStep::kFenceHints:
      return block_old_hints(from, call, now);
    case RoundStep::kCommit:
      return commit(from, call, now);
    case RoundStep::kAsk:
      return report_round(from, call);
  }
}

/// Replies with the number of the partition's latest tombstone cleanup, which a new replica needs
/// before it accepts data.
void RoundVoter::report_round(NodeId from, const RoundCall& call) {
  const core::LocalReplica& replica = core_.replicas.at(call.partition);
  const bool knows =
      replica.state == core::ReplicaState::kBootstrapped && replica.missed_round == 0;
  RoundReply reply;
  reply.id = call.id;
  reply.status = knows ? RoundStatus::kOk : RoundStatus::kNotNow;
  reply.rounds = core_.round_marks.rounds(call.partition);
  answer(from, reply);
}

/// Returns whether this node and the sender are both replicas under the same configuration, the
/// partition is not moving, and the local replica is fully bootstrapped.
bool RoundVoter::may_vote(NodeId from, uint16_t partition, Epoch epoch,
                          uint64_t config_version) const {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  return config_version == core_.topology.cluster_config_version() &&
         epoch == core_.topology.epoch(partition) && !core_.topology.is_moving(partition) &&
         core_.replicas.serves(partition) && !replica.catches_up && replica.missed_round == 0 &&
         is_owner_of(from, partition);
}

bool RoundVoter::is_owner_of(NodeId node, uint16_t partition) const {
  const auto owners = core_.topology.owners(partition);
  return std::ranges::find(owners, node) != owners.end();
}

RoundVoter::Task& RoundVoter::make_task(NodeId from, const RoundCall& call) {
  Task& task = table_.make();
  task.from = from;
  task.request = call.id;
  task.part = call.part;
  task.epoch = call.epoch;
  task.config_version = call.config_version;
  task.partition = call.partition;
  task.round = call.round;
  task.actor = core_.replicas.at(call.partition).actor;
  task.in_use.assign(call.in_use.begin(), call.in_use.end());
  std::ranges::transform(call.in_use, std::back_inserter(task.in_use), core::log_actor_of);
  std::ranges::sort(task.in_use);
  task.items.resize(call.items.size());
  task.agreed.assign(call.items.size(), '\0');
  for (size_t i = 0; i < call.items.size(); ++i) {
    task.items[i].key.assign(call.items[i].key);
    task.items[i].digest = call.items[i].digest;
    task.items[i].is_drop = call.items[i].is_drop;
  }
  return task;
}

void RoundVoter::prepare(NodeId from, const RoundCall& call, Now now) {
  const core::RoundMark& mark = core_.replicas.at(call.partition).mark;
  if (may_vote(from, call.partition, call.epoch, call.config_version)) {
    core_.round_marks.observe_commit(call.partition, call.base);
  }
  // Each tombstone cleanup round has a number that must identify a single list of keys, so never
  // vote for the same number twice.
  const bool is_new = call.round > std::max({mark.clean, mark.round, mark.hint_round_min});
  if (!may_vote(from, call.partition, call.epoch, call.config_version) || call.base != mark.round ||
      !is_new || now.mono_us < core_.replicas.at(call.partition).pulls_until_us) {
    return answer(from, call.id, RoundStatus::kNotNow, call.partition);
  }
  take_items(make_task(from, call), now);
}

/// Confirms that this node has no hints for the partition. From then on, the node rejects hints
/// from before this tombstone cleanup, because they could bring deleted data back.
void RoundVoter::block_old_hints(NodeId from, const RoundCall& call, Now now) {
  core::LocalReplica& replica = core_.replicas.at(call.partition);
  const bool is_owner = core_.topology.cluster().holds(call.partition, core_.self);
  const bool is_ready = call.config_version == core_.topology.cluster_config_version() &&
                        is_owner_of(from, call.partition) &&
                        call.round >= replica.mark.hint_round_min &&
                        (!is_owner || core_.round_marks.rounds(call.partition).clean >= call.round);
  if (!is_ready) {
    return answer(from, call.id, RoundStatus::kNotNow, call.partition);
  }
  const bool has_hints = !core_.hints.targets_in(call.partition).empty();
  const bool has_old_replica = !is_owner && replica.state != core::ReplicaState::kNone;
  if ((has_hints || has_old_replica)) {
    return answer(from, call.id, RoundStatus::kHints, call.partition);
  }
  replica.mark.hint_round_min = call.round;
  save_mark(make_task(from, call), replica.mark, now);
}

void RoundVoter::commit(NodeId from, const RoundCall& call, Now now) {
  core::LocalReplica& replica = core_.replicas.at(call.partition);
  if (!is_owner_of(from, call.partition)) {
    return answer(from, call.id, RoundStatus::kNotNow, call.partition);
  }
  core_.round_marks.observe_commit(call.partition, call.round);
  if (replica.mark.round != call.round || replica.state != core::ReplicaState::kBootstrapped) {
    return answer(from, call.id, RoundStatus::kNotNow, call.partition);
  }
  Task& task = make_task(from, call);
  // Store this cleanup's number before removing any tombstone. Once they are gone, only that number
  // lets the replica reject the deleted values, so it must survive a crash.
  save_mark(task, replica.mark, now);
}

void RoundVoter::save_mark(Task& call, const core::RoundMark& mark, Now now) {
  call.is_marking = true;
  const StoreStatus status = core_.round_marks.save(call.partition, mark, call.id);
  if (status != StoreStatus::kPending) {
    on_mark_saved(call, status == StoreStatus::kDone, now);
  }
}

void RoundVoter::on_mark_saved(Task& call, bool ok, Now now) {
  call.is_marking = false;
  core::LocalReplica& replica = core_.replicas.at(call.partition);
  if (!ok) {
    ++core_.metrics.storage_failures;
    return end(call, RoundStatus::kFailed);
  }
  if (call.part == RoundStep::kFenceHints) {
    return end(call, call.config_version == core_.topology.cluster_config_version()
                         ? RoundStatus::kOk
                         : RoundStatus::kNotNow);
  }
  if (call.part == RoundStep::kCommit) {
    answer(call.from, call.request, RoundStatus::kOk, call.partition);
    if (replica.reaped.size() + call.items.size() > kReapedMax) {
      // Forgetting is safe: any tombstones that return are removed by a later cleanup.
      replica.reaped.clear();
    }
    for (const Item& item : call.items) {
      if (item.is_drop && replica.mark.round == call.round) {
        replica.reaped.emplace_back(item.key.hash(), item.digest);
      }
    }
    std::sort(replica.reaped.begin(), replica.reaped.end());
    return take_items(call, now);
  }
  if (!may_vote(call.from, call.partition, call.epoch, call.config_version) ||
      replica.actor != call.actor) {
    return end(call, RoundStatus::kNotNow);
  }
  replica.mark.clean = std::max(replica.mark.clean, call.round);
  const Task voted = std::move(call);
  table_.free(call);
  RoundReply reply;
  reply.id = voted.request;
  reply.rounds = core_.round_marks.rounds(voted.partition);
  reply.actor = voted.actor;
  reply.agreed = voted.agreed;
  answer(voted.from, reply);
}

uint64_t RoundVoter::wait_for_key(Task& call, size_t index) {
  Task& key = table_.make();
  key.is_key = true;
  key.call = call.id;
  key.index = index;
  ++call.open;
  return key.id;
}

size_t RoundVoter::items_at_once() const {
  return core_.config.cache.evicts() ? kCacheItemsAtOnce : kItemsAtOnce;
}

void RoundVoter::take_items(Task& call, Now now) {
  ++call.open;
  while (call.next < call.items.size() && !call.has_failed && call.open <= items_at_once()) {
    const size_t index = call.next++;
    const KeyRef key = call.items[index].key.ref();
    if (core_.topology.has_layers() &&
        core_.topology.with_partition(key).partition != call.partition) {
      continue;  // A new replication factor has since moved the key to another partition.
    }
    core::LocalKeyState held;
    const LoadStatus status = core_.store.load(key, &held);
    if (status == LoadStatus::kLoaded) {
      take_item(call, index, held, now);
    } else if (status == LoadStatus::kPending) {
      load_item(call, index);
    } else {
      call.has_failed = true;
    }
  }
  item_done(call, now);
}

/// Votes on removing one key or, after the commit, removes it.
void RoundVoter::take_item(Task& call, size_t index, const core::LocalKeyState& held, Now now) {
  const Item& item = call.items[index];
  const bool is_vote = call.part == RoundStep::kPrepare;
  const core::KeyStats mark = held.stats();
  const bool is_live = held.large != nullptr
                           ? held.large->summary().has_live_sibling(now.cluster_ms)
                           : held.state.has_live_sibling(now.cluster_ms);
  const bool is_same = mark.digest == item.digest;
  if (!is_same || (is_vote && item.is_drop && is_live)) {
    return;
  }
  // Skip a key that still has log entries. Applying one after the tombstone is gone could bring
  // deleted versions back.
  if (core_.logs->may_apply(item.key.ref())) {
    return;
  }
  if (is_vote) {
    vote_for_item(call, index, held, mark, now);
  } else {
    reap_item(call, index, held, mark, now);
  }
}

/// Stores the state again before voting for it. The vote promises that the state is as durable as a
/// normal write, but the loaded state may not have reached the engine yet.
void RoundVoter::vote_for_item(Task& call, size_t index, const core::LocalKeyState& held,
                               const core::KeyStats& mark, Now now) {
  if (!core_.config.cache.evicts()) {
    core_.budget.spend(entropy::BackgroundWork::kReaping,
                       entropy::BackgroundBudget::kBytesPerReapedKey + value_bytes(held.state));
  }
  const StoreStatus status = store_item(call, index, mark, held, now);
  call.has_failed = call.has_failed || status == StoreStatus::kFailed;
  call.agreed[index] = '\1';
}

void RoundVoter::reap_item(Task& call, size_t index, const core::LocalKeyState& held,
                           const core::KeyStats& mark, Now now) {
  const Item& item = call.items[index];
  const KeyRef key = item.key.ref();
  KINDRED_ASSERT(
      call.part == RoundStep::kCommit && !call.is_marking,
      "A replica removes tombstones only after it has stored the commit of their cleanup.");
  if (item.is_drop) {
    const bool is_gone = core_.store.commit(key, mark, core::KeyStats{}, std::string_view(),
                                            Durability::kMemory, 0, now) != StoreStatus::kFailed;
    core_.metrics.reaped_keys += is_gone && mark.written ? 1 : 0;
    return;
  }
  core::LocalKeyState pruned = held;
  if (held.large != nullptr) {
    types::Collection collection = *held.large;
    collection.prune(call.in_use);
    pruned = core::LocalKeyState::of(std::move(collection));
  } else {
    prune(pruned.state, call.in_use);
  }
  if (pruned.state.context != held.state.context && !pruned.state.never_written()) {
    const StoreStatus status = store_item(call, index, mark, pruned, now);
    core_.metrics.pruned_keys += status != StoreStatus::kFailed ? 1 : 0;
  }
}

/// Stores a state whose elements have not changed. For a paged collection that writes only the
/// head. It fails if the key first needs a lengthy rewrite, which loading it has requested.
StoreStatus RoundVoter::store_item(Task& call, size_t index, const core::KeyStats& before,
                                   const core::LocalKeyState& after, Now now) {
  std::optional<core::PreparedWrite> write;
  if (!core_.page_work.try_now([&] { write.emplace(after, core_.store.write_context()); })) {
    return StoreStatus::kFailed;
  }
  const uint64_t id = wait_for_key(call, index);
  const StoreStatus status = core_.store.commit_prepared(call.items[index].key.ref(), before,
                                                         *write, core_.config.durability, id, now);
  if (status != StoreStatus::kPending) {
    table_.free(*table_.find(id));
    --call.open;
  }
  return status;
}

void RoundVoter::item_done(Task& call, Now now) {
  --call.open;
  const bool has_more = call.next < call.items.size() && !call.has_failed;
  if (has_more && call.open < items_at_once()) {
    take_items(call, now);
  } else if (call.open == 0) {
    items_done(call, now);
  }
}

void RoundVoter::items_done(Task& call, Now now) {
  if (call.part == RoundStep::kCommit) {
    return table_.free(call);
  }
  if (call.has_failed) {
    return end(call, RoundStatus::kFailed);
  }
  if (call.agreed.find('\1') == std::string::npos) {
    return end(call, RoundStatus::kUnequal);
  }
  if (!may_vote(call.from, call.partition, call.epoch, call.config_version) ||
      core_.replicas.at(call.partition).actor != call.actor) {
    return end(call, RoundStatus::kNotNow);
  }
  KINDRED_ASSERT(
      call.open == 0 && call.next == call.items.size(),
      "A replica votes for a tombstone cleanup only after checking and storing every key.");
  core::RoundMark mark;
  mark.clean = call.round;
  save_mark(call, mark, now);
}

/// The request outlives the load, because it does not end while any of its items is open.
void RoundVoter::load_item(Task& call, size_t index) {
  ++call.open;
  const KeyRef key = call.items[index].key.ref();
  core_.loads.wait({&key, 1}, [this, &call, index](LoadStatus status, core::KeyLoads::Keys,
                                                   std::span<core::LocalKeyState> held, Now now) {
    if (status == LoadStatus::kLoaded) {
      take_item(call, index, held.front(), now);
    } else {
      call.has_failed = true;
    }
    item_done(call, now);
    after_load_(now);
  });
}

void RoundVoter::on_stored(uint64_t id, bool ok, Now now) {
  Task* task = table_.find(id);
  if (task == nullptr) {
    return;
  }
  if (!task->is_key) {
    return task->is_marking ? on_mark_saved(*task, ok, now) : void();
  }
  Task* call = table_.find(task->call);
  table_.free(*task);
  if (call == nullptr) {
    return;
  }
  if (!ok) {
    ++core_.metrics.storage_failures;
    core_.replicas.retire_actor(call->partition);
    call->has_failed = true;
  }
  item_done(*call, now);
}

}  // namespace kindred::maintenance
