#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace kindred::session {

/// Buffers the input that a client sends while its session is stalled. The data is kept in small
/// blocks, so the queue grows and shrinks without copying. Not thread-safe.
class InputQueue {
 public:
  static constexpr size_t kBlockBytes = 16 * 1024;

  bool empty() const { return size_ == 0; }
  size_t size() const { return size_; }
  size_t capacity_bytes() const { return (blocks_.size() - first_) * kBlockBytes; }

  /// Returns non-empty free space at the end of the queue. It is valid until the next call.
  [[nodiscard]] std::span<char> writable();
  /// Appends the first `size` bytes of the span that writable() last returned.
  void commit(size_t size);
  /// Returns the oldest contiguous run of bytes, or an empty view. It is valid until consume().
  std::string_view front() const;
  /// Removes the first `size` bytes of front().
  void consume(size_t size);

 private:
  struct Block {
    std::unique_ptr<char[]> bytes;
    size_t begin = 0;
    size_t end = 0;
  };

  std::vector<Block> blocks_;
  size_t first_ = 0;  // The index of the first block that has not been consumed.
  size_t size_ = 0;
};

}  // namespace kindred::session
