#include "replication/membership/node_record.h"

#include <algorithm>

#include "replication/ring/mix.h"

namespace kindred::membership {

const MemberAddress* AddressBook::find(NodeId node) const {
  const auto found = std::ranges::find(entries, node, &MemberAddress::node);
  return found == entries.end() ? nullptr : &*found;
}

bool AddressBook::is_news(const MemberAddress& entry) const {
  const MemberAddress* known = find(entry.node);
  return known == nullptr || *known < entry;
}

void AddressBook::merge(const MemberAddress& entry) {
  const auto known = std::ranges::find(entries, entry.node, &MemberAddress::node);
  if (known != entries.end()) {
    *known = std::max(*known, entry);
  } else if (entries.size() < kMembersMax) {
    entries.push_back(entry);
  }
}

uint64_t AddressBook::digest() const {
  uint64_t sum = 0;
  for (const MemberAddress& entry : entries) {
    // The addresses count too, because a node that lost its last entry reuses that version.
    uint64_t hash = ring_detail::mix(entry.node, entry.version);
    for (const Address* address : {&entry.peer_address, &entry.client_address}) {
      for (const char letter : address->host) {
        hash = hash * 131 + static_cast<uint8_t>(letter);
      }
      hash = ring_detail::mix(hash, address->port);
    }
    sum ^= hash;
  }
  return sum;
}

std::shared_ptr<const ClusterConfig> AddressBook::apply_to(
    std::shared_ptr<const ClusterConfig> config) const {
  if (entries.empty()) {
    return config;
  }
  auto current = std::make_shared<ClusterConfig>(*config);
  for (Member& member : current->members) {
    if (const MemberAddress* entry = find(member.id)) {
      member.peer_address = entry->peer_address;
      member.client_address = entry->client_address;
    }
  }
  return current;
}

}  // namespace kindred::membership
