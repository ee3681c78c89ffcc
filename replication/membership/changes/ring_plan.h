#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "replication/membership/cluster.h"

// Deterministic functions that plan ring changes. Before calling one that modifies a configuration,
// increment the configuration's epoch (version number) with next_config(). Each changed partition
// is marked with that epoch. See docs/design/membership.md.

namespace kindred::membership {

/// Returns a copy of the configuration with its epoch incremented.
ClusterConfig next_config(const ClusterConfig& config);

/// Returns whether `config` is a valid successor of `before`. It must have the same cluster, ring
/// size and `generation` (which only a forced removal changes), and no flush timestamp or version
/// number may decrease. Voters check this.
bool may_follow(const ClusterConfig& before, const ClusterConfig& config);

/// Finds a member by name, peer address ("host:port") or id (16 hex digits). Returns null if there
/// is no match or the name is ambiguous.
const Member* find_named(const ClusterConfig& config, std::string_view text);

/// Formats a change for RING replies, for example "join node1 (127.0.0.1:17001)".
std::string change_text(const StagedChange& change, const ClusterConfig& config);

/// Applies a change to the member list; a removal also updates the preference lists. On failure, it
/// changes nothing and returns the error reply without the '-'.
/// `may_lose` allows removing the only replica of a partition, or a majority of its replicas.
Result<> apply_change(const StagedChange& change, bool may_lose, ClusterConfig* config);
/// Applies all the changes or none, like apply_change(). Replication factors change last.
Result<> apply_changes(std::span<const StagedChange> changes, bool may_lose, ClusterConfig* config);
/// Stages a change if it is valid after those already staged. Returns errors like apply_change().
Result<> stage_change(const StagedChange& change, ClusterConfig* config);
/// Applies and clears all staged changes. Returns errors like apply_change().
Result<> apply_staged(ClusterConfig* config);

/// Returns whether the data directory of the member `node`, together with those of members that
/// were removed or replaced a short time ago, could form a majority of some partition. The
/// remaining replicas could not stop those directories then, so only an operator may give up this
/// one too.
bool is_needed_against_former_replicas(const ClusterConfig& config, NodeId node);
/// Gives a member of `config` a new data directory. Its partitions get a new epoch, so a replica
/// that installs the configuration rejects the former directory.
void readmit(Member& member, DirectoryId directory, ClusterConfig* config);

/// Adds a layer (a separate set of partitions) for each keyspace whose replication factor or leader
/// site differs from that of the partitions that currently hold its keys. The new partitions start
/// with the same replicas and moves as those partitions. Call this after changing keyspaces.
/// Returns errors like apply_change().
Result<> add_layers(ClusterConfig* config);

/// Recomputes the assignment of partitions to members, excluding members that are leaving, and
/// starts a move for each partition whose replicas change, unless earlier moves are in progress. It
/// also divides the log groups accordingly. Call this last after any change to a configuration.
void start_moves(ClusterConfig* config);

/// The effect of committing the staged changes, after any moves in progress have finished.
struct RingPlan {
  struct PartitionMove {
    PartitionIndex partition = 0;
    std::vector<NodeId> from;
    std::vector<NodeId> to;
  };
  /// A partition whose replicas span fewer nodes or zones than its replication factor.
  struct Crowding {
    PartitionIndex partition = 0;
    std::size_t nodes = 0;
    std::size_t zones = 0;
  };
  std::vector<Member> members;
  uint32_t replicas = 0;             // The default replication factor.
  std::string warning;               // Advice if that factor does not suit the members.
  std::vector<PartitionMove> moves;  // The partitions whose replicas change, in ascending order.
  std::map<NodeId, uint32_t>
      replicas_to_receive;  // The number of replicas that each node receives.
  /// The partitions that would span too few nodes or, in a cluster with several zones, too few
  /// zones.
  std::vector<Crowding> crowded;
};
/// Fails if the changes cannot be committed.
Result<RingPlan> plan_staged(const ClusterConfig& config);

}  // namespace kindred::membership
