#pragma once

#include <functional>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "replication/base/result.h"
#include "server/io/cpu_clock.h"
#include "server/worker/node_shared.h"
#include "server/worker/worker.h"
#include "server/worker/worker_mail.h"

namespace kindred::worker {

/// Owns the workers with their event loops and threads, and runs jobs on them. A worker runs the
/// jobs from any one thread in the order in which they were posted.
class WorkerPool {
 public:
  /// Creates only the event loops. Call add() `count` times before using any worker.
  explicit WorkerPool(uint8_t count) : loops_(count) {}

  Worker& add(const Worker::Setup& setup);
  /// Starts every worker except worker 0, for which the caller must run main_loop().
  void start_threads();
  /// Closes every worker's storage and ends the threads. Call this after main_loop() has stopped.
  void close();

  uint8_t size() const { return static_cast<uint8_t>(loops_.size()); }
  Worker& operator[](size_t index) { return *workers_[index]; }
  Worker& main() { return *workers_.front(); }
  io::Loop& main_loop() { return loops_.front(); }
  /// Call this on the main thread, between start_threads() and close().
  io::CpuClock cpu_clock(size_t index) {
    return io::CpuClock(index == 0 ? ::pthread_self() : threads_[index - 1].native_handle());
  }
  bool all_replicas_bootstrapped() const;

  void post_to_all(const std::function<void(Worker&)>& job);
  /// Like post_to_all(), but runs worker 0's job before returning. Call this on the main thread.
  void run_on_all(const std::function<void(Worker&)>& job);

  /// Posts `ask(worker, answer)` to every worker, which must call `answer` once, now or later.
  /// `done` then receives all the answers on the thread of worker `collector`.
  template <typename T, typename Ask>
  void gather(Ask ask, std::function<void(std::vector<T>)> done, uint8_t collector = 0) {
    struct Pending {
      std::function<void(std::vector<T>)> done;
      std::vector<T> answers;
    };
    const auto pending = std::make_shared<Pending>(Pending{std::move(done), {}});
    const auto answer = [this, pending, collector](T value) {
      workers_[collector]->post_job([this, pending, part = std::move(value)]() mutable {
        pending->answers.push_back(std::move(part));
        if (pending->answers.size() == size()) {
          pending->done(std::move(pending->answers));
        }
      });
    };
    post_to_all([ask, answer](Worker& worker) { ask(worker, answer); });
  }

  /// Like gather(), for tasks that have no result. `done` runs on the main thread.
  void await_all(const std::function<void(Worker&, std::function<void()>)>& task,
                 const std::function<void()>& done);
  /// Calls `done` once all workers have processed the messages that are now in their mailboxes.
  void after_queued_jobs(const std::function<void()>& done);
  /// Calls `done` once every worker's pending writes have reached the engines.
  void after_pending_writes(const std::function<void()>& done);

  /// Completes a client's request, by calling `complete` on the thread of the client's worker.
  template <typename Parameter>
  void reply(Requester requester, void (session::SessionHub::*complete)(ClientToken, Parameter),
             std::decay_t<Parameter> result) {
    Worker& worker = *workers_[requester.worker];
    worker.post_job([&worker, requester, complete, result = std::move(result)]() mutable {
      (worker.hub().*complete)(requester.token, std::move(result));
    });
  }

  void reply_status(Requester requester, Result<> status);

 private:
  std::vector<io::Loop> loops_;
  std::vector<WorkerMail*> mail_;
  std::vector<std::unique_ptr<Worker>> workers_;
  std::vector<std::thread> threads_;
};

}  // namespace kindred::worker
