#include "server/worker/worker_state.h"

#include "replication/membership/clock/cluster_clock.h"
#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {

Now WorkerState::refresh_now() {
  now.mono_us = io::Loop::mono_us();
  const membership::ClockSetting clock{shared.clock_offset_ms.load(std::memory_order_relaxed),
                                       shared.clock_base_ms.load(std::memory_order_relaxed)};
  now.cluster_ms = clock.cluster_ms({now.mono_us, io::Loop::unix_ms()});
  if (driver) {
    driver->shard().set_measured_clock_error(shared.clock_error_ms.load(std::memory_order_relaxed));
  }
  return now;
}

}  // namespace kindred::worker
