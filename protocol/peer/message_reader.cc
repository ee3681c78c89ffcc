#include "protocol/peer/message_reader.h"

#include <boost/mp11/algorithm.hpp>

#include "protocol/peer/data_fields.h"
#include "protocol/peer/message_bytes.h"
#include "protocol/record/key.h"
#include "protocol/record/state_bytes.h"

namespace kindred::peer {

namespace {

constexpr size_t kRetainedEntries = 4096;

/// The input of the codec::Reader for one message.
struct MessageInput : ByteReader {
  void shared(Value& value) { value = Value::kept(sized()); }
  void field(KeyRef* key) { *key = record::make_key(sized(), partitions); }
  void field(State* state) {
    if (const std::string_view bytes = raw(u32()); bytes.empty()) {
      *state = State{};
    } else {
      expect(record::load_state(bytes, state));
    }
  }

  const KeyPartitions& partitions;
  MessageStorage& storage;
  bool is_skimming = false;
};

}  // namespace

void MessageReader::start(const Frame& frame) {
  payload_ = ByteReader(frame.payload);
  messages_left_ = frame.header.message_count;
  failed_ = false;
  auto& entries = std::get<std::vector<RangeEntry>>(storage_);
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
  return bytes.empty() ? nullptr : read_body(bytes, /*is_skimming=*/false) ? &message_ : fail();
}

std::string_view MessageReader::skim(Destination* destination) {
  const std::string_view bytes = take_message();
  if (bytes.empty()) {
    return {};
  }
  if (!read_body(bytes, /*is_skimming=*/true)) {
    fail();
    return {};
  }
  *destination = destination_of(message_);
  return bytes;
}

void MessageReader::release() {
  std::get<LeaderMessageBody>(storage_).emplace<Heartbeat>();
}

const Message* MessageReader::fail() {
  release();
  failed_ = true;
  messages_left_ = 0;
  return nullptr;
}

bool MessageReader::read_body(std::string_view bytes, bool is_skimming) {
  const size_t kind = static_cast<uint8_t>(bytes.front());
  if (kind == 0 || kind > std::variant_size_v<Message>) {
    return false;
  }
  codec::Reader io{MessageInput{ByteReader(bytes.substr(kMessageHeaderBytes)), partitions_,
                                storage_, is_skimming}};
  boost::mp11::mp_with_index<std::variant_size_v<Message>>(
      kind - 1, [&](auto index) { io(message_.emplace<decltype(index)::value>()); });
  return io.stream.complete();
}

}  // namespace kindred::peer
