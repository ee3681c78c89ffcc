#include "server/peers/part_queue.h"

#include <utility>

namespace kindred::peers {

void PartQueue::push(peer::LargeFrame frame) {
  waiting_bytes_ += frame.size();
  frames_.push_back(std::move(frame));
}

bool PartQueue::is_ready() {
  peer::LargeFrame& frame = frames_.front();
  if (front_summed_to_ == frame.size()) {
    return true;
  }
  if (front_summed_to_ == 0) {
    front_hash_ = std::make_unique<record::HashStream>();
    front_summed_to_ = peer::kFrameSummedFrom;
  }
  const std::string_view piece = frame.from(front_summed_to_).substr(0, peer::kPartBytes);
  front_hash_->add(piece);
  front_summed_to_ += piece.size();
  if (front_summed_to_ < frame.size()) {
    return false;
  }
  peer::store_frame_checksum(front_hash_->value(), frame.begin.data());
  return true;
}

void PartQueue::next_part(std::string* part, size_t bytes_max) {
  const peer::LargeFrame& frame = frames_.front();
  peer::FrameHeader header;
  static_cast<void>(peer::read_frame_header(frame.begin, peer::kFramePayloadBytesMax, &header));
  if (front_kept_bytes_ > front_sent_bytes_) {
    peer::encode_resume_offset(peer::FrameKind::kPartsSkipped, header.origin,
                               {peer::frame_checksum(frame.begin), front_kept_bytes_}, part);
    waiting_bytes_ -= front_kept_bytes_ - front_sent_bytes_;
    front_sent_bytes_ = front_kept_bytes_;
    return;
  }
  const std::string_view piece =
      frame.from(front_sent_bytes_)
          .substr(0, front_sent_bytes_ <= frame.begin.size() ? peer::kPartBytes : bytes_max);
  peer::encode_frame(peer::FrameKind::kPart, header.origin, piece, part);
  front_sent_bytes_ += piece.size();
  waiting_bytes_ -= piece.size();
  if (front_sent_bytes_ == frame.size()) {
    pop_front();
  }
}

void PartQueue::skip_to(const peer::ResumeOffset& offset) {
  if (front_sent_bytes_ != 0 && offset.checksum == peer::frame_checksum(frames_.front().begin) &&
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

}  // namespace kindred::peers
