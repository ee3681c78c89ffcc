#pragma once

#include <cstdint>
#include <functional>
#include <memory>

struct uv_async_s;
struct uv_loop_s;
struct uv_signal_s;
struct uv_timer_s;

namespace kindred::io {

/// An event loop, driven by the thread that calls run(). Every object in server/io belongs to one
/// loop. It must be created, used and destroyed on that loop's thread (except for Wakeup::wake),
/// and destroyed before the loop. A callback may destroy the object that called it, but must not
/// throw.
class Loop {
 public:
  Loop();
  ~Loop();

  /// Runs the loop until stop() is called. The loop can be run again afterwards.
  void run();
  /// Makes run() return after the current iteration. Call this on the loop's thread.
  void stop();

  /// Returns the current monotonic time in microseconds.
  static uint64_t mono_us();
  /// Returns this machine's current wall-clock time in Unix milliseconds.
  static uint64_t unix_ms();

  uv_loop_s* raw() { return loop_.get(); }

 private:
  std::unique_ptr<uv_loop_s> loop_;
};

/// Runs a callback twice per event loop iteration: before the loop waits, and after it has handled
/// socket events. The callback is the place to flush output that was buffered during the iteration.
class IterationHook {
 public:
  IterationHook(Loop& loop, std::function<void()> callback);
  ~IterationHook();
  IterationHook(const IterationHook&) = delete;
  IterationHook& operator=(const IterationHook&) = delete;

  /// Makes the loop sleep for about 60 microseconds instead of waiting for the next event, so that
  /// more input can accumulate. Events do not interrupt the sleep. The loop then handles pending
  /// events and runs the callback again. Call this only from the callback.
  void nap();

 private:
  struct Handles;
  Handles* handles_;
};

template <typename Raw>
struct CallbackHandle;

class Timer {
 public:
  Timer(Loop& loop, std::function<void()> callback);
  ~Timer();
  Timer(const Timer&) = delete;
  Timer& operator=(const Timer&) = delete;

  /// Fires after `delay_ms`, and then every `repeat_ms` unless that is 0. Replaces any earlier
  /// schedule.
  void start(uint64_t delay_ms, uint64_t repeat_ms = 0);
  void stop();
  bool active() const;

 private:
  using Handle = CallbackHandle<uv_timer_s>;
  Handle* handle_;
};

/// Wakes a loop from another thread. Several wakeups may be coalesced into one callback.
class Wakeup {
 public:
  Wakeup(Loop& loop, std::function<void()> callback);
  ~Wakeup();
  Wakeup(const Wakeup&) = delete;
  Wakeup& operator=(const Wakeup&) = delete;

  /// May be called from any thread, but not once destruction has begun.
  void wake();

 private:
  using Handle = CallbackHandle<uv_async_s>;
  Handle* handle_;
};

class SignalWatcher {
 public:
  SignalWatcher(Loop& loop, int signal_number, std::function<void()> callback);
  ~SignalWatcher();
  SignalWatcher(const SignalWatcher&) = delete;
  SignalWatcher& operator=(const SignalWatcher&) = delete;

 private:
  using Handle = CallbackHandle<uv_signal_s>;
  Handle* handle_;
};

/// Ignores SIGPIPE for the whole process, so that writing to a closed socket returns an error.
void ignore_broken_pipes();

}  // namespace kindred::io
