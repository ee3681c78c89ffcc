#include "server/io/loop.h"

#include <uv.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <thread>
#include <utility>

namespace kindred::io {

namespace {

// Aborts if a libuv setup call failed. These calls fail only through misuse, or if memory or file
// descriptors run out at startup.
void must(int result, const char* what) {
  if (result < 0) {
    std::fprintf(stderr, "%s: %s\n", what, uv_strerror(result));
    std::abort();
  }
}

}  // namespace

// A libuv handle with its callback. libuv closes handles asynchronously, so this has to outlive the
// object that owns it.
template <typename Raw>
struct CallbackHandle {
  explicit CallbackHandle(std::function<void()> function)
      : callback(std::make_shared<std::function<void()>>(std::move(function))) {
    raw.data = this;
  }

  static void call(Raw* fired) {
    // Hold a reference during the call, because the callback may destroy the handle's owner.
    if (const auto keep = static_cast<CallbackHandle*>(fired->data)->callback) {
      (*keep)();
    }
  }

  void close_and_delete() {
    callback = nullptr;
    uv_close(reinterpret_cast<uv_handle_t*>(&raw),
             [](uv_handle_t* closed) { delete static_cast<CallbackHandle*>(closed->data); });
  }

  Raw raw{};
  std::shared_ptr<std::function<void()>> callback;
};

Loop::Loop() : loop_(std::make_unique<uv_loop_t>()) {
  must(uv_loop_init(loop_.get()), "uv_loop_init");
}

Loop::~Loop() {
  // Run the loop until libuv has finished closing all handles. An earlier stop() can make uv_run()
  // return too soon, so repeat if necessary.
  while (uv_run(loop_.get(), UV_RUN_DEFAULT) != 0) {
  }
  must(uv_loop_close(loop_.get()), "uv_loop_close");
}

void Loop::run() {
  uv_run(loop_.get(), UV_RUN_DEFAULT);
}

void Loop::stop() {
  uv_stop(loop_.get());
}

uint64_t Loop::mono_us() {
  return uv_hrtime() / 1000;
}

uint64_t Loop::unix_ms() {
  const auto since_epoch = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(since_epoch).count());
}

struct IterationHook::Handles {
  uv_prepare_t prepare;
  uv_check_t check;
  uv_idle_t idle;  // While this handle is active, the loop polls without blocking.
  std::function<void()> callback;
  bool naps = false;
  int open = 3;

  void before_wait() {
    if (!naps) {
      callback();
    }
    if (naps) {
      // The kernel's timer slack adds about 50 microseconds.
      std::this_thread::sleep_for(std::chrono::microseconds(5));
      must(uv_idle_start(&idle, [](uv_idle_t*) {}), "uv_idle_start");
    }
  }
  void after_wait() {
    if (std::exchange(naps, false)) {
      uv_idle_stop(&idle);
    }
    callback();
  }
};

IterationHook::IterationHook(Loop& loop, std::function<void()> callback) : handles_(new Handles) {
  handles_->callback = std::move(callback);
  handles_->prepare.data = handles_;
  handles_->check.data = handles_;
  handles_->idle.data = handles_;
  must(uv_idle_init(loop.raw(), &handles_->idle), "uv_idle_init");
  must(uv_prepare_init(loop.raw(), &handles_->prepare), "uv_prepare_init");
  must(uv_check_init(loop.raw(), &handles_->check), "uv_check_init");
  must(uv_prepare_start(
           &handles_->prepare,
           [](uv_prepare_t* handle) { static_cast<Handles*>(handle->data)->before_wait(); }),
       "uv_prepare_start");
  must(
      uv_check_start(&handles_->check,
                     [](uv_check_t* handle) { static_cast<Handles*>(handle->data)->after_wait(); }),
      "uv_check_start");
}

IterationHook::~IterationHook() {
  const uv_close_cb closed = [](uv_handle_t* handle) {
    auto* handles = static_cast<Handles*>(handle->data);
    if (--handles->open == 0) {
      delete handles;
    }
  };
  uv_close(reinterpret_cast<uv_handle_t*>(&handles_->prepare), closed);
  uv_close(reinterpret_cast<uv_handle_t*>(&handles_->check), closed);
  uv_close(reinterpret_cast<uv_handle_t*>(&handles_->idle), closed);
}

void IterationHook::nap() {
  handles_->naps = true;
}

Timer::Timer(Loop& loop, std::function<void()> callback)
    : handle_(new Handle(std::move(callback))) {
  must(uv_timer_init(loop.raw(), &handle_->raw), "uv_timer_init");
}

Timer::~Timer() {
  handle_->close_and_delete();
}

void Timer::start(uint64_t delay_ms, uint64_t repeat_ms) {
  // libuv measures from the start of the loop iteration. Refresh its clock, or a timer set late in
  // an iteration would fire early.
  uv_update_time(handle_->raw.loop);
  must(uv_timer_start(&handle_->raw, Handle::call, delay_ms, repeat_ms), "uv_timer_start");
}

void Timer::stop() {
  uv_timer_stop(&handle_->raw);
}

bool Timer::active() const {
  return uv_is_active(reinterpret_cast<const uv_handle_t*>(&handle_->raw)) != 0;
}

Wakeup::Wakeup(Loop& loop, std::function<void()> callback)
    : handle_(new Handle(std::move(callback))) {
  must(uv_async_init(loop.raw(), &handle_->raw, Handle::call), "uv_async_init");
}

Wakeup::~Wakeup() {
  handle_->close_and_delete();
}

void Wakeup::wake() {
  uv_async_send(&handle_->raw);
}

SignalWatcher::SignalWatcher(Loop& loop, int signal_number, std::function<void()> callback)
    : handle_(new Handle(std::move(callback))) {
  must(uv_signal_init(loop.raw(), &handle_->raw), "uv_signal_init");
  must(uv_signal_start(
           &handle_->raw, [](uv_signal_t* watcher, int) { Handle::call(watcher); }, signal_number),
       "uv_signal_start");
}

SignalWatcher::~SignalWatcher() {
  handle_->close_and_delete();
}

void ignore_broken_pipes() {
  std::signal(SIGPIPE, SIG_IGN);
}

}  // namespace kindred::io
