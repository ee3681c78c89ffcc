// Memory for small records. The general allocator takes some 200 instructions for a new block, and
// adds up to 23 bytes to it; here it is 20 instructions and up to 7 bytes.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace kindred::plugins::memory {

// Blocks of one size lie together in a page. A page whose blocks are all free goes back to the
// system, and may serve another size next. All blocks end with the pool. One thread at a time.
class BlockPool {
 public:
  static constexpr std::size_t kBlockBytesMax = 512;
  static constexpr std::size_t kPageBytes = std::size_t{64} << 10;

  // The size of the block that holds so many bytes.
  static constexpr std::size_t block_bytes(std::size_t bytes) {
    return (bytes + kGrain - 1) / kGrain * kGrain;
  }

  BlockPool() = default;
  BlockPool(const BlockPool&) = delete;
  BlockPool& operator=(const BlockPool&) = delete;
  ~BlockPool();

  // `bytes`: 1 to kBlockBytesMax. Null when memory is out.
  char* take(std::size_t bytes);
  void give_back(char* block);

  // Of the pages in use.
  std::size_t memory_bytes() const { return pages_in_use_ * kPageBytes; }

 private:
  static constexpr std::size_t kGrain = 8;  // a free block holds the address of the next one
  static constexpr std::size_t kRegionPages = 64;

  // Stands at the start of its page, whose address is a multiple of its size.
  struct Page {
    Page* previous = nullptr;  // among those of its size that have room
    Page* next = nullptr;
    char* freed = nullptr;      // the block given back last
    char* untouched = nullptr;  // from here on no block was ever taken
    std::uint32_t block_bytes = 0;
    std::uint32_t free_blocks = 0;
  };

  static std::uint32_t blocks_of_page(std::size_t block_bytes);
  Page* begin_page(std::size_t block_bytes);
  bool add_region();
  void link(Page* page);
  void unlink(Page* page);

  std::array<Page*, kBlockBytesMax / kGrain + 1> with_room_{};  // by block_bytes / kGrain
  std::vector<char*> regions_;                                  // as they were mapped
  std::vector<char*> spare_pages_;                              // has room for all pages
  std::size_t pages_in_use_ = 0;
};

}  // namespace kindred::plugins::memory
