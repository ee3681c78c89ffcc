// The server's global `new` and `delete`. Small blocks go through the thread's BlockCache. Large
// blocks are freed on a background thread, because returning 100 MB to the system would stall a
// worker for 10 ms. Only the server links this file. It uses --wrap=free to cover direct calls to
// free() as well.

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

/// Frees a large block in 2 MB pieces with short sleeps in between, because the kernel would occupy
/// the CPU for the whole of one big release. If several other blocks are waiting to be freed, the
/// rest is released at once.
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

void free_in_background(void* memory) noexcept {
  static std::atomic<size_t> blocks = 0;
  ++blocks;
  try {
    // The thread is never destroyed, because other threads may free memory until the process exits.
    static auto* const kThread = new kindred::BackgroundThread();
    kThread->post([memory] {
      free_in_pieces(memory, blocks);
      --blocks;
    });
  } catch (const std::exception&) {
    --blocks;
    __real_free(memory);  // The task could not be posted, so free the block here.
  }
}

}  // namespace

void __wrap_free(void* memory) {
  malloc_usable_size(memory) < kLargeBytes ? __real_free(memory) : free_in_background(memory);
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
    bytes < kLargeBytes ? __real_free(memory) : free_in_background(memory);
  }
}

void operator delete(void* memory, size_t /*size*/) noexcept {
  operator delete(memory);
}
