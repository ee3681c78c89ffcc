#include "protocol/peer/framing/large_frame.h"

#include <cstring>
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

void PartQueue::push(LargeFrame frame) {
  waiting_bytes_ += frame.size();
  frames_.push_back(std::move(frame));
}

bool PartQueue::is_ready() {
  LargeFrame& frame = frames_.front();
  if (front_summed_to_ == frame.size()) {
    return true;
  }
  if (front_summed_to_ == 0) {
    front_hash_ = std::make_unique<record::HashStream>();
    front_summed_to_ = kFrameSummedFrom;
  }
  const std::string_view piece = frame.from(front_summed_to_).substr(0, kPartBytes);
  front_hash_->add(piece);
  front_summed_to_ += piece.size();
  if (front_summed_to_ < frame.size()) {
    return false;
  }
  store_frame_checksum(front_hash_->value(), frame.begin.data());
  return true;
}

void PartQueue::next_part(std::string* part, size_t bytes_max) {
  const LargeFrame& frame = frames_.front();
  const FrameHeader header = header_of(frame.begin);
  if (front_kept_bytes_ > front_sent_bytes_) {
    encode_resume_offset(FrameKind::kPartsSkipped, header.origin,
                         {frame_checksum(frame.begin), front_kept_bytes_}, part);
    waiting_bytes_ -= front_kept_bytes_ - front_sent_bytes_;
    front_sent_bytes_ = front_kept_bytes_;
    return;
  }
  const std::string_view piece =
      frame.from(front_sent_bytes_)
          .substr(0, front_sent_bytes_ <= frame.begin.size() ? kPartBytes : bytes_max);
  encode_frame(FrameKind::kPart, header.origin, piece, part);
  front_sent_bytes_ += piece.size();
  waiting_bytes_ -= piece.size();
  if (front_sent_bytes_ == frame.size()) {
    pop_front();
  }
}

void PartQueue::skip_to(const ResumeOffset& offset) {
  if (front_sent_bytes_ != 0 && offset.checksum == frame_checksum(frames_.front().begin) &&
      offset.bytes < frames_.front().size()) {
    front_kept_bytes_ = offset.bytes;
  }
}

void PartQueue::restart_front() {
  front_kept_bytes_ = 0;
  if (front_sent_bytes_ == 0) {
    return;
  }
  waiting_bytes_ += front_sent_bytes_;
  front_sent_bytes_ = 0;
  if (std::exchange(is_front_repeated_, true)) {
    waiting_bytes_ -= frames_.front().size();
    pop_front();
  }
}

void PartQueue::pop_front() {
  frames_.pop_front();
  front_summed_to_ = 0;
  front_sent_bytes_ = 0;
  front_kept_bytes_ = 0;
  is_front_repeated_ = false;
}

// The frame starts kHeadRoomBytes into the block. This spare space allows a record header to be
// written in front of a received value, so that the value can be stored without a copy.
Frame frame_in(ByteBlock& assembled) {
  return open_frame({assembled.data() + kHeadRoomBytes, assembled.size() - kHeadRoomBytes});
}

FrameStatus PartReader::add(std::string_view part) {
  if (error_ != FrameError::kNone) {
    return FrameStatus::kError;
  }
  if (!has_begun() && begin(part) == FrameStatus::kError) {
    return FrameStatus::kError;
  }
  char* const frame = bytes_of(*frame_);
  const size_t frame_bytes = frame_->size() - kHeadRoomBytes;
  if (part.size() > frame_bytes - received_bytes_) {
    return fail(FrameError::kTooLong);
  }
  std::memcpy(frame + received_bytes_, part.data(), part.size());
  hash_.add(received_bytes_ == 0 ? part.substr(kFrameSummedFrom) : part);
  received_bytes_ += part.size();
  ++parts_;
  if (received_bytes_ < frame_bytes) {
    return FrameStatus::kNeedMore;
  }
  if (hash_.value() != frame_checksum({frame, kFrameHeaderBytes})) {
    return fail(FrameError::kBadChecksum);
  }
  return FrameStatus::kFrame;
}

FrameStatus PartReader::begin(std::string_view part) {
  if (part.size() < kFrameHeaderBytes) {
    return fail(FrameError::kBadHeader);
  }
  FrameHeader header;
  if (const FrameError error = read_frame_header(part, kFramePayloadBytesMax, &header);
      error != FrameError::kNone) {
    return fail(error);
  }
  if (is_foreign(header, cluster_id_)) {
    return fail(FrameError::kForeignCluster);
  }
  frame_ = ByteBlock::make(
      static_cast<uint32_t>(kHeadRoomBytes + kFrameHeaderBytes + header.payload_bytes));
  id_ = first_message_id(part);
  parts_ = 0;
  first_part_bytes_ = part.size();
  hash_.reset();
  return FrameStatus::kNeedMore;
}

boost::intrusive_ptr<ByteBlock> PartReader::take() {
  received_bytes_ = 0;
  id_ = 0;
  kept_ = PartialFrame();
  return std::move(frame_);
}

// A transfer can be resumed only if it carries a stored record, because a record starts with a
// checksum and write ids by which it can be recognized again. Two different raw client values could
// start with the same bytes.
PartialFrame PartReader::interrupt() {
  if (frame_ == nullptr || kept_.bytes > received_bytes_) {
    return std::exchange(kept_, {});
  }
  const auto kind = static_cast<uint8_t>(
      received_bytes_ > kFrameHeaderBytes ? bytes_of(*frame_)[kFrameHeaderBytes] : 0);
  const bool has_record =
      kind == kKindOf<Replicate> || kind == kKindOf<FetchReply> || kind == kKindOf<FetchRangeReply>;
  if (id_ == 0 || !has_record || first_part_bytes_ >= kPartBytes) {
    return {};
  }
  PartialFrame kept{{}, received_bytes_, first_part_bytes_};
  kept.frame = take();
  return kept;
}

std::optional<ResumeOffset> PartReader::recognise(PartialFrame* kept) {
  const size_t first = first_part_bytes_;
  if (parts_ != 2 || frame_ == nullptr || kept->frame == nullptr ||
      kept->frame->size() != frame_->size() || kept->first_part_bytes != first ||
      kept->bytes <= received_bytes_ ||
      std::memcmp(bytes_of(*kept->frame) + first, bytes_of(*frame_) + first,
                  received_bytes_ - first) != 0) {
    return std::nullopt;
  }
  kept_ = std::exchange(*kept, {});
  return ResumeOffset{frame_checksum({bytes_of(*frame_), kFrameHeaderBytes}), kept_.bytes};
}

// The bytes from the interrupted transfer are added to the checksum, so the frame is rejected if
// they turn out to belong to another record.
bool PartReader::skip_to(const ResumeOffset& mark) {
  if (kept_.frame == nullptr || frame_ == nullptr || mark.bytes != kept_.bytes ||
      mark.bytes <= received_bytes_ ||
      mark.checksum != frame_checksum({bytes_of(*frame_), kFrameHeaderBytes})) {
    return false;
  }
  char* const kept = bytes_of(*kept_.frame);
  std::memcpy(kept, bytes_of(*frame_), received_bytes_);
  hash_.add({kept + received_bytes_, kept_.bytes - received_bytes_});
  received_bytes_ = kept_.bytes;
  frame_ = std::exchange(kept_, {}).frame;
  return true;
}

FrameStatus PartReader::fail(FrameError error) {
  error_ = error;
  frame_.reset();
  return FrameStatus::kError;
}

}  // namespace kindred::peer
