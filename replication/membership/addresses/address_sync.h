#pragma once

#include <functional>
#include <map>
#include <span>
#include <utility>

#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Announces this member's addresses, learns those of the other members, and stops a process that
/// duplicates a running member. None of this needs a majority. The node must be a member. Not
/// thread-safe. See docs/design/membership.md.
class AddressSync {
 public:
  /// Called when the installed configuration shows new addresses for the given members.
  using Moved = std::function<void(std::span<const NodeId>, LocalTime)>;

  AddressSync(LocalMember& self, Moved moved) : self_(self), moved_(std::move(moved)) {}

  /// Forgets former members, and corrects this node's addresses in the installed configuration. It
  /// does not call `moved`, because the caller publishes the configuration next.
  void config_installed();
  /// Announces a change of this node's addresses, and asks the seeds for members that are down.
  void heartbeat(std::span<const Address> seeds, LocalTime now);
  /// Starts an exchange of address books with the node at `peer`.
  void exchange_with(const Address& peer);
  /// The caller must check that the sender is another node of this cluster.
  void receive(const Address& from, const AddressUpdate& update, LocalTime now);

 private:
  /// A process that claims to be a member which is listed at another address.
  struct Claim {
    uint64_t id = 0;
    uint64_t first_heard_us = 0;
  };

  AddressBook& book() { return self_.record.addresses; }
  AddressUpdate make_update();
  bool has_own_addresses(const auto& listed) const;
  /// Adds an entry for this node if it is listed with other addresses. Returns whether it did.
  bool correct_own_entry();
  void add_own_entry(uint64_t above_version);
  /// Returns whether the book has changed.
  bool learn(const MemberAddress& entry);
  bool is_duplicate(const Address& from, const AddressUpdate& update, LocalTime now);
  void stop_as_duplicate(const AddressUpdate& refusal);

  LocalMember& self_;
  Moved moved_;
  uint64_t claim_id_ = 0;  // See AddressUpdate::claim_id. It is 0 until it is needed.
  std::map<NodeId, Claim> claims_;
};

}  // namespace kindred::membership
