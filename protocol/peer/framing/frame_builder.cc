#include "protocol/peer/framing/frame_builder.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "protocol/peer/message_bytes.h"

namespace kindred::peer {

namespace {

constexpr size_t kFirstCapacity = size_t{16} * 1024;

}  // namespace

/// Returns where to write that many bytes, or null if the frame cannot take them.
char* FrameBuilder::make_room(size_t bytes) {
  if (is_finished_) {
    clear();
  }
  const size_t begin = std::max(size_, kFrameHeaderBytes);
  const size_t needed = begin + bytes;
  const size_t bytes_max =
      message_count_ > 0 ? kPartBytes : kFrameHeaderBytes + size_t{kFramePayloadBytesMax};
  if (needed > bytes_max) {
    return nullptr;
  }
  if (needed > capacity_) [[unlikely]] {
    grow(needed);
  }
  return buffer_.get() + begin;
}

bool FrameBuilder::append(const Message& message) {
  char* const to = can_be_sent(message) ? make_room(message_bytes_max(message)) : nullptr;
  if (to != nullptr) {
    size_ = static_cast<size_t>(store_message(to, message) - buffer_.get());
    ++message_count_;
  }
  return to != nullptr;
}

bool FrameBuilder::append_encoded(std::string_view messages, uint32_t count) {
  char* const to = make_room(messages.size());
  if (to != nullptr) {
    size_ = static_cast<size_t>(std::ranges::copy(messages, to).out - buffer_.get());
    message_count_ += count;
  }
  return to != nullptr;
}

std::string_view FrameBuilder::finish(const FrameOrigin& origin) {
  FrameHeader header;
  header.kind = FrameKind::kData;
  header.origin = origin;
  header.payload_bytes = static_cast<uint32_t>(size_ - kFrameHeaderBytes);
  header.message_count = message_count_;
  seal_frame(header, buffer_.get());
  is_finished_ = true;
  return {buffer_.get(), size_};
}

void FrameBuilder::clear() {
  if (capacity_ > kRetainedBytes) {
    buffer_.reset();
    capacity_ = 0;
  }
  size_ = 0;
  message_count_ = 0;
  is_finished_ = false;
}

void FrameBuilder::grow(size_t bytes) {
  const size_t capacity = std::max({bytes, capacity_ + capacity_ / 2, kFirstCapacity});
  auto fresh = std::make_unique_for_overwrite<char[]>(capacity);
  if (size_ > 0) {
    std::memcpy(fresh.get(), buffer_.get(), size_);
  }
  buffer_ = std::move(fresh);
  capacity_ = capacity;
}

}  // namespace kindred::peer
