#include "server/tls/tls_context.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <format>
#include <string>

#include "server/config/config.h"

namespace kindred::tls {

namespace {

std::unexpected<std::string> tls_failure(const std::string& what) {
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return make_error(what + ": " + (reason != nullptr ? reason : "unknown reason"));
}

int give_password(char* buffer, int size, int /*for_writing*/, void* password) {
  const auto& text = *static_cast<const std::string*>(password);
  const size_t given = std::min(text.size(), static_cast<size_t>(size));
  std::copy_n(text.data(), given, buffer);  // OpenSSL needs no terminating NUL.
  return static_cast<int>(given);
}

/// The ALPN protocol of peers that use the channel binding. See TlsConnection::binding().
constexpr unsigned char kBoundProtocol[] = "\x09kindred/2";

int select_bound_protocol(SSL*, const unsigned char** chosen, unsigned char* chosen_size,
                          const unsigned char* offered, unsigned offered_size, void*) {
  if (!std::equal(offered, offered + offered_size, kBoundProtocol, std::end(kBoundProtocol) - 1)) {
    return SSL_TLSEXT_ERR_NOACK;
  }
  *chosen = kBoundProtocol + 1;
  *chosen_size = kBoundProtocol[0];
  return SSL_TLSEXT_ERR_OK;
}

Result<> restrict_handshakes(SSL_CTX* context, const config::Config& config) {
  SSL_CTX_set_min_proto_version(context, config.tls_allows_1_2 ? TLS1_2_VERSION : TLS1_3_VERSION);
  if (!config.tls_allows_1_3) {
    SSL_CTX_set_max_proto_version(context, TLS1_2_VERSION);
  }
  if (!config.tls_ciphers.empty()) {
    SSL_CTX_set_dh_auto(context, 1);  // The list may have DHE ciphers, which need parameters.
    if (SSL_CTX_set_cipher_list(context, config.tls_ciphers.c_str()) != 1) {
      return tls_failure("tls-ciphers '" + config.tls_ciphers + "'");
    }
  }
  if (!config.tls_ciphersuites.empty() &&
      SSL_CTX_set_ciphersuites(context, config.tls_ciphersuites.c_str()) != 1) {
    return tls_failure("tls-ciphersuites '" + config.tls_ciphersuites + "'");
  }
  return {};
}

Result<> load_files(SSL_CTX* context, const config::Config& config) {
  if (SSL_CTX_use_certificate_chain_file(context, config.tls_cert_file.c_str()) != 1) {
    return tls_failure("tls-cert-file '" + config.tls_cert_file + "'");
  }
  if (SSL_CTX_use_PrivateKey_file(context, config.tls_key_file.c_str(), SSL_FILETYPE_PEM) != 1) {
    return tls_failure("tls-key-file '" + config.tls_key_file + "'");
  }
  if (SSL_CTX_check_private_key(context) != 1) {
    return tls_failure("tls-key-file '" + config.tls_key_file + "' does not match tls-cert-file");
  }
  const std::string& file = config.tls_ca_cert_file;
  const std::string& directory = config.tls_ca_cert_dir;
  if ((!file.empty() || !directory.empty()) &&
      SSL_CTX_load_verify_locations(context, file.empty() ? nullptr : file.c_str(),
                                    directory.empty() ? nullptr : directory.c_str()) != 1) {
    return tls_failure("tls-ca-cert-file or tls-ca-cert-dir");
  }
  return {};
}

/// A node presents its certificate at both ends of its links, but public CAs issue certificates for
/// servers only.
Result<> check_peer_purposes(SSL_CTX* context, const config::Config& config) {
  for (const int purpose : {X509_PURPOSE_SSL_CLIENT, X509_PURPOSE_SSL_SERVER}) {
    if (X509_check_purpose(SSL_CTX_get0_certificate(context), purpose, 0) != 1) {
      return make_error("tls-cert-file '" + config.tls_cert_file +
                        "' is not valid for both server and client authentication, which "
                        "'tls-peers yes' needs; use one that is, or 'tls-peers optional'");
    }
  }
  return {};
}

/// Returns 0 for a malformed time.
int64_t unix_seconds(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? ::timegm(&parts) : 0;
}

Result<Validity> validity_of(SSL_CTX* context) {
  const std::unique_ptr<X509_STORE_CTX, void (*)(X509_STORE_CTX*)> search(X509_STORE_CTX_new(),
                                                                          X509_STORE_CTX_free);
  STACK_OF(X509)* intermediates = nullptr;
  if (search == nullptr || SSL_CTX_get0_chain_certs(context, &intermediates) != 1 ||
      X509_STORE_CTX_init(search.get(), SSL_CTX_get_cert_store(context),
                          SSL_CTX_get0_certificate(context), intermediates) != 1) {
    return tls_failure("tls-cert-file");
  }
  // Only collect the chain. The other end verifies it, and may trust other CAs.
  X509_STORE_CTX_set_verify_cb(search.get(), [](int, X509_STORE_CTX*) { return 1; });
  if (X509_verify_cert(search.get()) != 1) {
    return tls_failure("tls-cert-file");
  }
  ERR_clear_error();
  const STACK_OF(X509)* const chain = X509_STORE_CTX_get0_chain(search.get());
  Validity validity{.until_s = INT64_MAX};
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    const int64_t from_s = unix_seconds(X509_get0_notBefore(sk_X509_value(chain, i)));
    const int64_t until_s = unix_seconds(X509_get0_notAfter(sk_X509_value(chain, i)));
    validity.from_s = std::max(validity.from_s, from_s);
    if (until_s < validity.until_s) {
      validity.until_s = until_s;
      validity.lifetime_s = until_s - from_s;
    }
  }
  return validity;
}

}  // namespace

Result<std::shared_ptr<const TlsContext>> TlsContext::load(const config::Config& config,
                                                           bool is_for_peers) {
  SSL_CTX* raw = SSL_CTX_new(TLS_method());
  if (raw == nullptr) {
    return tls_failure("TLS");
  }
  const std::shared_ptr<TlsContext> context(new TlsContext(raw));
  KINDRED_TRY(restrict_handshakes(raw, config));
  SSL_CTX_set_options(raw, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_mode(raw, SSL_MODE_RELEASE_BUFFERS);
  // Disable session resumption, which would let a peer bypass reloaded certificates.
  SSL_CTX_set_session_cache_mode(raw, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_options(raw, SSL_OP_NO_TICKET);
  SSL_CTX_set_num_tickets(raw, 0);
  // Without `tls-peers yes`, peers are known by the cluster secret alone, whose proofs are bound to
  // the session. Certificates that were made only for serving clients therefore suffice.
  using enum config::TlsClients;
  const config::TlsClients policy = !is_for_peers                ? config.tls_auth_clients
                                    : config.requires_peer_tls() ? kYes
                                                                 : kNo;
  if (is_for_peers) {
    SSL_CTX_set_alpn_select_cb(raw, select_bound_protocol, nullptr);
    if (SSL_CTX_set_alpn_protos(raw, kBoundProtocol, sizeof kBoundProtocol - 1) != 0) {
      return tls_failure("TLS");
    }
  }
  const int if_missing = policy == kYes ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
  SSL_CTX_set_verify(raw, policy != kNo ? SSL_VERIFY_PEER | if_missing : SSL_VERIFY_NONE, nullptr);
  std::string password = config.tls_key_file_pass.value;
  SSL_CTX_set_default_passwd_cb(raw, give_password);
  SSL_CTX_set_default_passwd_cb_userdata(raw, &password);
  const Result<> loaded = load_files(raw, config);
  SSL_CTX_set_default_passwd_cb_userdata(raw, nullptr);
  KINDRED_TRY(loaded);
  if (is_for_peers && config.requires_peer_tls()) {
    KINDRED_TRY(check_peer_purposes(raw, config));
  }
  const Result<Validity> validity = validity_of(raw);
  KINDRED_TRY(validity);
  context->validity_ = *validity;
  return context;
}

Result<TlsContexts> load_contexts(const config::Config& config) {
  const bool asks_for_certificates =
      config.requires_peer_tls() ||
      (config.has_tls_clients() && config.tls_auth_clients != config::TlsClients::kNo);
  if (asks_for_certificates && config.tls_ca_cert_file.empty() && config.tls_ca_cert_dir.empty()) {
    return make_error(
        "tls-ca-cert-file or tls-ca-cert-dir must be given with 'tls-peers yes', and with tls-port "
        "or admin-tls-port unless tls-auth-clients is 'no'");
  }
  const auto for_peers = config.encrypts_peers() ? TlsContext::load(config, true) : nullptr;
  KINDRED_TRY(for_peers);
  const auto for_clients = config.has_tls_clients() ? TlsContext::load(config, false) : nullptr;
  KINDRED_TRY(for_clients);
  return TlsContexts{*for_clients, *for_peers};
}

std::string file_versions(const config::Config& config) {
  std::string versions;
  for (const std::string* path : {&config.tls_cert_file, &config.tls_key_file,
                                  &config.tls_ca_cert_file, &config.tls_ca_cert_dir}) {
    // Unlike the modification time, the change time cannot be copied from an older file.
    struct stat file {};
    versions += ::stat(path->c_str(), &file) != 0
                    ? "none;"
                    : std::format("{} {} {}.{};", file.st_ino, file.st_size, file.st_ctim.tv_sec,
                                  file.st_ctim.tv_nsec);
  }
  return versions;
}

TlsContext::~TlsContext() {
  SSL_CTX_free(context_);
}

bool TlsContext::verifies() const {
  return SSL_CTX_get_verify_mode(context_) != SSL_VERIFY_NONE;
}

bool TlsContext::has_name(const std::string& name) const {
  return X509_check_host(SSL_CTX_get0_certificate(context_), name.data(), name.size(), 0,
                         nullptr) == 1;
}

ssl_st* TlsContext::new_state(bool dials) const {
  SSL* state = SSL_new(context_);
  if (state == nullptr) {
    return nullptr;
  }
  if (dials) {
    SSL_set_connect_state(state);
  } else {
    SSL_set_accept_state(state);
  }
  return state;
}

}  // namespace kindred::tls
