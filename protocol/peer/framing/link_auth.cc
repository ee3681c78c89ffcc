#include "protocol/peer/framing/link_auth.h"

#include <algorithm>
#include <cstring>

#include "protocol/record/bytes.h"

namespace kindred::peer {

namespace {

constexpr std::string_view kKeyLabel = "kindred link 1";
constexpr std::string_view kConnectorLabel = "dialler";
constexpr std::string_view kAcceptorLabel = "dialled";
constexpr std::string_view kFramesLabel = "frames";

hmac::Hmac::Digest derived(const hmac::Hmac::Digest& key, std::string_view label) {
  return hmac::Hmac(hmac::as_bytes(key)).digest({label});
}

std::string_view view(const std::array<char, 32>& nonce) {
  return {nonce.data(), nonce.size()};
}

}  // namespace

FrameMac::Tag FrameMac::next_tag(std::string_view frame) {
  char sequence[sizeof sequence_];
  record::store_le(sequence, sequence_++);
  const hmac::Hmac::Digest full_digest = hmac_.digest({{sequence, sizeof sequence}, frame});
  Tag tag;
  std::memcpy(tag.data(), full_digest.data(), tag.size());
  return tag;
}

bool FrameMac::accepts_next(std::string_view frame, std::string_view tag) {
  const Tag expected = next_tag(frame);
  return hmac::constant_time_equals({expected.data(), expected.size()}, tag);
}

LinkHandshake::LinkHandshake(std::string_view secret) : secret_(secret) {
  hmac::fill_random(own_.data(), own_.size());
}

void LinkHandshake::derive(const Nonce& acceptor_nonce, const Nonce& connector_nonce) {
  key_ = secret_.digest({kKeyLabel, view(acceptor_nonce), view(connector_nonce)});
}

std::string LinkHandshake::challenge() const {
  return std::string(1, static_cast<char>(kVersion)).append(view(own_));
}

std::optional<std::string> LinkHandshake::answer(std::string_view challenge) {
  if (challenge.size() != 1 + kNonceBytes || challenge[0] != static_cast<char>(kVersion)) {
    return std::nullopt;
  }
  Nonce acceptor_nonce;
  std::copy_n(challenge.begin() + 1, kNonceBytes, acceptor_nonce.begin());
  derive(acceptor_nonce, own_);
  return std::string(view(own_)).append(hmac::as_bytes(derived(*key_, kConnectorLabel)));
}

std::optional<std::string> LinkHandshake::welcome(std::string_view answer) {
  if (answer.size() != kNonceBytes + sizeof(hmac::Hmac::Digest)) {
    return std::nullopt;
  }
  Nonce connector_nonce;
  std::copy_n(answer.begin(), kNonceBytes, connector_nonce.begin());
  derive(own_, connector_nonce);
  if (!hmac::constant_time_equals(answer.substr(kNonceBytes),
                                  hmac::as_bytes(derived(*key_, kConnectorLabel)))) {
    key_.reset();
    return std::nullopt;
  }
  return std::string(hmac::as_bytes(derived(*key_, kAcceptorLabel)));
}

bool LinkHandshake::accepts(std::string_view welcome) {
  return key_ &&
         hmac::constant_time_equals(welcome, hmac::as_bytes(derived(*key_, kAcceptorLabel)));
}

FrameMac LinkHandshake::frame_mac() const {
  return FrameMac(hmac::as_bytes(derived(*key_, kFramesLabel)));
}

}  // namespace kindred::peer
