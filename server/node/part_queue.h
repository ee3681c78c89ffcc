#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <string>

#include "protocol/peer/large_frame.h"
#include "protocol/record/hash_stream.h"

namespace kindred {

/// The queue of large frames for one peer. Each is split into parts that are frames themselves, so
/// the sender can interleave small frames between them. Large frames are sent one after another.
/// This class is not thread-safe.
class PartQueue {
 public:
  void push(LargeFrame frame);
  bool empty() const { return frames_.empty(); }
  /// Returns the number of queued bytes that next_part() has not yet produced.
  size_t waiting_bytes() const { return waiting_bytes_; }

  /// Advances the checksum of the first frame by one chunk. Returns true once the checksum is
  /// complete and the frame can be sent. Requires !empty().
  [[nodiscard]] bool is_ready();
  /// Stores the next part's frame in `*part`. Requires is_ready(). The first two parts ignore
  /// `bytes_max`, because the receiver uses them to recognise a retransmitted frame.
  void next_part(std::string* part, size_t bytes_max = kPartBytes);

  /// Resumes the first frame at `mark`, because the peer already has the preceding bytes. The next
  /// part announces the skip. Does nothing if the mark belongs to another frame or has been passed.
  void skip_to(const ResumeOffset& mark);

  /// Restarts the first frame after a connection loss. A frame that is interrupted twice is
  /// dropped.
  void restart_front();
  void clear();

  const std::deque<LargeFrame>& frames() const { return frames_; }

 private:
  void pop_front();

  std::deque<LargeFrame> frames_;
  std::unique_ptr<HashStream> front_hash_;
  size_t front_summed_to_ = 0;
  size_t front_sent_bytes_ = 0;
  /// The number of bytes of the first frame that the peer already has.
  size_t front_kept_bytes_ = 0;
  bool is_front_repeated_ = false;
  size_t waiting_bytes_ = 0;
};

}  // namespace kindred
