#pragma once

#include <array>
#include <cstddef>
#include <cstdlib>
#include <new>
#include <utility>

namespace kindred {

/// Small blocks from malloc that one thread has freed, kept for its next allocations. glibc keeps
/// seven of each size, and a batch of requests frees hundreds at once; the others it joins, and
/// cuts apart again for the next batch. The server's `new` and `delete` use the cache of their
/// thread.
class BlockCache {
 public:
  static constexpr size_t kBlockBytesMax = 4096;
  static constexpr size_t kBytesOfSizeMax = size_t{192} << 10;
  static constexpr size_t kBytesMax = size_t{1} << 20;

  /// It is this thread's as long as it lives.
  BlockCache() : outer_(std::exchange(current, this)) {}
  ~BlockCache() {
    current = outer_;
    clear();
  }
  BlockCache(const BlockCache&) = delete;
  BlockCache& operator=(const BlockCache&) = delete;

  /// Null where the thread has none.
  static BlockCache* of_thread() { return current; }

  /// A block of at least so many bytes, to be freed like any other; null where none is kept.
  [[nodiscard]] void* take(size_t bytes) {
    if (bytes > kBlockBytesMax) {
      return nullptr;
    }
    const size_t size =
        bytes <= kSmallestBytes ? 0 : (bytes - kSmallestBytes - 1) / kGrainBytes + 1;
    Blocks& blocks = by_size_[size];
    if (blocks.first == nullptr) {
      return nullptr;
    }
    blocks.bytes -= bytes_of(size);
    bytes_ -= bytes_of(size);
    return std::exchange(blocks.first, blocks.first->next);
  }

  /// `usable_bytes`: by malloc_usable_size(). False: it is not kept, and the caller frees it.
  [[nodiscard]] bool keep(void* block, size_t usable_bytes) {
    if (usable_bytes < kSmallestBytes || usable_bytes > kBlockBytesMax) {
      return false;
    }
    const size_t size = (usable_bytes - kSmallestBytes) / kGrainBytes;
    Blocks& blocks = by_size_[size];
    if (blocks.bytes + bytes_of(size) > kBytesOfSizeMax) {
      return false;
    }
    if (bytes_ + bytes_of(size) > kBytesMax) {
      clear();  // sizes that are not used any more must not keep the others out
    }
    blocks.bytes += bytes_of(size);
    bytes_ += bytes_of(size);
    blocks.first = new (block) Block{blocks.first};
    return true;
  }

  size_t bytes() const { return bytes_; }

 private:
  // glibc's sizes. With those of another allocator fewer blocks are used again.
  static constexpr size_t kSmallestBytes = 24;
  static constexpr size_t kGrainBytes = 16;
  static constexpr size_t bytes_of(size_t size) { return kSmallestBytes + size * kGrainBytes; }

  struct Block {
    Block* next;
  };
  struct Blocks {
    Block* first = nullptr;
    size_t bytes = 0;
  };

  [[gnu::noinline]] void clear() {
    for (Blocks& blocks : by_size_) {
      while (blocks.first != nullptr) {
        std::free(std::exchange(blocks.first, blocks.first->next));
      }
      blocks.bytes = 0;
    }
    bytes_ = 0;
  }

  static inline thread_local BlockCache* current = nullptr;
  BlockCache* const outer_;
  std::array<Blocks, kBlockBytesMax / kGrainBytes> by_size_;
  size_t bytes_ = 0;
};

}  // namespace kindred
