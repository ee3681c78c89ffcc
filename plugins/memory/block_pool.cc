#include "plugins/memory/block_pool.h"

#include <sys/mman.h>

#include <bit>
#include <cstring>
#include <new>

namespace kindred::plugins::memory {
namespace {

std::size_t offset_in_page(const char* address) {
  return reinterpret_cast<std::uintptr_t>(address) % BlockPool::kPageBytes;
}

}  // namespace

BlockPool::~BlockPool() {
  for (char* region : regions_) {
    ::munmap(region, (kRegionPages + 1) * kPageBytes);
  }
}

char* BlockPool::take(std::size_t bytes) {
  const std::size_t size = block_bytes(bytes);
  Page* page = with_room_[size / kGrain];
  if (page == nullptr) [[unlikely]] {
    page = begin_page(size);
    if (page == nullptr) {
      return nullptr;
    }
  }
  char* block = page->freed;
  if (block != nullptr) {
    std::memcpy(&page->freed, block, sizeof(page->freed));
  } else {
    block = page->untouched;
    page->untouched += size;
  }
  if (--page->free_blocks == 0) {
    unlink(page);
  }
  return block;
}

void BlockPool::give_back(char* block) {
  char* const start = block - offset_in_page(block);
  Page* const page = std::launder(reinterpret_cast<Page*>(start));
  std::memcpy(block, &page->freed, sizeof(page->freed));
  page->freed = block;
  if (++page->free_blocks == 1) {
    link(page);
  }
  // Release an empty page, unless it is the only page of this block size with free blocks. Without
  // that exception, repeatedly adding and deleting one key would cost a system call each time.
  const bool is_alone = page->previous == nullptr && page->next == nullptr;
  if (page->free_blocks == blocks_of_page(page->block_bytes) && !is_alone) {
    unlink(page);
    // If madvise fails, the page simply stays resident.
    static_cast<void>(::madvise(start, kPageBytes, MADV_DONTNEED));
    spare_pages_.push_back(start);
    --pages_in_use_;
  }
}

std::uint32_t BlockPool::blocks_of_page(std::size_t block_bytes) {
  return static_cast<std::uint32_t>((kPageBytes - sizeof(Page)) / block_bytes);
}

BlockPool::Page* BlockPool::begin_page(std::size_t block_bytes) {
  if (spare_pages_.empty() && !add_region()) {
    return nullptr;
  }
  char* const start = spare_pages_.back();
  spare_pages_.pop_back();
  ++pages_in_use_;
  Page* const page = new (start) Page;
  page->untouched = start + sizeof(Page);
  page->block_bytes = static_cast<std::uint32_t>(block_bytes);
  page->free_blocks = blocks_of_page(block_bytes);
  link(page);
  return page;
}

// Maps a new region, with one extra page to allow for alignment.
bool BlockPool::add_region() {
  try {
    regions_.reserve(std::bit_ceil(regions_.size() + 1));
    spare_pages_.reserve(regions_.capacity() * kRegionPages);
  } catch (const std::bad_alloc&) {
    return false;
  }
  void* const mapped = ::mmap(nullptr, (kRegionPages + 1) * kPageBytes, PROT_READ | PROT_WRITE,
                              MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (mapped == MAP_FAILED) {
    return false;
  }
  char* const region = regions_.emplace_back(static_cast<char*>(mapped));
  char* const first = region + (kPageBytes - offset_in_page(region));
  for (std::size_t i = kRegionPages; i > 0; --i) {
    spare_pages_.push_back(first + (i - 1) * kPageBytes);
  }
  return true;
}

void BlockPool::link(Page* page) {
  Page*& first = with_room_[page->block_bytes / kGrain];
  page->previous = nullptr;
  page->next = first;
  if (first != nullptr) {
    first->previous = page;
  }
  first = page;
}

void BlockPool::unlink(Page* page) {
  Page*& link =
      page->previous != nullptr ? page->previous->next : with_room_[page->block_bytes / kGrain];
  link = page->next;
  if (page->next != nullptr) {
    page->next->previous = page->previous;
  }
}

}  // namespace kindred::plugins::memory
