#pragma once

#include <cstddef>
#include <functional>
#include <memory>

namespace kindred {

/// Runs a function on a stack of its own, so that it can stop anywhere and go on later. One thread.
class Fiber {
 public:
  /// `body` begins with the first resume(). It throws nothing.
  explicit Fiber(std::function<void()> body);
  /// Only before the first resume(), or when the body has returned.
  ~Fiber();
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  /// From outside: goes on until the body suspends itself or returns.
  void resume();
  /// From within the body.
  void suspend();
  bool is_over() const { return is_over_; }

 private:
  /// What the sanitizers are told, so that they know whose stack they look at.
  struct Side {
    const void* bottom = nullptr;
    size_t bytes = 0;
    void* fake_stack = nullptr;
    void* thread = nullptr;
  };
  void leave(Side& from, const Side& to);
  static void arrive(Side& at, Side* from);

  std::function<void()> body_;
  struct Contexts;  // Boost's header can't be compiled without exceptions
  std::unique_ptr<Contexts> contexts_;
  Side inner_;
  Side outer_;
  bool is_over_ = false;
};

}  // namespace kindred
