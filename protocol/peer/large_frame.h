#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/peer/frame.h"
#include "replication/causal/value.h"
#include "replication/ports/messages.h"

namespace kindred {

/// A frame above this goes in parts of this size, and others pass between them. One that holds more
/// than a message never grows beyond.
inline constexpr size_t kPartBytes = size_t{256} << 10;

/// A frame that is too large to be copied for each peer and thread: they share its pieces, which
/// don't change. Whoever sends it fills in the checksum (PartQueue).
struct LargeFrame {
  std::string begin;        // the header at least, and at most kPartBytes; empty: there is no frame
  std::vector<Value> rest;  // owned
  MessageId id = 0;         // of its message; 0 where it has none
  uint64_t key_hash = 0;    // of the record in it, where others are to be told that it moves

  size_t size() const;
  /// The bytes from `at` on, as far as they lie in one piece.
  std::string_view from(size_t at) const;
};

/// A place in a large frame: the payload of kPartsKept and kPartsSkipped.
struct PartsMark {
  uint64_t checksum = 0;  // the frame's
  uint64_t bytes = 0;     // from its header's first on
};
/// Replaces `out` by such a frame.
void encode_parts_mark(FrameKind kind, const FrameOrigin& origin, const PartsMark& mark,
                       std::string* out);
[[nodiscard]] bool decode_parts_mark(std::string_view payload, PartsMark* mark);

/// A data frame with this message alone. Large values and records are not copied where they lie in
/// blocks.
[[nodiscard]] LargeFrame large_frame_of(const Message& message, const FrameOrigin& origin);
/// One of another kind, whose payload is `begin` and then `rest`, which is owned.
[[nodiscard]] LargeFrame large_frame_of(FrameKind kind, const FrameOrigin& origin,
                                        std::string_view begin, const Value& rest);
/// Of a frame's bytes, which are owned.
[[nodiscard]] LargeFrame large_frame_of(const Value& frame);

/// The id that the first message of a data frame carries, of which `begin` may be the first bytes
/// only; 0 where they are too few, or the frame is of another kind.
[[nodiscard]] MessageId first_message_id(std::string_view begin);

}  // namespace kindred
