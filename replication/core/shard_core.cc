#include "replication/core/shard_core.h"

#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/ring/slot.h"
#include "replication/ring/walk.h"

namespace kindred {

namespace {

/// The bit position of the cluster configuration's generation within an Epoch. The first generation
/// is encoded as 0, which keeps epochs short on the wire.
constexpr unsigned kGenerationShift = 48;

LoadStatus load_full_state(const Collection& held, State* state) {
  *state = held.full_state();
  return LoadStatus::kLoaded;
}

inline LoadStatus try_load_copy(ShardCore& core, const KeyRef& key, State* state) {
  if (const Collection* held = core.large_keys.find(key); held != nullptr) [[unlikely]] {
    return load_full_state(*held, state);
  }
  const LoadStatus status = core.ports.try_load(key, state);
  if (status == LoadStatus::kLoaded) {
    core.filter(key, *state);
  }
  return status;
}

}  // namespace

void ShardCore::set_cluster(std::shared_ptr<const ClusterConfig> document) {
  const auto before = std::exchange(cluster_, std::move(document));
  partitions_ = cluster_->partitions();
  dead_ = DeadRecords(*cluster_);
  hints.set_slot_partitions(partitions_.slot_partitions());
  default_replica_count_ = 0;
  for (uint32_t partition = 0; partition < partitions_.slot_partitions(); ++partition) {
    const auto length = static_cast<uint8_t>(cluster_->ring.owners(partition).size());
    default_replica_count_ = std::max(default_replica_count_, length);
  }
  ++quorum_version_;
  const Member* own = cluster_->find_member(self);
  is_leaving_ = own != nullptr && own->is_leaving;
  for (const Member& member : cluster_->members) {
    // A node that has just joined counts as up until the failure detector reports otherwise.
    const bool is_new = before != nullptr && before->find_member(member.id) == nullptr &&
                        !KINDRED_BUG(newcomer_is_down);
    bool& up = peers_[member.id];
    up = up || is_new || member.id == self;
  }
  fallbacks_.clear();
  claim_members_.clear();
  refresh_quorum();
  refresh_reach();
  refresh_tree_level();
}

KeyRef ShardCore::placed(const KeyRef& key) const {
  KeyRef place = key;
  if (!key.is_internal()) {
    place.partition = static_cast<uint16_t>(partitions_.of(key.key, key.slot));
  }
  return place;
}

void ShardCore::set_config(const ShardConfig& fresh) {
  config = fresh;
  budget.set_limits(budget_limits(fresh));
  ++quorum_version_;
  if (has_cluster()) {
    refresh_quorum();
  }
}

void ShardCore::refresh_quorum() {
  quorum_of_any_ = config.quorum;
  quorum_of_any_.write = write_range(cluster_->keyspaces, config.quorum.write).least;
  if (!KINDRED_BUG(walk_forgets_the_old_quorum)) {
    quorum_of_any_.write = write_range(cluster_->key_migration.other, quorum_of_any_.write).least;
  }
  if (KINDRED_BUG(keyspace_write_quorum_forgotten)) {
    quorum_of_any_.write = config.quorum.write;
  }
}

QuorumDefaults ShardCore::quorum_of(const Keyspace* keyspace) const {
  QuorumDefaults quorum = config.quorum;
  if (keyspace != nullptr) {
    quorum.read = keyspace->read != 0 ? keyspace->read : quorum.read;
    quorum.write = keyspace->write != 0 ? keyspace->write : quorum.write;
  }
  return quorum;
}

void ShardCore::refresh_tree_level() {
  size_t held = 0;
  for (uint32_t partition = 0; partition < cluster_->ring.partition_count(); ++partition) {
    held += cluster_->holds(partition, self) ? 1 : 0;
  }
  // Leave memory for one extra tree per shard, which a rebuild needs.
  const uint8_t level = MerkleTree::level_max_for(held + config.shard_count, config.tree_bytes_max);
  may_need_tree_rebuild = may_need_tree_rebuild || level != tree_level_max_;
  tree_level_max_ = level;
}

void ShardCore::refresh_reach() {
  const Ring& ring = cluster_->ring;
  reach_.assign(ring.partition_count(), Reachability{});
  for (uint32_t partition = 0; partition < ring.partition_count(); ++partition) {
    Reachability& reach = reach_[partition];
    reach.epoch = (uint64_t{cluster_->generation - 1} << kGenerationShift) |
                  cluster_->epoch_of(static_cast<PartitionIndex>(partition));
    const auto owners = cluster_->serving_replicas(static_cast<PartitionIndex>(partition));
    reach.copies = static_cast<uint8_t>(owners.size());
    reach.is_served_here = std::find(owners.begin(), owners.end(), self) != owners.end();
    reach.up = count_up(owners);
    reach.old_up = reach.up;
    reach.new_up = reach.up;
    for (NodeId node : owners) {
      if (node != self && is_up(node)) {
        reach.others.push_back(node);
      }
    }
  }
  for (const Move& move : cluster_->moves) {
    refresh_moving(reach_[move.partition], move);
  }
}

void ShardCore::refresh_moving(Reachability& reach, const Move& move) const {
  reach.is_moving = true;
  reach.old_up = count_up(cluster_->ring.owners(move.partition));
  reach.new_up = count_up(move.new_replicas);
  for (NodeId node : holders(move.partition)) {
    if (node != self && is_up(node)) {
      reach.written.push_back(node);
    }
  }
}

uint8_t ShardCore::count_up(std::span<const NodeId> nodes) const {
  return static_cast<uint8_t>(
      std::count_if(nodes.begin(), nodes.end(), [this](NodeId node) { return is_up(node); }));
}

std::vector<NodeId> ShardCore::holders(uint16_t partition) const {
  const auto serving = owners(partition);
  std::vector<NodeId> all(serving.begin(), serving.end());
  auto add = [&all](NodeId node) {
    if (std::find(all.begin(), all.end(), node) == all.end()) {
      all.push_back(node);
    }
  };
  if (const Move* move = cluster_->find_move(partition); move != nullptr) {
    const auto old_owners = cluster_->ring.owners(partition);
    std::for_each(old_owners.begin(), old_owners.end(), add);
    std::for_each(move->new_replicas.begin(), move->new_replicas.end(), add);
  }
  return all;
}

bool ShardCore::is_up(NodeId node) const {
  auto place = peers_.find(node);
  return place != peers_.end() && place->second;
}

void ShardCore::set_up(NodeId node, bool up) {
  peers_[node] = up || node == self;
  if (cluster_ != nullptr) {
    refresh_reach();
  }
}

Ack ShardCore::ack_while_moving(NodeId node, uint16_t partition, Durability durability) const {
  Ack ack;
  ack.node = node;
  ack.durability = durability;
  const auto& arriving = cluster_->find_move(partition)->new_replicas;
  ack.is_old_replica = cluster_->ring.owns(partition, node);
  ack.is_new_replica = std::find(arriving.begin(), arriving.end(), node) != arriving.end();
  return ack;
}

std::span<const NodeId> ShardCore::fallbacks(uint16_t partition) {
  if (claim_members_.empty()) {
    for (const Member& member : cluster_->members) {
      claim_members_.push_back({member.id, member.is_leaving ? 0 : member.weight, member.zone});
    }
  }
  const auto [place, is_new] = fallbacks_.try_emplace(partition);
  if (is_new) {
    for (const NodeId node : ring_walk(cluster_->ring, claim_members_, partition)) {
      if (!cluster_->holds(partition, node)) {
        place->second.push_back(node);
      }
    }
  }
  return place->second;
}

uint8_t ShardCore::fallbacks_up(uint16_t partition) {
  const auto nodes = fallbacks(partition);
  return static_cast<uint8_t>(std::min<size_t>(
      UINT8_MAX, static_cast<size_t>(std::count_if(nodes.begin(), nodes.end(),
                                                   [this](NodeId node) { return is_up(node); }))));
}

LoadStatus ShardCore::load(const KeyRef& key, State* state) {
  return settle_load(key, try_load_copy(*this, key, state));
}

bool ShardCore::peek(const KeyRef& key, State* state) {
  return try_load_copy(*this, key, state) == LoadStatus::kLoaded;
}

Collection* ShardCore::keep_if_large(const KeyRef& key, const State& state) {
  if (state.siblings.size() < config.large_elements_min || key.hint_for != 0 ||
      !Collection::suits(state, config.large_elements_min)) [[likely]] {
    return nullptr;
  }
  Collection* held = large_keys.find(key);
  return held != nullptr ? held : large_keys.add(key, Collection(state));
}

void ShardCore::trim_large_keys() {
  large_keys.keep_within(config.large_bytes_max, config.huge_bytes_max, key_changes);
  if (auto discarded = large_keys.take_discarded();
      !discarded.empty() && large.has_background_threads()) {
    const auto shared = std::make_shared<decltype(discarded)>(std::move(discarded));
    large.run_in_background(
        {.compute = [shared](const auto&) { shared->clear(); }, .then = [](Now) {}});
  }
}

void ShardCore::note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                            StoreToken token, Now now) {
  copies.note_change(key, before, after, now.cluster_ms);
  expiries.note_change(key, before, after, now.cluster_ms);
  if (before.digest != after.digest && TableId::kind_of(token) != IdKind::kLogApply) {
    logs->on_key_changed(key);
  }
}

template <typename Change>
StoreStatus ShardCore::amend_by(const KeyRef& asked, Collection& collection, Durability durability,
                                StoreToken token, Now now, Change change) {
  const KeyRef key = has_layers() ? placed(asked) : asked;
  if (!takes_writes()) {
    return StoreStatus::kFailed;
  }
  const KeyStats before = key_stats(collection);
  const Collection::Joined joined = change();
  if (collection.size() < config.large_elements_min / 2 ||
      collection.size() == collection.ends().size()) {
    const State left = collection.full_state();
    return commit(key, before, key_stats(left), ports.encode(key, left), durability, token, now);
  }
  key_changes.note(key.hash);
  const StoreStatus status =
      large.keeps_collections()
          ? large.store_collection(key, large_keys.share(key), durability, token)
          : ports.amend(key, {collection.head(), joined.removed, joined.added}, durability, token);
  if (status == StoreStatus::kFailed) {
    ++metrics.storage_failures;
    copies.at(key.partition).actor = ports.random();
    // Drop the modified collection, because storage still has the previous state.
    large_keys.drop(key);
    return status;
  }
  const KeyStats after = key_stats(collection);
  note_change(key, before, after, token, now);
  awaited.note_written(key.hash);
  return status;
}

StoreStatus ShardCore::commit_change(const KeyRef& key, Collection& collection, const State& change,
                                     const Dot& dot, Durability durability, StoreToken token,
                                     Now now) {
  return amend_by(key, collection, durability, token, now, [&] {
    Collection::Joined joined = collection.join(change);
    collection.raise(dot.actor, dot.stamp);
    return joined;
  });
}

StoreStatus ShardCore::commit_collection(const KeyRef& key, Collection& collection,
                                         Collection after, Durability durability, StoreToken token,
                                         Now now) {
  // Store the entire collection if the delta is very large. A delta would be built on this thread
  // and written as a single storage batch.
  std::optional<Collection::Joined> joined =
      difference(collection, after, std::max(kHugeElements, after.size() / 16));
  if (!joined) {
    return commit_huge(key, key_stats(collection), std::move(after), durability, token, now);
  }
  return amend_by(key, collection, durability, token, now, [&] {
    collection = std::move(after);
    return std::move(*joined);
  });
}

template <typename Store>
StoreStatus ShardCore::commit_by(const KeyRef& asked, const KeyStats& before, const KeyStats& after,
                                 size_t bytes, StoreToken token, Now now, Store store) {
  // The key's partition may have changed while the request waited.
  KeyRef key = has_layers() ? placed(asked) : asked;
  if (KINDRED_BUG(layer_counted_with_the_first)) {
    key.partition = static_cast<uint16_t>(partitions_.first_layer(key.partition));
  }
  if (!takes_writes() || (bytes >= kLargeValueBytes && !large.has_room_for(bytes))) {
    // Nothing was written or lost, so the replica keeps its writer id (actor).
    return StoreStatus::kFailed;
  }
  key_changes.note(key.hash);
  large_keys.drop(key);
  const StoreStatus status = store(key);
  if (status == StoreStatus::kFailed) {
    ++metrics.storage_failures;
    // Take a new writer id. Later writes under the old id would imply that this replica has the
    // lost write.
    copies.at(key.partition).actor = ports.random();
    return status;
  }
  note_change(key, before, after, token, now);
  if (after.live) {
    awaited.note_written(key.hash);
  }
  return status;
}

StoreStatus ShardCore::commit(const KeyRef& asked, const KeyStats& before, const KeyStats& after,
                              std::string_view record, Durability durability, StoreToken token,
                              Now now) {
  return commit_by(asked, before, after, record.size(), token, now,
                   [&](const KeyRef& key) { return ports.store(key, record, durability, token); });
}

StoreStatus ShardCore::commit_state(const KeyRef& asked, const KeyStats& before, const State& after,
                                    Durability durability, StoreToken token, Now now) {
  if (!is_slow_to_encode(asked, after)) [[likely]] {
    return commit(asked, before, key_stats(after), ports.encode(asked, after), durability, token,
                  now);
  }
  return commit_by(
      asked, before, key_stats(after), value_bytes(after), token, now,
      [&](const KeyRef& key) { return ports.store_state(key, after, durability, token); });
}

StoreStatus ShardCore::commit_huge(const KeyRef& asked, const KeyStats& before, Collection after,
                                   Durability durability, StoreToken token, Now now) {
  if (!large.has_background_threads() || after.size() < kHugeElements) {
    return commit_state(asked, before, after.full_state(), durability, token, now);
  }
  const StoreStatus status = commit_by(
      asked, before, key_stats(after), after.value_bytes(), token, now, [&](const KeyRef& key) {
        return large.store_collection(key, std::make_shared<const Collection>(after), durability,
                                      token);
      });
  if (status != StoreStatus::kFailed) {
    large_keys.add(asked, std::move(after));
  }
  return status;
}

StoreStatus ShardCore::commit_hint(const KeyRef& hint, const HintMark& before, const State& after,
                                   std::string_view record, Durability durability,
                                   StoreToken token) {
  if (!takes_writes()) {
    ++metrics.hints_refused;
    return StoreStatus::kFailed;
  }
  const HintMark mark = hint_mark(hint, after);
  const uint64_t others = hints.pending_bytes() - std::min(before.bytes, hints.pending_bytes());
  if (others + mark.bytes > config.hint_bytes_max) {
    ++metrics.hints_refused;
    return StoreStatus::kFailed;
  }
  State shown;
  if (hint_reader.is_reading(hint)) {
    shown = after;
    shown.own();  // store() may free the bytes that `after` borrows.
  }
  const StoreStatus status = record.empty() ? ports.store_state(hint, after, durability, token)
                                            : ports.store(hint, record, durability, token);
  if (status == StoreStatus::kFailed) {
    ++metrics.hints_refused;
    ++metrics.storage_failures;
    hints.end_actor(hint);
    return status;
  }
  hints.stored(hint, before, mark);
  hint_reader.changed(hint, shown);
  return status;
}

bool ShardCore::erase_hint(const KeyRef& hint, const HintMark& before, HintRemoval why) {
  if (!takes_writes()) {
    return false;
  }
  if (ports.store(hint, std::string_view(), Durability::kMemory, 0) == StoreStatus::kFailed) {
    ++metrics.storage_failures;
    return false;
  }
  hints.ended(hint, before, why);
  hint_reader.changed(hint, State{});
  return true;
}

OutcomeCode ShardCore::storage_error() const {
  switch (storage) {
    case StorageFault::kFull:
      return OutcomeCode::kStorageFull;
    case StorageFault::kReadOnly:
      return OutcomeCode::kStorageReadOnly;
    case StorageFault::kNone:
    case StorageFault::kFailing:
      break;
  }
  return OutcomeCode::kStorageFailed;
}

Stamp ShardCore::stamp_floor(uint16_t partition) const {
  const RoundMark& mark = copies.at(partition).mark;
  return KINDRED_BUG(stamped_below_a_round)
             ? cluster_->flush_stamp
             : std::max({cluster_->flush_stamp, mark.round, mark.clean, mark.bar, mark.begins});
}

Stamp ShardCore::stamp(Now now, uint16_t partition, const State& state, Stamp above) {
  return clock.next(now.cluster_ms,
                    std::max({above, state.highest_stamp(), stamp_floor(partition)}));
}

void ShardCore::end_actor(uint16_t partition) {
  key_changes.note_all();
  large_keys.drop_if([&](const KeyRef& key, const State&) {
    return partitions_.first_layer(placed(key).partition) == partitions_.first_layer(partition);
  });
  for (uint32_t p = partitions_.first_layer(partition); p < copies.size();
       p += partitions_.slot_partitions()) {
    LocalReplica& copy = copies.at(static_cast<uint16_t>(p));
    copy.actor = ports.random();
    // After a failed write or a lost record, the Merkle tree may no longer match storage.
    copy.tree.doubt();
  }
  may_need_tree_rebuild = true;
}

void ShardCore::split_replica(uint16_t partition, uint16_t around) {
  const LocalReplica& parent = copies.at(around);
  LocalReplica& part = copies.at(partition);
  const bool is_held =
      parent.state != ReplicaState::kNone && parent.state != ReplicaState::kHandingOff;
  part.state =
      is_held && KINDRED_BUG(split_copy_is_whole) ? ReplicaState::kBootstrapped : parent.state;
  part.catches_up = parent.catches_up;
  part.lacks_records = parent.lacks_records;
  part.actor = parent.actor;
  part.mark = parent.mark;
  part.saved_mark = parent.saved_mark;
  part.knows_round = parent.knows_round;
  part.empties_to = parent.empties_to;
  part.reaped = parent.reaped;
  part.read_p99_us = parent.read_p99_us;
}

uint64_t ShardCore::cluster_config_version() const {
  return (uint64_t{cluster_->generation - 1} << kGenerationShift) | cluster_->epoch;
}

void ShardCore::lose_writes(uint16_t partition) {
  end_actor(partition);
  LocalReplica& copy = copies.at(partition);
  const bool is_held = copy.state != ReplicaState::kNone && copy.state != ReplicaState::kHandingOff;
  if (is_held && (replica_count_of(partition) > 1 || is_moving(partition))) {
    copy.state = ReplicaState::kBootstrapping;
    copy.catches_up = false;
    has_new_bootstrap = true;
    ports.replicas_changed();
  }
}

void ShardCore::quarantine(const KeyRef& key) {
  ++metrics.quarantined_records;
  large_keys.drop(key);
  if (key.hint_for != 0) {
    ports.quarantine(key);
    return hints.damaged(key);
  }
  if (!KINDRED_BUG(quarantine_keeps_its_vote)) {
    withdraw_reap_vote(key.partition);
  }
  if (KINDRED_BUG(quarantine_keeps_the_copy)) {
    end_actor(key.partition);
  } else if (!KINDRED_BUG(lost_record_keeps_the_actor)) {
    lose_writes(key.partition);
  }
  // If the loss cannot be persisted, leave the corrupt record in place so that it is detected
  // again.
  if (KINDRED_BUG(quarantine_not_stored) || store_loss(key.partition)) {
    ports.quarantine(key);
  }
}

}  // namespace kindred
