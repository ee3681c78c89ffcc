#include "protocol/peer/message_bytes.h"

#include "protocol/peer/data_fields.h"
#include "protocol/peer/leader_bytes.h"
#include "protocol/peer/message_fields.h"
#include "protocol/peer/operation_bytes.h"
#include "protocol/record/bytes.h"
#include "protocol/record/client_context.h"
#include "protocol/record/zero_copy_scope.h"
#include "replication/base/assert.h"

namespace kindred::peer {

namespace {

// An upper bound on the total size of any message's fixed-size fields.
constexpr size_t kMessageFixedBytesMax = 128;

/// Computes an upper bound on the encoded size of a message. See data_fields.h.
struct MessageSizer {
  void fixed(auto... /*numbers*/) {}
  void varint(auto... /*numbers*/) {}
  void choice(auto /*value*/, auto /*last*/) {}
  void flags(auto... /*flags*/) {}
  void partition(uint16_t /*partition*/) {}
  void sized(std::string_view text) { bytes += record::kVarintBytesMax + text.size(); }
  void key(const KeyRef& ref, NodeId /*hint_for*/ = 0) { sized(ref.key); }
  void rest(std::string_view text) { bytes += text.size(); }
  void rest(const KeyRef& ref) { rest(ref.key); }
  void payload(std::string_view text) { rest(text); }
  void sized_payload(std::string_view text) { sized(text); }
  void list(auto elements, ListShape shape, const auto& visit) {
    bytes += record::kVarintBytesMax + elements.size() * shape.element_bytes_min;
    std::ranges::for_each(elements, visit);
  }
  void tree_nodes(std::span<const uint32_t> nodes) {
    bytes += record::kVarintBytesMax * (nodes.size() + 1);
  }
  void field(const Rounds& /*rounds*/) {}
  void field(const RelayRoute* route) { data_fields(*this, *route); }
  void field(const Dot& /*dot*/) {}
  void field(const Operation* operation) {
    KINDRED_ASSERT(operation != nullptr, "A forwarded request has an operation.");
    bytes += operation_bytes_max(*operation);
  }
  void field(const Outcome* outcome) {
    KINDRED_ASSERT(outcome != nullptr, "A completed request has an outcome.");
    bytes += outcome_bytes_max(*outcome);
  }
  void leader_body(const LeaderMessageBody* body) {
    KINDRED_ASSERT(body != nullptr, "A leader message has a body.");
    bytes += leader_body_bytes_max(*body);
  }
  void check(bool /*holds*/) {}
  void check_slot(const KeyRef& /*key*/, uint16_t /*partition*/) {}

  size_t bytes = kMessageHeaderBytes + kMessageFixedBytesMax;
};

/// Encodes a message into a buffer of the size that MessageSizer computed. See data_fields.h.
struct MessageEncoder {
  void fixed(auto... numbers) { ((to = record::store_le(to, numbers)), ...); }
  void varint(auto... numbers) { ((to = record::store_varint(to, numbers)), ...); }
  void choice(auto value, auto /*last*/) { to = store_enum(to, value); }
  void flags(auto... values) {
    unsigned bits = 0;
    unsigned shift = 0;
    ((bits |= (values ? 1U : 0U) << shift++), ...);
    fixed(static_cast<uint8_t>(bits));
  }
  void partition(uint16_t index) { fixed(index); }
  void sized(std::string_view text) { to = store_sized(to, text); }
  void key(const KeyRef& ref, NodeId /*hint_for*/ = 0) { sized(ref.key); }
  void rest(std::string_view text) { to = record::store_bytes(to, text); }
  void rest(const KeyRef& ref) { rest(ref.key); }
  void payload(std::string_view text) { to = record::store_payload(to, text); }
  void sized_payload(std::string_view text) { to = store_sized_payload(to, text); }
  void list(auto elements, ListShape /*shape*/, const auto& visit) {
    varint(elements.size());
    std::ranges::for_each(elements, visit);
  }
  /// Writes each index as the number of indexes skipped since the previous one.
  void tree_nodes(std::span<const uint32_t> nodes) {
    varint(nodes.size());
    uint64_t next = 0;
    for (const uint32_t node : nodes) {
      KINDRED_ASSERT(node >= next, "Merkle tree nodes are requested in ascending order.");
      varint(node - next);
      next = uint64_t{node} + 1;
    }
  }
  /// Writes `clean` as its difference from `committed`, which is usually 0 and then takes one byte.
  void field(const Rounds& rounds) {
    KINDRED_ASSERT(rounds.clean >= rounds.committed,
                   "The clean round is never behind the committed round.");
    varint(rounds.committed, rounds.clean - rounds.committed);
  }
  void field(const RelayRoute* route) { data_fields(*this, *route); }
  void field(const Dot& dot) { to = record::store_dot(to, dot); }
  void field(const Operation* operation) { to = store_operation(to, *operation); }
  void field(const Outcome* outcome) { to = store_outcome(to, *outcome); }
  void leader_body(const LeaderMessageBody* body) { to = store_leader_body(to, *body); }
  void check(bool /*holds*/) {}
  void check_slot(const KeyRef& /*key*/, uint16_t /*partition*/) {}

  char* to = nullptr;
};

}  // namespace

size_t message_bytes_max(const Message& message) {
  MessageSizer sizer;
  std::visit([&sizer](const auto& typed) { data_fields(sizer, typed); }, message);
  return sizer.bytes;
}

char* store_message(char* to, const Message& message) {
  char* const body = to + kMessageHeaderBytes;
  MessageEncoder encoder{body};
  std::visit([&encoder](const auto& typed) { data_fields(encoder, typed); }, message);
  record::store_le(store_enum(to, kMessageKinds[message.index()]),
                   static_cast<uint32_t>(encoder.to - body));
  return encoder.to;
}

bool can_be_sent(const Message& message) {
  if (const auto* reply = std::get_if<FetchRangeReply>(&message)) {
    return reply->entries.size() <= kRangeEntriesMax;
  }
  if (const auto* fetch = std::get_if<TreeFetch>(&message)) {
    return fetch->nodes.size() <= kTreeNodesMax;
  }
  if (const auto* reply = std::get_if<TreeReply>(&message)) {
    return reply->hashes.size() <= kTreeNodesMax;
  }
  if (const auto* reply = std::get_if<KeyDigestsReply>(&message)) {
    return reply->entries.size() <= kKeyDigestsMax;
  }
  if (const auto* call = std::get_if<RoundCall>(&message)) {
    return call->items.size() <= kReapItemsMax && call->in_use.size() <= kRoundActorsMax;
  }
  if (const auto* reply = std::get_if<RoundReply>(&message)) {
    return reply->agreed.size() <= kReapItemsMax;
  }
  if (const auto* reply = std::get_if<ForwardReply>(&message)) {
    return reply->outcome == nullptr || reply->outcome->replicas.size() <= kReplicaReportsMax;
  }
  return true;
}

}  // namespace kindred::peer
