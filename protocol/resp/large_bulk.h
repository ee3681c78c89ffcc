#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "replication/causal/value.h"

namespace kindred {

// A large argument as it arrives, in memory of its own that can become its record
// (docs/design/large-values.md). It grows with what came, not with what was announced.
class LargeBulk {
 public:
  // Longer ones don't fit a block.
  static constexpr int64_t kBytesMax = INT32_MAX;
  // What is read at once: fresh memory is slow to touch, and others wait meanwhile.
  static constexpr size_t kReadBytesMax = size_t{256} << 10;
  // So much may be allocated beyond what came, or twice what came.
  static constexpr size_t kMinGrowthBytes = size_t{64} << 10;

  // `begin`: what came so far, less than `length`.
  LargeBulk(size_t length, std::string_view begin)
      : length_(length), size_(begin.size()), block_(ByteBlock::make(granted())) {
    std::copy(begin.begin(), begin.end(), bytes());
  }

  size_t size() const { return size_; }
  size_t length() const { return length_; }
  size_t capacity_bytes() const { return block_->size(); }
  bool is_complete() const { return size_ == length_; }

  // Room for more, never none; not once it is complete.
  [[nodiscard]] std::span<char> writable() {
    if (room() == 0) {
      ByteBlock::grow(&block_, granted());
    }
    return {bytes() + size_, std::min(room(), kReadBytesMax)};
  }
  // Returns how much of `size` there was room for.
  size_t commit(size_t size) {
    size = std::min(size, room());
    size_ += size;
    return size;
  }
  // Once it is complete.
  Value value() const { return Value::with_room(block_, {bytes(), size_}); }

 private:
  char* bytes() const { return block_->data() + kHeadRoomBytes; }
  size_t room() const { return block_->size() - kHeadRoomBytes - size_; }
  uint32_t granted() const {
    const size_t bytes = std::min(length_, size_ + std::max(kMinGrowthBytes, 2 * size_));
    return static_cast<uint32_t>(kHeadRoomBytes + bytes);
  }

  size_t length_;
  size_t size_;
  boost::intrusive_ptr<ByteBlock> block_;
};

}  // namespace kindred
