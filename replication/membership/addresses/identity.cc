#include "replication/membership/addresses/identity.h"

#include <algorithm>
#include <string_view>

namespace kindred::membership {

namespace {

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
