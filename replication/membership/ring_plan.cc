#include "replication/membership/ring_plan.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <set>
#include <utility>

#include "replication/base/assert.h"
#include "replication/causal/bug_bank.h"
#include "replication/membership/ring_lists.h"
#include "replication/ring/claim.h"
#include "replication/ring/walk.h"

namespace kindred {
namespace {

using ring_plan_detail::contains;
using ring_plan_detail::Lists;
using ring_plan_detail::Owners;

bool is_same(std::span<const NodeId> a, std::span<const NodeId> b) {
  return std::ranges::equal(a, b);
}

bool has_same_nodes(std::span<const NodeId> a, std::span<const NodeId> b) {
  return a.size() == b.size() &&
         std::ranges::all_of(a, [&](NodeId node) { return contains(b, node); });
}

/// Returns a ring with only the default partitions (layer 0), without those of key patterns that
/// have their own replication factor.
Ring first_layer(const Ring& ring) {
  const auto flat = ring.flat_replicas().first(std::size_t{ring.slot_partitions()} * ring.copies());
  auto first = Ring::make(ring.slot_partitions(), ring.replicas(), ring.copies(),
                          {flat.begin(), flat.end()});
  KINDRED_ASSERT(first.has_value(), "a layer of a ring makes a ring");
  return *std::move(first);
}

/// Chooses `wanted` replicas for a partition of a key pattern with its own replication factor. It
/// takes the replicas of the default partition for the same slots, and truncates that list or
/// appends fallback nodes. The first node stays the same, so Redis Cluster clients that route by
/// slot still reach a replica.
Owners layer_list(const Ring& first, std::span<const ClaimMember> claims, PartitionIndex slots,
                  std::size_t wanted) {
  const auto owners = first.owners(slots);
  Owners list(owners.begin(), owners.begin() + std::min(wanted, owners.size()));
  if (wanted > list.size()) {
    for (const NodeId node : ring_walk(first, claims, slots)) {
      if (list.size() < wanted) {
        list.push_back(node);
      }
    }
  }
  return list;
}

Ring target_ring(const Ring& from, const ClusterConfig& document) {
  std::vector<ClaimMember> claims;
  for (const Member& member : document.members) {
    if (!member.is_leaving) {
      claims.push_back({member.id, member.weight, member.zone});
    }
  }
  const uint32_t count = from.slot_partitions();
  if (document.layers.empty()) {
    return BalancedClaim().place(&from, claims, {count, document.replicas});
  }
  const Ring before = first_layer(from);
  const Ring first = BalancedClaim().place(&before, claims, {count, document.replicas});
  ClusterConfig target = document;
  target.ring = from;
  Lists lists(&target);
  for (PartitionIndex partition = 0; partition < lists.count(); ++partition) {
    lists.set_owners(partition,
                     layer_list(first, claims, partition % count, document.replicas_of(partition)));
  }
  lists.assemble();
  return target.ring;
}

/// Returns the ring as it will be once all current partition moves have finished.
Ring ring_after_moves(const ClusterConfig& document) {
  ClusterConfig after = document;
  Lists lists(&after);
  for (const Move& move : document.moves) {
    lists.set_owners(move.partition, move.new_replicas);
    lists.set_move(move.partition, std::nullopt);
  }
  lists.assemble();
  return after.ring;
}

std::string member_text(const Member& member) {
  return member.name + " (" + address_text(member.peer_address) + ")";
}

std::string no_such_member(const ClusterConfig& document) {
  std::string names;
  for (const Member& member : document.members) {
    names += (names.empty() ? "" : ", ") + member_text(member);
    if (names.size() > 400) {
      names += ", …";
      break;
    }
  }
  return "ERR no such member; members are " + names;
}

bool can_hold(const Member& member) {
  return !member.is_leaving && member.weight > 0;
}

/// Returns whether a member other than `node` can hold data.
bool can_do_without(const ClusterConfig& document, NodeId node) {
  return std::ranges::any_of(document.members, [&](const Member& member) {
    return member.id != node && can_hold(member);
  });
}

std::string add_member(const Member& joining, ClusterConfig* document) {
  const Member* same_id = document->find_member(joining.id);
  const Member* same_address = document->find_peer_address(joining.peer_address);
  if (same_id != nullptr && same_id == same_address) {
    return same_id->directory == joining.directory
               ? ""
               : "ERR " + member_text(*same_id) + " is a member with another data directory";
  }
  if (same_id != nullptr || same_address != nullptr) {
    return "ERR " + member_text(same_id != nullptr ? *same_id : *same_address) +
           " is a member already; RING REMOVE or REPLACE it first";
  }
  if (document->members.size() >= kMembersMax) {
    return "ERR a cluster has at most " + std::to_string(kMembersMax) + " members";
  }
  Member added = joining;
  added.is_leaving = false;
  document->members.insert(std::ranges::upper_bound(document->members, added.id, {}, &Member::id),
                           std::move(added));
  return {};
}

std::string mark_leaving(NodeId node, ClusterConfig* document) {
  const auto at = std::ranges::find(document->members, node, &Member::id);
  if (at == document->members.end()) {
    return no_such_member(*document);
  }
  if (!can_do_without(*document, node)) {
    return "ERR " + member_text(*at) +
           " is the last member that can hold data; RING JOIN another first";
  }
  at->is_leaving = true;
  return {};
}

/// Counts the partitions whose only replica is on `node`.
std::size_t count_sole_replicas(const ClusterConfig& document, NodeId node) {
  std::size_t count = 0;
  for (PartitionIndex partition = 0; partition < document.ring.partition_count(); ++partition) {
    const auto owners = document.ring.owners(partition);
    const Move* move = document.find_move(partition);
    const bool has_new =
        move != nullptr && move->phase == MovePhase::kReadNew &&
        std::ranges::any_of(move->new_replicas, [&](NodeId n) { return n != node; });
    count += owners.size() == 1 && owners[0] == node && !has_new;
  }
  return count;
}

/// Removes `node` from a partition's current and future replica lists. If the partition is moving
/// to that node and the old replicas still serve reads, the move is cancelled. That is safe because
/// every acknowledged write has reached a write quorum of the old replicas.
void strike(NodeId node, PartitionIndex partition, Lists* lists) {
  Owners owners = lists->owners(partition);
  std::optional<Move> move = lists->move(partition);
  const bool was_owner = std::erase(owners, node) != 0;
  if (!was_owner && (!move || !contains(move->new_replicas, node))) {
    return;
  }
  if (move && owners.empty()) {
    std::erase(move->new_replicas, node);
    owners = move->new_replicas;  // Only the new replicas have any of the data.
    move.reset();
  } else if (move && contains(move->new_replicas, node)) {
    std::erase(move->new_replicas, node);
    if (move->phase == MovePhase::kReadOld || move->new_replicas.empty()) {
      move.reset();
    }
  }
  lists->set_owners(partition, std::move(owners));
  lists->set_move(partition, std::move(move));
}

/// Assigns new replicas to the partitions that have lost all of theirs, using the normal placement
/// algorithm.
void give_away_orphans(ClusterConfig* document, Lists* lists) {
  std::optional<Ring> target;
  for (PartitionIndex partition = 0; partition < lists->count(); ++partition) {
    if (lists->owners(partition).empty()) {
      if (!target) {
        target = target_ring(document->ring, *document);
      }
      const auto owners = target->owners(partition);
      lists->set_owners(partition, {owners.begin(), owners.end()});
      lists->set_move(partition, std::nullopt);
    }
  }
}

/// Starts moving every replica that node `gone` has in the configuration `before` to its
/// replacement, node `next`.
void reassign_replicas(const ClusterConfig& before, NodeId gone, NodeId next, Lists* lists) {
  for (PartitionIndex partition = 0; partition < lists->count(); ++partition) {
    const Move* move = before.find_move(partition);
    const auto owners = before.ring.owners(partition);
    Owners wanted = move != nullptr ? move->new_replicas : Owners(owners.begin(), owners.end());
    if (contains(wanted, gone)) {
      std::ranges::replace(wanted, gone, next);
      lists->set_move(partition, Move{partition, MovePhase::kReadOld, std::move(wanted)});
    }
  }
}

std::string remove_member(const StagedChange& change, bool may_lose, ClusterConfig* document) {
  const Member* member = document->find_member(change.node);
  if (member == nullptr) {
    return no_such_member(*document);
  }
  const std::size_t lost = count_sole_replicas(*document, change.node);
  if (lost > 0 && !may_lose) {
    return "ERR " + member_text(*member) + " holds the only replica of " + std::to_string(lost) +
           " partitions; use RING LEAVE to transfer them, or RING REMOVE … FORCE to discard their "
           "data";
  }
  ClusterConfig next = *document;
  if (change.kind == ChangeKind::kReplace) {
    if (std::string error = add_member(change.joining, &next); !error.empty()) {
      return error;
    }
    if (document->find_member(change.joining.id) != nullptr) {
      return "ERR " + member_text(change.joining) +
             " is a member already; RING REMOVE reassigns a dead member's partitions to existing "
             "members";
    }
  }
  if (!can_do_without(next, change.node)) {
    return "ERR " + member_text(*member) +
           " is the last member that can hold data; RING JOIN another first";
  }
  std::erase_if(next.members, [&](const Member& each) { return each.id == change.node; });
  Lists lists(&next);
  for (PartitionIndex partition = 0; partition < lists.count(); ++partition) {
    strike(change.node, partition, &lists);
  }
  give_away_orphans(&next, &lists);
  for (Layer& layer : next.layers) {
    // Restart any lowering of a replication factor. It relies on moves that bring the remaining
    // replicas up to date, and this removal may have cancelled some of them.
    layer.reducing_to = 0;
  }
  if (change.kind == ChangeKind::kReplace) {
    reassign_replicas(*document, change.node, change.joining.id, &lists);
  }
  lists.assemble();
  *document = std::move(next);
  return {};
}

std::size_t zones_of(std::span<const NodeId> owners, const ClusterConfig& document) {
  std::set<std::string> zones;
  for (const NodeId owner : owners) {
    zones.insert(document.find_member(owner)->zone);
  }
  return zones.size();
}

/// Returns whether `document` keeps all layers (sets of partitions for key patterns) of `before` in
/// the same order. Partition numbers depend on that order, so layers may only be appended.
bool has_layers_of(const ClusterConfig& before, const ClusterConfig& document) {
  return document.layers.size() >= before.layers.size() &&
         std::ranges::equal(before.layers, std::span(document.layers).first(before.layers.size()),
                            {}, &Layer::pattern, &Layer::pattern);
}

}  // namespace

ClusterConfig next_config(const ClusterConfig& document) {
  ClusterConfig next = document;
  ++next.epoch;
  return next;
}

bool may_follow(const ClusterConfig& before, const ClusterConfig& document) {
  if (document.cluster_id != before.cluster_id || document.generation != before.generation ||
      document.epoch != before.epoch + 1 || document.flush_stamp < before.flush_stamp ||
      document.ring.slot_partitions() != before.ring.slot_partitions() ||
      !has_layers_of(before, document) || document.replicas != before.replicas ||
      document.tag_keys.empty() || !is_valid(document)) {
    return false;
  }
  for (PartitionIndex partition = 0; partition < document.ring.partition_count(); ++partition) {
    const uint64_t own_epoch = document.epoch_of(partition);
    const bool is_known = partition < before.ring.partition_count();
    if (own_epoch != document.epoch && (!is_known || own_epoch != before.epoch_of(partition)) &&
        !KINDRED_BUG(layer_split_without_a_step)) {
      return false;
    }
    if (is_known && document.ring.owners(partition).empty() &&
        !before.ring.owners(partition).empty()) {
      return false;
    }
  }
  return true;
}

const Member* find_named(const ClusterConfig& document, std::string_view text) {
  const Member* found = nullptr;
  for (const Member& member : document.members) {
    if (id_text(member.id) == text || address_text(member.peer_address) == text) {
      return &member;
    }
    if (member.name == text) {
      if (found != nullptr) {
        return nullptr;
      }
      found = &member;
    }
  }
  return found;
}

std::string change_text(const StagedChange& change, const ClusterConfig& document) {
  const Member* member = document.find_member(change.node);
  const std::string node = member != nullptr ? member_text(*member) : id_text(change.node);
  switch (change.kind) {
    case ChangeKind::kJoin:
      return "join " + member_text(change.joining);
    case ChangeKind::kLeave:
      return "leave " + node;
    case ChangeKind::kRemove:
      return "remove " + node;
    case ChangeKind::kReplace:
      return "replace " + node + " by " + member_text(change.joining);
  }
  return {};
}

std::string apply_change(const StagedChange& change, bool may_lose, ClusterConfig* document) {
  switch (change.kind) {
    case ChangeKind::kJoin:
      return add_member(change.joining, document);
    case ChangeKind::kLeave:
      return mark_leaving(change.node, document);
    case ChangeKind::kRemove:
    case ChangeKind::kReplace:
      return remove_member(change, may_lose, document);
  }
  return "ERR unknown kind of change";
}

std::string stage_change(const StagedChange& change, ClusterConfig* document) {
  if (document->staged.size() >= kStagedMax) {
    return "ERR at most " + std::to_string(kStagedMax) +
           " changes can be staged; RING COMMIT or RING CLEAR first";
  }
  if (std::ranges::find(document->staged, change) != document->staged.end()) {
    return {};
  }
  ClusterConfig tried = *document;
  tried.staged.push_back(change);
  if (std::string error = apply_staged(&tried); !error.empty()) {
    return error;
  }
  document->staged.push_back(change);
  return {};
}

std::string apply_staged(ClusterConfig* document) {
  ClusterConfig next = *document;
  for (const StagedChange& change : document->staged) {
    if (std::string error = apply_change(change, false, &next); !error.empty()) {
      return error;
    }
  }
  next.staged.clear();
  *document = std::move(next);
  return {};
}

std::string add_layers(ClusterConfig* given) {
  ClusterConfig changed = *given;
  ClusterConfig* document = &changed;
  // Process general patterns first. A specific pattern's partitions are split off from those of the
  // more general pattern, which must therefore exist already.
  std::vector<const Keyspace*> rows;
  for (const Keyspace& row : document->keyspaces) {
    rows.push_back(&row);
  }
  std::ranges::sort(rows, [](const Keyspace* a, const Keyspace* b) {
    return is_more_specific(b->pattern, a->pattern);
  });
  for (const Keyspace* row : rows) {
    std::vector<std::string> patterns;
    for (const Layer& layer : document->layers) {
      patterns.push_back(layer.pattern);
    }
    const uint32_t around = enclosing_layer(patterns, row->pattern);
    const bool is_layer = std::ranges::find(patterns, row->pattern) != patterns.end();
    if (row->copies == 0 || is_layer || row->copies == document->replicas_of_layer(around)) {
      continue;
    }
    const uint32_t most_layers = layers_max(document->ring.slot_partitions());
    if (document->layers.size() + 1 >= most_layers) {
      std::string error = "ERR at most " + std::to_string(most_layers - 1) +
                          " patterns can have their own replication factor (n); already used by:";
      for (const std::string& pattern : patterns) {
        error.append(" ").append(key_name(pattern));
      }
      return error + " (deleted keyspaces still count)";
    }
    Lists lists(document);
    const uint32_t most =
        around == 0 ? document->replicas : document->layers[around - 1].max_replicas;
    document->layers.push_back({row->pattern, static_cast<uint8_t>(most), 0});
    lists.add_layer(around);
    lists.assemble();
  }
  for (uint32_t layer = 1; layer <= document->layers.size(); ++layer) {
    uint8_t& most = document->layers[layer - 1].max_replicas;
    most = std::max(most, static_cast<uint8_t>(document->replicas_of_layer(layer)));
  }
  *given = std::move(changed);
  return {};
}

namespace {

/// Advances the lowering of replication factors, which takes two calls. The first sets
/// `reducing_to`, so that start_moves() makes the remaining replicas catch up. The second, after
/// those moves, makes the lower factor final. Call this only while no partition is moving.
void update_replica_reductions(ClusterConfig* document) {
  for (uint32_t i = 0; i < document->layers.size(); ++i) {
    Layer& layer = document->layers[i];
    const auto wanted = static_cast<uint8_t>(document->replicas_of_layer(i + 1));
    if (layer.reducing_to == wanted) {
      layer.max_replicas = wanted;
    }
    layer.reducing_to = layer.max_replicas > wanted ? wanted : 0;
  }
}

}  // namespace

void start_moves(ClusterConfig* document) {
  if (!document->moves.empty()) {
    return;
  }
  update_replica_reductions(document);
  const Ring target = target_ring(document->ring, *document);
  Lists lists(document);
  for (PartitionIndex partition = 0; partition < lists.count(); ++partition) {
    const auto wanted = target.owners(partition);
    Owners owners(wanted.begin(), wanted.end());
    const uint32_t layer = partition / document->ring.slot_partitions();
    const bool all_catch_up = layer != 0 && document->layers[layer - 1].reducing_to != 0;
    if (is_same(owners, lists.owners(partition)) && !all_catch_up) {
      continue;
    }
    const bool is_order = has_same_nodes(owners, lists.owners(partition)) && !all_catch_up;
    if (lists.owners(partition).empty() || is_order) {
      lists.set_owners(partition, std::move(owners));  // No data needs to be transferred.
    } else {
      lists.set_move(partition, Move{partition, MovePhase::kReadOld, std::move(owners)});
    }
  }
  lists.assemble();
}

RingPlan plan_staged(const ClusterConfig& document) {
  RingPlan plan;
  ClusterConfig next = next_config(document);
  plan.error = apply_staged(&next);
  if (!plan.error.empty()) {
    return plan;
  }
  const Ring before = ring_after_moves(document);
  const Ring after = target_ring(ring_after_moves(next), next);
  std::set<std::string> zones;
  for (const Member& member : next.members) {
    if (can_hold(member)) {
      zones.insert(member.zone);
    }
  }
  for (PartitionIndex partition = 0; partition < after.partition_count(); ++partition) {
    const auto from = before.owners(partition);
    const auto to = after.owners(partition);
    if (!has_same_nodes(from, to)) {
      plan.moves.push_back({partition, {from.begin(), from.end()}, {to.begin(), to.end()}});
    }
    for (const NodeId node : to) {
      plan.replicas_to_receive[node] += contains(from, node) ? 0 : 1;
    }
    const std::size_t zone_count = zones_of(to, next);
    const uint32_t wanted = next.replicas_of(partition);
    if (to.size() < wanted || (zones.size() > 1 && zone_count < wanted)) {
      plan.crowded.push_back({partition, to.size(), zone_count});
    }
  }
  std::erase_if(plan.replicas_to_receive, [](const auto& entry) { return entry.second == 0; });
  plan.members = std::move(next.members);
  return plan;
}

}  // namespace kindred
