// Saves the replicas' Merkle trees and key counts at a clean shutdown, and restores them at
// startup.
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/shard/shard.h"

namespace kindred {

void Shard::seal() {
  core_.draining = true;
  if (!KINDRED_BUG(write_after_the_save)) {
    core_.storage = StorageFault::kFailing;
  }
}

std::optional<SavedReplica> Shard::saved_copy(uint16_t partition) {
  const LocalReplica& copy = core_.copies.at(partition);
  // The counts may be wrong after a storage error, so make the next startup recount the records.
  const bool has_lost =
      core_.metrics.quarantined_records != 0 || core_.metrics.storage_failures != 0;
  if (has_lost || copy.state == ReplicaState::kNone || copy.sweep || !copy.tree.is_exact()) {
    return std::nullopt;
  }
  SavedReplica saved;
  saved.keys = copy.tree.tree().keys();
  if (saved.keys != 0) {
    saved.leaves = copy.tree.tree().leaves();
  }
  copy.count.save(&saved);
  return is_sound(saved) ? std::optional(std::move(saved)) : std::nullopt;
}

bool Shard::restore_replica(uint16_t partition, SavedReplica&& saved) {
  if (!is_sound(saved)) {
    return false;
  }
  LocalReplica& copy = core_.copies.at(partition);
  if (saved.keys != 0) {
    note_found(partition);
  } else {
    saved.leaves.resize(size_t{1} << MerkleTree::kLevelMin);
  }
  const SlotRange slots = core_.partitions().slots_of(partition);
  copy.tree.restore(MerkleTree::restored(slots, std::move(saved.leaves), saved.keys));
  core_.may_need_tree_rebuild = true;
  tree_keeper_.note_unchecked();
  copy.count.restore(saved);
  ++core_.metrics.restored_copies;
  return true;
}

}  // namespace kindred
