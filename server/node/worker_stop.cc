// A worker's part of a graceful shutdown.
#include <utility>

#include "server/node/worker.h"

namespace kindred {

namespace {
constexpr uint64_t kCheckMs = 5;
}  // namespace

void Worker::finish_in_flight(uint64_t max_wait_ms, std::function<void()> done) {
  clients_.stop_reading();
  hub_.start_stop();
  struct Seen {
    uint64_t answers = 0;
    uint64_t at_us = Loop::mono_us();
  };
  finish_check_.emplace(loop_,
                        [this, max_wait_ms, told = std::move(done), last = Seen{}]() mutable {
                          const uint64_t now_us = Loop::mono_us();
                          if (last.answers != hub_.answers()) {
                            last = {hub_.answers(), now_us};
                          }
                          if (!hub_.any_unfinished() || now_us >= last.at_us + max_wait_ms * 1000) {
                            finish_check_->stop();
                            told();
                          }
                        });
  finish_check_->start(0, kCheckMs);
}

void Worker::drain(uint64_t timeout_ms, std::function<void()> done) {
  if (driver_) {
    driver_->shard().drain();
  }
  const uint64_t deadline_us = Loop::mono_us() + timeout_ms * 1000;
  drain_check_.emplace(loop_, [this, deadline_us, told = std::move(done)] {
    if (is_idle() || Loop::mono_us() >= deadline_us) {
      drain_check_->stop();
      told();
    }
  });
  drain_check_->start(0, kCheckMs);
}

bool Worker::is_idle() {
  return clients_.is_quiet() && (!driver_ || driver_->shard().operations_in_flight() == 0);
}

}  // namespace kindred
