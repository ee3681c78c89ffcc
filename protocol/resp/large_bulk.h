#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "replication/causal/value.h"

namespace kindred::resp {

// Receives a large argument into its own block, which can later become the stored record without a
// copy (see docs/design/runtime.md). Memory use grows with the bytes received, not with the
// announced length.
class LargeBulk {
 public:
  // The largest argument that fits in a ByteBlock.
  static constexpr int64_t kBytesMax = INT32_MAX;
  // The maximum size of one socket read. A larger read would cause enough page faults on fresh
  // memory to stall the event loop.
  static constexpr size_t kReadBytesMax = size_t{256} << 10;
  // The block grows by this amount or by twice the bytes received, whichever is larger.
  static constexpr size_t kMinGrowthBytes = size_t{64} << 10;

  // `begin` holds the bytes received so far, and must be shorter than `length`.
  LargeBulk(size_t length, std::string_view begin)
      : length_(length),
        size_(begin.size()),
        capacity_(granted()),
        block_(ByteBlock::make(block_bytes())) {
    std::copy(begin.begin(), begin.end(), bytes());
  }

  size_t size() const { return size_; }
  size_t length() const { return length_; }
  size_t capacity_bytes() const { return capacity_; }
  bool is_complete() const { return size_ == length_; }

  // Returns non-empty space for the next read. Must not be called once the argument is complete.
  [[nodiscard]] std::span<char> writable() {
    if (free_bytes() == 0) {
      capacity_ = granted();
      if (capacity_ > block_->size()) {
        ByteBlock::grow(&block_, block_bytes());
      }
    }
    return {bytes() + size_, std::min(free_bytes(), kReadBytesMax)};
  }
  // Marks up to `size` bytes as received and returns the number accepted.
  size_t commit(size_t size) {
    size = std::min(size, free_bytes());
    size_ += size;
    return size;
  }
  // Returns the argument. Requires is_complete().
  Value value() const { return Value::with_room(block_, {bytes(), size_}); }

 private:
  char* bytes() const { return block_->data() + kHeadRoomBytes; }
  size_t free_bytes() const { return capacity_ - kHeadRoomBytes - size_; }
  uint32_t granted() const {
    const size_t bytes = std::min(length_, size_ + std::max(kMinGrowthBytes, 2 * size_));
    return static_cast<uint32_t>(kHeadRoomBytes + bytes);
  }

  // Returns the size to allocate. Growing a block copies it, which would stall the event loop for a
  // large one, so beyond 2 MB the full length is reserved. Its pages use no memory until written.
  uint32_t block_bytes() const {
    constexpr uint32_t kCopiedBytesMax = 2 << 20;
    return capacity_ <= kCopiedBytesMax ? capacity_
                                        : static_cast<uint32_t>(kHeadRoomBytes + length_);
  }

  size_t length_;
  size_t size_;
  uint32_t capacity_;  // The part of the block that may be written, and counts as client memory.
  boost::intrusive_ptr<ByteBlock> block_;
};

}  // namespace kindred::resp
