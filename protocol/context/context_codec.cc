#include "protocol/context/context_codec.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "protocol/hmac/hmac.h"
#include "protocol/record/state_bytes.h"
#include "replication/base/assert.h"
#include "replication/base/bytes.h"

namespace kindred::context {

namespace {

constexpr std::string_view kAlphabet =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr uint8_t kInvalid = 0xff;

constexpr std::array<uint8_t, 256> make_values() {
  std::array<uint8_t, 256> values{};
  values.fill(kInvalid);
  for (size_t i = 0; i < kAlphabet.size(); ++i) {
    values[static_cast<uint8_t>(kAlphabet[i])] = static_cast<uint8_t>(i);
  }
  return values;
}

constexpr std::array<uint8_t, 256> kDigitValues = make_values();

// An encoded context consists of this format byte, the signing key's id, the digest of the data
// key, the context's entries and an HMAC tag.
constexpr uint8_t kContextFormat = 1;
constexpr size_t kTagBytes = 16;
constexpr size_t kHeaderBytes = 2 + sizeof(KeyDigest);
constexpr size_t kFieldBytesMin = 2;
constexpr size_t kFieldBytesMax =
    2 * kVarintBytesMax + record::kDotBytes * (kClientContextEntriesMax + 1);
constexpr size_t kContextBytesMax = kHeaderBytes + kFieldBytesMax + kTagBytes;

// Aborts the process if an OpenSSL call failed. That happens only if memory is exhausted or SHA-256
// is unavailable, and contexts can then be neither signed nor verified.
void require_sha256(bool done) {
  if (!done) [[unlikely]] {
    std::fprintf(stderr, "OpenSSL failed to compute SHA-256\n");
    std::abort();
  }
}

ClientContext within_limit(const ClientContext& context) {
  ClientContext kept;
  kept.floor = context.floor;
  const auto dots = context.covered.dots();
  const auto vector = context.covered.vector();
  const size_t dot_count = std::min(dots.size(), kClientContextEntriesMax);
  const size_t entry_count = std::min(vector.size(), kClientContextEntriesMax - dot_count);
  bool in_order = true;
  for (const CausalContext::Entry& entry : vector.first(entry_count)) {
    in_order = kept.covered.append_entry(entry) && in_order;
  }
  // Keep the newest dots (write ids), so that the context still covers the client's latest write.
  for (const Dot& dot : dots.last(dot_count)) {
    in_order = kept.covered.append_dot(dot) && in_order;
  }
  KINDRED_ASSERT(in_order, "The entries of a causal context are sorted.");
  return kept;
}

}  // namespace

std::string encode_base64url(std::string_view bytes) {
  std::string text;
  text.reserve((bytes.size() * 4 + 2) / 3);
  uint32_t bits = 0;
  unsigned bit_count = 0;
  for (const char byte : bytes) {
    bits = (bits << 8) | static_cast<uint8_t>(byte);
    for (bit_count += 8; bit_count >= 6;) {
      bit_count -= 6;
      text.push_back(kAlphabet[(bits >> bit_count) & 63]);
    }
  }
  if (bit_count > 0) {
    text.push_back(kAlphabet[(bits << (6 - bit_count)) & 63]);
  }
  return text;
}

bool decode_base64url(std::string_view text, char* to) {
  if (text.size() % 4 == 1) {
    return false;
  }
  uint32_t bits = 0;
  unsigned bit_count = 0;
  for (const char character : text) {
    const uint8_t value = kDigitValues[static_cast<uint8_t>(character)];
    if (value == kInvalid) {
      return false;
    }
    bits = (bits << 6) | value;
    bit_count += 6;
    if (bit_count >= 8) {
      bit_count -= 8;
      *to++ = static_cast<char>(bits >> bit_count);
    }
  }
  return (bits & ((1U << bit_count) - 1)) == 0;
}

class ContextCodec::Crypto {
 public:
  using Tag = std::array<unsigned char, kTagBytes>;

  Crypto(membership::ClusterId cluster_id, std::span<const membership::TagKey> tag_keys)
      : cluster_id_(cluster_id),
        digest_(EVP_MD_fetch(nullptr, "SHA256", nullptr)),
        digest_context_(EVP_MD_CTX_new()) {
    require_sha256(digest_ != nullptr && digest_context_ != nullptr);
    for (const membership::TagKey& key : tag_keys) {
      const auto* secret = reinterpret_cast<const char*>(key.secret.data());
      signers_.push_back({key.id, hmac::Hmac({secret, key.secret.size()})});
    }
  }

  bool can_sign() const { return !signers_.empty(); }
  uint8_t signing_key_id() const { return signers_.front().key_id; }

  /// Computes the authentication tag. Returns false if no current signing key has this id.
  bool tag(uint8_t key_id, std::string_view bytes, Tag* tag) {
    const auto signer = std::ranges::find(signers_, key_id, &Signer::key_id);
    if (signer == signers_.end()) {
      return false;
    }
    char cluster[sizeof cluster_id_];
    store_le(cluster, cluster_id_);
    const hmac::Hmac::Digest full_digest = signer->hmac.digest({{cluster, sizeof cluster}, bytes});
    std::memcpy(tag->data(), full_digest.data(), kTagBytes);
    return true;
  }

  KeyDigest digest_key(std::string_view key) {
    unsigned char full_digest[32];
    unsigned size = 0;
    require_sha256(EVP_DigestInit_ex2(digest_context_.get(), digest_.get(), nullptr) == 1 &&
                   EVP_DigestUpdate(digest_context_.get(), key.data(), key.size()) == 1 &&
                   EVP_DigestFinal_ex(digest_context_.get(), full_digest, &size) == 1 &&
                   size == sizeof full_digest);
    KeyDigest result;
    std::memcpy(result.data(), full_digest, result.size());
    return result;
  }

 private:
  struct Signer {
    uint8_t key_id;
    hmac::Hmac hmac;
  };

  membership::ClusterId cluster_id_;
  struct Release {
    void operator()(EVP_MD* digest) const { EVP_MD_free(digest); }
    void operator()(EVP_MD_CTX* context) const { EVP_MD_CTX_free(context); }
  };
  template <typename T>
  using Handle = std::unique_ptr<T, Release>;

  Handle<EVP_MD> digest_;
  Handle<EVP_MD_CTX> digest_context_;
  std::vector<Signer> signers_;
};

ContextCodec::ContextCodec(membership::ClusterId cluster_id,
                           std::span<const membership::TagKey> tag_keys)
    : crypto_(std::make_unique<Crypto>(cluster_id, tag_keys)) {}
ContextCodec::~ContextCodec() = default;
ContextCodec::ContextCodec(ContextCodec&&) noexcept = default;
ContextCodec& ContextCodec::operator=(ContextCodec&&) noexcept = default;

std::string ContextCodec::encode(std::string_view key, const ClientContext& context) {
  if (context.empty()) {
    return {};
  }
  if (context.covered.vector().size() + context.covered.dots().size() > kClientContextEntriesMax) {
    return encode(key, within_limit(context));
  }
  KINDRED_ASSERT(crypto_->can_sign(), "A cluster has a key with which to sign contexts.");
  KINDRED_ASSERT(record::client_context_bytes_max(context) <= kFieldBytesMax,
                 "A context within the limit of entries fits its buffer.");
  char bytes[kContextBytesMax];
  bytes[0] = static_cast<char>(kContextFormat);
  bytes[1] = static_cast<char>(crypto_->signing_key_id());
  const KeyDigest digest = crypto_->digest_key(key);
  std::memcpy(bytes + 2, digest.data(), digest.size());
  char* end = record::store_client_context(bytes + kHeaderBytes, context);
  Crypto::Tag tag;
  require_sha256(
      crypto_->tag(crypto_->signing_key_id(), {bytes, static_cast<size_t>(end - bytes)}, &tag));
  std::memcpy(end, tag.data(), tag.size());
  end += tag.size();
  return encode_base64url({bytes, static_cast<size_t>(end - bytes)});
}

ContextStatus ContextCodec::decode(std::string_view key, std::string_view text,
                                   ClientContext* context) {
  if (text.empty()) {
    *context = ClientContext{};
    return ContextStatus::kOk;
  }
  ContextDescription description;
  const ContextStatus status = describe(text, &description);
  if (status != ContextStatus::kOk) {
    return status;
  }
  if (description.key_digest != crypto_->digest_key(key)) {
    return ContextStatus::kOtherKey;
  }
  *context = std::move(description.context);
  return ContextStatus::kOk;
}

ContextStatus ContextCodec::describe(std::string_view text, ContextDescription* description) {
  char bytes[kContextBytesMax];
  const size_t size = base64url_decoded_size(text.size());
  if (size < kHeaderBytes + kFieldBytesMin + kTagBytes || size > sizeof bytes ||
      !decode_base64url(text, bytes) || static_cast<uint8_t>(bytes[0]) != kContextFormat) {
    return ContextStatus::kMalformed;
  }
  const std::string_view tagged(bytes, size - kTagBytes);
  Crypto::Tag tag;
  if (!crypto_->tag(static_cast<uint8_t>(bytes[1]), tagged, &tag)) {
    return ContextStatus::kUnknownTagKey;
  }
  if (CRYPTO_memcmp(tag.data(), bytes + tagged.size(), tag.size()) != 0) {
    return ContextStatus::kForged;
  }
  std::memcpy(description->key_digest.data(), bytes + 2, sizeof(KeyDigest));
  ByteReader reader(tagged.substr(kHeaderBytes));
  if (!record::load_client_context(reader, kClientContextEntriesMax, &description->context) ||
      !reader.complete() || description->context.empty()) {
    return ContextStatus::kMalformed;
  }
  return ContextStatus::kOk;
}

}  // namespace kindred::context
