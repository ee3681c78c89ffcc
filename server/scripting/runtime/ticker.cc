#include "server/scripting/runtime/ticker.h"

#include <link.h>
#include <ucontext.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <lua.hpp>
#include <mutex>
#include <span>

#include "replication/base/assert.h"
#include "server/scripting/runtime/sanitizers.h"

namespace kindred::scripting {

namespace {

/// Nothing else uses this signal, and debuggers do not stop at it.
constexpr int kTickSignal = SIGVTALRM;
constexpr timespec kTickInterval = {.tv_sec = 0, .tv_nsec = 5'000'000};

struct AddressRange {
  uintptr_t begin = 0;
  uintptr_t end = 0;

  bool contains(uintptr_t address) const { return address >= begin && address < end; }
};

AddressRange lua_code;
constinit thread_local std::atomic<Ticker::Listener*> tick_listener = nullptr;

int find_lua_code(dl_phdr_info* object, size_t, void*) {
  for (const auto& segment : std::span(object->dlpi_phdr, object->dlpi_phnum)) {
    const uintptr_t begin = object->dlpi_addr + segment.p_vaddr;
    const AddressRange range{begin, begin + segment.p_memsz};
    if (segment.p_type == PT_LOAD && range.contains(reinterpret_cast<uintptr_t>(&lua_pcall))) {
      lua_code = range;
    }
  }
  return 0;
}

uintptr_t program_counter(const ucontext_t& context) {
#if defined(__x86_64__)
  return static_cast<uintptr_t>(context.uc_mcontext.gregs[REG_RIP]);
#elif defined(__aarch64__)
  return context.uc_mcontext.pc;
#else
#error "Add this processor's program counter."
#endif
}

void handle_tick(int, siginfo_t*, void* context) {
  if (Ticker::Listener* const listener = tick_listener.load(std::memory_order_acquire)) {
    const int saved_errno = errno;
    // ThreadSanitizer delays signals, so the context does not show where the thread is now.
    listener->tick(!KINDRED_THREAD_SANITIZER &&
                   lua_code.contains(program_counter(*static_cast<const ucontext_t*>(context))));
    errno = saved_errno;
  }
}

void install_tick_handler() {
  ::dl_iterate_phdr(find_lua_code, nullptr);
  KINDRED_ASSERT(lua_code.end != 0 && !lua_code.contains(reinterpret_cast<uintptr_t>(&handle_tick)),
                 "Lua must be a shared library, so that its code can be told from Kindred's.");
  struct sigaction action {};
  action.sa_sigaction = handle_tick;
  // The handler may leave through a fiber switch, which would not unblock the signal.
  action.sa_flags = SA_SIGINFO | SA_RESTART | SA_NODEFER;
  ::sigaction(kTickSignal, &action, nullptr);
}

}  // namespace

Ticker::~Ticker() {
  if (timer_) {
    ::timer_delete(*timer_);
  }
}

bool Ticker::start() {
  if (timer_) {
    return true;
  }
  static std::once_flag installed;
  std::call_once(installed, install_tick_handler);
  sigset_t signals;
  ::sigemptyset(&signals);
  ::sigaddset(&signals, kTickSignal);
  ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);

  sigevent event{};
  event.sigev_notify = SIGEV_THREAD_ID;
  event.sigev_signo = kTickSignal;
  event._sigev_un._tid = ::gettid();  // Debian 12 lacks the name sigev_notify_thread_id.
  timer_t timer{};
  if (::timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) != 0) {
    return false;
  }
  timer_ = timer;
  const itimerspec schedule = {.it_interval = kTickInterval, .it_value = kTickInterval};
  return ::timer_settime(timer, 0, &schedule, nullptr) == 0;
}

void Ticker::set_listener(Listener* listener) {
  tick_listener.store(listener, std::memory_order_release);
}

}  // namespace kindred::scripting
