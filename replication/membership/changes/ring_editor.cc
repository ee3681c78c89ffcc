#include "replication/membership/changes/ring_editor.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::membership::ring_plan_detail {

bool contains(std::span<const NodeId> list, NodeId node) {
  return std::ranges::find(list, node) != list.end();
}

RingEditor::RingEditor(ClusterConfig* config)
    : config_(config), slot_partitions_(config->ring.slot_partitions()) {
  const Ring& ring = config->ring;
  new_.resize(ring.partition_count());
  for (PartitionIndex partition = 0; partition < ring.partition_count(); ++partition) {
    const auto owners = ring.owners(partition);
    old_.emplace_back(owners.begin(), owners.end());
  }
  for (const Move& move : config->moves) {
    new_[move.partition] = move;
  }
  config->epochs.resize(ring.partition_count(), 1);
}

bool RingEditor::names(NodeId node) const {
  return std::ranges::any_of(old_, [&](const Owners& list) { return contains(list, node); }) ||
         std::ranges::any_of(new_, [&](const std::optional<Move>& move) {
           return move && contains(move->new_replicas, node);
         });
}

void RingEditor::set_owners(PartitionIndex partition, Owners owners) {
  old_[partition] = std::move(owners);
  config_->epochs[partition] = config_->epoch;
}

void RingEditor::set_move(PartitionIndex partition, std::optional<Move> move) {
  KINDRED_ASSERT(!move || move->partition == partition,
                 "A move is stored under the partition that it moves.");
  new_[partition] = std::move(move);
  config_->epochs[partition] = config_->epoch;
}

void RingEditor::add_layer(uint32_t parent_layer) {
  auto& groups = config_->log_groups.entries;
  while (groups.size() < count()) {
    groups.push_back({static_cast<uint16_t>(groups.size())});
  }
  for (PartitionIndex slots = 0; slots < slot_partitions_; ++slots) {
    const PartitionIndex split = parent_layer * slot_partitions_ + slots;
    const PartitionIndex added = count();
    old_.push_back(old_[split]);
    new_.push_back(new_[split]);
    if (new_.back()) {
      new_.back()->partition = added;
    }
    groups.push_back({groups[split].group});  // split_groups() then transfers the keys.
    config_->epochs.push_back(config_->epoch);
    config_->epochs[split] = config_->epoch;
  }
}

void RingEditor::assemble() {
  std::size_t list_length = 0;
  uint32_t replicas = config_->replicas;
  for (uint32_t layer = 1; layer <= config_->layers.size(); ++layer) {
    replicas = std::max(replicas, config_->replicas_of_layer(layer));
  }
  for (const Owners& list : old_) {
    list_length = std::max(list_length, list.size());
  }
  Owners flat;
  flat.reserve(old_.size() * list_length);
  for (const Owners& list : old_) {
    flat.insert(flat.end(), list.begin(), list.end());
    flat.resize(flat.size() + list_length - list.size(), 0);
  }
  // While the replication factor is being lowered, a partition can still have more replicas than
  // configured.
  replicas = std::max(replicas, static_cast<uint32_t>(list_length));
  auto ring = Ring::make(count(), replicas, static_cast<uint32_t>(list_length), std::move(flat),
                         count() / slot_partitions_);
  KINDRED_ASSERT(ring.has_value(), "The edited preference lists form a valid ring.");
  config_->ring = *std::move(ring);
  config_->moves.clear();
  for (std::optional<Move>& move : new_) {
    if (move) {
      config_->moves.push_back(std::move(*move));
    }
  }
}

}  // namespace kindred::membership::ring_plan_detail
