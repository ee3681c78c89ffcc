#pragma once

#include <array>
#include <span>
#include <variant>

#include "replication/ports/messages.h"

namespace kindred {

/// Messages of a frame that each need the state of one key, kept until those keys are brought near.
/// What they have of the MessageReader's is copied; the frame must live. One thread.
class MessagesAhead {
 public:
  /// False for any other message. Not where is_full().
  [[nodiscard]] bool take(const Message& message) {
    if (const auto* write = std::get_if<Replicate>(&message)) {
      keep(*write, write->key);
    } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
      keep(*fetch, fetch->key);
    } else if (const auto* look = std::get_if<Look>(&message);
               look != nullptr && look->keys.size() == 1) {
      const LookedKey& looked = looked_[size_] = look->keys.front();
      keep(*look, looked.key).keys = {&looked, 1};
    } else if (const auto* state = std::get_if<LookedWrite>(&message);
               state != nullptr && is_one_state(*state)) {
      const RangeEntry& entry = entries_[size_] = state->entries.front();
      keep(*state, entry.key).entries = {&entry, 1};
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

  static bool is_one_state(const LookedWrite& write) {
    return write.entries.size() == 1 && write.follows.empty() && write.bases.empty();
  }

  template <typename Kind>
  Kind& keep(const Kind& message, const KeyRef& key) {
    keys_[size_] = key;
    return messages_[size_++].emplace<Kind>(message);
  }

  size_t size_ = 0;
  std::array<Message, kMessagesMax> messages_;
  std::array<KeyRef, kMessagesMax> keys_;
  std::array<LookedKey, kMessagesMax> looked_;
  std::array<RangeEntry, kMessagesMax> entries_;
};

}  // namespace kindred
