#pragma once

#include <cstddef>
#include <list>
#include <string_view>
#include <utility>

#include "replication/causal/value.h"

namespace kindred {

/// Large values in a client's output. They are sent from where they lie, each at its place between
/// the bytes of the output buffer. One thread.
class LargeReplies {
 public:
  bool empty() const { return values_.empty(); }
  size_t unsent_bytes() const { return held_bytes_ - first_sent_; }
  size_t held_bytes() const { return held_bytes_; }
  /// What they keep alive: a value may be a part of its block.
  size_t memory_bytes() const { return memory_bytes_; }

  /// `value` is owned. `at`: its place in the buffer, behind those of all others.
  void add(size_t at, Value value) {
    held_bytes_ += value.size();
    // A block counts once, with the last of its values.
    if (empty() || !values_.back().value.shares_block_with(value)) {
      memory_bytes_ += value.block_bytes();
    }
    values_.push_back({at, std::move(value)});
  }
  /// Those of a buffer that is appended at `at`.
  void add(size_t at, const LargeReplies& others) {
    for (const Placed& placed : others.values_) {
      add(at + placed.at, placed.value);
    }
  }
  /// Of those whose place is behind `at`.
  size_t bytes_behind(size_t at) const {
    size_t bytes = 0;
    for (auto next = values_.rbegin(); next != values_.rend() && next->at > at; ++next) {
      bytes += next->value.size();
    }
    return bytes;
  }

  /// What is to be sent next, where `sent` bytes of the buffer were.
  std::string_view next(std::string_view buffer, size_t sent) const {
    if (empty()) [[likely]] {
      return buffer.substr(sent);
    }
    const Placed& first = values_.front();
    return sent < first.at ? buffer.substr(sent, first.at - sent)
                           : first.value.bytes().substr(first_sent_);
  }
  /// The size of the value that next() is a part of; 0: it is the buffer's.
  size_t next_value_bytes(size_t sent) const {
    return empty() || sent < values_.front().at ? 0 : values_.front().value.size();
  }
  /// `size` bytes of next() were sent. False where they were the buffer's.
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
  /// The buffer has lost its first `size` bytes, which were sent.
  void shift(size_t size) {
    for (Placed& placed : values_) {
      placed.at -= size;
    }
  }

 private:
  struct Placed {
    size_t at = 0;
    Value value;
  };

  std::list<Placed> values_;
  size_t held_bytes_ = 0;
  size_t memory_bytes_ = 0;
  size_t first_sent_ = 0;  // bytes of the first
};

}  // namespace kindred
