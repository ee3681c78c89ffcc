#include "protocol/peer/framing/frame_reader.h"

#include <algorithm>
#include <cstring>

namespace kindred::peer {

namespace {

constexpr size_t kFrameGrowthBytesMin = size_t{64} * 1024;

}  // namespace

std::span<char> FrameReader::writable(size_t min_bytes) {
  min_bytes = std::max<size_t>(min_bytes, 1);
  const size_t live = end_ - begin_;
  if (live == 0) {
    begin_ = end_ = 0;
  }
  const size_t wanted = wanted_capacity(min_bytes);
  if (capacity_ - begin_ < wanted) {
    if (wanted <= capacity_) {
      std::memmove(buffer_.get(), buffer_.get() + begin_, live);
    } else {
      auto fresh = std::make_unique_for_overwrite<char[]>(wanted);
      if (live > 0) {
        std::memcpy(fresh.get(), buffer_.get() + begin_, live);
      }
      buffer_ = std::move(fresh);
      capacity_ = wanted;
    }
    begin_ = 0;
    end_ = live;
  }
  return {buffer_.get() + end_, capacity_ - end_};
}

// Returns the capacity to reserve for the current frame, limited in proportion to the bytes
// received so far.
size_t FrameReader::wanted_capacity(size_t min_bytes) const {
  const size_t live = end_ - begin_;
  const size_t granted = live + std::max(kFrameGrowthBytesMin, 2 * live);
  return std::max(live + min_bytes, std::min(frame_bytes_, granted));
}

void FrameReader::commit(size_t size) {
  end_ += std::min(size, capacity_ - end_);
}

FrameStatus FrameReader::next(Frame* frame) {
  if (error_ != FrameError::kNone) {
    return FrameStatus::kError;
  }
  if (batches_) {
    return next_in_batch(frame);
  }
  const size_t tag_bytes = mac_ ? FrameMac::kTagBytes : 0;
  const std::string_view received(buffer_.get() + begin_, end_ - begin_);
  if (frame_bytes_ == 0) {
    if (received.size() < kFrameHeaderBytes) {
      return FrameStatus::kNeedMore;
    }
    const FrameError error = read_frame_header(received, payload_bytes_max_, &header_);
    if (error != FrameError::kNone) {
      return fail(error);
    }
    frame_bytes_ = kFrameHeaderBytes + header_.payload_bytes + tag_bytes;
  }
  if (received.size() < frame_bytes_) {
    return FrameStatus::kNeedMore;
  }
  const std::string_view untagged = received.substr(0, frame_bytes_ - tag_bytes);
  if (!is_frame_checksum_valid(untagged)) {
    return fail(FrameError::kBadChecksum);
  }
  if (mac_ && !mac_->accepts_next(untagged, received.substr(untagged.size(), tag_bytes))) {
    return fail(FrameError::kBadTag);
  }
  if (is_foreign(header_, cluster_id_)) {
    return fail(FrameError::kForeignCluster);
  }
  frame->header = header_;
  frame->payload = untagged.substr(kFrameHeaderBytes);
  begin_ += frame_bytes_;
  frame_bytes_ = 0;
  return FrameStatus::kFrame;
}

FrameStatus FrameReader::next_in_batch(Frame* frame) {
  std::string_view input(buffer_.get() + begin_, buffered_bytes());
  const std::optional<Frame> found = batches_->next(&input);
  batch_bytes_ += buffered_bytes() - input.size();
  begin_ = end_ - input.size();
  if (!found) {
    return batches_->error() == FrameError::kNone ? FrameStatus::kNeedMore
                                                  : fail(batches_->error());
  }
  *frame = *found;
  return is_foreign(frame->header, cluster_id_) ? fail(FrameError::kForeignCluster)
                                                : FrameStatus::kFrame;
}

std::string FrameReader::error_text() const {
  return error_ == FrameError::kBadVersion ? version_mismatch_text(header_.version)
                                           : std::string(name_of(error_));
}

FrameStatus FrameReader::fail(FrameError error) {
  error_ = error;
  return FrameStatus::kError;
}

void FrameReader::shrink_idle(size_t retain_bytes) {
  if (begin_ == end_ && capacity_ > retain_bytes) {
    buffer_.reset();
    capacity_ = begin_ = end_ = 0;
  }
}

}  // namespace kindred::peer
