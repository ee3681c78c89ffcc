// A slab allocator for small records. An allocation takes about 20 instructions and wastes up to 7
// bytes, compared with about 200 instructions and 23 bytes for malloc.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace kindred::plugins::memory {

// Each page holds blocks of one size. An empty page is returned to the operating system and can be
// reused for another size. Destroying the pool frees all blocks. Not thread-safe.
class BlockPool {
 public:
  static constexpr std::size_t kBlockBytesMax = 512;
  static constexpr std::size_t kPageBytes = std::size_t{64} << 10;

  // Rounds `bytes` up to a block size.
  static constexpr std::size_t block_bytes(std::size_t bytes) {
    return (bytes + kGrain - 1) / kGrain * kGrain;
  }

  BlockPool() = default;
  BlockPool(const BlockPool&) = delete;
  BlockPool& operator=(const BlockPool&) = delete;
  ~BlockPool();

  // Allocates 1 to kBlockBytesMax bytes. Returns null if out of memory.
  char* take(std::size_t bytes);
  void give_back(char* block);

  // Returns the total size of the pages in use.
  std::size_t memory_bytes() const { return pages_in_use_ * kPageBytes; }

 private:
  /// Block sizes are multiples of this value, so a free block can always hold a free-list pointer.
  static constexpr std::size_t kGrain = 8;
  static constexpr std::size_t kRegionPages = 64;

  // The header at the start of each page. Pages are aligned to their size.
  struct Page {
    Page* previous = nullptr;  // Links the pages of this block size that have free blocks.
    Page* next = nullptr;
    char* freed = nullptr;      // The head of the free list.
    char* untouched = nullptr;  // The first block that has never been allocated.
    std::uint32_t block_bytes = 0;
    std::uint32_t free_blocks = 0;
  };

  static std::uint32_t blocks_of_page(std::size_t block_bytes);
  Page* begin_page(std::size_t block_bytes);
  bool add_region();
  void link(Page* page);
  void unlink(Page* page);

  /// The lists of pages with free blocks, indexed by block_bytes / kGrain.
  std::array<Page*, kBlockBytesMax / kGrain + 1> with_room_{};
  std::vector<char*> regions_;  // The addresses returned by mmap.
  /// Unused pages. Capacity is reserved for all pages, so freeing never allocates.
  std::vector<char*> spare_pages_;
  std::size_t pages_in_use_ = 0;
};

}  // namespace kindred::plugins::memory
