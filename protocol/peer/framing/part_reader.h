#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "protocol/peer/framing/frame.h"
#include "protocol/peer/framing/frame_reader.h"
#include "protocol/peer/framing/large_frame.h"
#include "protocol/record/hash.h"
#include "replication/causal/value.h"
#include "replication/ports/messages.h"

namespace kindred::peer {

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
