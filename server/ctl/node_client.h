#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/connection.h"
#include "server/ctl/failure.h"
#include "server/ctl/json.h"

namespace kindred::ctl {

/// Describes why a connection has failed, and what to try.
Failure failure_of(const client::Connection& connection);

/// Runs commands on one Kindred node, over a connection that it opens when needed. Calls block.
/// They return nullopt after an error reply or a broken connection, which failure() then describes.
/// No command is ever sent twice.
class NodeClient {
 public:
  using Words = std::vector<std::string_view>;

  explicit NodeClient(client::Endpoint endpoint) : endpoint_(std::move(endpoint)) {}

  /// Chooses the database of all calls. It must precede the first one.
  void select(uint64_t database) { database_ = database; }

  std::optional<Json> call(const Words& words);
  /// Like call(), but waits for as long as the node answers on a second connection. Meanwhile it
  /// calls `on_waiting` several times a second.
  std::optional<Json> call_slow(
      const Words& words, const std::function<void()>& on_waiting = [] {});
  /// Returns RING REPORT, and fails if the node is not a member of a cluster.
  std::optional<Json> member_report(bool with_partitions = false);

  bool is_connected() const { return connection_ && !connection_->has_failed(); }
  const Failure& failure() const { return failure_; }
  /// Returns how to reach `member`, an entry of this node's `report`, with the same credentials.
  client::Endpoint endpoint_of(const Json& report, const Json& member) const;

 private:
  bool connect();
  std::optional<Json> read();

  client::Endpoint endpoint_;
  std::optional<client::Connection> connection_;
  uint64_t database_ = 0;
  Failure failure_;
};

/// Returns the report's member with this name, id, client address or peer address, or null.
const Json* find_member(const Json& report, std::string_view name);

}  // namespace kindred::ctl
