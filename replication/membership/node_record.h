#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "replication/membership/cluster.h"
#include "replication/membership/consensus/paxos.h"

namespace kindred::membership {

/// The addresses of a member that has moved. Only that member creates such entries. Of two entries
/// for one member, the one that compares greater is the newer.
struct MemberAddress {
  NodeId node = 0;
  uint64_t version = 0;
  Address peer_address;
  Address client_address;

  friend auto operator<=>(const MemberAddress&, const MemberAddress&) = default;
};

/// The latest known addresses of the members that have moved. They override the addresses in the
/// cluster configuration. See docs/design/membership.md.
struct AddressBook {
  std::vector<MemberAddress> entries;  // There is at most one entry for each member.

  friend bool operator==(const AddressBook&, const AddressBook&) = default;

  /// Returns the member's entry, or null. The pointer is valid until the book changes.
  const MemberAddress* find(NodeId node) const;
  /// Returns whether `entry` is newer than what the book holds for its member.
  bool is_news(const MemberAddress& entry) const;
  /// Stores `entry` if it is news.
  void merge(const MemberAddress& entry);
  /// Returns a hash by which two nodes can tell whether their books differ.
  uint64_t digest() const;
  /// Returns `config` with this book's addresses.
  std::shared_ptr<const ClusterConfig> apply_to(std::shared_ptr<const ClusterConfig> config) const;
};

/// A node's promise to join only the cluster that the named node forms or already belongs to. The
/// address is used later to check whether that node's data directory still exists.
struct Promise {
  NodeId node = 0;
  DirectoryId directory = 0;
  Address address;
  ClusterId cluster = 0;  // The named node's cluster, if it already has one.

  bool is_none() const { return node == 0; }
  friend bool operator==(const Promise&, const Promise&) = default;
};

/// The error with which a node stops if another data directory has taken its place.
inline constexpr std::string_view kDirectoryReplaced =
    "another data directory has replaced this one as a member of the cluster, so this one cannot "
    "be used again; leave this node stopped, or start it with an empty directory";

/// A node's persistent identity and membership state. It is replaced atomically and synced to disk.
struct NodeRecord {
  NodeId node_id = 0;  // The id is 0 in a new data directory.
  DirectoryId directory_id = 0;
  std::string name;
  Promise promised_to;  // The node whose cluster this node has promised to join, if any.
  std::shared_ptr<const ClusterConfig> cluster_config;
  int64_t clock_offset_ms = 0;
  bool replicas_bootstrapping =
      false;  // Whether the local replicas lost data and are still copying it back from peers.
  Acceptor acceptor;  // The Paxos state for the next configuration.
  /// Whether the stored keys must be erased at the next start, because this node was removed from
  /// the cluster or a forced removal overrode its configuration.
  bool must_erase_data = false;
  /// The cluster that this node no longer belongs to. It is cleared when the node becomes a member
  /// again. A node that was replaced keeps its `cluster_config`, and never starts again.
  ClusterId former_cluster = 0;
  AddressBook addresses{};  // These override the addresses in `cluster_config`.

  bool has_left() const { return former_cluster != 0; }
};

}  // namespace kindred::membership
