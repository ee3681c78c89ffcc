#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Tracks the nodes that are waiting to join and the members that have a new data directory, and
/// decides when to add them to the cluster configuration.
class Admissions {
 public:
  struct Newcomer {
    Member member;
    Joining joining = Joining::kBound;
    uint64_t heard_us = 0;
    uint64_t due_us = 0;  // The time at which to admit the node, if it uses auto-join.
  };

  explicit Admissions(LocalMember& self) : self_(self) {}

  /// Records a Hello from a node without a cluster. Returns false if too many nodes are waiting.
  [[nodiscard]] bool note_newcomer(const Hello& hello, LocalTime now);
  /// Logs, at a limited rate, that this node needs a seed before it can admit `newcomer`.
  void refuse_for_lack_of_seeds(const Member& newcomer, LocalTime now);
  void note_directory(NodeId member, DirectoryId directory, LocalTime now);
  /// Finds a waiting node by name or peer address. Returns null if there is none.
  const Newcomer* find_newcomer(std::string_view text) const;
  std::vector<Member> waiting_nodes() const;
  /// Returns whether all waiting nodes of the data centre have agreed to join this cluster.
  bool are_all_willing(std::string_view datacenter) const;

  /// Adds the nodes and new data directories whose waiting time has ended to the proposal `next`.
  void admit(LocalTime now, ClusterConfig* next) const;
  /// Forgets the waiting nodes and new data directories that the configuration now lists.
  void forget_admitted();
  /// Drops unresponsive nodes. Returns whether the caller should propose a configuration now.
  [[nodiscard]] bool tick(LocalTime now);
  uint64_t next_deadline_us() const;

 private:
  struct Readmission {
    DirectoryId directory = 0;
    DirectoryId replaces = 0;
    uint64_t due_us = 0;
  };
  static constexpr std::size_t kNewcomersMax = 256;

  LocalMember& self_;
  std::map<NodeId, Newcomer> newcomers_;
  std::map<NodeId, Readmission> readmissions_;
  uint64_t admit_again_us_ = 0;  // The earliest time for the next attempt to admit nodes.
  uint64_t warn_again_us_ = 0;
};

}  // namespace kindred::membership
