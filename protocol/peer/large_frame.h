#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "protocol/peer/frame.h"
#include "replication/causal/value.h"
#include "replication/ports/messages.h"

namespace kindred {

/// A frame above this goes in parts of this size, and others pass between them. One that holds more
/// than a message never grows beyond.
inline constexpr size_t kPartBytes = size_t{256} << 10;

/// A sealed frame that is too large to be copied for each peer and thread: they share it. Its bytes
/// are `begin`, `rest` and `end`; they don't change.
struct LargeFrame {
  std::shared_ptr<const void> owner;  // of `begin`; null: there is no frame
  std::string_view begin;             // the header at least
  Value rest;                         // owned
  std::string_view end;               // a constant
  MessageId id = 0;                   // of its message; 0 where it has none
  uint64_t key_hash = 0;  // of the record in it, where others are to be told that it moves

  size_t size() const { return begin.size() + rest.size() + end.size(); }
  /// The bytes from `at` on, as far as they lie in one piece.
  std::string_view from(size_t at) const {
    const size_t end_at = begin.size() + rest.size();
    return at < begin.size() ? begin.substr(at)
           : at < end_at     ? rest.bytes().substr(at - begin.size())
                             : end.substr(at - end_at);
  }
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

/// The record or value that a message carries last, as the message has it, owned or borrowed. Empty
/// for kinds of messages that can't be sent without a copy of it.
[[nodiscard]] Value load_of(const Message& message);

/// A data frame with this message alone. `load` is its load_of(), owned, and is not copied.
[[nodiscard]] LargeFrame large_frame_of(const Message& message, Value load,
                                        const FrameOrigin& origin);

/// The id that the first message of a data frame carries, of which `begin` may be the first bytes
/// only; 0 where they are too few, or the frame is of another kind.
[[nodiscard]] MessageId first_message_id(std::string_view begin);

}  // namespace kindred
