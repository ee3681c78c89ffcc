#include "server/node/cluster/host_names.h"

#include <algorithm>
#include <boost/algorithm/string/join.hpp>
#include <tuple>

#include "server/io/address.h"
#include "server/io/tcp.h"

namespace kindred::node {
namespace {

constexpr uint64_t kLookupTickMs = 1000;
constexpr uint64_t kTicksPerRoutineLookup = 5;
/// A name commonly appears in DNS some time after its container starts, which needs no warning.
constexpr uint64_t kUnresolvedWarningUs = 60'000'000;

}  // namespace

void HostNames::start(std::string previous_host) {
  previous_host_ = std::move(previous_host);
  watch(context_.config->announce_host);
  for (const membership::Address& seed : context_.config->seeds) {
    watch(seed.host);
  }
  if (names_.empty()) {
    publish();
  } else {
    timer_.start(kLookupTickMs, kLookupTickMs);
  }
}

void HostNames::watch(const std::string& host) {
  if (host.empty() || io::is_numeric(host) || names_.contains(host)) {
    return;
  }
  Name& name = names_[host];
  name.warn_at_us = io::Loop::mono_us() + kUnresolvedWarningUs;
  name.resolver.emplace(context_.workers.main_loop(), host,
                        std::bind_front(&HostNames::resolved, this, host));
  name.resolver->resolve();
}

void HostNames::tick() {
  if (own_host_.empty()) {
    publish();
  }
  const bool is_due = ++ticks_ % kTicksPerRoutineLookup == 0 || is_searching_();
  for (auto& [host, name] : names_) {
    if (name.warn_at_us != 0 && name.warn_at_us <= io::Loop::mono_us()) {
      name.warn_at_us = 0;
      context_.log.warning(
          "The name '" + host +
          "' has not resolved for a minute; check its spelling and the name server");
    }
    if (is_due || name.has_failed) {
      name.resolver->resolve();
    }
  }
}

void HostNames::resolved(const std::string& host, const io::Resolution& result) {
  Name& name = names_.at(host);
  if (!result) {
    if (name.has_failed) {
      return;
    }
    name.warn_at_us = io::Loop::mono_us() + kUnresolvedWarningUs;
    context_.log.notice("Cannot resolve '" + host + "': " + result.error() + "; trying again");
  } else {
    if (!name.has_failed && (*result == name.addresses || is_outdated(host, result))) {
      return;
    }
    name.warn_at_us = 0;
    name.addresses = *result;
    context_.log.notice("Resolved '" + host + "' to " +
                        boost::algorithm::join(name.addresses, ", "));
  }
  name.has_failed = !result;
  const auto is_pending = [](const auto& entry) { return entry.second.is_pending(); };
  if (!own_host_.empty() || std::ranges::none_of(names_, is_pending)) {
    publish();
  }
}

// After a move, name servers that cache can alternate between this node's old and new addresses.
bool HostNames::is_outdated(const std::string& host, const io::Resolution& result) const {
  const auto is_own = std::bind_front(&HostNames::listens_on, this);
  return host == context_.config->announce_host &&
         std::ranges::any_of(names_.at(host).addresses, is_own) &&
         std::ranges::none_of(*result, is_own);
}

void HostNames::publish() {
  if (context_.state.is_stopping || context_.state.has_failed) {
    return;
  }
  const std::string host = choose_own_host();
  if (host != (own_host_.empty() ? context_.config->bind.front() : own_host_)) {
    context_.log.notice("Announcing the address " + host + " to other nodes and cluster clients");
  }
  own_host_ = host;
  changed_();
}

// A name can list each node under both an IPv4 and an IPv6 address, of which the node may listen on
// only one. This returns the addresses of this node's own family, unless there are none.
std::vector<std::string> HostNames::addresses_of(const std::string& host) const {
  const auto name = names_.find(host);
  if (name == names_.end()) {
    return {host};
  }
  const bool wants_ipv6 = io::is_ipv6(context_.config->bind.front());
  std::vector<std::string> wanted = name->second.addresses;
  std::erase_if(wanted, [&](const std::string& each) { return io::is_ipv6(each) != wants_ipv6; });
  return wanted.empty() ? name->second.addresses : wanted;
}

membership::ResolvedSeeds HostNames::seeds() const {
  membership::ResolvedSeeds seeds;
  for (const auto& [host, port] : context_.config->seeds) {
    const auto name = names_.find(host);
    if (name == names_.end()) {
      continue;
    }
    for (const std::string& address : addresses_of(host)) {
      seeds.addresses.push_back({address, port});
    }
    if (name->second.addresses.empty()) {
      seeds.unresolved.push_back(host);
    }
    seeds.is_pending |= name->second.is_pending();
    seeds.may_grow |= host != "localhost" && host != context_.config->announce_host;
  }
  return seeds;
}

bool HostNames::listens_on(const std::string& address) const {
  return std::ranges::any_of(context_.config->bind, [&](const std::string& bound) {
    return bound == address || (io::is_wildcard(bound) && io::is_local(address));
  });
}

// An address on which this node does not listen is valid behind NAT, so it is the last resort.
std::string HostNames::choose_own_host() const {
  const std::string& configured = context_.config->announce_host;
  const auto candidates =
      configured.empty() ? std::vector<std::string>() : addresses_of(configured);
  if (candidates.empty()) {
    return default_host();
  }
  return std::ranges::max(candidates, {}, [this](const std::string& address) {
    return std::tuple(listens_on(address), !io::is_loopback(address), address == own_host_);
  });
}

std::string HostNames::default_host() const {
  const std::string& bound = context_.config->bind.front();
  if (!io::is_wildcard(bound)) {
    return bound;
  }
  const bool awaits_name = !context_.config->announce_host.empty();
  if (io::is_local(previous_host_) && (awaits_name || !io::is_loopback(previous_host_))) {
    return previous_host_;
  }
  std::vector<std::string> peers;
  for (const membership::Address& seed : context_.config->seeds) {
    std::ranges::copy(addresses_of(seed.host), std::back_inserter(peers));
  }
  const std::string outward = io::outward_address(bound, std::move(peers));
  return context_.config->ipv6_only && io::is_ipv6(bound) && !io::is_ipv6(outward) ? "::1"
                                                                                   : outward;
}

}  // namespace kindred::node
