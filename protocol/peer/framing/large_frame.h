#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/peer/framing/frame.h"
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

}  // namespace kindred::peer
