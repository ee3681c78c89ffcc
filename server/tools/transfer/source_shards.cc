#include "server/tools/transfer/source_shards.h"

#include <algorithm>
#include <cstdlib>
#include <sstream>

namespace kindred::transfer {

namespace {

/// Applies a column such as `IP:PORT@BUS-PORT,HOSTNAME`, in which the IP address may be empty.
void set_shard_address(const std::string& column, client::Endpoint* endpoint) {
  std::istringstream parts(column);
  std::string address;
  std::string hostname;
  std::getline(parts, address, ',');
  std::getline(parts, hostname, ',');
  address = address.substr(0, address.find('@'));
  const size_t colon = address.rfind(':');
  endpoint->port = static_cast<uint16_t>(std::strtoul(address.c_str() + (colon + 1), nullptr, 10));
  if (!hostname.empty()) {
    endpoint->host = hostname;
  } else if (colon != 0) {
    endpoint->host = address.substr(0, colon);
  }
}

bool is_redis_cluster(RetryingClient& source) {
  if (is_product(source, "kindred")) {
    return false;  // Each node serves all keys, even if it answers as a cluster.
  }
  if (const resp::Reply info = source.ask({"INFO"}); !info.is_error()) {
    return info_field(info.text, "cluster_enabled") == "1";
  }
  if (!source.ask({"CLUSTER", "NODES"}).is_error()) {
    return true;
  }
  const Result<> selected = source.select("1");
  return !selected && selected.error().contains("cluster mode");
}

}  // namespace

std::vector<SourceShard> shards_in(const std::string& nodes, const client::Endpoint& asked) {
  std::vector<SourceShard> shards;
  std::istringstream lines(nodes);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream columns(line);
    std::string address;
    std::string flags;
    std::string other;
    columns >> other >> address >> flags >> other >> other >> other >> other >> other;
    SourceShard shard{asked, "", flags.contains("myself")};
    for (std::string range; columns >> range;) {
      shard.slots += shard.slots.empty() ? range : " " + range;
    }
    if (!shard.has_answered) {
      set_shard_address(address, &shard.endpoint);
    }
    if (!shard.slots.empty()) {
      shards.push_back(std::move(shard));
    }
  }
  std::ranges::sort(shards, {}, [](const SourceShard& shard) {
    return std::strtoul(shard.slots.c_str(), nullptr, 10);
  });
  return shards;
}

std::vector<SourceShard> find_shards(RetryingClient& source) {
  if (!is_redis_cluster(source)) {
    return {{source.endpoint(), ""}};
  }
  TransferStatus& status = source.status();
  std::vector<SourceShard> shards =
      shards_in(source.call({"CLUSTER", "NODES"}).text, source.endpoint());
  if (shards.empty()) {
    status.fail("the source is a node of a Redis Cluster that has no slots");
  }
  for (const SourceShard& shard : shards) {
    RetryingClient server(shard.endpoint, RetryingClient::Role::kSource, status);
    if (status.ok() && server.connection().has_failed()) {
      status.fail("the source is a Redis Cluster, and the shard with the slots " + shard.slots +
                  " is out of reach: " + server.connection().error());
    }
    check_slots(server, shard.slots);
  }
  return status.ok() ? shards : std::vector<SourceShard>();
}

void check_link_to_primary(RetryingClient& source) {
  if (info_field(source.ask({"INFO", "replication"}).text, "master_link_status") == "down") {
    source.status().fail(
        "the source is a replica that is out of touch with its primary, so it may lack data; wait "
        "until it has caught up, name the primary, or promote the replica with REPLICAOF NO ONE");
  }
}

void check_slots(RetryingClient& shard, const std::string& slots) {
  if (slots.empty()) {
    return;
  }
  const std::vector<SourceShard> all =
      shards_in(shard.call({"CLUSTER", "NODES"}).text, shard.endpoint());
  const auto own = std::ranges::find(all, true, &SourceShard::has_answered);
  // A node lists the slots that it is migrating in brackets.
  if (own == all.end() || own->slots != slots || slots.contains('[')) {
    shard.status().fail("the hash slots of " + shard.endpoint().address() +
                        " are moving or have moved; wait until the resharding or failover has "
                        "ended, and run the command again");
  }
}

}  // namespace kindred::transfer
