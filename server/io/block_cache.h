#pragma once

#include <array>
#include <cstddef>
#include <cstdlib>
#include <new>
#include <utility>

namespace kindred {

/// A per-thread cache of small freed malloc blocks, used by the server's `new` and `delete`. glibc
/// caches only seven blocks of each size, but a batch of requests frees hundreds at once. Without
/// this cache, glibc would coalesce the rest and split them again for the next batch.
class BlockCache {
 public:
  static constexpr size_t kBlockBytesMax = 4096;
  static constexpr size_t kBytesOfSizeMax = size_t{192} << 10;
  static constexpr size_t kBytesMax = size_t{1} << 20;

  /// Installs this object as the calling thread's cache until it is destroyed.
  BlockCache() : outer_(std::exchange(current, this)) {}
  ~BlockCache() {
    current = outer_;
    clear();
  }
  BlockCache(const BlockCache&) = delete;
  BlockCache& operator=(const BlockCache&) = delete;

  /// Returns the calling thread's cache, or null if it has none.
  static BlockCache* of_thread() { return current; }

  /// Returns a cached malloc block of at least `bytes`, or null if there is none of that size.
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

  /// Offers a block to the cache. `usable_bytes` comes from malloc_usable_size(). Returns false if
  /// the block was not cached, in which case the caller must free it.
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
      // The cache is full, so empty it. Otherwise blocks of sizes that are no longer requested
      // would occupy it forever.
      clear();
    }
    blocks.bytes += bytes_of(size);
    bytes_ += bytes_of(size);
    blocks.first = new (block) Block{blocks.first};
    return true;
  }

  size_t bytes() const { return bytes_; }

 private:
  // These constants match glibc's size classes. With another allocator, fewer blocks are reused.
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

  void clear() {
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
