#pragma once

#include <cstddef>
#include <functional>
#include <memory>

namespace kindred::scripting {

/// Runs a function on its own stack, so that it can be suspended anywhere and resumed later. Not
/// thread-safe.
class Fiber {
 public:
  /// The stack size of a fiber. Only pages that are touched use memory.
  static constexpr size_t kStackBytes = size_t{8} << 20;

  /// `body` starts at the first resume(), and must not throw.
  explicit Fiber(std::function<void()> body);
  /// The fiber must either never have been resumed or have finished.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  /// Runs the body until it suspends or returns. Must be called from outside the fiber.
  void resume();
  /// Returns control to the caller of resume(). Must be called from inside the fiber.
  void suspend();

  /// Returns how much of the stack is in use. Must be called from inside the fiber.
  size_t depth_bytes() const {
    return static_cast<size_t>(static_cast<const char*>(inner_.bottom) + inner_.bytes -
                               static_cast<const char*>(__builtin_frame_address(0)));
  }
  /// Returns the stack's memory beyond a depth to the system. That part must not be in use.
  void release_stack(size_t kept_bytes);

 private:
  /// Describes one stack to the sanitizers, so that they can follow stack switches.
  struct Side {
    const void* bottom = nullptr;
    size_t bytes = 0;
    void* fake_stack = nullptr;
    void* thread = nullptr;
  };
  void leave(Side& from, const Side& to);
  static void arrive(Side& at, Side* from);

  std::function<void()> body_;
  struct Contexts;  // Keeps the Boost.Context headers out of this one.
  std::unique_ptr<Contexts> contexts_;
  Side inner_;
  Side outer_;
  bool is_over_ = false;
};

}  // namespace kindred::scripting
