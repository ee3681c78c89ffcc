#include "server/worker/shard/busy_reporter.h"

#include <algorithm>
#include <utility>

#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {

uint64_t BusyReporter::interval_ms() const {
  return core::BacklogDetector::interval_ms(state_.config->request_timeout_ms);
}

void BusyReporter::schedule() {
  if (timer_.active()) {
    return;
  }
  if (due_us_ == 0 &&
      (writes_.needs_sample(store_.queue().counts()) || reads_.needs_sample(store_.read_counts()) ||
       state_.driver->shard().operations_in_flight() != 0)) {
    due_us_ = state_.now.mono_us + interval_ms() * 1000;
  }
  if (due_us_ != 0) {
    timer_.start((due_us_ - std::min(due_us_, state_.now.mono_us)) / 1000 + 1);
  }
}

void BusyReporter::note_stalls() {
  const uint64_t stalled_us = state_.shared.stalled_us;
  if (std::exchange(stalled_us_, stalled_us) == stalled_us) [[likely]] {
    return;
  }
  const auto note = [this](NodeId node, uint64_t at_us) {
    Now then;
    then.mono_us = at_us;
    state_.driver->shard().note_busy(node, then);
  };
  note(state_.view->self, stalled_us);
  if (state_.index != 0) {
    // This worker hears from no peer while worker 0 is stalled.
    for (const membership::Member& member : state_.view->cluster_config->members) {
      note(member.id, state_.shared.links_stalled_us);
    }
  }
}

void BusyReporter::poll() {
  note_stalls();
  const Now now = state_.refresh_now();
  if (due_us_ == 0 || now.mono_us < due_us_) {
    return;
  }
  timer_.stop();
  const bool is_loop_late = now.mono_us > std::exchange(due_us_, 0) + interval_ms() * 1000;
  if (sample_storage(now.mono_us) || is_loop_late) {
    state_.driver->shard().note_busy(state_.view->self, now);
    if (state_.index == 0) {
      state_.node.peers.report_busy();
    } else {
      mail_.post_to_main([&peers = state_.node.peers] { peers.report_busy(); });
    }
  }
}

bool BusyReporter::sample_storage(uint64_t now_us) {
  const bool were_writes_late = writes_.has_backlog();
  const bool had_backlog = reads_.has_backlog() || were_writes_late;
  const bool is_disk_working = had_backlog && disk_.sample(now_us);
  const core::QueueCounts writes = store_.queue().counts();
  // An engine can compute for a long time on a batch of very many keys before it writes a file.
  const uint64_t cpu_us = writes.finished != writes.started ? store_.writer_cpu_us() : 0;
  const bool is_computing = cpu_us > std::exchange(writer_cpu_us_, cpu_us) + interval_ms() * 100;
  const bool is_writing = writes_.sample(writes, is_disk_working || is_computing);
  const bool is_reading = reads_.sample(store_.read_counts(), is_disk_working);
  if (!had_backlog && (reads_.has_backlog() || writes_.has_backlog())) {
    static_cast<void>(disk_.sample(now_us));  // Activity before the backlog does not count.
  }
  if (std::exchange(finished_writes_, writes.finished) != writes.finished || is_writing) {
    state_.shared.sessions.storage_progress_ms.store(now_us / 1000, std::memory_order_relaxed);
  }
  return were_writes_late ? is_writing : is_reading;  // Reads must not hide writes that hang.
}

}  // namespace kindred::worker
