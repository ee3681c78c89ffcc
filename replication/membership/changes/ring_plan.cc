#include "replication/membership/changes/ring_plan.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "replication/base/assert.h"
#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/ring_editor.h"
#include "replication/membership/changes/site_plan.h"
#include "replication/membership/cluster.h"
#include "replication/ring/claim.h"
#include "replication/ring/walk.h"

namespace kindred::membership {
namespace {

using ring_plan_detail::contains;
using ring_plan_detail::Owners;
using ring_plan_detail::RingEditor;

/// Returns a ring with only the default partitions (layer 0), without those of key patterns that
/// have their own replication factor.
Ring first_layer(const Ring& ring) {
  const uint32_t count = ring.slot_partitions();
  const auto flat = ring.flat_replicas().first(std::size_t{count} * ring.list_length());
  auto first = Ring::make(count, ring.replicas(), ring.list_length(), {flat.begin(), flat.end()});
  KINDRED_ASSERT(first.has_value(), "The default partitions of a valid ring form a valid ring.");
  return *std::move(first);
}

/// Chooses the replicas for a partition of any layer. It takes the replicas of the default
/// partition for the same slots, and truncates that list or appends fallback nodes. Unless the
/// layer prefers a data centre, the first node stays the same, so Redis Cluster clients that route
/// by slot still reach a replica.
Owners layer_list(const Ring& first, std::span<const ClaimMember> claims,
                  const ClusterConfig& config, PartitionIndex partition) {
  const PartitionIndex slots = partition % first.partition_count();
  const std::string_view leading = config.leader_datacenter_of(partition / first.partition_count());
  const std::size_t wanted = config.replicas_of(partition);
  const auto owners = first.owners(slots);
  Owners list(owners.begin(), owners.end());
  if (wanted > list.size() || !leading.empty()) {
    const Owners fallbacks = ring_walk(first, claims, slots);
    list.insert(list.end(), fallbacks.begin(), fallbacks.end());
  }
  if (!leading.empty()) {
    return led_from(leading, config, list, wanted);
  }
  list.resize(std::min(wanted, list.size()));
  return list;
}

Ring target_ring(const Ring& from, const ClusterConfig& config) {
  const std::vector<ClaimMember> claims = claims_of(config.members);
  const uint32_t count = from.slot_partitions();
  if (config.layers.empty()) {
    return BalancedClaim().place(&from, claims, {count, config.replicas});
  }
  const Ring before = first_layer(from);
  const Ring first = BalancedClaim().place(&before, claims, {count, config.replicas});
  ClusterConfig target = config;
  target.ring = from;
  RingEditor editor(&target);
  for (PartitionIndex partition = 0; partition < editor.count(); ++partition) {
    editor.set_owners(partition, layer_list(first, claims, config, partition));
  }
  editor.assemble();
  return target.ring;
}

/// Returns the ring as it will be once all current partition moves have finished.
Ring ring_after_moves(const ClusterConfig& config) {
  ClusterConfig after = config;
  RingEditor editor(&after);
  for (const Move& move : config.moves) {
    editor.set_owners(move.partition, move.new_replicas);
  }
  editor.assemble();
  return after.ring;
}

std::string member_text(const Member& member) {
  return member.name + " (" + address_text(member.peer_address) + ")";
}

std::string no_such_member(const ClusterConfig& config) {
  std::string names;
  for (const Member& member : config.members) {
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

/// Fails unless a member other than `going` can hold data.
Result<> check_dispensable(const ClusterConfig& config, const Member& going) {
  const auto remains = [&](const Member& member) {
    return member.id != going.id && can_hold(member);
  };
  if (std::ranges::none_of(config.members, remains)) {
    return make_error("ERR " + member_text(going) +
                      " is the last member that can hold data; RING JOIN another first");
  }
  return {};
}

Result<> add_member(const Member& joining, ClusterConfig* config) {
  if (const Member* same_id = config->find_member(joining.id)) {
    if (same_id->directory == joining.directory) {
      return {};
    }
    return make_error("ERR " + member_text(*same_id) +
                      " is a member with another data directory; RING REMOVE it first");
  }
  if (const Member* listed = find_predecessor(*config, joining)) {
    return make_error("ERR " + member_text(*listed) +
                      " is a member already; RING REMOVE or REPLACE it first");
  }
  if (config->members.size() >= kMembersMax) {
    return make_error("ERR a cluster has at most " + std::to_string(kMembersMax) +
                      " members; RING LEAVE or REMOVE one first");
  }
  Member added = joining;
  added.is_leaving = false;
  // A node without the directive must not become a site of its own, with a replica of every key.
  if (added.datacenter.empty()) {
    const std::vector<std::string> sites = datacenters_of(config->members);
    if (sites.size() > 1 && !sites.front().empty()) {
      return make_error("ERR this cluster has several data centres; restart " +
                        member_text(joining) + " with the datacenter directive");
    }
    added.datacenter = sites.front();
  }
  config->members.insert(std::ranges::upper_bound(config->members, added.id, {}, &Member::id),
                         std::move(added));
  return {};
}

Result<> mark_leaving(NodeId node, ClusterConfig* config) {
  const auto at = std::ranges::find(config->members, node, &Member::id);
  if (at == config->members.end()) {
    return make_error(no_such_member(*config));
  }
  KINDRED_TRY(check_dispensable(*config, *at));
  at->is_leaving = true;
  return {};
}

/// Counts the partitions whose only replica is on `node`.
std::size_t count_sole_replicas(const ClusterConfig& config, NodeId node) {
  std::size_t count = 0;
  for (PartitionIndex partition = 0; partition < config.ring.partition_count(); ++partition) {
    const auto owners = config.ring.owners(partition);
    const Move* move = config.find_move(partition);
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
void remove_from_partition(NodeId node, PartitionIndex partition, RingEditor* editor) {
  Owners owners = editor->owners(partition);
  std::optional<Move> move = editor->move(partition);
  const bool was_owner = std::erase(owners, node) != 0;
  const bool was_new_replica = move && std::erase(move->new_replicas, node) != 0;
  if (!was_owner && !was_new_replica) {
    return;
  }
  if (move && owners.empty()) {
    owners = move->new_replicas;  // Only the new replicas have any of the data.
    move.reset();
  } else if (was_new_replica &&
             (move->phase == MovePhase::kReadOld || move->new_replicas.empty())) {
    move.reset();
  }
  editor->set_owners(partition, std::move(owners));
  editor->set_move(partition, std::move(move));
}

/// Assigns new replicas to the partitions that have lost all of theirs, using the normal placement
/// algorithm.
void assign_orphaned_partitions(ClusterConfig* config, RingEditor* editor) {
  std::optional<Ring> target;
  for (PartitionIndex partition = 0; partition < editor->count(); ++partition) {
    if (editor->owners(partition).empty()) {
      if (!target) {
        target = target_ring(config->ring, *config);
      }
      const auto owners = target->owners(partition);
      editor->set_owners(partition, {owners.begin(), owners.end()});
      editor->set_move(partition, std::nullopt);
    }
  }
}

/// Starts moving every replica that node `gone` has in the configuration `before` to its
/// replacement, node `next`.
void reassign_replicas(const ClusterConfig& before, NodeId gone, NodeId next, RingEditor* editor) {
  for (PartitionIndex partition = 0; partition < editor->count(); ++partition) {
    const Move* move = before.find_move(partition);
    const auto owners = before.ring.owners(partition);
    Owners wanted = move != nullptr ? move->new_replicas : Owners(owners.begin(), owners.end());
    if (contains(wanted, gone)) {
      std::ranges::replace(wanted, gone, next);
      editor->set_move(partition, Move{partition, MovePhase::kReadOld, std::move(wanted)});
    }
  }
}

Result<> remove_member(const StagedChange& change, bool may_lose, ClusterConfig* config) {
  const Member* member = config->find_member(change.node);
  if (member == nullptr) {
    return make_error(no_such_member(*config));
  }
  const std::size_t lost = count_sole_replicas(*config, change.node);
  if (lost > 0 && !may_lose) {
    return make_error(
        "ERR " + member_text(*member) + " holds the only replica of " + std::to_string(lost) +
        " partitions; use RING LEAVE to transfer them, or RING REMOVE " + member->name +
        " FORCE to discard their "
        "data");
  }
  ClusterConfig next = *config;
  if (change.kind == ChangeKind::kReplace) {
    KINDRED_TRY(add_member(change.joining, &next));
    if (config->find_member(change.joining.id) != nullptr) {
      return make_error(
          "ERR " + member_text(change.joining) +
          " is a member already; RING REMOVE reassigns a dead member's partitions to existing "
          "members");
    }
  }
  KINDRED_TRY(check_dispensable(next, *member));
  std::erase_if(next.members, [&](const Member& each) { return each.id == change.node; });
  RingEditor editor(&next);
  for (PartitionIndex partition = 0; partition < editor.count(); ++partition) {
    remove_from_partition(change.node, partition, &editor);
    if (config->holds(partition, change.node)) {
      for (Member& peer : next.members) {
        peer.has_lost_peer = peer.has_lost_peer || config->holds(partition, peer.id);
      }
    }
  }
  assign_orphaned_partitions(&next, &editor);
  for (uint32_t index = 0; index <= next.layers.size(); ++index) {
    Layer& layer = next.layer_at(index);
    // Restart any lowering of a replication factor. It relies on moves that bring the remaining
    // replicas up to date, and this removal may have cancelled some of them.
    layer.reducing_to = 0;
    // A short list no longer proves that the partition has never had more replicas.
    layer.raised_from = 0;
  }
  if (change.kind == ChangeKind::kReplace) {
    reassign_replicas(*config, change.node, change.joining.id, &editor);
  }
  editor.assemble();
  *config = std::move(next);
  return {};
}

/// Changes the default replication factor. `config` may be partly changed after an error.
Result<> set_replicas(uint32_t replicas, ClusterConfig* config) {
  if (replicas != config->replicas) {
    uint8_t& most = config->default_layer.max_replicas;
    most = std::max(most, static_cast<uint8_t>(config->replicas));
    for (uint32_t layer = 0; layer <= config->layers.size(); ++layer) {
      config->layer_at(layer).raised_from = config->layer_at(layer).max_replicas;
    }
    config->replicas = replicas;
  }
  // A keyspace whose own factor equalled the old default needs a layer now.
  return add_layers(config);
}

/// Applies the kReplicas and kMatchReplicas changes. The former takes precedence for the default.
Result<> change_replicas(std::span<const StagedChange> changes, std::span<const Member> before,
                         ClusterConfig* config) {
  std::optional<uint32_t> replicas;
  if (std::ranges::count(changes, ChangeKind::kMatchReplicas, &StagedChange::kind) != 0) {
    replicas = matching_replicas(config->replicas, before, config->members);
    for (Keyspace& keyspace : config->keyspaces) {
      if (keyspace.replicas != 0) {
        keyspace.replicas =
            static_cast<uint8_t>(matching_replicas(keyspace.replicas, before, config->members));
      }
    }
  }
  for (const StagedChange& change : changes) {
    if (change.kind == ChangeKind::kReplicas) {
      replicas = change.replicas;
    }
  }
  return replicas ? set_replicas(*replicas, config) : Result<>();
}

Result<> change_members(const StagedChange& change, bool may_lose, ClusterConfig* config) {
  switch (change.kind) {
    case ChangeKind::kJoin:
      return add_member(change.joining, config);
    case ChangeKind::kLeave:
      return mark_leaving(change.node, config);
    case ChangeKind::kRemove:
    case ChangeKind::kReplace:
      return remove_member(change, may_lose, config);
    case ChangeKind::kReplicas:
    case ChangeKind::kMatchReplicas:
      break;
  }
  return {};
}

/// Zones with the same name in different data centres are distinct.
using Zones = std::set<std::pair<std::string_view, std::string_view>>;

std::size_t zones_of(std::span<const NodeId> owners, const ClusterConfig& config) {
  Zones zones;
  for (const NodeId owner : owners) {
    const Member& member = *config.find_member(owner);
    zones.emplace(member.datacenter, member.zone);
  }
  return zones.size();
}

/// Returns whether a layer has the placement that the keyspace asks for.
bool fits_layer(const Keyspace& keyspace, const ClusterConfig& config, uint32_t layer) {
  return (keyspace.replicas == 0 || keyspace.replicas == config.replicas_of_layer(layer)) &&
         (keyspace.leader_datacenter.empty() ||
          keyspace.leader_datacenter == config.leader_datacenter_of(layer));
}

/// Returns whether `config` keeps all layers (sets of partitions for key patterns) of `before` in
/// the same order. Partition numbers depend on that order, so layers may only be appended.
bool has_layers_of(const ClusterConfig& before, const ClusterConfig& config) {
  return config.layers.size() >= before.layers.size() &&
         std::ranges::equal(before.layers, std::span(config.layers).first(before.layers.size()), {},
                            &Layer::pattern, &Layer::pattern);
}

}  // namespace

ClusterConfig next_config(const ClusterConfig& config) {
  ClusterConfig next = config;
  ++next.epoch;
  return next;
}

bool may_follow(const ClusterConfig& before, const ClusterConfig& config) {
  if (config.cluster_id != before.cluster_id || config.generation != before.generation ||
      config.epoch != before.epoch + 1 || config.flush_stamp < before.flush_stamp ||
      config.ring.slot_partitions() != before.ring.slot_partitions() ||
      !has_layers_of(before, config) ||
      (config.replicas != before.replicas && config.default_layer.max_replicas == 0) ||
      config.tag_keys.empty() || !is_valid(config)) {
    return false;
  }
  for (PartitionIndex partition = 0; partition < config.ring.partition_count(); ++partition) {
    const uint64_t own_epoch = config.epoch_of(partition);
    const bool is_known = partition < before.ring.partition_count();
    if (own_epoch != config.epoch && (!is_known || own_epoch != before.epoch_of(partition))) {
      return false;
    }
    if (is_known && config.ring.owners(partition).empty() &&
        !before.ring.owners(partition).empty()) {
      return false;
    }
  }
  return true;
}

const Member* find_named(const ClusterConfig& config, std::string_view text) {
  const Member* found = nullptr;
  for (const Member& member : config.members) {
    if (id_text(member.id) == text) {
      return &member;
    }
    if (member.name == text || address_text(member.peer_address) == text) {
      if (found != nullptr) {
        return nullptr;
      }
      found = &member;
    }
  }
  return found;
}

std::string change_text(const StagedChange& change, const ClusterConfig& config) {
  const Member* member = config.find_member(change.node);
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
    case ChangeKind::kReplicas:
      return "set replicas to " + std::to_string(change.replicas);
    case ChangeKind::kMatchReplicas:
      return "match replicas to the data centres";
  }
  return {};
}

Result<> apply_change(const StagedChange& change, bool may_lose, ClusterConfig* config) {
  return apply_changes({&change, 1}, may_lose, config);
}

Result<> apply_changes(std::span<const StagedChange> changes, bool may_lose,
                       ClusterConfig* config) {
  ClusterConfig next = *config;
  ClusterConfig marked = *config;  // The members that the batch removes are marked as replaced.
  for (const StagedChange& change : changes) {
    KINDRED_TRY(change_members(change, may_lose, &next));
    const auto gone = std::ranges::find(marked.members, change.node, &Member::id);
    if (may_lose || gone == marked.members.end() ||
        (change.kind != ChangeKind::kRemove && change.kind != ChangeKind::kReplace)) {
      continue;
    }
    if (is_needed_against_former_replicas(marked, gone->id)) {
      return make_error(
          "ERR without " + member_text(*gone) +
          ", some partitions would have lost a majority of their replicas; bring it back until "
          "RING TRANSFERS is empty or, if the lost nodes will never run again, use RING "
          "REMOVE " +
          gone->name + " FORCE, which can lose acknowledged writes");
    }
    gone->is_replacement = true;
  }
  KINDRED_TRY(change_replicas(changes, config->members, &next));
  *config = std::move(next);
  return {};
}

Result<> stage_change(const StagedChange& change, ClusterConfig* config) {
  if (config->staged.size() >= kStagedMax) {
    return make_error("ERR at most " + std::to_string(kStagedMax) +
                      " changes can be staged; RING COMMIT or RING CLEAR first");
  }
  if (std::ranges::find(config->staged, change) != config->staged.end()) {
    return {};
  }
  ClusterConfig tried = *config;
  tried.staged.push_back(change);
  KINDRED_TRY(apply_staged(&tried));
  if (change.kind == ChangeKind::kReplicas) {
    std::erase_if(config->staged, [&](const auto& earlier) { return earlier.kind == change.kind; });
  }
  config->staged.push_back(change);
  return {};
}

Result<> apply_staged(ClusterConfig* config) {
  KINDRED_TRY(apply_changes(config->staged, false, config));
  config->staged.clear();
  return {};
}

bool is_needed_against_former_replicas(const ClusterConfig& config, NodeId node) {
  const bool has_lost_peer = config.find_member(node)->has_lost_peer;
  const auto remains = [&](NodeId other) {
    return other != node && !config.find_member(other)->is_replacement;
  };
  for (PartitionIndex partition = 0; partition < config.ring.partition_count(); ++partition) {
    for (const auto list : {config.ring.owners(partition), config.serving_replicas(partition)}) {
      const std::size_t before_removals =
          std::min<std::size_t>(config.replicas_for_quorum(partition), config.members.size());
      const std::size_t replicas = std::max(list.size(), has_lost_peer ? before_removals : 0);
      // A keyspace with N = 1 must not delay the repair of the replicated keys.
      if ((replicas > 1 || config.replicas == 1) && contains(list, node) &&
          2 * static_cast<std::size_t>(std::ranges::count_if(list, remains)) < replicas) {
        return true;
      }
    }
  }
  return false;
}

void readmit(Member& member, DirectoryId directory, ClusterConfig* config) {
  member.directory = directory;
  member.is_replacement = true;
  config->epochs.resize(config->ring.partition_count(), 1);
  for (PartitionIndex partition = 0; partition < config->epochs.size(); ++partition) {
    if (config->holds(partition, member.id)) {
      config->epochs[partition] = config->epoch;
    }
  }
}

Result<> add_layers(ClusterConfig* given) {
  ClusterConfig changed = *given;
  ClusterConfig* config = &changed;
  // Process general patterns first. A specific pattern's partitions are split off from those of the
  // more general pattern, which must therefore exist already.
  std::vector<const Keyspace*> rows;
  for (const Keyspace& row : config->keyspaces) {
    rows.push_back(&row);
  }
  std::ranges::sort(rows, [](const Keyspace* a, const Keyspace* b) {
    return is_more_specific(b->pattern, a->pattern);
  });
  for (const Keyspace* row : rows) {
    std::vector<std::string> patterns;
    for (const Layer& layer : config->layers) {
      patterns.push_back(layer.pattern);
    }
    const uint32_t parent_layer = enclosing_layer(patterns, row->pattern);
    const bool is_layer = std::ranges::find(patterns, row->pattern) != patterns.end();
    if (is_layer || fits_layer(*row, *config, parent_layer)) {
      continue;
    }
    const uint32_t most_layers = layers_max(config->ring.slot_partitions());
    if (config->layers.size() + 1 >= most_layers) {
      std::string error = "ERR at most " + std::to_string(most_layers - 1) +
                          " patterns can have their own replication factor (n) or "
                          "leader-datacenter; already used by:";
      for (const std::string& pattern : patterns) {
        error.append(" ").append(key_name(pattern));
      }
      return make_error(error +
                        " (deleted keyspaces still count); omit N, or use one of these patterns");
    }
    RingEditor editor(config);
    const Layer& parent = config->layer_at(parent_layer);
    const uint32_t most = parent.max_replicas == 0 ? config->replicas : parent.max_replicas;
    config->layers.push_back({row->pattern, static_cast<uint8_t>(most), 0, parent.raised_from});
    editor.add_layer(parent_layer);
    editor.assemble();
  }
  for (uint32_t layer = 0; layer <= config->layers.size(); ++layer) {
    if (uint8_t& most = config->layer_at(layer).max_replicas; most != 0) {
      most = std::max(most, static_cast<uint8_t>(config->replicas_of_layer(layer)));
    }
  }
  *given = std::move(changed);
  return {};
}

namespace {

/// Advances the lowering of replication factors, which takes two calls. The first sets
/// `reducing_to`, so that start_moves() makes the remaining replicas catch up. The second, after
/// those moves, makes the lower factor final. Call this only while no partition is moving.
void update_replica_reductions(ClusterConfig* config) {
  for (uint32_t i = 0; i <= config->layers.size(); ++i) {
    Layer& layer = config->layer_at(i);
    const auto wanted = static_cast<uint8_t>(config->replicas_of_layer(i));
    if (layer.reducing_to == wanted) {
      layer.max_replicas = wanted;
    }
    layer.reducing_to = layer.max_replicas > wanted ? wanted : 0;
  }
}

}  // namespace

void start_moves(ClusterConfig* config) {
  if (!config->moves.empty()) {
    return split_groups(config);
  }
  update_replica_reductions(config);
  const Ring target = target_ring(config->ring, *config);
  RingEditor editor(config);
  for (PartitionIndex partition = 0; partition < editor.count(); ++partition) {
    const auto wanted = target.owners(partition);
    Owners owners(wanted.begin(), wanted.end());
    const uint32_t layer = partition / config->ring.slot_partitions();
    const bool all_catch_up = config->layer_at(layer).reducing_to != 0;
    if (std::ranges::equal(owners, editor.owners(partition)) && !all_catch_up) {
      continue;
    }
    const bool is_only_reordered =
        std::ranges::is_permutation(owners, editor.owners(partition)) && !all_catch_up;
    if (editor.owners(partition).empty() || is_only_reordered) {
      editor.set_owners(partition, std::move(owners));  // No data needs to be transferred.
    } else {
      editor.set_move(partition, Move{partition, MovePhase::kReadOld, std::move(owners)});
    }
  }
  editor.assemble();
  for (Member& member : config->members) {
    member.has_lost_peer = member.has_lost_peer && !config->moves.empty();
  }
  split_groups(config);
}

Result<RingPlan> plan_staged(const ClusterConfig& config) {
  RingPlan plan;
  ClusterConfig next = next_config(config);
  KINDRED_TRY(apply_staged(&next));
  const Ring before = ring_after_moves(config);
  const Ring after = target_ring(ring_after_moves(next), next);
  Zones zones;
  std::set<std::string_view> sites;
  for (const Member& member : next.members) {
    if (can_hold(member)) {
      zones.emplace(member.datacenter, member.zone);
      sites.insert(member.datacenter);
    }
  }
  for (PartitionIndex partition = 0; partition < after.partition_count(); ++partition) {
    const auto from = before.owners(partition);
    const auto to = after.owners(partition);
    if (!std::ranges::is_permutation(from, to)) {
      plan.moves.push_back({partition, {from.begin(), from.end()}, {to.begin(), to.end()}});
    }
    for (const NodeId node : to) {
      plan.replicas_to_receive[node] += contains(from, node) ? 0 : 1;
    }
    const std::size_t zone_count = zones_of(to, next);
    const uint32_t wanted = next.replicas_of(partition);
    if (to.size() < wanted || (zones.size() > sites.size() && zone_count < wanted)) {
      plan.crowded.push_back({partition, to.size(), zone_count});
    }
  }
  std::erase_if(plan.replicas_to_receive, [](const auto& entry) { return entry.second == 0; });
  plan.replicas = next.replicas;
  plan.warning = placement_warning(next);
  plan.members = std::move(next.members);
  return plan;
}

}  // namespace kindred::membership
