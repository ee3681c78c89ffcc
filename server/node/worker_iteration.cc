// The work that a worker does at the end of each event loop iteration.
#include "server/node/worker.h"
#include "server/session/leader_procedure.h"

namespace kindred {

std::unique_ptr<Procedure> Worker::make_procedure(const Operation& operation) {
  return make_leader_procedure(hub_, operation, [this, partition = operation.key.partition] {
    driver_->shard().wake_procedure(partition);
  });
}

// Finishes an event loop iteration. Completed storage operations produce replies, which let waiting
// sessions issue new commands, which may in turn complete immediately. The steps below therefore
// repeat until none of them has work left.
void Worker::end_turn() {
  clients_.process_gathered();
  const bool waits = clients_.batch_delay().waits_for_more(now_.mono_us, config_->batch_delay_us);
  if (waits) {
    iteration_hook_.nap();
  }
  bool again = true;
  while (again) {
    again = false;
    if (driver_) {
      again = driver_->deliver_storage();
    }
    if (wants_copy_notifications_) {
      take_copy_notifications();
    }
    hub_.resume();
    if (driver_) {
      again = driver_->shard().run_leaders(now_) || again;
      again = driver_->shard().wake_clients(now_) || again;
      if (!waits) {
        driver_->flush();
      }
    }
    again = clients_.pump() || again;
  }
  if (!store_->has_deferred_writes()) {
    deferred_writes_time_.stop();
  } else if (!deferred_writes_time_.active()) {
    deferred_writes_time_.start(StateStore::kDeferMs);
  }
  if (is_progress_due_) {
    report_transfer_progress();
  }
  for (size_t worker = 0; worker < outboxes_.size(); ++worker) {
    if (!outboxes_[worker].empty()) {
      workers_[worker]->mailbox_.post(&outboxes_[worker]);
    }
  }
  if (driver_ && !tick_.active() && driver_->shard().needs_tick()) {
    tick_.start(Shard::kTickMs, Shard::kTickMs);
  }
  if (driver_ && !driver_->large_work().empty() && !large_work_time_.active()) {
    large_work_time_.start(LargeWork::kReportIntervalUs / 1000,
                           LargeWork::kReportIntervalUs / 1000);
  }
}

}  // namespace kindred
