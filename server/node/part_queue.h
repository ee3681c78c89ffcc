#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <string>

#include "protocol/peer/large_frame.h"
#include "protocol/record/hash_stream.h"

namespace kindred {

/// The large frames that wait for one peer. They leave in parts, each a frame of its own, one large
/// frame after the other: so whoever sends can let others pass between any two parts. One thread.
class PartQueue {
 public:
  void push(LargeFrame frame);
  bool empty() const { return frames_.empty(); }
  /// Of all frames, not handed out yet.
  size_t waiting_bytes() const { return waiting_bytes_; }

  /// The first frame's checksum is computed a piece at a time, before any of it leaves. False:
  /// this call did a piece, and more are to do. Not where empty().
  [[nodiscard]] bool is_ready();
  /// Replaces `part` by the frame that carries the next piece. Only where is_ready().
  /// `bytes_max` does not hold for the first two, by which a receiver knows a frame again.
  void next_part(std::string* part, size_t bytes_max = kPartBytes);

  /// The other side has the first frame up to there: the next part says so, and the one after it
  /// goes on from there. Does nothing where the mark is of another frame, or was passed.
  void skip_to(const PartsMark& mark);

  /// The parts handed out are lost: begins the first frame anew, but for one that this happens to
  /// for the second time, which is dropped.
  void begin_anew();
  void clear();

  const std::deque<LargeFrame>& frames() const { return frames_; }

 private:
  void pop_front();

  std::deque<LargeFrame> frames_;
  std::unique_ptr<HashStream> front_hash_;
  size_t front_summed_to_ = 0;
  size_t front_sent_bytes_ = 0;
  size_t front_kept_bytes_ = 0;  // by the other side
  bool is_front_repeated_ = false;
  size_t waiting_bytes_ = 0;
};

}  // namespace kindred
