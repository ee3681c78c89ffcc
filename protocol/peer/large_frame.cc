#include "protocol/peer/large_frame.h"

#include <string>
#include <utility>
#include <vector>

#include "protocol/peer/message_bytes.h"
#include "protocol/record/bytes.h"
#include "protocol/record/record.h"

namespace kindred {

namespace {

/// A frame's bytes up to the end of the message, with room for its header.
std::string unsealed(const Message& message) {
  std::string bytes(kFrameHeaderBytes + message_bytes_max(message), '\0');
  const char* const end = store_message(bytes.data() + kFrameHeaderBytes, message);
  bytes.resize(static_cast<size_t>(end - bytes.data()));
  return bytes;
}

// The load comes last in these, and its length is told nowhere.

template <typename WithRecord>
std::string before_record(WithRecord message) {
  message.record = {};
  return unsealed(message);
}

std::string before_value(PassOn message) {
  Operation bare = *message.operation;
  bare.value = Value();
  message.operation = &bare;
  return unsealed(message);
}

// Here its length stands before it.

std::string with_last_length(std::string bytes, size_t load_bytes) {
  bytes.pop_back();
  char length[kVarintBytesMax];
  bytes.append(length, store_varint(length, load_bytes));
  return bytes;
}

template <typename WithEntries>
std::string before_last_record(WithEntries message, size_t load_bytes) {
  std::vector<RangeEntry> entries(message.entries.begin(), message.entries.end());
  entries.back().record = {};
  message.entries = entries;
  return with_last_length(unsealed(message), load_bytes);
}

std::string before_held_record(LookReply message, size_t load_bytes) {
  std::vector<LookReply::Held> held(message.held.begin(), message.held.end());
  held.back().record = {};
  message.held = held;
  return with_last_length(unsealed(message), load_bytes);
}

// Here it ends a state, whose length stands before that; then comes the number of reports.
constexpr std::string_view kNoReports("\0", 1);
std::string before_last_sibling(PassOnReply message, size_t load_bytes) {
  Outcome bare = *message.outcome;
  bare.state.siblings.back().value = Value();
  message.outcome = &bare;
  std::string bytes = unsealed(message);
  bytes.resize(bytes.size() - kNoReports.size());
  const size_t state_bytes = record_head(bare.state).size();
  store_le(bytes.data() + bytes.size() - state_bytes - sizeof(uint32_t),
           static_cast<uint32_t>(state_bytes + load_bytes));
  return bytes;
}

std::string before_load(const Message& message, size_t load_bytes) {
  if (const auto* write = std::get_if<Replicate>(&message)) {
    return before_record(*write);
  }
  if (const auto* reply = std::get_if<FetchReply>(&message)) {
    return before_record(*reply);
  }
  if (const auto* request = std::get_if<PassOn>(&message)) {
    return before_value(*request);
  }
  if (const auto* page = std::get_if<FetchRangeReply>(&message)) {
    return before_last_record(*page, load_bytes);
  }
  if (const auto* write = std::get_if<LookedWrite>(&message)) {
    return before_last_record(*write, load_bytes);
  }
  if (const auto* reply = std::get_if<LookReply>(&message)) {
    return before_held_record(*reply, load_bytes);
  }
  return before_last_sibling(std::get<PassOnReply>(message), load_bytes);
}

}  // namespace

void encode_parts_mark(FrameKind kind, const FrameOrigin& origin, const PartsMark& mark,
                       std::string* out) {
  std::string payload;
  ByteWriter writer(&payload);
  writer.u64(mark.checksum);
  writer.u64(mark.bytes);
  encode_frame(kind, origin, payload, out);
}

bool decode_parts_mark(std::string_view payload, PartsMark* mark) {
  ByteReader reader(payload);
  mark->checksum = reader.u64();
  mark->bytes = reader.u64();
  return reader.complete();
}

Value load_of(const Message& message) {
  if (const auto* write = std::get_if<Replicate>(&message)) {
    return Value::borrowed(write->record);
  }
  if (const auto* reply = std::get_if<FetchReply>(&message); reply && reply->has_record) {
    return Value::borrowed(reply->record);
  }
  if (const auto* request = std::get_if<PassOn>(&message); request && request->operation) {
    return request->operation->value;
  }
  if (const auto* page = std::get_if<FetchRangeReply>(&message); page && !page->entries.empty()) {
    return Value::borrowed(page->entries.back().record);
  }
  if (const auto* write = std::get_if<LookedWrite>(&message);
      write && !write->entries.empty() && write->follows.empty() && write->bases.empty()) {
    return Value::borrowed(write->entries.back().record);
  }
  if (const auto* reply = std::get_if<LookReply>(&message);
      reply && !reply->held.empty() && !reply->held.back().is_same) {
    return Value::borrowed(reply->held.back().record);
  }
  const auto* reply = std::get_if<PassOnReply>(&message);
  const bool ends_with_value = reply != nullptr && reply->status == PassOnStatus::kDone &&
                               reply->outcome != nullptr && reply->outcome->replicas.empty() &&
                               !record_head(reply->outcome->state).empty();
  return ends_with_value ? reply->outcome->state.siblings.back().value : Value();
}

LargeFrame large_frame_of(const Message& message, Value load, const FrameOrigin& origin) {
  std::string bytes = before_load(message, load.size());
  const std::string_view end = std::holds_alternative<PassOnReply>(message) ? kNoReports : "";
  FrameHeader header;
  header.kind = FrameKind::kData;
  header.origin = origin;
  header.payload_bytes =
      static_cast<uint32_t>(bytes.size() - kFrameHeaderBytes + load.size() + end.size());
  header.message_count = 1;
  store_le(bytes.data() + kFrameHeaderBytes + kMessageLengthAt,
           static_cast<uint32_t>(header.payload_bytes - kMessageHeaderBytes));
  seal_frame(header, bytes.data(), load.bytes(), end);
  const auto owner = std::make_shared<const std::string>(std::move(bytes));
  return {owner, *owner, std::move(load), end, first_message_id(*owner)};
}

// Every message that can be large begins with its id.
MessageId first_message_id(std::string_view begin) {
  constexpr size_t kIdAt = kFrameHeaderBytes + kMessageHeaderBytes;
  FrameHeader header;
  const bool is_data =
      begin.size() >= kIdAt + sizeof(MessageId) &&
      read_frame_header(begin, kFramePayloadBytesMax, &header) == FrameError::kNone &&
      header.kind == FrameKind::kData;
  return is_data ? load_le<MessageId>(begin.data() + kIdAt) : 0;
}

}  // namespace kindred
