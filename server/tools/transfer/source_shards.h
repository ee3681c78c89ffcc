// A node of a Redis Cluster shows only the keys of its own hash slots.
#pragma once

#include <string>
#include <vector>

#include "server/tools/transfer/retrying_client.h"

namespace kindred::transfer {

/// A server that holds a part of the source's keys.
struct SourceShard {
  client::Endpoint endpoint;
  /// Slots and ranges, such as "0-5460 7000". It is empty if the server holds all keys.
  std::string slots;
  bool has_answered = false;  // Whether this is the node that listed the shards.
};

/// Returns the primaries that have slots, in the order of those, given the reply of the node at
/// `asked` to CLUSTER NODES. They get its login and TLS settings.
std::vector<SourceShard> shards_in(const std::string& nodes, const client::Endpoint& asked);

/// Returns the source itself, or all shards if it is a node of a Redis Cluster. Stops the transfer,
/// and returns none, if one of them cannot be reached or is being resharded.
std::vector<SourceShard> find_shards(RetryingClient& source);

/// Stops the transfer unless the server has exactly these slots, and is migrating none.
void check_slots(RetryingClient& shard, const std::string& slots);

/// Stops the transfer if the source is a replica that may lack some or all of its primary's data.
void check_link_to_primary(RetryingClient& source);

}  // namespace kindred::transfer
