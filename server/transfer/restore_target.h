#pragma once

#include <cstdint>
#include <string>

#include "replication/catalog/catalog.h"
#include "replication/membership/cluster.h"
#include "server/client/connection.h"
#include "server/transfer/key_stream.h"

namespace kindred::transfer {

/// Inspects and configures the cluster into which a backup is restored. The methods block. After
/// the first failure they do nothing and return empty results, so check error() before relying on a
/// result.
class RestoreTarget {
 public:
  explicit RestoreTarget(const client::Endpoint& endpoint) : connection_(endpoint) {}

  /// Returns the first failure, or an empty string.
  const std::string& error() const { return error_; }

  bool is_cluster(const std::string& cluster_id);
  bool has_keys();
  /// Returns the cluster's Unix time.
  uint64_t now_ms();

  /// While a restore into an empty cluster is unfinished, a key in that cluster names the backup.
  std::string unfinished_restore();
  void mark_unfinished(const std::string& backup);
  void mark_finished();
  static bool is_marker(uint64_t database, std::string_view name);

  /// With `keeps_existing`, these leave the target's keyspaces and libraries as they are.
  void add_keyspaces(const membership::ClusterConfig& config, bool keeps_existing);
  void add_catalog(const catalog::Catalog& catalog, bool keeps_existing);
  /// Creates a user. Returns false and changes nothing if the target has a user of that name.
  bool add_user(const membership::CommittedUser& user);

 private:
  /// Runs a command, and repeats it after transient errors. Returns null if it fails, unless the
  /// error reply ends with `tolerated`.
  client::Reply call(const Command& command, std::string_view tolerated = {});
  bool returns_nil(const Command& command);
  bool has_datacenter(const std::string& name);

  std::string error_;
  client::Connection connection_;
};

}  // namespace kindred::transfer
