#include "replication/maintenance/round_voter.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <optional>

#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/core/store/local_key_state.h"

namespace kindred::maintenance {

namespace {

constexpr size_t kVoterTasksMax = 2048;  // The limit on the requests in progress.
// The maximum number of removed keys that a replica remembers, so that it does not store their
// tombstones again when a delayed message contains them.
constexpr size_t kReapedMax = 8192;
// The limit on keys processed concurrently, which bounds the memory used by loaded values.
constexpr size_t kItemsAtOnce = 32;
// In a cache, the coordinator limits the size of a round's values instead.
constexpr size_t kCacheItemsAtOnce = 256;

constexpr size_t kLookupsMax = 1024;
constexpr uint64_t kLookupRetryUs = timing::kBackgroundResendUs;
/// A retry may send a message to every member, so a large cluster retries less often.
constexpr uint64_t kLookupRetryPerMemberUs = 40'000;

}  // namespace

void RoundVoter::answer(NodeId to, const RoundReply& reply, Now now) {
  to == core_.self ? own_reply_(reply, now) : core_.ports.send(to, reply);
}

void RoundVoter::answer(NodeId to, const RoundCall& call, RoundStatus status, Now now) {
  const uint16_t partition = call.partition;
  RoundReply reply;
  reply.id = call.id;
  reply.status = status;
  if (core_.topology.has_cluster() && partition < core_.replicas.size()) {
    reply.rounds = core_.round_marks.rounds(partition);
    // Each attempt to remove tombstones (a round) needs a new, higher number. Report the highest
    // number that this node has used, even in a failed attempt, so that the coordinator can exceed
    // it.
    reply.rounds.clean =
        std::max(reply.rounds.clean, core_.replicas.at(partition).mark.hint_round_min);
  }
  answer(to, reply, now);
}

void RoundVoter::end(Task& task, RoundStatus status, Now now) {
  answer(task.from, task.call, status, now);
  free(task);
}

void RoundVoter::free(const Task& task) {
  tasks_.remove_if([address = &task](const Task& one) { return &one == address; });
}

void RoundVoter::on_call(NodeId from, const RoundCall& call, Now now) {
  const bool is_known = core_.topology.has_cluster() && call.partition < core_.replicas.size() &&
                        core_.topology.is_mine(call.partition);
  const bool is_credible =
      core_.round_marks.is_credible(call.round) && core_.round_marks.is_credible(call.base);
  core_.metrics.future_rounds_ignored += is_credible ? 0 : 1;
  if (!is_known || !is_credible || tasks_.size() >= kVoterTasksMax) {
    return answer(from, call, RoundStatus::kNotNow, now);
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
    case RoundStep::kConfirm:
      return commit(from, call, now);
    case RoundStep::kAsk:
      return report_round(from, call, now);
  }
}

/// Replies with the number of the partition's latest tombstone cleanup, which a new replica needs
/// before it accepts data.
void RoundVoter::report_round(NodeId from, const RoundCall& call, Now now) {
  const core::LocalReplica& replica = core_.replicas.at(call.partition);
  const bool knows =
      replica.state == core::ReplicaState::kBootstrapped && replica.missed_round == 0;
  RoundReply reply;
  reply.id = call.id;
  reply.status = knows ? RoundStatus::kOk : RoundStatus::kNotNow;
  reply.rounds = core_.round_marks.rounds(call.partition);
  answer(from, reply, now);
}

/// Returns whether this node and the sender are both replicas under the same configuration, the
/// partition is not moving, and the local replica is fully bootstrapped.
bool RoundVoter::may_vote(NodeId from, const RoundCall& call) const {
  const uint16_t partition = call.partition;
  const core::LocalReplica& replica = core_.replicas.at(partition);
  return call.config_version == core_.topology.cluster_config_version() &&
         call.epoch == core_.topology.epoch(partition) && !core_.topology.is_moving(partition) &&
         core_.replicas.serves(partition) && !replica.catches_up && replica.missed_round == 0 &&
         is_owner_of(from, partition);
}

/// Repeats the checks of prepare() after the request has waited. The replica must have lost
/// nothing, and must not have voted for a later round, such as one of another coordinator.
bool RoundVoter::may_still_vote(const Task& task) const {
  const core::LocalReplica& replica = core_.replicas.at(task.call.partition);
  return may_vote(task.from, task.call) && replica.actor == task.actor &&
         task.call.round > replica.mark.clean;
}

bool RoundVoter::is_owner_of(NodeId node, uint16_t partition) const {
  const auto owners = core_.topology.owners(partition);
  return std::ranges::find(owners, node) != owners.end();
}

RoundVoter::Task& RoundVoter::make_task(NodeId from, const RoundCall& call) {
  Task& task = tasks_.emplace_back();
  task.from = from;
  task.call = call;
  task.call.in_use = {};
  task.call.items = {};
  task.actor = core_.replicas.at(call.partition).actor;
  task.in_use.assign(call.in_use.begin(), call.in_use.end());
  std::ranges::transform(call.in_use, std::back_inserter(task.in_use), log_actor_of);
  std::ranges::sort(task.in_use);
  task.agreed.assign(call.items.size(), static_cast<char>(Vote::kNo));
  for (const ReapItem& item : call.items) {
    task.items.push_back({KeyHolder(item.key), item.digest, item.is_drop});
  }
  return task;
}

void RoundVoter::prepare(NodeId from, const RoundCall& call, Now now) {
  const core::RoundMark& mark = core_.replicas.at(call.partition).mark;
  if (may_vote(from, call)) {
    core_.round_marks.observe_commit(call.partition, call.base);
  }
  // Each tombstone cleanup round has a number that must identify a single list of keys, so never
  // vote for the same number twice.
  const bool is_new = call.round > std::max({mark.clean, mark.round, mark.hint_round_min});
  if (!may_vote(from, call) || call.base != mark.round || !is_new ||
      now.mono_us < core_.replicas.at(call.partition).pulls_until_us) {
    return answer(from, call, RoundStatus::kNotNow, now);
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
    return answer(from, call, RoundStatus::kNotNow, now);
  }
  const bool has_hints = !core_.hints.targets_in(call.partition).empty();
  const bool has_old_replica = !is_owner && replica.state != core::ReplicaState::kNone;
  if ((has_hints || has_old_replica)) {
    return answer(from, call, RoundStatus::kHints, now);
  }
  replica.mark.hint_round_min = call.round;
  save_mark(make_task(from, call), replica.mark, now);
}

void RoundVoter::commit(NodeId from, const RoundCall& call, Now now) {
  core::LocalReplica& replica = core_.replicas.at(call.partition);
  // A delayed kConfirm must not commit a round that a change of configuration has ended.
  if (call.part == RoundStep::kConfirm ? !may_vote(from, call)
                                       : !is_owner_of(from, call.partition)) {
    return answer(from, call, RoundStatus::kNotNow, now);
  }
  core_.round_marks.observe_commit(call.partition, call.round);
  if (replica.mark.round != call.round || replica.state != core::ReplicaState::kBootstrapped) {
    return answer(from, call, RoundStatus::kNotNow, now);
  }
  Task& task = make_task(from, call);
  // Store this cleanup's number before removing any tombstone. Once they are gone, only that number
  // lets the replica reject the deleted values, so it must survive a crash.
  save_mark(task, replica.mark, now);
}

void RoundVoter::save_mark(Task& task, const core::RoundMark& mark, Now now) {
  task.is_marking = true;
  const StoreToken token = core_.stores.next_token();
  const StoreStatus status = core_.round_marks.save(task.call.partition, mark, token);
  if (status != StoreStatus::kPending) {
    return on_mark_saved(task, status == StoreStatus::kDone, now);
  }
  core_.stores.wait(token, std::bind_front(&RoundVoter::on_mark_saved, this, std::ref(task)));
}

void RoundVoter::on_mark_saved(Task& task, bool ok, Now now) {
  task.is_marking = false;
  core::LocalReplica& replica = core_.replicas.at(task.call.partition);
  if (!ok) {
    ++core_.metrics.storage_failures;
    return end(task, RoundStatus::kFailed, now);
  }
  if (task.call.part == RoundStep::kFenceHints) {
    // A WATCH that begins after this reads the state that the replicas have voted on, or a later
    // one.
    for (size_t i = 0; i < task.items.size(); ++i) {
      const bool is_watched = core_.ports.is_watched(task.items[i].key.ref());
      task.agreed[i] = static_cast<char>(is_watched ? Vote::kNo : Vote::kStored);
    }
    return task.call.config_version == core_.topology.cluster_config_version()
               ? send_votes(task, now)
               : end(task, RoundStatus::kNotNow, now);
  }
  if (task.call.part == RoundStep::kConfirm) {
    return take_items(task, now);
  }
  if (task.call.part == RoundStep::kCommit) {
    if (replica.reaped.size() + task.items.size() > kReapedMax) {
      // Forgetting is safe: any tombstones that return are removed by a later cleanup.
      replica.reaped.clear();
    }
    for (const Item& item : task.items) {
      if (item.is_drop && replica.mark.round == task.call.round) {
        replica.reaped.emplace_back(item.key.hash(), item.digest);
      }
    }
    std::sort(replica.reaped.begin(), replica.reaped.end());
    ++task.open;  // The reply does not wait for the keys, but the request must outlive it.
    take_items(task, now);
    answer(task.from, task.call, RoundStatus::kOk, now);
    return item_done(task, now);
  }
  if (!may_still_vote(task)) {
    return end(task, RoundStatus::kNotNow, now);
  }
  replica.mark.clean = std::max(replica.mark.clean, task.call.round);
  send_votes(task, now);
}

void RoundVoter::send_votes(Task& task, Now now) {
  answer(task.from,
         {task.call.id, RoundStatus::kOk, core_.round_marks.rounds(task.call.partition), task.actor,
          task.agreed},
         now);
  free(task);
}

size_t RoundVoter::items_at_once() const {
  return core_.config.cache.evicts() ? kCacheItemsAtOnce : kItemsAtOnce;
}

void RoundVoter::take_items(Task& task, Now now) {
  ++task.open;
  while (task.next < task.items.size() && !task.has_failed && task.open <= items_at_once()) {
    const size_t index = task.next++;
    const KeyRef key = task.items[index].key.ref();
    if (core_.topology.has_layers() &&
        core_.topology.with_partition(key).partition != task.call.partition) {
      continue;  // A new replication factor has since moved the key to another partition.
    }
    core::LocalKeyState held;
    const LoadStatus status = core_.store.load(key, &held);
    if (status == LoadStatus::kPending) {
      ++task.open;
      core_.loads.wait({&key, 1},
                       [this, &task, index](LoadStatus loaded, core::KeyLoads::Keys,
                                            std::span<core::LocalKeyState> states, Now later) {
                         take_item(task, index, loaded, states.front(), later);
                         item_done(task, later);
                       });
    } else {
      take_item(task, index, status, held, now);
    }
  }
  item_done(task, now);
}

/// Votes on removing one key or, after the commit, removes it.
void RoundVoter::take_item(Task& task, size_t index, LoadStatus status,
                           const core::LocalKeyState& held, Now now) {
  if (status != LoadStatus::kLoaded) {
    task.has_failed = true;
    return;
  }
  const Item& item = task.items[index];
  const bool is_vote = task.call.part == RoundStep::kPrepare;
  const core::KeyStats mark = held.stats();
  if (task.call.part == RoundStep::kConfirm || (is_vote && !mark.written)) {
    if (item.is_drop && !mark.written && core_.storage.is_deleting_only &&
        !core_.logs->may_apply(item.key.ref())) {
      task.agreed[index] = static_cast<char>(Vote::kAbsent);
    }
    return;
  }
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
    vote_for_item(task, index, held, mark, now);
  } else {
    reap_item(task, index, held, mark, now);
  }
}

/// Stores the state again before voting for it. The vote promises that the state is as durable as a
/// normal write, but the loaded state may not have reached the engine yet.
void RoundVoter::vote_for_item(Task& task, size_t index, const core::LocalKeyState& held,
                               const core::KeyStats& mark, Now now) {
  if (!core_.config.cache.evicts()) {
    core_.budget.spend(entropy::BackgroundWork::kReaping,
                       entropy::BackgroundBudget::kBytesPerReapedKey + value_bytes(held.state));
  }
  const StoreStatus status = store_item(task, index, mark, held, now);
  task.has_failed = task.has_failed || status == StoreStatus::kFailed;
  task.agreed[index] = static_cast<char>(Vote::kStored);
}

void RoundVoter::reap_item(Task& task, size_t index, const core::LocalKeyState& held,
                           const core::KeyStats& mark, Now now) {
  const Item& item = task.items[index];
  const KeyRef key = item.key.ref();
  KINDRED_ASSERT(
      task.call.part == RoundStep::kCommit && !task.is_marking,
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
    collection.prune(task.in_use);
    pruned = core::LocalKeyState::of(std::move(collection));
  } else {
    prune(pruned.state, task.in_use);
  }
  if (pruned.state.context != held.state.context && !pruned.state.never_written()) {
    const StoreStatus status = store_item(task, index, mark, pruned, now);
    core_.metrics.pruned_keys += status != StoreStatus::kFailed ? 1 : 0;
  }
}

/// Stores a state whose elements have not changed. For a paged collection that writes only the
/// head. It fails if the key first needs a lengthy rewrite, which loading it has requested.
StoreStatus RoundVoter::store_item(Task& task, size_t index, const core::KeyStats& before,
                                   const core::LocalKeyState& after, Now now) {
  std::optional<core::PreparedWrite> write;
  if (!core_.page_work.try_now([&] { write.emplace(after, core_.store.write_context()); })) {
    return StoreStatus::kFailed;
  }
  const StoreToken token = core_.stores.next_token();
  const StoreStatus status = core_.store.commit_prepared(
      task.items[index].key.ref(), before, *write, core_.config.durability, token, now);
  if (status == StoreStatus::kPending) {
    ++task.open;
    core_.stores.wait(token, [this, &task](bool ok, Now later) {
      if (!ok) {
        ++core_.metrics.storage_failures;
        core_.replicas.retire_actor(task.call.partition);
        task.has_failed = true;
      }
      item_done(task, later);
    });
  }
  return status;
}

void RoundVoter::item_done(Task& task, Now now) {
  --task.open;
  const bool has_more = task.next < task.items.size() && !task.has_failed;
  if (has_more && task.open < items_at_once()) {
    take_items(task, now);
  } else if (task.open == 0) {
    items_done(task, now);
  }
}

void RoundVoter::items_done(Task& task, Now now) {
  if (task.call.part == RoundStep::kCommit) {
    return free(task);
  }
  if (task.has_failed) {
    return end(task, RoundStatus::kFailed, now);
  }
  if (task.call.part == RoundStep::kConfirm) {
    return send_votes(task, now);
  }
  if (!task.items.empty() &&
      task.agreed.find_first_not_of(static_cast<char>(Vote::kNo)) == std::string::npos) {
    return end(task, RoundStatus::kUnequal, now);
  }
  if (!may_still_vote(task)) {
    return end(task, RoundStatus::kNotNow, now);
  }
  KINDRED_ASSERT(
      task.open == 0 && task.next == task.items.size(),
      "A replica votes for a tombstone cleanup only after checking and storing every key.");
  core::RoundMark mark;
  mark.clean = task.call.round;
  save_mark(task, mark, now);
}

void RoundLookup::tick(Now now) {
  if (has_unknown_ && now.mono_us >= retry_at_us_) {
    request_unknown(now);
  }
}

void RoundLookup::on_reply(const RoundReply& reply, Now now) {
  const auto request = requests_.extract(reply.id);
  if (request.empty()) {
    return;
  }
  on_current_round(request.mapped(), reply);
  if (requests_.empty()) {
    request_unknown(now);
  }
}

void RoundLookup::request_unknown(Now now) {
  has_unknown_ = false;
  requests_.clear();
  request_missing(now);
}

void RoundLookup::request_missing(Now now) {
  if (requests_.empty()) {
    const uint64_t members = core_.topology.cluster().members.size();
    retry_at_us_ = now.mono_us + std::max(kLookupRetryUs, kLookupRetryPerMemberUs * members) +
                   2 * core_.topology.farthest_us();
  }
  std::vector<bool> is_in_flight(core_.replicas.size());
  for (const auto& [id, partition] : requests_) {
    is_in_flight[partition] = true;
  }
  for (uint32_t p = 0; p < core_.replicas.size() && requests_.size() < kLookupsMax; ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!is_in_flight[p] && core_.topology.is_mine(partition) &&
        !core_.replicas.at(partition).knows_round && !core_.topology.others_up(partition).empty()) {
      has_unknown_ = true;
      request_current_round(partition);
    }
  }
}

void RoundLookup::request_current_round(uint16_t partition) {
  const auto others = core_.topology.others_up(partition);
  RoundCall message;
  message.id = core::counted_id(core_.config.shard_index, core::IdKind::kRoundLookup, ++counter_);
  message.part = RoundStep::kAsk;
  message.epoch = core_.topology.epoch(partition);
  message.config_version = core_.topology.cluster_config_version();
  message.partition = partition;
  requests_[message.id] = partition;
  // Rotate among the replicas, because a bootstrapping one cannot answer.
  core_.ports.send(others[message.id % others.size()], message);
}

/// Handles another replica's report of the partition's latest tombstone cleanup round.
void RoundLookup::on_current_round(uint16_t partition, const RoundReply& reply) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  const bool is_credible = core_.round_marks.is_credible(reply.rounds.committed) &&
                           core_.round_marks.is_credible(reply.rounds.clean);
  if (reply.status != RoundStatus::kOk || replica.knows_round || !is_credible) {
    return;
  }
  replica.knows_round = true;
  core::RoundMark mark;
  mark.hint_round_min = reply.rounds.committed;
  replica.mark.hint_round_min = std::max(replica.mark.hint_round_min, mark.hint_round_min);
  // Each hint is labelled with the number of a tombstone cleanup, and replicas reject labels below
  // the last committed one. Use the highest number that the peer voted for, because that cleanup
  // may have committed without the peer knowing yet.
  mark.new_hint_round = reply.rounds.clean;
  replica.mark.new_hint_round = std::max(replica.mark.new_hint_round, mark.new_hint_round);
  // A replica with keys may have missed deletions, so only an empty one can simply count as up to
  // date with the latest tombstone cleanup. After a flush or a storage error, the Merkle tree's key
  // count is unreliable, so assume that there are keys.
  const bool has_keys = replica.tree.tree().keys() != 0 || !replica.tree.is_exact();
  if (replica.state != core::ReplicaState::kNone && has_keys) {
    core_.round_marks.observe_commit(partition, reply.rounds.committed);
  } else if (replica.state != core::ReplicaState::kNone) {
    mark.round = reply.rounds.committed;
    replica.mark.round = std::max(replica.mark.round, mark.round);
    replica.mark.clean = std::max(replica.mark.clean, mark.round);
  }
  if (mark.new_hint_round != 0) {
    core_.round_marks.save(partition, mark);  // If it is lost, the number is fetched again.
  }
}

}  // namespace kindred::maintenance
