// Memory for large values comes in huge pages where the system gives them to those who ask. Else
// the first touch of 100 MB costs 25,000 page faults, which take 40 ms, and half a second in some
// virtual machines: time in which a worker serves nobody.
//
// Giving 100 MB of small pages back takes 10 ms, so a thread of its own does that.
//
// Linked into the server alone, with --wrap for what its own code allocates without new.

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <new>

#include "server/node/background_thread.h"

extern "C" void* __real_malloc(size_t size);  // NOLINT(bugprone-reserved-identifier): the linker's
extern "C" void* __wrap_malloc(size_t size);  // NOLINT(bugprone-reserved-identifier): names
extern "C" void __real_free(void* memory);    // NOLINT(bugprone-reserved-identifier)
extern "C" void __wrap_free(void* memory);    // NOLINT(bugprone-reserved-identifier)

namespace {

constexpr size_t kLargeBytes = size_t{4} << 20;  // below, little of it would be huge pages

void ask_for_huge_pages(void* memory, size_t size) {
  static const auto kPageBytes = static_cast<uintptr_t>(sysconf(_SC_PAGESIZE));
  const auto begin = reinterpret_cast<uintptr_t>(memory);
  const uintptr_t first = (begin + kPageBytes - 1) / kPageBytes * kPageBytes;
  const uintptr_t end = (begin + size) / kPageBytes * kPageBytes;
  // A system that has none refuses, and gives small ones as ever.
  if (first < end) {
    char* const aligned = static_cast<char*>(memory) + (first - begin);
    static_cast<void>(madvise(aligned, end - first, MADV_HUGEPAGE));
  }
}

constexpr size_t kFreedAsideBytes = size_t{16} << 20;

[[gnu::noinline]] void free_aside(void* memory) noexcept {
  try {
    static auto* const kThread = new kindred::BackgroundThread();  // others may free up to the end
    kThread->post([memory] { __real_free(memory); });
  } catch (const std::exception&) {
    __real_free(memory);  // no thread or no memory to be had
  }
}

}  // namespace

void __wrap_free(void* memory) {
  malloc_usable_size(memory) < kFreedAsideBytes ? __real_free(memory) : free_aside(memory);
}

void* __wrap_malloc(size_t size) {
  void* memory = __real_malloc(size);
  if (size >= kLargeBytes && memory != nullptr) [[unlikely]] {
    ask_for_huge_pages(memory, size);
  }
  return memory;
}

void* operator new(size_t size) {
  while (true) {
    if (void* memory = __wrap_malloc(size != 0 ? size : 1)) {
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
  __wrap_free(memory);
}

void operator delete(void* memory, size_t size) noexcept {
  size < kFreedAsideBytes ? __real_free(memory) : free_aside(memory);
}
