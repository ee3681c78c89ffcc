#pragma once

#include <cstddef>
#include <cstdint>

// Any use of a large collection may need a page that is not in memory. Code that uses one therefore
// runs inside try_without_blocking() or run_blocking(), which report whether it could finish. See
// docs/design/types.md.

namespace kindred::pages {

enum class PageStatus : uint8_t {
  kOk,
  /// The work needs the disk or takes too long for an event loop. Repeat it with run_blocking() on
  /// a background thread.
  kWouldBlock,
  /// A page is missing or invalid. That need not be damage, because a snapshot of a write that
  /// failed also lacks its pages.
  kCorrupt,
  kFailed,  // The storage engine reported an error.
};

/// The exception that ends the work. Only the functions in this file catch it. It must not pass
/// through C code such as the Lua interpreter.
struct PageFault {
  PageStatus status = PageStatus::kFailed;
};

/// The work that may run on an event loop in one piece, which takes a few milliseconds. One unit
/// stands for handling one element or copying kBytesPerWorkUnit bytes.
inline constexpr size_t kEventLoopWorkMax = 16'384;
inline constexpr size_t kBytesPerWorkUnit = 256;
/// Changing more elements of a paged collection than this would exceed that limit.
inline constexpr size_t kEventLoopChangesMax = kEventLoopWorkMax / 32;

/// Limits the calling thread's work while it exists. A nested scope replaces the outer one. Without
/// a scope, work is unlimited and may block.
class WorkScope {
 public:
  static constexpr size_t kMayBlock = SIZE_MAX;

  explicit WorkScope(size_t units);
  WorkScope(const WorkScope&) = delete;
  WorkScope& operator=(const WorkScope&) = delete;
  ~WorkScope();

 private:
  const size_t outer_units_;
};

/// Returns whether the calling thread may wait for the disk.
[[nodiscard]] bool may_block();
/// Returns how many more units of work the calling thread may do.
[[nodiscard]] size_t work_left();

/// Counts work that the caller is about to do. Throws PageFault if it exceeds the thread's limit.
void charge_work(size_t elements, size_t bytes = 0);

/// Runs `work()` on an event loop. Unless the result is kOk, `work` was interrupted, and any
/// collection that it was modifying must be discarded. It should therefore modify only copies.
template <typename Work>
[[nodiscard]] PageStatus try_without_blocking(Work&& work, size_t units = kEventLoopWorkMax) {
  const WorkScope scope(units);
  try {
    work();
    return PageStatus::kOk;
  } catch (const PageFault& fault) {
    return fault.status;
  }
}

/// Like try_without_blocking(), but waits for the disk and never returns kWouldBlock.
template <typename Work>
[[nodiscard]] PageStatus run_blocking(Work&& work) {
  return try_without_blocking(work, WorkScope::kMayBlock);
}

}  // namespace kindred::pages
