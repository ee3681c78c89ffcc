#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "replication/base/request_tag.h"
#include "server/io/background_thread.h"
#include "server/io/thread_pool.h"
#include "server/log/crash_report.h"
#include "server/worker/worker_mail.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Runs a worker's slow jobs on other threads. Each job's callback then runs from the worker's
/// event loop, where it may safely call the shard.
class BackgroundJobs {
 public:
  BackgroundJobs(WorkerState& state, WorkerMail& mail) : state_(state), mail_(mail) {}

  /// Runs the job after all earlier ones, which limits the memory that they take together.
  void run_in_order(std::function<void()> work, std::function<void()> done) {
    if (!thread_) {
      thread_.emplace();
    }
    thread_->post([this, job = for_current_request(std::move(work)), finish = std::move(done)] {
      job();
      mail_.post(Job{[this, finish] {
        state_.refresh_now();
        finish();
      }});
    });
  }
  /// Implements ShardPorts::run_page_work(). The job starts at the next flush().
  void run_soon(std::function<void()> work, std::function<void(Now)> then) {
    pool_.add([this, job = for_current_request(std::move(work)), done = std::move(then)]() mutable {
      std::exchange(job, nullptr)();
      mail_.post(Job{[this, finish = std::move(done)] { finish(state_.now); }});
    });
  }
  void flush() { pool_.flush(); }
  /// Waits for the running jobs.
  void stop() {
    pool_.stop();
    thread_.reset();
  }

 private:
  /// Attributes a job for another thread to the request that is starting it.
  static std::function<void()> for_current_request(std::function<void()> job) {
    return [tag = current_request(), run = std::move(job)] {
      logging::report_crashes_of_thread();
      const RequestScope scope(tag);
      run();
    };
  }

  WorkerState& state_;
  WorkerMail& mail_;
  io::ThreadPool pool_;
  std::optional<io::BackgroundThread> thread_;  // Started for the first job.
};

}  // namespace kindred::worker
