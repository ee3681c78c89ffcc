#include "replication/core/topology.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include "replication/ring/walk.h"

namespace kindred::core {

namespace {

/// An Epoch packs two numbers, so that one integer comparison orders configurations. The low 48
/// bits hold a version number, which ordinary changes raise. The high bits hold the generation,
/// which only RING REMOVE ... FORCE raises, so a forced removal outranks any concurrent ordinary
/// change. Generation 1 is stored as 0, because small numbers take fewer bytes on the wire.
constexpr unsigned kGenerationShift = 48;

}  // namespace

void Topology::set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster) {
  const auto before = std::exchange(cluster_, std::move(cluster));
  partitions_ = cluster_->partitions();
  dead_ = DeadRecords(*cluster_);
  sites_ = Sites(*cluster_, self_);
  default_replica_count_ = 0;
  for (uint32_t partition = 0; partition < partitions_.slot_partitions(); ++partition) {
    const auto length = static_cast<uint8_t>(cluster_->ring.owners(partition).size());
    default_replica_count_ = std::max(default_replica_count_, length);
  }
  ++quorum_version_;
  const membership::Member* own = cluster_->find_member(self_);
  is_leaving_ = own != nullptr && own->is_leaving;
  for (const membership::Member& member : cluster_->members) {
    // A node that has just joined counts as up until the failure detector reports otherwise.
    const bool is_new = before != nullptr && before->find_member(member.id) == nullptr;
    bool& up = peers_[member.id];
    up = up || is_new || member.id == self_;
  }
  group_partitions_.assign(cluster_->ring.partition_count(), {});
  for (uint32_t partition = 0; partition < group_partitions_.size(); ++partition) {
    group_partitions_[log_groups().group_of(partition)].push_back(static_cast<uint16_t>(partition));
  }
  fallbacks_.clear();
  claim_members_.clear();
  refresh_quorum();
  refresh_reachability();
}

uint64_t Topology::number_of(Epoch epoch) {
  return epoch & ((uint64_t{1} << kGenerationShift) - 1);
}

void Topology::on_config_changed() {
  ++quorum_version_;
  if (has_cluster()) {
    refresh_quorum();
  }
}

KeyRef Topology::with_partition(const KeyRef& key) const {
  KeyRef result = key;
  if (!key.is_internal()) {
    result.partition = static_cast<uint16_t>(partitions_.of(key.key, key.slot));
  }
  return result;
}

void Topology::refresh_quorum() {
  quorum_of_any_ = config_.quorum;
  quorum_of_any_.write = write_range(cluster_->keyspaces, config_.quorum.write).least;
  quorum_of_any_.write = write_range(cluster_->key_migration.other, quorum_of_any_.write).least;
  for (const Keyspace& keyspace : cluster_->keyspaces) {
    quorum_of_any_.sloppy = std::max(quorum_of_any_.sloppy, quorum_of(&keyspace).sloppy);
  }
}

QuorumDefaults Topology::quorum_of(const Keyspace* keyspace) const {
  return with_keyspace(config_.quorum, keyspace);
}

bool Topology::merges_writes(const Keyspace* keyspace) const {
  const QuorumDefaults quorum = quorum_of(keyspace);
  return quorum.is_sloppy() || (quorum.scope == QuorumScope::kLocal && sites_.has_remote());
}

bool Topology::records_expiry(const KeyRef& key) const {
  const Keyspace* keyspace = keyspace_of(key.key);
  const uint8_t replicas = replica_count_of(with_partition(key).partition);
  return !merges_writes(keyspace) && !merges_counters(keyspace) &&
         2 * quorum_size(quorum_of(keyspace).write, replicas) > replicas &&
         !cluster_->keeps_expired_data();
}

void Topology::refresh_reachability() {
  members_down_ = static_cast<size_t>(std::ranges::count_if(
      cluster_->members, [this](const auto& member) { return !is_up(member.id); }));
  farthest_us_ = 0;
  for (const membership::Member& member : cluster_->members) {
    farthest_us_ = std::max(farthest_us_, distance_us(member.id));
  }
  const Ring& ring = cluster_->ring;
  const auto is_live_peer = [this](NodeId node) { return node != self_ && is_up(node); };
  reach_.assign(ring.partition_count(), Reachability{});
  local_groups_.clear();
  for (uint32_t index = 0; index < ring.partition_count(); ++index) {
    const auto partition = static_cast<uint16_t>(index);
    Reachability& reach = reach_[partition];
    reach.epoch = (uint64_t{cluster_->generation - 1} << kGenerationShift) |
                  cluster_->epoch_of(static_cast<PartitionIndex>(partition));
    reach.log_group = log_groups().group_of(partition);
    reach.is_moving = cluster_->find_move(partition) != nullptr;
    reach.is_served_here = std::ranges::count(owners(partition), self_) != 0;
    reach.all = make_group(partition, QuorumScope::kGlobal);
    const std::vector<NodeId> all = holders(partition);
    for (const NodeId node : all) {
      reach.distance_us = std::max(reach.distance_us, distance_us(node));
    }
    if (reach.is_moving) {
      std::ranges::copy_if(all, std::back_inserter(reach.written), is_live_peer);
    }
    if (sites_.has_remote()) {
      const ReplicaGroup& local =
          local_groups_.emplace_back(make_group(partition, QuorumScope::kLocal));
      reach.may_be_local = local.serving.size != 0 && local.of_new.size != 0 &&
                           count(all, QuorumScope::kLocal).size < all.size();
    }
  }
}

ReplicaGroup Topology::make_group(uint16_t partition, QuorumScope scope) const {
  const auto serving = owners(partition);
  ReplicaGroup made;
  made.serving = made.of_old = made.of_new = count(serving, scope);
  if (is_moving(partition)) {
    made.of_old = count(cluster_->ring.owners(partition), scope);
    made.of_new = count(cluster_->find_move(partition)->new_replicas, scope);
  }
  const auto rank = [&](NodeId node) {
    return std::pair(!sites_.is_local(node), distance_rank(node, serving));
  };
  for (const NodeId node : serving) {
    if (is_in_scope(node, scope) && is_up(node)) {
      made.live.insert(std::ranges::upper_bound(made.live, rank(node), {}, rank), node);
    }
  }
  std::ranges::remove_copy(made.live, std::back_inserter(made.others), self_);
  return made;
}

/// Returns the distance by which a replica is sorted. The replicas of one named site rank equally,
/// so that noise in the measurements does not send all requests to one of them.
uint64_t Topology::distance_rank(NodeId node, std::span<const NodeId> replicas) const {
  uint64_t rank = distance_us(node);
  for (const NodeId other : replicas) {
    if (sites_.has_remote() && sites_.of(other) == sites_.of(node)) {
      rank = std::max(rank, distance_us(other));
    }
  }
  return rank;
}

ReplicaGroup::Count Topology::count(std::span<const NodeId> nodes, QuorumScope scope) const {
  ReplicaGroup::Count counted;
  for (const NodeId node : nodes) {
    if (is_in_scope(node, scope) && counted.size < UINT8_MAX) {
      ++counted.size;
      counted.up += is_up(node) ? 1 : 0;
    }
  }
  return counted;
}

std::vector<NodeId> Topology::holders(uint16_t partition) const {
  const auto serving = owners(partition);
  std::vector<NodeId> all(serving.begin(), serving.end());
  auto add = [&all](NodeId node) {
    if (std::ranges::find(all, node) == all.end()) {
      all.push_back(node);
    }
  };
  if (const membership::Move* move = cluster_->find_move(partition); move != nullptr) {
    const auto old_owners = cluster_->ring.owners(partition);
    std::ranges::for_each(old_owners, add);
    std::ranges::for_each(move->new_replicas, add);
  }
  return all;
}

bool Topology::is_up(NodeId node) const {
  auto found = peers_.find(node);
  return found != peers_.end() && found->second;
}

void Topology::set_up(NodeId node, bool up) {
  returns_ += up && !is_up(node) ? 1 : 0;
  peers_[node] = up || node == self_;
  if (cluster_ != nullptr) {
    refresh_reachability();
  }
}

void Topology::set_distance(NodeId node, uint64_t distance_us) {
  if (std::exchange(distances_us_[node], distance_us) != distance_us && has_cluster()) {
    refresh_reachability();
  }
}

Ack Topology::ack_of(NodeId node, uint16_t partition, Durability durability) const {
  Ack ack{.node = node, .durability = durability};
  if (is_moving(partition)) {
    ack.is_old_replica = cluster_->ring.owns(partition, node);
    ack.is_new_replica =
        std::ranges::count(cluster_->find_move(partition)->new_replicas, node) != 0;
  }
  return ack;
}

std::span<const NodeId> Topology::fallbacks(uint16_t partition, QuorumScope scope) {
  if (claim_members_.empty()) {
    claim_members_ = membership::claims_of(cluster_->members);
  }
  const auto [found, is_new] = fallbacks_.try_emplace(partition);
  std::vector<NodeId>& nodes = found->second;
  if (is_new) {
    for (const NodeId node : ring_walk(cluster_->ring, claim_members_, partition)) {
      if (!cluster_->holds(partition, node)) {
        nodes.push_back(node);
      }
    }
    std::stable_partition(nodes.begin(), nodes.end(),
                          [this](NodeId node) { return sites_.is_local(node); });
  }
  const auto counts = [&](NodeId node) { return is_in_scope(node, scope); };
  return {nodes.begin(), std::ranges::partition_point(nodes, counts)};
}

uint64_t Topology::cluster_config_version() const {
  return (uint64_t{cluster_->generation - 1} << kGenerationShift) | cluster_->epoch;
}

}  // namespace kindred::core
