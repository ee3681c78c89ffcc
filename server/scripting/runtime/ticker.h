#pragma once

#include <ctime>
#include <optional>

namespace kindred::scripting {

/// Interrupts one thread with a signal after every few milliseconds of its processor time, so that
/// a script can be suspended inside Lua's own code. See docs/design/transactions.md.
class Ticker {
 public:
  class Listener {
   public:
    /// Runs in the signal handler, on the interrupted stack. If `is_in_lua`, the thread was
    /// executing Lua's library itself, and so is not inside the allocator or the C library. Only
    /// then may the listener switch to another fiber.
    virtual void tick(bool is_in_lua) = 0;

   protected:
    ~Listener() = default;
  };

  Ticker() = default;
  ~Ticker();
  Ticker(const Ticker&) = delete;
  Ticker& operator=(const Ticker&) = delete;

  /// Starts the ticks for the calling thread, unless they have been started. Returns false if the
  /// system refuses a timer.
  [[nodiscard]] bool start();
  /// Selects the receiver of the calling thread's ticks, which may be null.
  static void set_listener(Listener* listener);

 private:
  std::optional<timer_t> timer_;
};

}  // namespace kindred::scripting
