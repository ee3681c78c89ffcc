#include "replication/membership/addresses/address_sync.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "replication/membership/cluster.h"

namespace kindred::membership {

bool AddressSync::has_own_addresses(const auto& listed) const {
  return listed.peer_address == self_.settings.peer_address &&
         listed.client_address == self_.settings.client_address;
}

void AddressSync::config_installed() {
  const auto is_gone = [this](NodeId node) { return self_.config().find_member(node) == nullptr; };
  std::erase_if(book().entries, [&](const MemberAddress& entry) { return is_gone(entry.node); });
  std::erase_if(claims_, [&](const auto& claim) { return is_gone(claim.first); });
  correct_own_entry();
}

bool AddressSync::correct_own_entry() {
  const Member& listed = self_.entry();
  if (has_own_addresses(listed)) {
    return false;
  }
  if (listed.peer_address != self_.settings.peer_address) {
    self_.ports.log(LogLevel::kNotice, "This node has moved from " +
                                           address_text(listed.peer_address) + " to " +
                                           address_text(self_.settings.peer_address));
  }
  const MemberAddress* known = book().find(self_.id());
  add_own_entry(known != nullptr ? known->version : 0);
  claim_id_ = 0;
  self_.addresses_changed();
  return true;
}

void AddressSync::add_own_entry(uint64_t above_version) {
  book().merge(
      {self_.id(), above_version + 1, self_.settings.peer_address, self_.settings.client_address});
}

void AddressSync::heartbeat(std::span<const Address> seeds, LocalTime now) {
  if (correct_own_entry()) {
    moved_(std::array{self_.id()}, now);
  }
  // A node with an empty book has never moved, so the other members can find it.
  if (book().entries.empty() || self_.liveness.are_all_up()) {
    return;
  }
  for (const Address& seed : seeds) {
    // The failure detector already probes the members' addresses.
    if (self_.config().find_peer_address(seed) == nullptr) {
      exchange_with(seed);
    }
  }
}

AddressUpdate AddressSync::make_update() {
  if (claim_id_ == 0) {
    claim_id_ = self_.ports.random();
  }
  return {.sender = self_.sender(),
          .config = number_of(self_.config()),
          .addresses = book(),
          .claim_id = claim_id_};
}

void AddressSync::exchange_with(const Address& peer) {
  AddressUpdate request = make_update();
  request.wants_reply = true;
  self_.ports.send(peer, request);
}

void AddressSync::receive(const Address& from, const AddressUpdate& update, LocalTime now) {
  const MemberView* sender = self_.liveness.find(update.sender.node);
  if (claim_id_ != 0 && update.refused_claim_id == claim_id_ && sender != nullptr &&
      sender->peer_address == from) {
    return stop_as_duplicate(update);
  }
  std::vector<NodeId> changed;
  for (const MemberAddress& entry : update.addresses.entries) {
    if (learn(entry)) {
      changed.push_back(entry.node);
    }
  }
  if (!changed.empty()) {
    self_.addresses_changed();
    moved_(changed, now);
  }
  if (is_duplicate(from, update, now) && update.refused_claim_id == 0) {
    AddressUpdate refusal = make_update();
    refusal.refused_claim_id = update.claim_id;
    refusal.running_at = self_.liveness.find(update.sender.node)->peer_address;
    self_.ports.send(from, refusal);
  } else if (update.wants_reply) {
    self_.ports.send(from, make_update());
  }
}

bool AddressSync::learn(const MemberAddress& entry) {
  const Member* listed = self_.config().find_member(entry.node);
  if (listed == nullptr || !book().is_news(entry)) {
    return false;
  }
  if (entry.node == self_.id() && !has_own_addresses(entry)) {
    add_own_entry(entry.version);  // This node knows best where it is.
    return true;
  }
  if (entry.peer_address != listed->peer_address) {
    if (!self_.liveness.is_unreachable(entry.node)) {
      return false;  // The next exchange offers the entry again.
    }
    self_.ports.log(LogLevel::kNotice, "Member " + listed->name + " has moved from " +
                                           address_text(listed->peer_address) + " to " +
                                           address_text(entry.peer_address));
  }
  book().merge(entry);
  return true;
}

// The sender duplicates a member if that member has answered, at its listed address, a probe that
// was sent after the sender's first message. No delay of messages can feign this.
bool AddressSync::is_duplicate(const Address& from, const AddressUpdate& update, LocalTime now) {
  if (!is_listed_elsewhere(self_.config(), update.sender.node, from)) {
    return false;
  }
  Claim& claim = claims_[update.sender.node];
  if (claim.id != update.claim_id) {
    claim = {update.claim_id, now.mono_us};
  }
  const MemberView& member = *self_.liveness.find(update.sender.node);
  return member.is_up && member.known_alive_us > claim.first_heard_us;
}

void AddressSync::stop_as_duplicate(const AddressUpdate& refusal) {
  self_.fail("member " + self_.entry().name + " is already running at " +
             address_text(refusal.running_at) +
             ", so this data directory is a copy or has been replaced; stop that process to move "
             "the member here, or start this node with an empty directory and its own node-name");
}

}  // namespace kindred::membership
