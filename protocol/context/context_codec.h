#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/write.h"
#include "replication/membership/cluster.h"

namespace kindred::context {

/// Encodes bytes as URL-safe base64 without padding (RFC 4648, section 5). Thread-safe.
[[nodiscard]] std::string encode_base64url(std::string_view bytes);

/// Returns the decoded size of `text_size` characters.
constexpr size_t base64url_decoded_size(size_t text_size) {
  return text_size * 3 / 4;
}

/// Writes base64url_decoded_size(text.size()) bytes to `to`. Decoding is strict: it returns false
/// for invalid characters, padding, an impossible length or non-zero trailing bits.
[[nodiscard]] bool decode_base64url(std::string_view text, char* to);

enum class ContextStatus : uint8_t {
  kOk = 0,
  kMalformed,      // The text is not a context, or has an unknown format.
  kUnknownTagKey,  // The signing key is retired or not yet known to this node.
  kForged,         // The signature is wrong: altered, forged or from another cluster.
  kOtherKey,       // The context is valid but belongs to a different key.
};

/// The first 128 bits of the SHA-256 of a key's name. A causal context includes this digest so that
/// it cannot be used with another key.
using KeyDigest = std::array<uint8_t, 16>;

/// The contents of a client's causal context, decoded without knowing which key it belongs to. The
/// DCONTEXT command displays them.
struct ContextDescription {
  KeyDigest key_digest{};
  ClientContext context;
};

/// Converts a causal context, which records the versions that a client has seen, to and from
/// printable text. The text carries an HMAC over the cluster id, key and entries, which is verified
/// in constant time before use.
/// Each thread has its own codec, which caches the HMAC state and is rebuilt when the cluster
/// configuration changes.
class ContextCodec {
 public:
  /// The first of `tag_keys` signs new contexts, and all are accepted when verifying. Without any
  /// keys, only the empty context can be encoded or decoded.
  ContextCodec(membership::ClusterId cluster_id, std::span<const membership::TagKey> tag_keys);
  ~ContextCodec();
  ContextCodec(ContextCodec&&) noexcept;
  ContextCodec& operator=(ContextCodec&&) noexcept;

  /// Encodes and signs a context. An empty context becomes an empty string. Entries beyond
  /// kClientContextEntriesMax are dropped, version vector entries first. No data is lost by this: a
  /// write with the shortened context keeps the omitted versions instead of replacing them.
  [[nodiscard]] std::string encode(std::string_view key, const ClientContext& context);

  /// Decodes `text` and verifies that this cluster signed it for `key`. `context` is unspecified
  /// unless the result is kOk.
  [[nodiscard]] ContextStatus decode(std::string_view key, std::string_view text,
                                     ClientContext* context);

  /// Decodes and verifies a context without checking which key it belongs to. An empty string is
  /// malformed here.
  [[nodiscard]] ContextStatus describe(std::string_view text, ContextDescription* description);

 private:
  class Crypto;
  std::unique_ptr<Crypto> crypto_;
};

}  // namespace kindred::context
