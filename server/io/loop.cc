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

// Closes a libuv handle and deletes it from the close callback. libuv closes handles
// asynchronously, so the handle has to outlive the object that owned it.
template <typename Handle, typename Raw>
void close_and_delete(Handle* handle, Raw* raw) {
  handle->callback = nullptr;
  raw->data = handle;
  uv_close(reinterpret_cast<uv_handle_t*>(raw),
           [](uv_handle_t* closed) { delete static_cast<Handle*>(closed->data); });
}

// Runs a handle's callback. A reference to the callback is held during the call, because the
// callback may destroy the object that owns it.
template <typename Handle>
void call_back(void* handle) {
  const auto keep = static_cast<Handle*>(handle)->callback;
  if (keep) {
    (*keep)();
  }
}

std::shared_ptr<std::function<void()>> shared(std::function<void()> callback) {
  return std::make_shared<std::function<void()>>(std::move(callback));
}

}  // namespace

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

struct Timer::Handle {
  uv_timer_t raw;
  std::shared_ptr<std::function<void()>> callback;
};

Timer::Timer(Loop& loop, std::function<void()> callback) : handle_(new Handle) {
  handle_->callback = shared(std::move(callback));
  handle_->raw.data = handle_;
  must(uv_timer_init(loop.raw(), &handle_->raw), "uv_timer_init");
}

Timer::~Timer() {
  close_and_delete(handle_, &handle_->raw);
}

void Timer::start(uint64_t delay_ms, uint64_t repeat_ms) {
  // libuv measures from the start of the loop iteration. Refresh its clock, or a timer set late in
  // an iteration would fire early.
  uv_update_time(handle_->raw.loop);
  must(uv_timer_start(
           &handle_->raw, [](uv_timer_t* timer) { call_back<Handle>(timer->data); }, delay_ms,
           repeat_ms),
       "uv_timer_start");
}

void Timer::stop() {
  uv_timer_stop(&handle_->raw);
}

bool Timer::active() const {
  return uv_is_active(reinterpret_cast<const uv_handle_t*>(&handle_->raw)) != 0;
}

struct Wakeup::Handle {
  uv_async_t raw;
  std::shared_ptr<std::function<void()>> callback;
};

Wakeup::Wakeup(Loop& loop, std::function<void()> callback) : handle_(new Handle) {
  handle_->callback = shared(std::move(callback));
  must(uv_async_init(loop.raw(), &handle_->raw,
                     [](uv_async_t* async) { call_back<Handle>(async->data); }),
       "uv_async_init");
  handle_->raw.data = handle_;
}

Wakeup::~Wakeup() {
  close_and_delete(handle_, &handle_->raw);
}

void Wakeup::wake() {
  uv_async_send(&handle_->raw);
}

struct SignalWatcher::Handle {
  uv_signal_t raw;
  std::shared_ptr<std::function<void()>> callback;
};

SignalWatcher::SignalWatcher(Loop& loop, int signal_number, std::function<void()> callback)
    : handle_(new Handle) {
  handle_->callback = shared(std::move(callback));
  must(uv_signal_init(loop.raw(), &handle_->raw), "uv_signal_init");
  handle_->raw.data = handle_;
  must(uv_signal_start(
           &handle_->raw, [](uv_signal_t* watcher, int) { call_back<Handle>(watcher->data); },
           signal_number),
       "uv_signal_start");
}

SignalWatcher::~SignalWatcher() {
  close_and_delete(handle_, &handle_->raw);
}

void ignore_broken_pipes() {
  std::signal(SIGPIPE, SIG_IGN);
}

}  // namespace kindred::io
