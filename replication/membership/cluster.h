#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/dot.h"
#include "replication/keyspace/key_groups.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/keyspace/keyspace.h"
#include "replication/membership/log_groups.h"
#include "replication/membership/protocol_version.h"
#include "replication/ring/ring.h"

namespace kindred::membership {

/// The random id of a cluster. Every peer frame carries it.
using ClusterId = uint64_t;
/// The random id of a data directory. Paxos votes belong to the directory, so a wiped node counts
/// as a different voter.
using DirectoryId = uint64_t;

struct Address {
  std::string host;
  uint16_t port = 0;
  friend auto operator<=>(const Address&, const Address&) = default;
};

/// A member's entry in the cluster configuration.
struct Member {
  NodeId id = 0;
  DirectoryId directory = 0;
  std::string name;
  Address client_address;  // The address announced to clients.
  Address peer_address;    // The address announced to peers.
  std::string zone;
  uint32_t weight = 1;
  /// A leaving member is assigned no partitions, and is removed once it has handed off its data.
  bool is_leaving = false;
  /// The name of the member's data centre. Members without one form a single unnamed data centre.
  std::string datacenter = {};
  /// True from the admission of a new data directory until the member has bootstrapped all its
  /// replicas. Meanwhile some of their peers may not have rejected the former directory.
  bool is_replacement = false;
  /// True from the removal of a member that shared a partition with this one until all moves have
  /// finished. It tells a list of replicas that has shrunk from one that has yet to grow.
  bool has_lost_peer = false;
  friend bool operator==(const Member&, const Member&) = default;
};

/// The phase of a partition's move from its old replicas to new ones. In both phases a write needs
/// a quorum of each set. See docs/design/membership.md.
enum class MovePhase : uint8_t {
  kReadOld = 1,  // The old replicas serve requests while the new ones copy the data.
  kReadNew = 2,  // The new replicas have copied all the data and serve requests.
};

/// A partition that is moving to a new list of replicas. ClusterConfig::ring keeps the old list
/// until the move finishes.
struct Move {
  PartitionIndex partition = 0;
  MovePhase phase = MovePhase::kReadOld;
  std::vector<NodeId> new_replicas;  // Distinct members, in preference order.
  friend bool operator==(const Move&, const Move&) = default;
};

enum class ChangeKind : uint8_t {
  kJoin = 1,
  kLeave,
  kRemove,
  kReplace,
  kReplicas,  // Sets the default replication factor.
  /// Adapts all replication factors to the data centres that the other changes add or remove.
  kMatchReplicas,
};

/// A change of the membership that an operator has asked for and not yet committed.
struct StagedChange {
  ChangeKind kind = ChangeKind::kJoin;
  NodeId node = 0;       // The member to leave, be removed or be replaced, or 0 for a join.
  Member joining;        // The new member, for kJoin and kReplace.
  uint8_t replicas = 0;  // The new N, for kReplicas.
  friend bool operator==(const StagedChange&, const StagedChange&) = default;
};

/// A secret key for signing the causal contexts (version tokens) that are given to clients, so that
/// forged ones can be rejected. Several keys can be valid at once, which allows rotation.
struct TagKey {
  uint8_t id = 0;
  std::array<uint8_t, 32> secret{};
  friend bool operator==(const TagKey&, const TagKey&) = default;
};

/// The version of the cluster configuration on which a RING REMOVE ... FORCE was based. That
/// command bypasses the majority vote, so it can discard changes that other members committed. A
/// node compares its own version with this one to detect that it has applied such changes.
struct Ancestor {
  uint32_t generation = 0;
  uint64_t epoch = 0;
  friend bool operator==(const Ancestor&, const Ancestor&) = default;
};

/// A cluster-wide ACL user. It overrides a user of the same name in a node's own configuration.
struct CommittedUser {
  std::string name;
  std::string rules;  // The ACL rules that define the user, or empty if it was deleted.
  friend bool operator==(const CommittedUser&, const CommittedUser&) = default;
};

/// The directive behind ClusterConfig::unfinished_import().
inline constexpr char kUnfinishedImport[] = "unfinished-import";

/// The value that CONFIG SET gave a cluster-wide directive. It overrides a node's own
/// configuration.
struct CommittedSetting {
  std::string name;
  std::string value;
  friend bool operator==(const CommittedSetting&, const CommittedSetting&) = default;
};

/// A separate set of partitions for the keys of a pattern that has its own replication factor N or
/// its own data centre for leaders.
struct Layer {
  std::string pattern;
  /// The largest replication factor that has applied since all replicas last caught up with each
  /// other. It exceeds the configured factor only after an operator has lowered that setting.
  uint8_t max_replicas = 0;
  /// The lower replication factor that takes effect when the current partition moves finish, or 0
  /// if the factor is not being lowered. During those moves, every remaining replica copies the
  /// writes that it lacks from the others.
  uint8_t reducing_to = 0;
  /// The value of `max_replicas` before the cluster's N was last changed, or 0 if a member has been
  /// removed since. It still applies to the partitions that have not received more replicas.
  uint8_t raised_from = 0;
  friend bool operator==(const Layer&, const Layer&) = default;
};

struct Database {
  uint8_t number = 0;  // The index that SELECT uses.
  /// The timestamp of the last FLUSHDB or FLUSHALL. Values written at or before it count as
  /// deleted.
  Stamp flush_stamp = 0;
  friend bool operator==(const Database&, const Database&) = default;
};

/// A key migration: a keyspace change in progress that moves keys to different slots. See
/// docs/design/transactions.md.
struct KeyMigration {
  enum class Phase : uint8_t {
    kNone = 0,
    kClosing,  // New requests for the affected keys wait until those in flight have finished.
    /// Keys are being copied to their new slots. A request runs once its own keys have been copied.
    kMigrating,
  };
  Phase phase = Phase::kNone;
  /// The version (epoch) of the cluster configuration in which the migration began. It serves as
  /// the migration's id.
  uint64_t since_epoch = 0;
  /// The node that coordinates the migration. Other nodes take over if it is down.
  NodeId driver = 0;
  /// The keyspace table that is not in effect: the future one during `kClosing`, and the previous
  /// one during `kMigrating`.
  Keyspaces other;

  bool is_under_way() const { return phase != Phase::kNone; }
  friend bool operator==(const KeyMigration&, const KeyMigration&) = default;
};

/// The cluster configuration. A majority of the members commits each version of it by Paxos.
struct ClusterConfig {
  ClusterId cluster_id = 0;
  uint32_t generation = 1;
  uint64_t epoch = 0;
  /// The default replication factor N. A cluster with fewer than N members keeps fewer replicas.
  uint32_t replicas = 3;
  std::vector<Member> members;
  Ring ring;
  std::vector<Move> moves;  // Sorted by partition, with at most one move for each.
  /// For each partition, the configuration version (epoch) that last changed it, for example by
  /// assigning new replicas.
  std::vector<uint64_t> epochs;
  std::vector<StagedChange> staged;
  /// Increases whenever a configuration change invalidates stored records, as FLUSHALL does. No
  /// database has a higher flush timestamp.
  Stamp flush_stamp = 0;
  /// The secret keys for the causal contexts (version tokens) given to clients. New contexts are
  /// signed with the first key, and a signature by any key is accepted.
  std::vector<TagKey> tag_keys;
  /// The configuration versions on which RING REMOVE ... FORCE commands were based, oldest first.
  std::vector<Ancestor> ancestors;
  Keyspaces keyspaces;
  /// The key patterns that have their own set of partitions (a layer) because they set a
  /// replication factor. Patterns are unique, and there are at most layers_max() - 1. If a keyspace
  /// is deleted, its layer remains and uses the replication factor of the next more general
  /// pattern. See docs/design/membership.md.
  std::vector<Layer> layers;
  std::vector<CommittedUser> users;  // Sorted by name, without duplicates.
  /// The state of each database, indexed by DatabaseId. An empty vector means that each database's
  /// SELECT index equals its id and its flush timestamp equals `flush_stamp`.
  std::vector<Database> databases;
  KeyMigration key_migration;
  /// The history of `replicas`. Its fields are all empty until that setting is first changed.
  Layer default_layer = {};
  /// The peer protocol version that all members support.
  ProtocolVersion protocol_version = kSupportedProtocols.newest;
  std::vector<CommittedSetting> settings = {};  // Sorted by name, without duplicates.
  /// The member that has stopped all log groups for a flush or SWAPDB, or 0. See
  /// docs/design/membership.md.
  NodeId barrier = 0;
  LogGroups log_groups = {};
  /// The rules of automatic colocation. `other_colocations` corresponds to KeyMigration::other,
  /// and keeps the previous rules after a migration has ended.
  Colocations colocations = {};
  Colocations other_colocations = {};
  uint32_t key_migrations = 0;  // The number of key migrations that have moved their keys.
  friend bool operator==(const ClusterConfig&, const ClusterConfig&) = default;

  /// Returns whether the members may use the messages and stored formats that `version` added.
  bool supports(ProtocolVersion version) const { return protocol_version >= version; }
  /// Returns the source of an unfinished live import, or an empty string. While there is one,
  /// expired data must be kept, because the import may still renew it (docs/design/tools.md).
  std::string_view unfinished_import() const;
  bool keeps_expired_data() const { return !unfinished_import().empty(); }
  /// Returns the member, or null. The pointer is valid until this object is changed or moved.
  const Member* find_member(NodeId id) const;
  /// Returns the first member with this address. One that is down may share it with another.
  const Member* find_peer_address(const Address& address) const;
  /// Returns null if the partition is not moving.
  const Move* find_move(PartitionIndex partition) const;
  /// Returns the partition's epoch, which is the configuration version that last changed the
  /// partition. A replica refuses requests that carry a different epoch.
  uint64_t epoch_of(PartitionIndex partition) const {
    return partition < epochs.size() ? epochs[partition] : 1;
  }
  /// Gives all partitions this configuration's epoch, so that a node which has missed it can reach
  /// a quorum only among others that did.
  void renew_all_epochs() { epochs.assign(ring.partition_count(), epoch); }
  Database database(DatabaseId id) const {
    return id < databases.size() ? databases[id] : Database{id, flush_stamp};
  }
  /// Returns the id of the database with this SELECT number.
  DatabaseId database_numbered(uint8_t number) const;
  KeyPartitions partitions() const;
  KeyGroups key_groups() const { return KeyGroups(keyspaces, colocations); }
  /// Returns the rules that give keys their other location during a key migration, and otherwise
  /// key_groups().
  KeyGroups other_key_groups() const {
    return key_migration.is_under_way() ? KeyGroups(key_migration.other, other_colocations)
                                        : key_groups();
  }
  /// Returns a number that rises when a key migration begins to copy keys, and when it ends. It is
  /// odd in between.
  uint64_t placement() const {
    return uint64_t{key_migrations} * 2 +
           (key_migration.phase == KeyMigration::Phase::kMigrating ? 1 : 0);
  }
  /// Returns the databases whose keys are being copied, and may thus exist in two locations.
  DatabaseSet migrating_databases() const {
    return placement() % 2 != 0 ? key_groups().differences(other_key_groups()) : DatabaseSet();
  }
  const Layer& layer_at(uint32_t index) const {
    return index == 0 ? default_layer : layers[index - 1];
  }
  Layer& layer_at(uint32_t index) { return index == 0 ? default_layer : layers[index - 1]; }
  /// Returns the data centre that should lead a layer's partitions, or an empty string.
  std::string_view leader_datacenter_of(uint32_t layer) const;
  /// Returns the configured replication factor of a layer (the set of partitions for a key
  /// pattern). The actual number of replicas can differ in a small cluster or while partitions
  /// move.
  uint32_t replicas_of_layer(uint32_t layer) const;
  uint32_t replicas_of(PartitionIndex partition) const {
    return layers.empty() ? replicas : replicas_of_layer(partition / ring.slot_partitions());
  }
  /// Returns the replication factor to use in quorum calculations. After the factor is lowered,
  /// this returns the old value until the remaining replicas have caught up. Until then, an
  /// acknowledged write may be on so few of them that a smaller quorum would miss it. While the
  /// partition moves, one of its two lists may be longer than the result.
  uint32_t replicas_for_quorum(PartitionIndex partition) const;
  /// Returns the largest replication factor that has applied to the partition since its replicas
  /// last caught up with each other. See Layer::max_replicas.
  uint32_t max_replicas_of(PartitionIndex partition) const;
  /// Returns the preference list of the replicas that serve reads and coordinate requests.
  std::span<const NodeId> serving_replicas(PartitionIndex partition) const;
  /// Returns whether the node is a current replica of the partition or is becoming one.
  bool holds(PartitionIndex partition, NodeId node) const;
};

inline constexpr std::size_t kMembersMax = 1024;
inline constexpr std::size_t kNameBytesMax = 255;  // Applies to node names, zones and hosts.
inline constexpr std::size_t kTagKeysMax = 8;
inline constexpr std::size_t kStagedMax = 256;
inline constexpr std::size_t kAncestorsMax = 32;
inline constexpr std::size_t kUsersMax = 4096;
inline constexpr std::size_t kSettingsMax = 64;
inline constexpr std::size_t kUserRulesBytesMax = 1 << 16;

/// Returns the members as input for partition placement. Those that are leaving have weight 0.
std::vector<ClaimMember> claims_of(std::span<const Member> members);
/// Returns those of `nodes`, which must be members, that are in the named data centre.
std::vector<NodeId> nodes_in(const ClusterConfig& config, std::string_view datacenter,
                             std::span<const NodeId> nodes);
/// Returns the names of the members' data centres, sorted.
std::vector<std::string> datacenters_of(std::span<const Member> members);

/// Formats an address as "host:port", with an IPv6 host in brackets.
std::string address_text(const Address& address);
/// Parses the format of address_text(). Returns nothing if the text is malformed.
std::optional<Address> address_from_text(std::string_view text);
/// Formats an id as 16 hex digits for display.
std::string id_text(uint64_t id);
/// Returns whether the member has ids and addresses, and all its fields are within their limits.
bool is_valid(const Member& member);
/// Validates a configuration received from a peer or read from disk: size limits, unique ids,
/// and a ring that lists only members. Signing keys and ACL users may be absent, because
/// they are not sent to non-members.
bool is_valid(const ClusterConfig& config);

// The following functions decide which member a process is. See docs/design/membership.md. Each
// `config` must hold the members' current addresses.

/// Returns the name of a node for which none is configured.
std::string generated_name(NodeId node);

/// Returns the member that a node without a cluster configuration is or was, or null if the node is
/// new. The member is recognized by its id or its name, and by its address only if names cannot
/// tell.
const Member* find_predecessor(const ClusterConfig& config, const Member& node);

/// Returns whether `sender` is a member whose peer address is not `from`. Such a process has either
/// just moved or runs on a copy of the member's directory, and must not be taken for the member.
bool is_listed_elsewhere(const ClusterConfig& config, NodeId sender, const Address& from);

/// Returns whether the cluster has one member and has never changed. Such a cluster is the usual
/// result of starting an empty node without its seeds.
bool is_lone_founder(const ClusterConfig& config);

}  // namespace kindred::membership
