#pragma once

#include <cstdint>
#include <memory>
#include <string>

struct ssl_ctx_st;
struct ssl_st;

namespace kindred::tls {

/// The TLS files and options given by the tls-* directives.
struct TlsFiles {
  std::string certificate;  // The path of the PEM certificate chain.
  std::string key;          // The path of the PEM private key.
  std::string key_password;
  std::string authorities;         // The path of a PEM file with the trusted CA certificates.
  std::string authorities_folder;  // A directory of trusted CA certificates, named by hash.
  // The policy for incoming connections. Outgoing connections always verify the server's
  // certificate.
  bool asks_for_certificate = true;
  bool requires_certificate = true;  // Applies only if a certificate is asked for.
  bool allows_1_2 = true;            // At least one of the two versions must be allowed.
  bool allows_1_3 = true;
  std::string ciphers;       // For TLS 1.2. If it is empty, OpenSSL's default applies.
  std::string ciphersuites;  // The same for TLS 1.3.
};

/// A loaded certificate, private key and set of trusted CAs, for TLS 1.2 or later. A connection
/// keeps the context with which it started. This class is immutable and thread-safe.
class TlsContext {
 public:
  /// Loads the files. If one is missing, invalid or mismatched, returns null and sets `error`,
  /// which never contains secrets.
  static std::shared_ptr<const TlsContext> load(const TlsFiles& files, std::string* error);
  ~TlsContext();
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;

  /// Creates the OpenSSL state for a connection, which the caller must free with SSL_free().
  /// Returns null if memory is exhausted.
  ssl_st* new_state(bool dials) const;

 private:
  explicit TlsContext(ssl_ctx_st* context) : context_(context) {}
  ssl_ctx_st* context_;
};

}  // namespace kindred::tls
