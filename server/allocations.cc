// The server's `new` and `delete`. Small blocks go through the thread's BlockCache. Giving 100 MB
// back to the system takes 10 ms, in which a worker would serve nobody. So a thread of its own does
// that.
//
// Linked into the server alone, with --wrap=free for what its own code frees without delete.

#include <malloc.h>
#include <sys/mman.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <exception>
#include <memory>
#include <new>
#include <thread>

#include "server/io/block_cache.h"
#include "server/node/background_thread.h"

extern "C" void __real_free(void* memory);  // NOLINT(bugprone-reserved-identifier): the linker's
extern "C" void __wrap_free(void* memory);  // NOLINT(bugprone-reserved-identifier): names

namespace {

constexpr size_t kLargeBytes = size_t{16} << 20;

/// The kernel keeps the core while it takes pages back. So it gets a few at a time, unless more
/// blocks are waiting.
void free_in_pieces(void* memory, const std::atomic<size_t>& blocks) {
  constexpr size_t kPieceBytes = size_t{2} << 20;
  constexpr size_t kBlocksMax = 4;
  void* piece = memory;
  for (size_t left = malloc_usable_size(memory);
       blocks <= kBlocksMax && std::align(kPieceBytes, kPieceBytes, piece, left) != nullptr &&
       ::madvise(piece, kPieceBytes, MADV_DONTNEED) == 0;
       left -= kPieceBytes) {
    piece = static_cast<char*>(piece) + kPieceBytes;
    std::this_thread::sleep_for(std::chrono::microseconds(300));
  }
  __real_free(memory);
}

[[gnu::noinline]] void free_aside(void* memory) noexcept {
  static std::atomic<size_t> blocks = 0;
  ++blocks;
  try {
    static auto* const kThread = new kindred::BackgroundThread();  // others may free up to the end
    kThread->post([memory] {
      free_in_pieces(memory, blocks);
      --blocks;
    });
  } catch (const std::exception&) {
    --blocks;
    __real_free(memory);  // no thread or no memory to be had
  }
}

}  // namespace

void __wrap_free(void* memory) {
  malloc_usable_size(memory) < kLargeBytes ? __real_free(memory) : free_aside(memory);
}

void* operator new(size_t size) {
  if (auto* cache = kindred::BlockCache::of_thread()) {
    if (void* memory = cache->take(size)) {
      return memory;
    }
  }
  while (true) {
    if (void* memory = std::malloc(size != 0 ? size : 1)) {
      return memory;
    }
    const std::new_handler handler = std::get_new_handler();
    if (handler == nullptr) {
      throw std::bad_alloc();
    }
    handler();
  }
}

void operator delete(void* memory) noexcept {
  const size_t bytes = malloc_usable_size(memory);
  if (auto* cache = kindred::BlockCache::of_thread();
      cache == nullptr || !cache->keep(memory, bytes)) {
    bytes < kLargeBytes ? __real_free(memory) : free_aside(memory);
  }
}

void operator delete(void* memory, size_t /*size*/) noexcept {
  operator delete(memory);
}
