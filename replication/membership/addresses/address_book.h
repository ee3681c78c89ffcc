#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "replication/membership/cluster.h"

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

}  // namespace kindred::membership
