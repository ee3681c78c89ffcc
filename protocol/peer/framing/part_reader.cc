#include "protocol/peer/framing/part_reader.h"

#include <cstring>
#include <utility>

#include "protocol/peer/message_bytes.h"

namespace kindred::peer {

// The frame starts kHeadRoomBytes into the block. This spare space allows a record header to be
// written in front of a received value, so that the value can be stored without a copy.
Frame frame_in(ByteBlock& assembled) {
  const std::string_view bytes(assembled.data() + kHeadRoomBytes,
                               assembled.size() - kHeadRoomBytes);
  Frame frame;
  // The header was validated when the first part arrived.
  static_cast<void>(read_frame_header(bytes, kFramePayloadBytesMax, &frame.header));
  frame.payload = bytes.substr(kFrameHeaderBytes);
  return frame;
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
  const auto kind = static_cast<MessageKind>(
      received_bytes_ > kFrameHeaderBytes ? bytes_of(*frame_)[kFrameHeaderBytes] : 0);
  const bool has_record = kind == MessageKind::kReplicate || kind == MessageKind::kFetchReply ||
                          kind == MessageKind::kFetchRangeReply;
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
