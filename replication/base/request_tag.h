#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>

// Records which request each thread is executing, so that a node that crashes can log it
// (docs/design/runtime.md). Nothing else may depend on this state.
namespace kindred {

/// Identifies a request's command and user, but none of its arguments. The low bits hold the
/// command's id plus one, and the others are user_tag(). It is 0 for a node's own work.
using RequestTag = uint32_t;
inline constexpr RequestTag kTagCommandMask = 511;

/// Hashes a user's name with FNV-1a.
constexpr RequestTag user_tag(std::string_view name) {
  uint32_t hash = 2166136261U;
  for (const char byte : name) {
    hash = (hash ^ static_cast<uint8_t>(byte)) * 16777619U;
  }
  return (hash * 16777619U) & ~kTagCommandMask;
}

/// Only its own thread writes this, and only a signal handler reads that of another thread.
struct ThreadActivity {
  std::atomic<RequestTag> current{0};
  std::atomic<RequestTag> latest{0};  // It outlasts `current`, which is 0 while a request waits.
  RequestTag script_owner = 0;        // The request that `script` belongs to.
  std::array<char, 40> script{};      // A SHA-1 digest or a function's name, padded with zeros.
};
inline constinit thread_local ThreadActivity thread_activity;

inline RequestTag current_request() {
  return thread_activity.current.load(std::memory_order_relaxed);
}

/// Names the script that the current request is running.
inline void note_script(std::string_view name) {
  thread_activity.script_owner = current_request();
  thread_activity.script = {};
  std::copy_n(name.begin(), std::min(name.size(), thread_activity.script.size()),
              thread_activity.script.begin());
}

/// Attributes the thread's work to a request until the scope ends.
class RequestScope {
 public:
  explicit RequestScope(RequestTag tag) : outer_(current_request()) {
    thread_activity.current.store(tag, std::memory_order_relaxed);
    if (tag != 0) {
      thread_activity.latest.store(tag, std::memory_order_relaxed);
    }
  }
  ~RequestScope() { thread_activity.current.store(outer_, std::memory_order_relaxed); }
  RequestScope(const RequestScope&) = delete;
  RequestScope& operator=(const RequestScope&) = delete;

 private:
  const RequestTag outer_;
};

}  // namespace kindred
