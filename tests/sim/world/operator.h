#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "replication/membership/membership.h"
#include "tests/sim/checkers/seen_writes.h"
#include "tests/sim/world/network.h"

namespace kindred::sim {

class SimCluster;
class SimNode;

/// Simulates an operator who uses RING commands, immediate or staged. Nodes join, leave, or fail
/// permanently and are removed or replaced. The operator only repeats each request until it takes
/// effect; the product's own code agrees on the change and moves the data.
class Operator {
 public:
  explicit Operator(SimCluster& cluster) : cluster_(cluster) {}

  /// Schedules the operator's actions. Call it after the nodes have been created.
  void schedule();
  /// Returns true if all requested changes are complete.
  bool has_settled();
  /// Describes the incomplete changes for a failure message.
  std::string describe_pending() const;
  /// Returns true if the operator wants the node to be a member.
  bool is_wanted(Number number) const { return roles_[number].role == Role::kIn; }
  /// Returns true if the node must not be restarted.
  bool is_dead(Number number) const {
    return roles_[number].role == Role::kDead || roles_[number].role == Role::kOut;
  }
  /// Returns true if the newest configuration lists the node.
  bool is_member(Number number);
  /// Returns true if a join request of a permanently stopped node may still be accepted.
  bool expects_late_join() const;
  /// Returns true if the key has more than W replicas, both now and after any move in progress, so
  /// that writes succeed while one replica is being erased.
  bool has_spare_replica(uint32_t key);
  /// Called when a node has left the cluster and its process has ended.
  void has_left(SimNode& node, bool restarts_empty);

 private:
  enum class Role : uint8_t { kOut, kIn, kGoing, kDead };
  struct NodeRole {
    Role role = Role::kOut;
    bool joins_by_itself = true;
    Number replacement = 0;            // The node that replaces this dead node, or 0.
    bool has_pending_request = false;  // True while a RING command for this node is in progress.
    bool came_back = false;            // The node was a member before, with another data directory.
  };

  void look();
  void look_at_keyspaces();
  void look_at_replacements();
  void remove_by_force(SimNode& at, Number number);
  void change_replica_count();
  void begin();
  void list_all_as_seeds();
  void begin_change();
  bool can_spare(Number number);
  void begin_site_change();
  bool request_site_change();
  void add(Number number, bool joins_by_itself);
  void kill_permanently(Number number);
  void request_next_change(Number number);
  void ask(SimNode& at, const membership::RingChange& change, Number about);
  void commit_staged(Number about);
  void clear_staged();
  void has_gone(SimNode& node);
  void check_handed_over(SimNode& node);
  bool is_held_elsewhere(const SimNode& leaver, uint32_t key, const SeenWrites& seen_writes);
  std::shared_ptr<const membership::ClusterConfig> newest();
  SimNode* any_member();
  std::vector<Number> of_role(Role role) const;
  bool is_steady();

  SimCluster& cluster_;
  std::vector<NodeRole> roles_;  // Indexed by node number.
  std::shared_ptr<const membership::ClusterConfig> newest_;
  bool has_begun_ = false;
  bool has_begun_site_change_ = false;
  bool is_clearing_ = false;
  uint64_t next_change_us_ = 0;
  uint64_t late_join_until_us_ = 0;
  uint64_t next_n_change_us_ = 0;
  bool is_changing_n_ = false;
};

}  // namespace kindred::sim
