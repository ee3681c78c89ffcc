#include "server/node/listeners.h"

#include <functional>
#include <string_view>
#include <utility>

#include "server/config/listening.h"

namespace kindred::node {
namespace {

constexpr std::string_view kTooManyClients = "-ERR max number of clients reached\r\n";
constexpr std::string_view kProtected =
    "-DENIED Kindred is running in protected mode because protected mode is enabled and no "
    "password is set for the default user. In this mode connections are only accepted from the "
    "loopback interface. If you want to connect from external computers you may adopt one of the "
    "following solutions: 1) Disable protected mode by sending the command 'CONFIG SET "
    "protected-mode no' from the loopback interface by connecting from the same host the server "
    "is running, however MAKE SURE it is not publicly accessible from internet if you do so. 2) "
    "Set the protected-mode option to 'no' in the configuration file, and restart the server. 3) "
    "Set up an authentication password for the default user. NOTE: You only need to do one of the "
    "above things in order for the server to start accepting connections from the outside.\r\n";

/// The number of new clients that may exceed maxclients while they wait for their workers to make
/// room.
constexpr uint32_t kDisplacingClientsMax = 32;

}  // namespace

std::string Listeners::listen() {
  io::Loop& loop = context_.workers.main_loop();
  std::string error = load_tls(*context_.config);
  const auto open = [&](const std::string& host, uint16_t port, std::function<void(int)> serve) {
    if (error.empty() && port != 0) {
      listeners_.push_back(io::TcpListener::open(loop, {host, port}, std::move(serve), &error,
                                                 context_.config->ipv6_only));
    }
  };
  for (const std::string& host : context_.config->bind) {
    open(host, context_.config->port, [this](int socket) { accept(socket, false); });
    open(host, context_.config->tls_port, [this](int socket) { accept(socket, true); });
    open(host, context_.config->sentinel_port, [this](int socket) {
      accept(socket, context_.config->announces_tls(), /*is_sentinel=*/true);
    });
    if (config::why_peer_port_is_closed(*context_.config).empty()) {
      open(host, context_.config->effective_peer_port(),
           [this](int socket) { channel_.links().serve(socket); });
    }
  }
  if (error.empty() && !context_.config->unixsocket.empty()) {
    listeners_.push_back(io::TcpListener::open_unix(
        loop, context_.config->unixsocket, context_.config->unixsocket_mode,
        [this](int socket) { accept(socket, false); }, &error));
  }
  return error;
}

std::string load_tls_contexts(const config::Config& config, TlsContexts* contexts) {
  if (!config.uses_tls()) {
    return "";
  }
  tls::TlsFiles files;
  files.certificate = config.tls_cert_file;
  files.key = config.tls_key_file;
  files.key_password = config.tls_key_file_pass.value;
  files.authorities = config.tls_ca_cert_file;
  files.authorities_folder = config.tls_ca_cert_dir;
  files.allows_1_2 = config.tls_allows_1_2;
  files.allows_1_3 = config.tls_allows_1_3;
  files.ciphers = config.tls_ciphers;
  files.ciphersuites = config.tls_ciphersuites;
  const bool asks_for_certificates =
      config.tls_peers || config.tls_auth_clients != config::TlsClients::kNo;
  if (asks_for_certificates && files.authorities.empty() && files.authorities_folder.empty()) {
    return "tls-ca-cert-file or tls-ca-cert-dir must be given with tls-peers, and with tls-port "
           "or admin-tls-port unless tls-auth-clients is 'no'";
  }
  std::string error;
  if (config.tls_peers) {
    contexts->for_peers = tls::TlsContext::load(files, &error);
  }
  if (error.empty() && config.has_tls_clients()) {
    files.asks_for_certificate = config.tls_auth_clients != config::TlsClients::kNo;
    files.requires_certificate = config.tls_auth_clients == config::TlsClients::kYes;
    contexts->for_clients = tls::TlsContext::load(files, &error);
  }
  return error;
}

std::string Listeners::load_tls(const config::Config& config) {
  TlsContexts contexts;
  std::string error = load_tls_contexts(config, &contexts);
  if (error.empty()) {
    client_tls_ = std::move(contexts.for_clients);
    channel_.links().set_tls(std::move(contexts.for_peers));
    channel_.update_watchdog();
  }
  return error;
}

void Listeners::reload_tls() {
  const std::string error = load_tls(*context_.config);
  if (!error.empty()) {
    context_.log.warning("Could not reload the TLS certificates; keeping the previous ones: " +
                         error);
  } else if (context_.config->uses_tls()) {
    context_.log.notice("Reloaded the TLS certificates and keys");
  }
}

bool Listeners::is_untrusted(const io::SocketAddress& client) const {
  return context_.config->protected_mode && users_.current()->default_user().needs_no_password() &&
         !io::is_loopback(client.host) && !client.is_unix();
}

worker::Worker* Listeners::next_worker(bool must_make_room) {
  for (size_t i = 0; i < context_.workers.size(); ++i) {
    worker::Worker& worker = context_.workers[next_worker_++ % context_.workers.size()];
    if (!must_make_room || worker.clients().has_anonymous()) {
      return &worker;
    }
  }
  return nullptr;
}

void Listeners::accept(int socket, bool with_tls, bool is_sentinel) {
  const uint32_t count = context_.shared.client_count.load(std::memory_order_relaxed);
  const bool is_full = count >= context_.config->maxclients;
  worker::Worker* const worker =
      count < context_.config->maxclients + kDisplacingClientsMax ? next_worker(is_full) : nullptr;
  if (worker == nullptr || is_untrusted(io::peer_of(socket))) {
    ++rejected_connections_;
    return io::refuse_socket(socket, worker == nullptr ? kTooManyClients : kProtected);
  }
  context_.shared.client_count.fetch_add(1, std::memory_order_relaxed);
  const worker::NewClient client{socket, with_tls ? client_tls_ : nullptr, is_sentinel};
  const auto serve = [worker, client, is_full] {
    if (is_full) {
      worker->clients().drop_anonymous("maxclients was reached");
    }
    worker->serve(client);
  };
  worker->index() == 0 ? serve() : worker->post_job(serve);
}

}  // namespace kindred::node
