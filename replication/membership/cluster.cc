#include "replication/membership/cluster.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string_view>
#include <unordered_set>

#include "replication/base/text.h"
#include "replication/ring/claim.h"

namespace kindred::membership {
namespace {

bool is_valid_address(const Address& address) {
  return !address.host.empty() && address.host.size() <= kNameBytesMax && address.port != 0;
}

bool is_valid_move(const Move& move, const Ring& ring, const std::unordered_set<NodeId>& members) {
  const auto& owners = move.new_replicas;
  if (move.partition >= ring.partition_count() || owners.size() > kReplicasMax ||
      (move.phase != MovePhase::kReadOld && move.phase != MovePhase::kReadNew)) {
    return false;
  }
  return std::ranges::all_of(owners, [&](const NodeId& owner) {
    return members.contains(owner) && std::ranges::count(owners, owner) == 1;
  });
}

bool are_valid(const std::vector<Move>& moves, const Ring& ring,
               const std::unordered_set<NodeId>& members) {
  return std::ranges::adjacent_find(moves, std::greater_equal(), &Move::partition) == moves.end() &&
         std::ranges::all_of(moves,
                             [&](const Move& move) { return is_valid_move(move, ring, members); });
}

bool are_valid(const std::vector<CommittedUser>& users) {
  return users.size() <= kUsersMax &&
         std::ranges::adjacent_find(users, std::greater_equal(), &CommittedUser::name) ==
             users.end() &&
         std::ranges::all_of(users, [](const CommittedUser& user) {
           return !user.name.empty() && user.name.size() <= kNameBytesMax &&
                  user.rules.size() <= kUserRulesBytesMax;
         });
}

bool are_valid(const std::vector<CommittedSetting>& settings) {
  return settings.size() <= kSettingsMax &&
         std::ranges::adjacent_find(settings, std::greater_equal(), &CommittedSetting::name) ==
             settings.end() &&
         std::ranges::all_of(settings, [](const CommittedSetting& setting) {
           return setting.name.size() <= kNameBytesMax && setting.value.size() <= kNameBytesMax;
         });
}

bool are_valid(const std::vector<Layer>& layers, const Ring& ring) {
  for (std::size_t i = 0; i < layers.size(); ++i) {
    const auto first = std::ranges::find(layers, layers[i].pattern, &Layer::pattern);
    if (!validate_pattern(layers[i].pattern) || layers[i].max_replicas == 0 ||
        layers[i].max_replicas > kReplicasMax || layers[i].reducing_to > layers[i].max_replicas ||
        &*first != &layers[i]) {
      return false;
    }
  }
  return ring.layers() == 1 + layers.size();
}

bool are_valid(const LogGroups& groups, const Ring& ring) {
  const auto is_partition = [&](uint16_t number) { return number < ring.partition_count(); };
  return groups.per_replica_set != 0 && groups.lanes != 0 &&
         (groups.entries.empty() || groups.entries.size() == ring.partition_count()) &&
         std::ranges::all_of(groups.entries, [&](const LogGroups::Entry& entry) {
           return is_partition(entry.group) && groups.group_of(entry.group) == entry.group &&
                  std::ranges::all_of(entry.sources, is_partition);
         });
}

bool is_valid_change(const StagedChange& change) {
  if (change.kind == ChangeKind::kReplicas) {
    return change.replicas >= 1 && change.replicas <= kReplicasMax;
  }
  const bool has_joining = change.kind == ChangeKind::kJoin || change.kind == ChangeKind::kReplace;
  return (!has_joining || is_valid(change.joining)) &&
         (change.kind == ChangeKind::kJoin || change.kind == ChangeKind::kMatchReplicas ||
          change.node != 0);
}

bool are_valid(const std::vector<Database>& databases, Stamp flush_stamp) {
  DatabaseSet numbers;
  for (const Database& database : databases) {
    if (database.number < databases.size() && database.flush_stamp <= flush_stamp) {
      numbers |= only_database(database.number);
    }
  }
  return numbers.count() == databases.size() &&
         (databases.empty() || databases.size() == kDatabases);
}

constexpr std::string_view kGeneratedPrefix = "node-";
constexpr std::size_t kGeneratedDigits = 8;

bool has_generated_name(const Member& member) {
  return member.name.starts_with(kGeneratedPrefix) &&
         member.name.size() == kGeneratedPrefix.size() + kGeneratedDigits &&
         member.name.find_first_not_of("0123456789abcdef", kGeneratedPrefix.size()) ==
             std::string::npos;
}

/// Returns the only member that matches, or null if none or several do.
const Member* only_member(const ClusterConfig& config, const auto& matches) {
  return std::ranges::count_if(config.members, matches) == 1
             ? &*std::ranges::find_if(config.members, matches)
             : nullptr;
}

}  // namespace

std::string_view ClusterConfig::unfinished_import() const {
  const auto found =
      std::ranges::find(settings, std::string_view(kUnfinishedImport), &CommittedSetting::name);
  return found != settings.end() ? found->value : std::string_view();
}

const Member* ClusterConfig::find_member(NodeId id) const {
  const auto found = std::ranges::find(members, id, &Member::id);
  return found == members.end() ? nullptr : &*found;
}

const Member* ClusterConfig::find_peer_address(const Address& address) const {
  const auto found = std::ranges::find(members, address, &Member::peer_address);
  return found == members.end() ? nullptr : &*found;
}

const Move* ClusterConfig::find_move(PartitionIndex partition) const {
  const auto found = std::ranges::lower_bound(moves, partition, {}, &Move::partition);
  return found == moves.end() || found->partition != partition ? nullptr : &*found;
}

KeyPartitions ClusterConfig::partitions() const {
  std::vector<std::string> patterns;
  for (const Layer& layer : layers) {
    patterns.push_back(layer.pattern);
  }
  return {ring.slot_partitions(), patterns};
}

uint32_t ClusterConfig::replicas_of_layer(uint32_t layer) const {
  return layer == 0 ? replicas
                    : replication_factor_for(keyspaces, layers[layer - 1].pattern, replicas);
}

std::string_view ClusterConfig::leader_datacenter_of(uint32_t layer) const {
  return layer == 0 ? "" : leader_datacenter_for(keyspaces, layers[layer - 1].pattern);
}

uint32_t ClusterConfig::replicas_for_quorum(PartitionIndex partition) const {
  const uint32_t layer = layers.empty() ? 0 : partition / ring.slot_partitions();
  if (layer_at(layer).max_replicas == 0) {
    return replicas;
  }
  const uint32_t wanted = replicas_of_layer(layer);
  const uint32_t most = max_replicas_of(partition);
  const uint32_t reducing_to = layer_at(layer).reducing_to;
  if (reducing_to != wanted) {
    // No move has copied the earlier writes to the replicas that a lower factor would keep.
    return most;
  }
  // Such a move has finished copying once it serves reads from its new replicas.
  const Move* move = find_move(partition);
  return move != nullptr && move->phase == MovePhase::kReadOld ? most : wanted;
}

uint32_t ClusterConfig::max_replicas_of(PartitionIndex partition) const {
  const Layer& layer = layer_at(layers.empty() ? 0 : partition / ring.slot_partitions());
  if (layer.max_replicas == 0) {
    return replicas;
  }
  // Quorums that are sized for the higher factor could need every one of the old replicas.
  const bool awaits_replicas = layer.raised_from != 0 &&
                               ring.owners(partition).size() <= layer.raised_from &&
                               serving_replicas(partition).size() <= layer.raised_from;
  return awaits_replicas ? std::min(layer.raised_from, layer.max_replicas) : layer.max_replicas;
}

std::span<const NodeId> ClusterConfig::serving_replicas(PartitionIndex partition) const {
  const Move* move = find_move(partition);
  if (move != nullptr && move->phase == MovePhase::kReadNew) {
    return move->new_replicas;
  }
  return ring.owners(partition);
}

bool ClusterConfig::holds(PartitionIndex partition, NodeId node) const {
  const Move* move = find_move(partition);
  return ring.owns(partition, node) ||
         (move != nullptr &&
          std::ranges::find(move->new_replicas, node) != move->new_replicas.end());
}

std::vector<ClaimMember> claims_of(std::span<const Member> members) {
  std::vector<ClaimMember> claims;
  claims.reserve(members.size());
  for (const Member& member : members) {
    claims.push_back(
        {member.id, member.is_leaving ? 0 : member.weight, member.zone, member.datacenter});
  }
  return claims;
}

std::vector<NodeId> nodes_in(const ClusterConfig& config, std::string_view datacenter,
                             std::span<const NodeId> nodes) {
  std::vector<NodeId> found;
  std::ranges::copy_if(nodes, std::back_inserter(found), [&](NodeId node) {
    return config.find_member(node)->datacenter == datacenter;
  });
  return found;
}

std::vector<std::string> datacenters_of(std::span<const Member> members) {
  std::set<std::string> names;
  for (const Member& member : members) {
    names.insert(member.datacenter);
  }
  return {names.begin(), names.end()};
}

std::string address_text(const Address& address) {
  const bool is_ipv6 = address.host.find(':') != std::string::npos;
  return (is_ipv6 ? "[" + address.host + "]" : address.host) + ":" + std::to_string(address.port);
}

std::optional<Address> address_from_text(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) {
    return std::nullopt;
  }
  std::string_view host = text.substr(0, colon);
  if (host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  }
  const uint16_t port = parse_number<uint16_t>(text.substr(colon + 1)).value_or(0);
  if (port == 0 || host.empty() || host.size() > kNameBytesMax) {
    return std::nullopt;
  }
  return Address{std::string(host), port};
}

DatabaseId ClusterConfig::database_numbered(uint8_t number) const {
  const auto found = std::ranges::find(databases, number, &Database::number);
  return found == databases.end() ? number : static_cast<DatabaseId>(found - databases.begin());
}

std::string id_text(uint64_t id) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string text(16, '0');
  for (auto digit = text.rbegin(); digit != text.rend(); ++digit, id >>= 4) {
    *digit = kDigits[id & 0xf];
  }
  return text;
}

bool is_valid(const Member& member) {
  return member.id != 0 && member.directory != 0 && member.name.size() <= kNameBytesMax &&
         member.zone.size() <= kNameBytesMax && member.datacenter.size() <= kNameBytesMax &&
         member.weight <= kWeightMax && is_valid_address(member.client_address) &&
         is_valid_address(member.peer_address);
}

bool is_valid(const ClusterConfig& config) {
  if (config.cluster_id == 0 || config.epoch == 0 || config.replicas == 0 ||
      config.replicas > kReplicasMax || config.default_layer.max_replicas > kReplicasMax ||
      config.members.empty() || config.members.size() > kMembersMax ||
      config.tag_keys.size() > kTagKeysMax || config.ring.partition_count() == 0) {
    return false;
  }
  std::unordered_set<NodeId> ids;
  for (const Member& member : config.members) {
    if (!is_valid(member) || !ids.insert(member.id).second) {
      return false;
    }
  }
  // Short replica lists are padded with zeros.
  const auto is_member_or_padding = [&](NodeId node) { return node == 0 || ids.contains(node); };
  return std::ranges::all_of(config.ring.flat_replicas(), is_member_or_padding) &&
         are_valid(config.moves, config.ring, ids) && config.staged.size() <= kStagedMax &&
         config.ancestors.size() <= kAncestorsMax && kindred::is_valid(config.keyspaces) &&
         are_valid(config.layers, config.ring) && are_valid(config.users) &&
         are_valid(config.settings) && are_valid(config.log_groups, config.ring) &&
         are_valid(config.databases, config.flush_stamp) &&
         kindred::is_valid(config.key_migration.other) && kindred::is_valid(config.colocations) &&
         kindred::is_valid(config.other_colocations) &&
         std::ranges::all_of(config.staged, is_valid_change) &&
         (config.epochs.empty() || config.epochs.size() == config.ring.partition_count());
}

std::string generated_name(NodeId node) {
  return std::string(kGeneratedPrefix) + id_text(node).substr(0, kGeneratedDigits);
}

const Member* find_predecessor(const ClusterConfig& config, const Member& node) {
  if (const Member* listed = config.find_member(node.id)) {
    return listed;
  }
  const auto has_name = [&](const Member& member) { return member.name == node.name; };
  if (const Member* named = only_member(config, has_name)) {
    return named;
  }
  return only_member(config, [&](const Member& member) {
    return member.peer_address == node.peer_address &&
           (has_name(member) || (has_generated_name(member) && has_generated_name(node)));
  });
}

bool is_listed_elsewhere(const ClusterConfig& config, NodeId sender, const Address& from) {
  const Member* listed = config.find_member(sender);
  return listed != nullptr && listed->peer_address != from;
}

bool is_lone_founder(const ClusterConfig& config) {
  return config.members.size() == 1 && config.epoch == 1;
}

}  // namespace kindred::membership
