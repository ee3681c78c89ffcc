#include "protocol/peer/message_bytes.h"

#include "protocol/peer/data_fields.h"
#include "protocol/record/state_bytes.h"
#include "protocol/record/zero_copy_scope.h"

namespace kindred::peer {

namespace {

/// An output for codec::Writer that computes an upper bound on the encoded size.
struct MessageSize {
  void fixed(auto number) { bytes += sizeof number; }
  void varint(uint64_t /*number*/) { bytes += kVarintBytesMax; }
  void raw(std::string_view text) { bytes += text.size(); }
  void shared(const Value& value) { bytes += kVarintBytesMax + value.size(); }
  void field(const KeyRef* key) { bytes += kVarintBytesMax + key->key.size(); }
  void field(const State* state) { bytes += sizeof(uint32_t) + record::state_bytes_max(*state); }

  size_t bytes = kMessageHeaderBytes;
};

/// An output for codec::Writer that fills a buffer of the size that MessageSize has computed.
struct MessageOutput {
  void fixed(auto number) { at = store_le(at, number); }
  void varint(uint64_t number) { at = store_varint(at, number); }
  void raw(std::string_view text) { at = record::store_payload(at, text); }
  void shared(const Value& value) {
    varint(value.size());
    raw(value.bytes());
  }
  void field(const KeyRef* key) { at = store_bytes(store_varint(at, key->key.size()), key->key); }
  /// The length has a fixed width, because it is known only afterwards.
  void field(const State* state) {
    char* const begin = at + sizeof(uint32_t);
    char* const end = state->never_written() ? begin : record::store_state(begin, *state);
    store_le(at, static_cast<uint32_t>(end - begin));
    at = end;
  }

  char* at = nullptr;
};

template <typename Output>
Output write_body(Output output, const Message& message) {
  return std::visit(
      [output](const auto& typed) {
        codec::Writer io{output};
        io(typed);
        return io.stream;
      },
      message);
}

}  // namespace

size_t message_bytes_max(const Message& message) {
  return write_body(MessageSize{}, message).bytes;
}

char* store_message(char* to, const Message& message) {
  char* const body = to + kMessageHeaderBytes;
  char* const end = write_body(MessageOutput{body}, message).at;
  store_le(store_le(to, static_cast<uint8_t>(message.index() + 1)),
           static_cast<uint32_t>(end - body));
  return end;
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
  if (const auto* call = std::get_if<RoundCall>(&message)) {
    return call->items.size() <= kReapItemsMax && call->in_use.size() <= kRoundActorsMax;
  }
  if (const auto* reply = std::get_if<RoundReply>(&message)) {
    return reply->agreed.size() <= kReapItemsMax;
  }
  if (const auto* reply = std::get_if<ForwardReply>(&message)) {
    return reply->outcome == nullptr ||
           reply->outcome->replicas.size() <= codec::kReplicaReportsMax;
  }
  return true;
}

}  // namespace kindred::peer
