#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/peer/framing/frame.h"
#include "protocol/record/hash.h"
#include "replication/causal/value.h"
#include "replication/ports/messages.h"

namespace kindred::peer {

/// Larger frames are sent in parts of this size, so that other frames can be interleaved. A frame
/// with several messages never exceeds this size.
inline constexpr size_t kPartBytes = size_t{256} << 10;

/// A frame that is too large to copy for each peer. Its immutable pieces are shared between
/// threads. The sender (`PartQueue`) fills in the checksum.
struct LargeFrame {
  std::string begin;  // The header and initial bytes, up to kPartBytes. Empty if there is no frame.
  std::vector<Value> rest;  // The remaining pieces, which own their bytes.
  MessageId id = 0;         // The id of the frame's message, or 0 for none.
  /// The key hash of the record in the frame, set if the transfer's progress should be reported.
  uint64_t key_hash = 0;
  /// True if this node passes the message on for another, which needs progress reports for `id`.
  bool is_relayed = false;

  size_t size() const;
  /// Returns the bytes from offset `at` to the end of the piece that contains it.
  std::string_view from(size_t at) const;
};

/// An offset at which to resume a large frame. It is the payload of kPartsKept and kPartsSkipped.
struct ResumeOffset {
  uint64_t checksum = 0;  // The checksum, which identifies the frame.
  uint64_t bytes = 0;     // The offset from the start of the frame header.
};
/// Encodes a kPartsKept or kPartsSkipped frame into `out`.
void encode_resume_offset(FrameKind kind, const FrameOrigin& origin, const ResumeOffset& offset,
                          std::string* out);
[[nodiscard]] bool decode_resume_offset(std::string_view payload, ResumeOffset* offset);

/// Builds a data frame for a single message. Large values and records in a ByteBlock are shared,
/// not copied.
[[nodiscard]] LargeFrame large_frame_of(const Message& message, const FrameOrigin& origin);
/// Builds a frame whose payload is `begin` followed by `rest`. `rest` must own its bytes.
[[nodiscard]] LargeFrame large_frame_of(FrameKind kind, const FrameOrigin& origin,
                                        std::string_view begin, const Value& rest);
/// Wraps an already encoded frame, which must own its bytes.
[[nodiscard]] LargeFrame large_frame_of(const Value& frame);

/// Returns the id of the first message, given the start of a frame. Returns 0 if `begin` is too
/// short or is not a data frame.
[[nodiscard]] MessageId first_message_id(std::string_view begin);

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
  /// Encodes the next part of the first frame into `*part`, with up to `bytes_max` bytes of
  /// payload. Requires is_ready(). The first two parts ignore `bytes_max`: they must be the same in
  /// every transmission, so that the receiver can recognise a frame that is being sent again.
  void next_part(std::string* part, size_t bytes_max = kPartBytes);

  /// Skips ahead to `offset` in the first frame, because the peer kept the preceding
  /// bytes from an interrupted transfer. The next part tells the peer about the skip. Does nothing
  /// if `offset` refers to another frame, or if those bytes have already been sent again.
  void skip_to(const ResumeOffset& offset);

  /// Restarts the first frame after a connection loss. A frame that is interrupted twice is
  /// dropped.
  void restart_front();
  void clear() { *this = PartQueue(); }

  const std::deque<LargeFrame>& frames() const { return frames_; }

 private:
  void pop_front();

  std::deque<LargeFrame> frames_;
  std::unique_ptr<record::HashStream> front_hash_;
  size_t front_summed_to_ = 0;
  size_t front_sent_bytes_ = 0;
  /// The number of bytes of the first frame that the peer already has.
  size_t front_kept_bytes_ = 0;
  bool is_front_repeated_ = false;
  size_t waiting_bytes_ = 0;
};

/// Returns the frame in a block obtained from PartReader::take().
[[nodiscard]] Frame frame_in(ByteBlock& assembled);

/// The bytes of a large frame that were received before its connection closed. If hint delivery or
/// repair later resends the same record, the new frame differs only in its first part, so the
/// transfer can resume where it stopped.
struct PartialFrame {
  boost::intrusive_ptr<ByteBlock> frame;  // Null if nothing was kept.
  size_t bytes = 0;
  size_t first_part_bytes = 0;
};

/// Reassembles a large frame. Parts are copied and checksummed as they arrive, and the result is
/// returned without another copy. Parts arrive in verified frames, so the announced length is
/// trusted and allocated at once. Not thread-safe.
class PartReader {
 public:
  /// Sets the cluster whose frames are accepted; see FrameReader::set_cluster().
  void set_cluster(membership::ClusterId cluster_id) { cluster_id_ = cluster_id; }

  /// Adds the next part. On kFrame, call take() to get the complete frame. On kError, close the
  /// link; error() gives the reason.
  [[nodiscard]] FrameStatus add(std::string_view part);
  FrameError error() const { return error_; }

  /// Transfers ownership of the assembled frame, including its header.
  [[nodiscard]] boost::intrusive_ptr<ByteBlock> take();

  /// Returns the message id of the frame being assembled, or 0 if there is none.
  MessageId id() const { return id_; }
  bool has_begun() const { return received_bytes_ > 0; }

  /// Called when the link closes. Returns the received prefix if the transfer can be resumed later.
  [[nodiscard]] PartialFrame interrupt();
  /// Checks whether an interrupted transfer can be resumed. Call it after each part. If the current
  /// frame carries the same record as the partial frame `*kept`, it takes ownership of `*kept` and
  /// returns the offset that the sender may skip to.
  [[nodiscard]] std::optional<ResumeOffset> recognise(PartialFrame* kept);
  /// Continues at the offset that the sender skipped to. Returns false if it is not the offset that
  /// recognise() offered, in which case the link must be closed.
  [[nodiscard]] bool skip_to(const ResumeOffset& mark);

 private:
  static char* bytes_of(ByteBlock& block) { return block.data() + kHeadRoomBytes; }
  FrameStatus begin(std::string_view part);
  FrameStatus fail(FrameError error);

  membership::ClusterId cluster_id_ = 0;
  boost::intrusive_ptr<ByteBlock> frame_;
  size_t received_bytes_ = 0;
  size_t parts_ = 0;
  size_t first_part_bytes_ = 0;
  /// The bytes of the same record from an earlier, interrupted transfer that got further than this
  /// one.
  PartialFrame kept_;
  record::HashStream hash_;
  MessageId id_ = 0;
  FrameError error_ = FrameError::kNone;
};

}  // namespace kindred::peer
