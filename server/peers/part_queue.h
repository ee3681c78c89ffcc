#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <string>

#include "protocol/peer/framing/large_frame.h"
#include "protocol/record/hash.h"

namespace kindred::peers {

/// The queue of large frames for one peer. Each is split into parts that are frames themselves, so
/// the sender can interleave small frames between them. Large frames are sent one after another.
/// This class is not thread-safe.
class PartQueue {
 public:
  void push(peer::LargeFrame frame);
  bool empty() const { return frames_.empty(); }
  /// Returns the number of queued bytes that next_part() has not yet produced.
  size_t waiting_bytes() const { return waiting_bytes_; }

  /// Advances the checksum of the first frame by one chunk. Returns true once the checksum is
  /// complete and the frame can be sent. Requires !empty().
  [[nodiscard]] bool is_ready();
  /// Encodes the next part of the first frame into `*part`, with up to `bytes_max` bytes of
  /// payload. Requires is_ready(). The first two parts ignore `bytes_max`: they must be the same in
  /// every transmission, so that the receiver can recognise a frame that is being sent again.
  void next_part(std::string* part, size_t bytes_max = peer::kPartBytes);

  /// Skips ahead to `offset` in the first frame, because the peer kept the preceding
  /// bytes from an interrupted transfer. The next part tells the peer about the skip. Does nothing
  /// if `offset` refers to another frame, or if those bytes have already been sent again.
  void skip_to(const peer::ResumeOffset& offset);

  /// Restarts the first frame after a connection loss. A frame that is interrupted twice is
  /// dropped.
  void restart_front();
  void clear() { *this = PartQueue(); }

  const std::deque<peer::LargeFrame>& frames() const { return frames_; }

 private:
  void pop_front();

  std::deque<peer::LargeFrame> frames_;
  std::unique_ptr<record::HashStream> front_hash_;
  size_t front_summed_to_ = 0;
  size_t front_sent_bytes_ = 0;
  /// The number of bytes of the first frame that the peer already has.
  size_t front_kept_bytes_ = 0;
  bool is_front_repeated_ = false;
  size_t waiting_bytes_ = 0;
};

}  // namespace kindred::peers
