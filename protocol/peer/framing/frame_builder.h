#pragma once

#include <cstddef>
#include <memory>
#include <string_view>

#include "protocol/peer/framing/frame.h"
#include "protocol/peer/framing/large_frame.h"
#include "replication/ports/messages.h"

namespace kindred::peer {

/// Batches the messages for one peer in an event loop iteration into a data frame. Messages are
/// encoded directly into a reusable send buffer. Not thread-safe.
class FrameBuilder {
 public:
  /// Encodes a message, starting a new frame if the previous one was finished. Returns false if a
  /// non-empty frame would exceed kPartBytes; send that frame and retry, so that small messages
  /// never wait for a large one. If an empty frame rejects the message, it exceeds the protocol's
  /// limits.
  [[nodiscard]] bool append(const Message& message);

  /// Like append(), for `count` messages that are already encoded.
  [[nodiscard]] bool append_encoded(std::string_view messages, uint32_t count);
  /// Returns the number of messages in the frame being built.
  uint32_t message_count() const { return is_finished_ ? 0 : message_count_; }

  /// Writes the header and checksum and returns the complete frame, which must contain a message.
  /// The view is valid until the next append() or clear().
  [[nodiscard]] std::string_view finish(const FrameOrigin& origin);

  /// Discards all messages, and frees the buffer if it is larger than kRetainedBytes.
  void clear();
  static constexpr size_t kRetainedBytes = size_t{1} << 20;

 private:
  char* make_room(size_t bytes);
  void grow(size_t bytes);

  std::unique_ptr<char[]> buffer_;
  size_t capacity_ = 0;
  size_t size_ = 0;  // The bytes used, including the space reserved for the header.
  uint32_t message_count_ = 0;
  bool is_finished_ = false;
};

}  // namespace kindred::peer
