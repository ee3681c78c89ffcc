#include "server/worker/worker_shutdown.h"

#include <utility>

#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {
namespace {

constexpr uint64_t kCheckMs = 5;

}  // namespace

void WorkerShutdown::finish_in_flight(uint64_t max_wait_ms, std::function<void()> done) {
  clients_.stop_reading();
  hub_.start_stop();
  struct Progress {
    uint64_t answers = 0;
    uint64_t at_us = io::Loop::mono_us();
  };
  finish_check_.emplace(
      state_.loop, [this, max_wait_ms, finished = std::move(done), last = Progress{}]() mutable {
        const uint64_t now_us = io::Loop::mono_us();
        if (last.answers != hub_.gate().responses()) {
          last = {hub_.gate().responses(), now_us};
        }
        if (!hub_.sessions().any_unfinished() || now_us >= last.at_us + max_wait_ms * 1000) {
          finish_check_->stop();
          finished();
        }
      });
  finish_check_->start(0, kCheckMs);
}

void WorkerShutdown::drain(uint64_t timeout_ms, std::function<void()> done) {
  if (state_.driver) {
    state_.driver->shard().drain();
  }
  const uint64_t deadline_us = io::Loop::mono_us() + timeout_ms * 1000;
  drain_check_.emplace(state_.loop, [this, deadline_us, finished = std::move(done)] {
    if (is_idle() || io::Loop::mono_us() >= deadline_us) {
      drain_check_->stop();
      finished();
    }
  });
  drain_check_->start(0, kCheckMs);
}

bool WorkerShutdown::is_idle() {
  return clients_.is_quiet() &&
         (!state_.driver || state_.driver->shard().operations_in_flight() == 0);
}

}  // namespace kindred::worker
