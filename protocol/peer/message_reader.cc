#include "protocol/peer/message_reader.h"

#include <algorithm>
#include <boost/mp11/algorithm.hpp>

#include "protocol/peer/data_fields.h"
#include "protocol/peer/leader_bytes.h"
#include "protocol/peer/message_bytes.h"
#include "protocol/peer/message_fields.h"
#include "protocol/peer/operation_bytes.h"
#include "protocol/record/client_context.h"
#include "protocol/record/key.h"

namespace kindred::peer {

namespace {

constexpr size_t kRetainedEntries = 4096;

/// Decodes the fields of one message. Malformed input marks `reader` as failed. See data_fields.h.
struct MessageDecoder {
  void number(uint8_t& value) { value = reader.u8(); }
  void number(uint16_t& value) { value = reader.u16(); }
  void number(uint32_t& value) { value = reader.u32(); }
  void number(uint64_t& value) { value = reader.u64(); }
  void fixed(auto&... numbers) { (number(numbers), ...); }
  void varint(auto&... numbers) { ((numbers = reader.varint()), ...); }
  template <typename Enum>
  void choice(Enum& value, Enum last) {
    value = read_enum(reader, Enum{}, last);
  }
  void flags(auto&... values) {
    unsigned bits = reader.u8();
    ((values = (bits & 1) != 0, bits >>= 1), ...);
    check(bits == 0);
  }
  /// Accepts an index that could exist in any cluster configuration. A keyspace with its own
  /// replica count adds partitions, and the sender may learn of them before this node does.
  void partition(uint16_t& index) {
    fixed(index);
    check(index < partitions.slot_partitions() * layers_max(partitions.slot_partitions()));
  }
  void sized(std::string_view& text) { text = reader.sized(); }
  void key(KeyRef& ref, NodeId hint_for = 0) {
    ref = record::make_key(reader.sized(), partitions);
    ref.hint_for = hint_for;
  }
  void rest(std::string_view& text) { text = reader.rest(); }
  void rest(KeyRef& ref) { ref = record::make_key(reader.rest(), partitions); }
  void payload(std::string_view& text) { rest(text); }
  void sized_payload(std::string_view& text) { sized(text); }
  template <typename T>
  void list(std::span<const T>& elements, ListShape shape, const auto& visit) {
    auto& stored = std::get<std::vector<T>>(storage.lists);
    stored.clear();
    const size_t count = reader.count(shape.element_bytes_min, shape.count_max);
    while (stored.size() < count && reader.ok()) {
      visit(stored.emplace_back());
    }
    elements = stored;
  }
  void tree_nodes(std::span<const uint32_t>& nodes) {
    uint64_t next = 0;
    list(nodes, {.count_max = kTreeNodesMax}, [&](uint32_t& node) {
      const uint64_t skipped = reader.varint();
      check(skipped < (uint64_t{1} << 32) - next);
      node = static_cast<uint32_t>(next + skipped);
      next += skipped + 1;
    });
  }
  void field(Rounds& rounds) {
    rounds.committed = reader.varint();
    rounds.clean = rounds.committed + reader.varint();
    check(rounds.clean >= rounds.committed);
  }
  void field(const RelayRoute*& route) {
    route = &storage.route;
    data_fields(*this, storage.route);
  }
  void field(Dot& dot) { dot = record::load_dot(reader); }
  void field(const Operation*& operation) {
    operation = &storage.operation;
    check(load_operation(reader, partitions, &storage.operation));
  }
  void field(const Outcome*& outcome) {
    outcome = &storage.outcome;
    check(reader.ok() && load_outcome(reader, &storage.outcome));
  }
  void leader_body(const LeaderMessageBody*& body) {
    body = &storage.leader_body;
    check(reader.ok() && load_leader_body(reader, partitions, &storage.leader_body));
  }
  void check(bool holds) {
    if (!holds) {
      reader.fail();
    }
  }
  /// Checks only that the key's hash slot belongs to the partition. Several partitions can share a
  /// slot, and which one holds the key depends on the cluster configuration. The message handler
  /// checks that both nodes use the same configuration.
  void check_slot(const KeyRef& ref, uint16_t index) {
    check(partitions.first_layer(ref.partition) == index % partitions.slot_partitions());
  }

  record::ByteReader reader;
  const KeyPartitions& partitions;
  MessageStorage& storage;
};

/// Skips the parts of a message that are costly to decode, none of which affects its destination.
struct DestinationDecoder : MessageDecoder {
  using MessageDecoder::field;
  void field(const Outcome*& /*outcome*/) { reader.rest(); }
  void leader_body(const LeaderMessageBody*& /*body*/) { reader.rest(); }
};

}  // namespace

void MessageReader::start(const Frame& frame) {
  payload_ = record::ByteReader(frame.payload);
  messages_left_ = frame.header.message_count;
  failed_ = false;
  auto& entries = std::get<std::vector<RangeEntry>>(storage_.lists);
  if (entries.capacity() > kRetainedEntries) {
    std::vector<RangeEntry>().swap(entries);
  }
}

Destination destination_of(const Message& message) {
  return std::visit(
      []<typename Content>(const Content& content) -> Destination {
        if constexpr (std::is_same_v<Content, Forward>) {
          return {true, content.operation->key.partition};
        } else if constexpr (requires { content.key; }) {
          return {true, content.key.partition};
        } else if constexpr (requires { content.partition; } &&
                             !std::is_same_v<Content, FetchRangeReply>) {
          return {true, content.partition};
        } else {
          return {.id = content.id};
        }
      },
      message);
}

/// Returns the next message with its header, or nothing at the end of the frame or on an error.
std::string_view MessageReader::take_message() {
  if (messages_left_ == 0) {
    release();
    failed_ = failed_ || !payload_.complete();
    return {};
  }
  --messages_left_;
  payload_.u8();
  const std::string_view body = payload_.raw(payload_.u32());
  if (!payload_.ok()) {
    fail();
    return {};
  }
  return {body.data() - kMessageHeaderBytes, kMessageHeaderBytes + body.size()};
}

const Message* MessageReader::next() {
  const std::string_view bytes = take_message();
  return bytes.empty() ? nullptr : read_body<MessageDecoder>(bytes) ? &message_ : fail();
}

std::string_view MessageReader::skim(Destination* destination) {
  const std::string_view bytes = take_message();
  if (bytes.empty()) {
    return {};
  }
  if (!read_body<DestinationDecoder>(bytes)) {
    fail();
    return {};
  }
  *destination = destination_of(message_);
  return bytes;
}

void MessageReader::release() {
  storage_.leader_body.emplace<Heartbeat>();
}

const Message* MessageReader::fail() {
  release();
  failed_ = true;
  messages_left_ = 0;
  return nullptr;
}

template <typename Decoder>
bool MessageReader::read_body(std::string_view bytes) {
  const auto* const found =
      std::ranges::find(kMessageKinds, static_cast<MessageKind>(bytes.front()));
  if (found == std::end(kMessageKinds)) {
    return false;
  }
  Decoder decoder{
      MessageDecoder{record::ByteReader(bytes.substr(kMessageHeaderBytes)), partitions_, storage_}};
  boost::mp11::mp_with_index<std::variant_size_v<Message>>(
      static_cast<size_t>(found - kMessageKinds),
      [&](auto index) { data_fields(decoder, message_.emplace<decltype(index)::value>()); });
  return decoder.reader.complete();
}

}  // namespace kindred::peer
