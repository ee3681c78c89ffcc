#pragma once

#include <functional>
#include "replication/core/quorum.h"
#include "replication/ports/ports.h"

namespace kindred::colocation {

/// Tokens from this value up to 2^56 are reserved for the router's own requests.
inline constexpr ClientToken kFirstRouterToken = (ClientToken{1} << 56) - (ClientToken{1} << 38);

/// The interface through which a KeyRouter reaches the store and its clients.
class RoutePorts {
 public:
  virtual ~RoutePorts() = default;
  /// Sends an operation to the store. Its key must already be in stored form
  /// (KeyLayout::full_key()). The answer may arrive synchronously.
  virtual void send(ClientToken token, const Operation& operation) = 0;
  virtual void send_scan(ClientToken token, const ScanRequest& request) = 0;
  /// Fails a client's operation without sending it.
  virtual void refuse(ClientToken token, Outcome&& outcome) = 0;
  /// Runs `job` on a background thread and then answers `token` with an empty outcome.
  virtual void run_in_background(ClientToken token, std::function<void()> job) = 0;
  /// Returns this node's configured quorums.
  virtual core::QuorumDefaults quorum_defaults() const = 0;
};

}  // namespace kindred::colocation
