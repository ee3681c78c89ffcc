#include "replication/types/outcome_bytes.h"

#include "replication/ports/operation_fields.h"

namespace kindred::types {

namespace {

/// Precedes a recipient. A reply without one begins with its OutcomeCode.
constexpr uint8_t kRecipientTag = 0xff;
constexpr size_t kRecipientBytes = sizeof(kRecipientTag) + sizeof(NodeId);

}  // namespace

NodeId recipient_of(std::string_view bytes) {
  NodeId recipient = 0;
  if (bytes.size() > kRecipientBytes && static_cast<uint8_t>(bytes.front()) == kRecipientTag) {
    codec::Reader io{ByteReader(bytes.substr(sizeof(kRecipientTag)))};
    io(recipient);
  }
  return recipient;
}

std::string encode_logged_reply(const Outcome& outcome, std::span<const KeyVersion> versions,
                                NodeId recipient) {
  constexpr size_t kUsualFieldBytes = 48;
  std::string bytes;
  bytes.reserve(kUsualFieldBytes + outcome.value.size() + value_bytes(outcome.state));
  codec::Writer io{ByteWriter(&bytes)};
  if (recipient != 0) {
    io(kRecipientTag, recipient);
  }
  io(outcome);
  io.list(versions, codec::kNoLimit);
  return bytes;
}

bool decode_logged_reply(std::string_view bytes, Outcome* outcome,
                         std::vector<KeyVersion>* versions) {
  codec::Reader io{ByteReader(bytes.substr(recipient_of(bytes) != 0 ? kRecipientBytes : 0))};
  io(*outcome, *versions);
  outcome->value.own();
  return io.stream.complete();
}

}  // namespace kindred::types
