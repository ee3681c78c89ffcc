#include "server/config/listening.h"

#include <sys/un.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>

#include "server/io/interfaces.h"
#include "server/io/tcp.h"

namespace kindred::config {
namespace {

std::string numeric_bind_host(const std::string& host) {
  if (host == "*") {
    return "0.0.0.0";
  }
  return host == "::*" ? "::" : io::resolve_host(host);
}

}  // namespace

std::string resolve_bind(Config* config) {
  if (config->bind_arguments.empty()) {
    return "";
  }
  if (config->bind_arguments.front().empty()) {  // As in Redis, `bind ""` turns TCP clients off.
    config->port = config->tls_port = 0;
    return "";
  }
  std::vector<std::string> hosts;
  for (const std::string& argument : config->bind_arguments) {
    const bool is_optional = argument.starts_with('-');
    const std::string name = argument.substr(is_optional ? 1 : 0);
    const std::string host = numeric_bind_host(name);
    // Like Redis, skip even a required address if the system lacks its whole protocol family.
    if (const int error = io::bind_error(host);
        error == EAFNOSUPPORT || (error != 0 && is_optional)) {
      continue;
    }
    if (host.empty()) {
      return "directive 'bind': cannot resolve the host '" + name + "'";
    }
    config->ipv6_only |= name == "::*" || !io::is_ipv6(host);
    if (std::ranges::count(hosts, host) == 0) {
      hosts.push_back(host);
    }
  }
  if (hosts.empty()) {
    return "directive 'bind' has no address that is available on this machine";
  }
  // The node announces and connects from the first address, so other machines must reach that one.
  std::stable_partition(hosts.begin(), hosts.end(), std::not_fn(io::is_loopback));
  config->bind = std::move(hosts);
  return "";
}

std::string resolve_unixsocket(Config* config) {
  if (config->unixsocket.empty()) {
    return "";
  }
  std::error_code failure;
  config->unixsocket =
      std::filesystem::absolute(std::filesystem::path(config->dir) / config->unixsocket, failure)
          .lexically_normal();
  if (failure) {
    return "directive 'unixsocket': " + failure.message();
  }
  return config->unixsocket.size() < sizeof(sockaddr_un::sun_path)
             ? ""
             : "directive 'unixsocket' must have an absolute path of at most 107 bytes, not '" +
                   config->unixsocket + "'";
}

std::string_view why_peer_port_is_closed(const Config& config) {
  if (config.client_port() == 0 && config.peer_port == 0) {
    return "a node without a TCP port for clients needs the directive 'peer-port' to be in a "
           "cluster";
  }
  if (!config.cluster_secret.value.empty()) {
    return {};
  }
  if (!std::ranges::all_of(config.bind, io::is_loopback)) {
    return "a cluster with 'bind' beyond loopback needs a cluster-secret, or anyone who can reach "
           "the peer port could join it";
  }
  if (config.tls_peers) {
    return "a cluster with tls-peers needs a cluster-secret, or anyone with a certificate from the "
           "same authority could join it";
  }
  if (config.port == 0 && config.tls_port != 0 && config.tls_auth_clients == TlsClients::kYes) {
    return "a cluster whose clients must present certificates needs a cluster-secret, or anyone "
           "who can reach the peer port could join it";
  }
  return {};
}

}  // namespace kindred::config
