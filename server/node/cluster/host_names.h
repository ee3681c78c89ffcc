#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "replication/membership/ports.h"
#include "server/io/address.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Keeps the names in the `seed` and `announce-host` directives resolved, and chooses the address
/// that this node announces. It runs on the main thread. See docs/design/membership.md.
class HostNames {
 public:
  /// `changed` is called once own_host() and seeds() are available, and whenever they may have
  /// changed. Names are looked up more often while `is_searching` returns true.
  HostNames(const NodeContext& context, std::function<void()> changed,
            std::function<bool()> is_searching)
      : context_(context), changed_(std::move(changed)), is_searching_(std::move(is_searching)) {}

  /// Begins the lookups. `previous_host` is the address that this node announced in its last run,
  /// or empty. `changed` is called within a second, possibly during this call.
  void start(std::string previous_host);

  /// Returns the numeric address to announce.
  const std::string& own_host() const { return own_host_; }
  membership::ResolvedSeeds seeds() const;

 private:
  struct Name {
    std::optional<io::Resolver> resolver;
    std::vector<std::string> addresses;  // The last successful answer.
    bool has_failed = false;             // Whether the last lookup failed.
    /// The time at which to warn that the name has no answer, or 0 if no warning is due.
    uint64_t warn_at_us = 0;

    bool is_pending() const { return addresses.empty() && !has_failed; }
  };

  void watch(const std::string& host);
  void tick();
  void resolved(const std::string& host, const io::Resolution& result);
  bool is_outdated(const std::string& host, const io::Resolution& result) const;
  void publish();
  std::vector<std::string> addresses_of(const std::string& host) const;
  bool listens_on(const std::string& address) const;
  std::string choose_own_host() const;
  std::string default_host() const;

  const NodeContext& context_;
  const std::function<void()> changed_;
  const std::function<bool()> is_searching_;
  std::map<std::string, Name> names_;
  std::string previous_host_;
  std::string own_host_;  // Empty until the first call of `changed_`.
  uint64_t ticks_ = 0;
  io::Timer timer_{context_.workers.main_loop(), [this] { tick(); }};
};

}  // namespace kindred::node
