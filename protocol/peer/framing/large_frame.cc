#include "protocol/peer/framing/large_frame.h"

#include <utility>

#include "protocol/peer/message_bytes.h"
#include "protocol/record/zero_copy_scope.h"
#include "replication/base/bytes.h"

namespace kindred::peer {

size_t LargeFrame::size() const {
  size_t bytes = begin.size();
  for (const Value& piece : rest) {
    bytes += piece.size();
  }
  return bytes;
}

std::string_view LargeFrame::from(size_t at) const {
  std::string_view piece = begin;
  for (auto next = rest.begin(); at >= piece.size() && next != rest.end(); ++next) {
    at -= piece.size();
    piece = next->bytes();
  }
  return piece.substr(at);
}

void encode_resume_offset(FrameKind kind, const FrameOrigin& origin, const ResumeOffset& offset,
                          std::string* out) {
  std::string payload;
  ByteWriter writer(&payload);
  writer.u64(offset.checksum);
  writer.u64(offset.bytes);
  encode_frame(kind, origin, payload, out);
}

bool decode_resume_offset(std::string_view payload, ResumeOffset* offset) {
  ByteReader reader(payload);
  offset->checksum = reader.u64();
  offset->bytes = reader.u64();
  return reader.complete();
}

LargeFrame large_frame_of(const Value& frame) {
  const std::string_view bytes = frame.bytes();
  LargeFrame result{std::string(bytes.substr(0, kPartBytes)), {}, first_message_id(bytes)};
  if (bytes.size() > kPartBytes) {
    result.rest.push_back(frame.slice(bytes.substr(kPartBytes)));
  }
  return result;
}

LargeFrame large_frame_of(FrameKind kind, const FrameOrigin& origin, std::string_view begin,
                          const Value& rest) {
  FrameHeader header;
  header.kind = kind;
  header.origin = origin;
  header.payload_bytes = static_cast<uint32_t>(begin.size() + rest.size());
  LargeFrame frame{std::string(kFrameHeaderBytes, '\0'), {Value::copied(begin), rest}};
  store_frame_header(header, frame.begin.data());
  return frame;
}

// The block is sized for the entire message, but large values are referenced instead of being
// copied into it. The pages reserved for them are never touched, so they use no physical memory.
LargeFrame large_frame_of(const Message& message, const FrameOrigin& origin) {
  const auto block =
      ByteBlock::make(static_cast<uint32_t>(kFrameHeaderBytes + message_bytes_max(message)));
  char* const begin = block->data();
  const record::ZeroCopyScope zero_copy;
  const char* const end = store_message(begin + kFrameHeaderBytes, message);
  FrameHeader header;
  header.kind = FrameKind::kData;
  header.origin = origin;
  header.payload_bytes = static_cast<uint32_t>(end - begin - kFrameHeaderBytes);
  header.message_count = 1;
  store_frame_header(header, begin);

  const std::vector<record::ZeroCopyScope::Gap>& gaps = zero_copy.gaps();
  const auto written_before = [&](size_t gap, const char* from) {
    return Value::shared(block, {from, gap < gaps.size() ? gaps[gap].at : end});
  };
  LargeFrame frame = large_frame_of(written_before(0, begin));
  for (size_t i = 0; i < gaps.size(); ++i) {
    frame.rest.push_back(gaps[i].bytes);
    if (Value following = written_before(i + 1, gaps[i].at + gaps[i].bytes.size());
        following.size() != 0) {
      frame.rest.push_back(std::move(following));
    }
  }
  return frame;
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

}  // namespace kindred::peer
