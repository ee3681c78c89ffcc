// Logs each large memcpy, memmove or memset on an event loop thread to the file that KINDRED_COPIES
// names. Unlike a latency measurement, this does not depend on the machine's load. The C string
// headers are omitted, because they may define these functions inline.

#include <dlfcn.h>

#include <cstddef>
#include <cstdio>
#include <cstdlib>

namespace {

constexpr size_t kToldBytesMin = size_t{4} << 20;

[[gnu::tls_model("initial-exec")]] thread_local bool runs_loop = false;

void note(size_t bytes) {
  const char* const path =
      bytes >= kToldBytesMin && runs_loop ? std::getenv("KINDRED_COPIES") : nullptr;
  if (std::FILE* const file = path != nullptr ? std::fopen(path, "a") : nullptr) {
    std::fprintf(file, "%zu\n", bytes);
    std::fclose(file);
  }
}

template <typename Function>
Function* next(const char* name) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

}  // namespace

#pragma GCC visibility push(default)
extern "C" {

void* memmove(void* to, const void* from, size_t bytes) {
  static auto* const kReal = next<decltype(memmove)>("memmove");
  note(bytes);
  return kReal(to, from, bytes);
}

void* memcpy(void* to, const void* from, size_t bytes) {
  static auto* const kReal = next<decltype(memcpy)>("memcpy");
  note(bytes);
  return kReal(to, from, bytes);
}

void* memset(void* to, int byte, size_t bytes) {
  static auto* const kReal = next<decltype(memset)>("memset");
  note(bytes);
  return kReal(to, byte, bytes);
}

int epoll_wait(int poll, void* events, int events_max, int timeout_ms) {
  static auto* const kReal = next<decltype(epoll_wait)>("epoll_wait");
  runs_loop = true;
  return kReal(poll, events, events_max, timeout_ms);
}
}
#pragma GCC visibility pop
