#pragma once

#include <functional>
#include "replication/ports/ports.h"

namespace kindred {

/// Tokens from here on, below 2^56, are the router's own.
inline constexpr ClientToken kFirstRouterToken = (ClientToken{1} << 56) - (ClientToken{1} << 38);

/// What a KeyRouter can make happen.
class RoutePorts {
 public:
  virtual ~RoutePorts() = default;
  /// To the store, with full keys. The answer may come within the call.
  virtual void send(ClientToken token, const Operation& operation) = 0;
  virtual void send_scan(ClientToken token, const ScanRequest& request) = 0;
  /// A client's operation was not sent, and never will be.
  virtual void refuse(ClientToken token, Outcome&& outcome) = 0;
  /// Runs `job` on another thread. An outcome without content answers the token afterwards.
  virtual void run_aside(ClientToken token, std::function<void()> job) = 0;
  /// W as configured.
  virtual uint8_t write_quorum() = 0;
};

}  // namespace kindred
