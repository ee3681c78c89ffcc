#pragma once

#include <array>
#include <span>
#include <variant>

#include "replication/ports/messages.h"

namespace kindred::worker {

/// Buffers single-key messages from a frame so that their keys can be prefetched together. The
/// frame must outlive the buffered messages. This class is not thread-safe.
class PrefetchBatch {
 public:
  /// Buffers a Replicate or Fetch message, and returns false for other kinds. A relayed message is
  /// not buffered, because its route does not outlive the next message. Requires !is_full().
  [[nodiscard]] bool take(const Message& message) {
    if (const auto* write = std::get_if<Replicate>(&message); write && write->route == nullptr) {
      keep(*write, write->key);
    } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
      keep(*fetch, fetch->key);
    } else {
      return false;
    }
    return true;
  }

  bool is_full() const { return size_ == kMessagesMax; }
  std::span<const Message> messages() const { return {messages_.data(), size_}; }
  std::span<const KeyRef> keys() const { return {keys_.data(), size_}; }
  void clear() { size_ = 0; }

 private:
  static constexpr size_t kMessagesMax = 16;

  template <typename Kind>
  void keep(const Kind& message, const KeyRef& key) {
    keys_[size_] = key;
    messages_[size_++].emplace<Kind>(message);
  }

  size_t size_ = 0;
  std::array<Message, kMessagesMax> messages_;
  std::array<KeyRef, kMessagesMax> keys_;
};

}  // namespace kindred::worker
