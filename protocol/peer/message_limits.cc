// Checks outgoing messages against the protocol's limits on list sizes.

#include "protocol/peer/message_bytes.h"

namespace kindred {

bool can_be_sent(const Message& message) {
  if (const auto* reply = std::get_if<FetchRangeReply>(&message)) {
    return reply->entries.size() <= kRangeEntriesMax;
  }
  if (const auto* fetch = std::get_if<TreeFetch>(&message)) {
    return fetch->nodes.size() <= kTreeNodesMax;
  }
  if (const auto* reply = std::get_if<TreeReply>(&message)) {
    return reply->hashes.size() <= kTreeNodesMax;
  }
  if (const auto* reply = std::get_if<KeyDigestsReply>(&message)) {
    return reply->entries.size() <= kKeyDigestsMax;
  }
  if (const auto* call = std::get_if<RoundCall>(&message)) {
    return call->items.size() <= kReapItemsMax && call->in_use.size() <= kRoundActorsMax;
  }
  if (const auto* reply = std::get_if<RoundReply>(&message)) {
    return reply->agreed.size() <= kReapItemsMax;
  }
  if (const auto* reply = std::get_if<ForwardReply>(&message)) {
    return reply->outcome == nullptr || reply->outcome->replicas.size() <= kReplicaReportsMax;
  }
  return true;
}

}  // namespace kindred
