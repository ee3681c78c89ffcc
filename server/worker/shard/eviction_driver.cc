#include "server/worker/shard/eviction_driver.h"

#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {

void EvictionDriver::poll() {
  constexpr uint64_t kBusyPollMs = 1;
  if (!state_.is_startup_scan_done) {
    return;
  }
  eviction::Evictor& evictor = state_.driver->shard().evictor();
  if (!evictor.needs_polls() && !timer_.active()) {
    return;
  }
  if (state_.refresh_now().mono_us < next_poll_us_) {
    return;
  }
  next_poll_us_ = state_.now.mono_us + kBusyPollMs * 1000;
  NodeShared& shared = state_.shared;
  if (!evictor.needs_polls()) {
    shared.publish_memory(state_.index, {});  // The status would be outdated when next used.
    return timer_.stop();
  }
  const eviction::MemoryStatus node = shared.publish_memory(
      state_.index, evictor.poll(shared.memory_without(state_.index), state_.now));
  const bool is_evicting = node.can_evict && evictor.excess_of(node.live_bytes) != 0;
  const uint64_t interval_ms = is_evicting ? kBusyPollMs : eviction::Evictor::kPollMs;
  timer_.start(interval_ms, interval_ms);
}

}  // namespace kindred::worker
