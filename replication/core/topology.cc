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
  fallbacks_.clear();
  claim_members_.clear();
  refresh_quorum();
  refresh_reachability();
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
}

QuorumDefaults Topology::quorum_of(const Keyspace* keyspace) const {
  return with_keyspace(config_.quorum, keyspace);
}

void Topology::refresh_reachability() {
  const Ring& ring = cluster_->ring;
  const auto is_live_peer = [this](NodeId node) { return node != self_ && is_up(node); };
  reach_.assign(ring.partition_count(), Reachability{});
  for (uint32_t partition = 0; partition < ring.partition_count(); ++partition) {
    Reachability& reach = reach_[partition];
    reach.epoch = (uint64_t{cluster_->generation - 1} << kGenerationShift) |
                  cluster_->epoch_of(static_cast<PartitionIndex>(partition));
    const auto owners = cluster_->serving_replicas(static_cast<PartitionIndex>(partition));
    reach.list_length = static_cast<uint8_t>(owners.size());
    reach.is_served_here = std::ranges::find(owners, self_) != owners.end();
    reach.up = count_up(owners);
    reach.old_up = reach.up;
    reach.new_up = reach.up;
    std::ranges::copy_if(owners, std::back_inserter(reach.others), is_live_peer);
  }
  for (const membership::Move& move : cluster_->moves) {
    Reachability& reach = reach_[move.partition];
    reach.is_moving = true;
    reach.old_up = count_up(ring.owners(move.partition));
    reach.new_up = count_up(move.new_replicas);
    std::ranges::copy_if(holders(move.partition), std::back_inserter(reach.written), is_live_peer);
  }
}

uint8_t Topology::count_up(std::span<const NodeId> nodes) const {
  const auto up = std::ranges::count_if(nodes, [this](NodeId node) { return is_up(node); });
  return static_cast<uint8_t>(std::min<ptrdiff_t>(up, UINT8_MAX));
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
  peers_[node] = up || node == self_;
  if (cluster_ != nullptr) {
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

std::span<const NodeId> Topology::fallbacks(uint16_t partition) {
  if (claim_members_.empty()) {
    for (const membership::Member& member : cluster_->members) {
      claim_members_.push_back({member.id, member.is_leaving ? 0 : member.weight, member.zone});
    }
  }
  const auto [found, is_new] = fallbacks_.try_emplace(partition);
  if (is_new) {
    for (const NodeId node : ring_walk(cluster_->ring, claim_members_, partition)) {
      if (!cluster_->holds(partition, node)) {
        found->second.push_back(node);
      }
    }
  }
  return found->second;
}

uint64_t Topology::cluster_config_version() const {
  return (uint64_t{cluster_->generation - 1} << kGenerationShift) | cluster_->epoch;
}

}  // namespace kindred::core
