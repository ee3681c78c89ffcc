#include "server/worker/worker_pool.h"

#include <algorithm>
#include <string>

#include "server/log/crash_report.h"

namespace kindred::worker {

Worker& WorkerPool::add(const Worker::Setup& setup) {
  const auto index = static_cast<uint8_t>(workers_.size());
  KINDRED_ASSERT(index < size(), "Every worker must have its own event loop.");
  return *workers_.emplace_back(
      std::make_unique<Worker>(setup, index, size(), loops_[index], mail_));
}

void WorkerPool::start_threads() {
  for (size_t i = 1; i < size(); ++i) {
    threads_.emplace_back([&loop = loops_[i]] {
      logging::report_crashes_of_thread();
      loop.run();
    });
  }
}

void WorkerPool::close() {
  for (size_t i = 1; i < size(); ++i) {
    workers_[i]->post_job([this, i] {
      workers_[i]->close_storage();
      loops_[i].stop();
    });
    threads_[i - 1].join();
  }
  main().close_storage();
}

bool WorkerPool::all_replicas_bootstrapped() const {
  return std::ranges::none_of(
      workers_, [](const auto& worker) { return worker->state().is_bootstrapping.load(); });
}

void WorkerPool::post_to_all(const std::function<void(Worker&)>& job) {
  for (const auto& worker : workers_) {
    worker->post_job([job, &target = *worker] { job(target); });
  }
}

void WorkerPool::run_on_all(const std::function<void(Worker&)>& job) {
  job(main());
  for (size_t i = 1; i < size(); ++i) {
    workers_[i]->post_job([job, &target = *workers_[i]] { job(target); });
  }
}

void WorkerPool::await_all(const std::function<void(Worker&, std::function<void()>)>& task,
                           const std::function<void()>& done) {
  gather<bool>(
      [task](Worker& worker, const auto& answer) { task(worker, [answer] { answer(true); }); },
      [done](const std::vector<bool>&) { done(); });
}

void WorkerPool::after_queued_jobs(const std::function<void()>& done) {
  await_all([](Worker&, const auto& finished) { finished(); }, done);
}

void WorkerPool::after_pending_writes(const std::function<void()>& done) {
  await_all(
      [](Worker& worker, const auto& written) {
        if (worker.driver() != nullptr) {
          worker.driver()->after_writes(written);
        } else {
          written();
        }
      },
      done);
}

void WorkerPool::reply_status(Requester requester, Result<> status) {
  reply(requester, &session::SessionHub::status_done, std::move(status));
}

}  // namespace kindred::worker
