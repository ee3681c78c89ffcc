#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "protocol/peer/frame.h"
#include "protocol/peer/frame_reader.h"
#include "protocol/peer/large_frame.h"
#include "protocol/record/hash_stream.h"
#include "replication/causal/value.h"
#include "replication/ports/messages.h"

namespace kindred {

/// The frame that PartReader::take() gave.
[[nodiscard]] Frame frame_in(ByteBlock& assembled);

/// What has come of a frame with a record, when its link ended. The record is sent again, as a
/// hint or a repair, in a frame that differs in its first part alone.
struct KeptParts {
  boost::intrusive_ptr<ByteBlock> frame;  // null: nothing
  size_t bytes = 0;
  size_t first_part_bytes = 0;
};

/// Assembles a large frame from its parts. What it costs is spread over them: no step copies or
/// checks more than a part, and the assembled frame can be handed on without a copy. Parts come in
/// verified frames, so the length in the first is as it was sent, and memory is taken for all of it
/// at once: the system gives it as it is written to. One thread.
class PartReader {
 public:
  /// As FrameReader's.
  void set_cluster(ClusterId cluster_id) { cluster_id_ = cluster_id; }

  /// Takes the payload of the next part. kFrame: the frame is complete, take() it. After kError,
  /// for which error() has the reason, close the link.
  [[nodiscard]] FrameStatus add(std::string_view part);
  FrameError error() const { return error_; }

  /// The assembled frame, header included, once.
  [[nodiscard]] boost::intrusive_ptr<ByteBlock> take();

  /// Of the frame's message, where one has begun that has any; else 0.
  MessageId id() const { return id_; }
  bool has_begun() const { return received_bytes_ > 0; }

  /// The link has ended: what is worth keeping.
  [[nodiscard]] KeptParts interrupt();
  /// After each part. Where the frame shows to be of the same record as `*kept`, takes that over
  /// and returns how far the sender may skip.
  [[nodiscard]] std::optional<PartsMark> recognise(KeptParts* kept);
  /// The sender did. False where that is not what it was told: close the link.
  [[nodiscard]] bool skip_to(const PartsMark& mark);

 private:
  static char* bytes_of(ByteBlock& block) { return block.data() + kHeadRoomBytes; }
  FrameStatus begin(std::string_view part);
  FrameStatus fail(FrameError error);

  ClusterId cluster_id_ = 0;
  boost::intrusive_ptr<ByteBlock> frame_;
  size_t received_bytes_ = 0;
  size_t parts_ = 0;
  size_t first_part_bytes_ = 0;
  KeptParts kept_;  // of the same record, further on
  HashStream hash_;
  MessageId id_ = 0;
  FrameError error_ = FrameError::kNone;
};

}  // namespace kindred
