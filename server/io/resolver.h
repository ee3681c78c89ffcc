#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/io/loop.h"

namespace kindred::io {

struct Resolution {
  std::vector<std::string> addresses;  // Numeric, sorted and distinct. Empty on failure.
  std::string error;
};

/// Returns all addresses of a host. This call blocks.
Resolution resolve_all(const std::string& host);

/// Looks up one host name without blocking the loop. A call of getaddrinfo() cannot be cancelled,
/// so it runs on a detached thread. On libuv's thread pool, an unresponsive name server would delay
/// other work and the exit of the process.
class Resolver {
 public:
  using Done = std::function<void(const Resolution&)>;

  /// `done` receives each result on the loop's thread.
  Resolver(Loop& loop, std::string name, Done done);
  /// Abandons a lookup in progress without waiting for it.
  ~Resolver();

  /// Starts a lookup, unless one is in progress.
  void resolve();

 private:
  struct Handover;

  void deliver();

  const std::string name_;
  const Done done_;
  Wakeup wakeup_;
  std::shared_ptr<Handover> handover_;  // Shared with the thread while a lookup is in progress.
};

}  // namespace kindred::io
