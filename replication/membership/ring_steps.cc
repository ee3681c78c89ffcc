#include <algorithm>
#include <limits>
#include <optional>
#include <span>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/membership/ring_lists.h"
#include "replication/membership/ring_plan.h"

namespace kindred {
namespace {

using ring_plan_detail::Lists;

std::size_t count_stored(std::span<const NodeId> list, uint64_t epoch, const Progress& progress) {
  const auto stored = std::ranges::count_if(list, [&](NodeId node) {
    const auto told = progress.find(node);
    return told != progress.end() && told->second.epoch >= epoch;
  });
  return static_cast<std::size_t>(stored);
}

bool has_majority(std::span<const NodeId> list, uint64_t epoch, const Progress& progress) {
  return count_stored(list, epoch, progress) >= list.size() / 2 + 1;
}

/// Returns whether the old replicas that have not confirmed configuration `epoch` are too few to
/// form a read quorum. A move must not finish before that, or they could serve reads that miss
/// writes stored only on the new replicas. Each node configures its own read quorum, so the lowest
/// one applies.
bool old_replicas_cannot_serve(std::span<const NodeId> owners, uint64_t epoch, uint32_t read_quorum,
                               const Progress& progress) {
  std::size_t behind = 0;
  uint32_t least = std::numeric_limits<uint32_t>::max();
  for (const NodeId node : owners) {
    const auto told = progress.find(node);
    if (told != progress.end() && told->second.epoch >= epoch) {
      continue;
    }
    ++behind;
    const bool has_told = told != progress.end() && told->second.read_quorum != 0;
    least = std::min(least, has_told ? told->second.read_quorum : read_quorum);
  }
  return behind < std::max<uint32_t>(1, least) || KINDRED_BUG(old_owners_read_on);
}

bool all_whole(std::span<const NodeId> list, PartitionIndex partition, uint64_t epoch,
               const Progress& progress) {
  return std::ranges::all_of(list, [&](NodeId node) {
    const auto told = progress.find(node);
    return told != progress.end() && told->second.epoch >= epoch &&
           !std::ranges::binary_search(told->second.not_bootstrapped, partition);
  });
}

bool may_advance(const Move& move, std::span<const NodeId> owners, uint64_t own_epoch,
                 uint32_t read_quorum, const Progress& progress) {
  return has_majority(owners, own_epoch, progress) &&
         has_majority(move.new_replicas, own_epoch, progress) &&
         (move.phase == MovePhase::kReadNew
              ? old_replicas_cannot_serve(owners, own_epoch, read_quorum, progress)
              : all_whole(move.new_replicas, move.partition, own_epoch, progress));
}

/// Removes each leaving member that is no longer assigned any partition and has reported that all
/// its data is handed off. The report counts only if the member had already applied the latest
/// change to any partition.
bool drop_departed(const Progress& progress, ClusterConfig* document) {
  const uint64_t last_epoch =
      document->epochs.empty() ? 1 : *std::ranges::max_element(document->epochs);
  const Lists lists(document);
  return std::erase_if(document->members, [&](const Member& member) {
           const auto told = progress.find(member.id);
           return member.is_leaving && told != progress.end() && told->second.epoch >= last_epoch &&
                  !told->second.is_departing && !lists.names(member.id);
         }) != 0;
}

}  // namespace

bool advance_moves(const Progress& progress, uint32_t read_quorum, ClusterConfig* document) {
  Lists lists(document);
  bool has_advanced = false;
  for (const Move& move : document->moves) {
    const PartitionIndex partition = move.partition;
    if (!may_advance(move, lists.owners(partition), document->epochs[partition], read_quorum,
                     progress)) {
      continue;
    }
    has_advanced = true;
    if (move.phase == MovePhase::kReadOld) {
      Move next = move;
      next.phase = MovePhase::kReadNew;
      lists.set_move(partition, std::move(next));
    } else {
      lists.set_owners(partition, move.new_replicas);
      lists.set_move(partition, std::nullopt);
    }
  }
  // Do this before assemble() writes the finished moves to `document`. A member that is only now
  // losing its last partition must stay in the cluster until it has handed off that data.
  const bool has_dropped = drop_departed(progress, document);
  if (has_advanced) {
    lists.assemble();
  }
  if (has_advanced || has_dropped) {
    start_moves(document);
  }
  return has_advanced || has_dropped;
}

}  // namespace kindred
