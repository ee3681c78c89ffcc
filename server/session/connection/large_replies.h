#pragma once

#include <cstddef>
#include <list>
#include <string_view>
#include <utility>

#include "replication/causal/value.h"

namespace kindred::session {

/// The large values in a client's output. They are not copied into the output buffer. Each is sent
/// from its own memory when the output reaches its offset in that buffer. Not thread-safe.
class LargeReplies {
 public:
  bool empty() const { return values_.empty(); }
  size_t unsent_bytes() const { return held_bytes_ - first_sent_; }
  size_t held_bytes() const { return held_bytes_; }
  /// Returns the size of the memory blocks that the values keep alive, which may exceed their own
  /// size.
  size_t memory_bytes() const { return memory_bytes_; }

  /// Inserts a value at buffer offset `at`, which must follow all earlier offsets. `value` must own
  /// its bytes.
  void add(size_t at, Value value) {
    held_bytes_ += value.size();
    // Adjacent values that share a memory block count that block only once.
    if (empty() || !values_.back().value.shares_block_with(value)) {
      memory_bytes_ += value.block_bytes();
    }
    values_.push_back({at, std::move(value)});
  }
  /// Adds the values of another buffer that is being appended at offset `at`.
  void add(size_t at, const LargeReplies& others) {
    for (const Entry& entry : others.values_) {
      add(at + entry.at, entry.value);
    }
  }
  /// Returns the total size of the values whose offset is greater than `at`.
  size_t bytes_after(size_t at) const {
    size_t bytes = 0;
    for (auto next = values_.rbegin(); next != values_.rend() && next->at > at; ++next) {
      bytes += next->value.size();
    }
    return bytes;
  }

  /// Returns the next bytes to send, given that `sent` bytes of `buffer` have been sent.
  std::string_view next(std::string_view buffer, size_t sent) const {
    if (empty()) [[likely]] {
      return buffer.substr(sent);
    }
    const Entry& first = values_.front();
    return sent < first.at ? buffer.substr(sent, first.at - sent)
                           : first.value.bytes().substr(first_sent_);
  }
  /// Returns the size of the value that next() is part of, or 0 if next() is part of the buffer.
  size_t next_value_bytes(size_t sent) const {
    return empty() || sent < values_.front().at ? 0 : values_.front().value.size();
  }
  /// Records that `size` bytes of next() were sent. Returns false if they belonged to the buffer.
  [[nodiscard]] bool consume(size_t sent, size_t size) {
    if (empty() || sent < values_.front().at) [[likely]] {
      return false;
    }
    first_sent_ += size;
    if (first_sent_ == values_.front().value.size()) {
      held_bytes_ -= std::exchange(first_sent_, 0);
      const Value sent_value = std::move(values_.front().value);
      values_.pop_front();
      if (empty() || !values_.front().value.shares_block_with(sent_value)) {
        memory_bytes_ -= sent_value.block_bytes();
      }
    }
    return true;
  }
  /// Adjusts the offsets after the first `size` bytes have been removed from the buffer.
  void shift(size_t size) {
    for (Entry& entry : values_) {
      entry.at -= size;
    }
  }

 private:
  struct Entry {
    size_t at = 0;
    Value value;
  };

  std::list<Entry> values_;
  size_t held_bytes_ = 0;
  size_t memory_bytes_ = 0;
  size_t first_sent_ = 0;  // How many bytes of the first value have been sent.
};

}  // namespace kindred::session
