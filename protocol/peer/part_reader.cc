#include "protocol/peer/part_reader.h"

#include <cstring>
#include <utility>

#include "protocol/peer/large_frame.h"

namespace kindred {

// A block begins with kHeadRoomBytes of nothing: a value that was passed on becomes a record there.
Frame frame_in(ByteBlock& assembled) {
  const std::string_view bytes(assembled.data() + kHeadRoomBytes,
                               assembled.size() - kHeadRoomBytes);
  Frame frame;
  // It was read before the first part was taken.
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
  char* const frame = frame_->data() + kHeadRoomBytes;
  const size_t frame_bytes = frame_->size() - kHeadRoomBytes;
  if (part.size() > frame_bytes - received_bytes_) {
    return fail(FrameError::kTooLong);
  }
  std::memcpy(frame + received_bytes_, part.data(), part.size());
  hash_.add(received_bytes_ == 0 ? part.substr(kFrameSummedFrom) : part);
  received_bytes_ += part.size();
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
  // Grown, not made so large: that would bring huge pages, and the first touch of one takes
  // milliseconds.
  frame_ = ByteBlock::make(0);
  ByteBlock::grow(&frame_,
                  static_cast<uint32_t>(kHeadRoomBytes + kFrameHeaderBytes + header.payload_bytes));
  id_ = first_message_id(part);
  hash_.reset();
  return FrameStatus::kNeedMore;
}

boost::intrusive_ptr<ByteBlock> PartReader::take() {
  received_bytes_ = 0;
  id_ = 0;
  return std::move(frame_);
}

FrameStatus PartReader::fail(FrameError error) {
  error_ = error;
  frame_.reset();
  return FrameStatus::kError;
}

}  // namespace kindred
