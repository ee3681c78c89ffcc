#pragma once

#include <functional>

namespace kindred::node {

/// Moves work between the node's main thread and the background thread that writes its files.
class TaskRunner {
 public:
  virtual ~TaskRunner() = default;
  /// Returns false before the node runs and after it has stopped.
  virtual bool has_background_thread() const = 0;
  /// Queues a task for the background thread, which must exist. Tasks run in order.
  virtual void run_in_background(std::function<void()> task) = 0;
  /// Queues a task for the main thread. May be called from any thread.
  virtual void run_on_main(std::function<void()> task) = 0;
};

}  // namespace kindred::node
