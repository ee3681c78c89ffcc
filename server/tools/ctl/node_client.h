#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "server/tools/client/connection.h"
#include "server/tools/ctl/output.h"

namespace kindred::ctl {

/// A reply, or what to report about an error reply or a broken connection.
using Answer = Result<Json, Failure>;

/// Describes why a connection has failed, if it has. `advice` replaces the usual one.
Result<void, Failure> check_connection(const client::Connection& connection,
                                       const char* advice = nullptr);

/// Runs commands on one Kindred node, over a connection that it opens when needed. Calls block.
/// No command is ever sent twice, because a change of the cluster may not be safe to repeat.
class NodeClient {
 public:
  using Words = std::vector<std::string_view>;

  explicit NodeClient(client::Endpoint endpoint) : endpoint_(std::move(endpoint)) {}

  /// Chooses the database of all calls. It must precede the first one.
  void select(uint64_t database) { database_ = database; }

  Answer call(const Words& words);
  /// Like call(), but waits for as long as the node answers on a second connection. Meanwhile it
  /// calls `on_waiting` several times a second.
  Answer call_slow(
      const Words& words, const std::function<void()>& on_waiting = [] {});
  /// Returns RING REPORT, and fails if the node is not a member of a cluster.
  Answer member_report(bool with_partitions = false);

  bool is_connected() const { return connection_ && !connection_->has_failed(); }

  /// Returns how to reach `member`, an entry of this node's `report`, with the same credentials.
  client::Endpoint endpoint_of(const Json& report, const Json& member) const;

 private:
  Result<void, Failure> connect();
  Answer read();

  client::Endpoint endpoint_;
  std::optional<client::Connection> connection_;
  uint64_t database_ = 0;
};

/// Returns the report's member with this name, id, client address or peer address, or null.
const Json* find_member(const Json& report, std::string_view name);

}  // namespace kindred::ctl
