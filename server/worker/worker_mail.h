#pragma once

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/notifications/changes.h"
#include "server/io/loop.h"
#include "server/io/mailbox.h"
#include "server/worker/worker_message.h"

namespace kindred::worker {

/// Passes messages between one worker and the others.
class WorkerMail {
 public:
  /// Appends this object to `all`, which must list every worker in order before any of them runs.
  /// `on_wake` is called on the thread of `loop` when messages may have arrived.
  WorkerMail(io::Loop& loop, uint8_t worker_count, std::vector<WorkerMail*>& all,
             std::function<void()> on_wake)
      : all_(all), wakeup_(loop, std::move(on_wake)), outboxes_(worker_count) {
    all.push_back(this);
  }

  // These methods may be called from any thread.
  void wake() { wakeup_.wake(); }
  void post(WorkerMessage message) { inbox_.post(std::move(message)); }
  void post_to_main(std::function<void()> job) { all_.front()->post(Job{std::move(job)}); }

  /// Queues a message for a worker until flush(), which sends each worker's messages as one batch.
  void send_to(uint8_t worker, WorkerMessage message) {
    KINDRED_ASSERT(worker < outboxes_.size(), "A message must be addressed to an existing worker.");
    outboxes_[worker].push_back(std::move(message));
  }

  void flush() {
    for (size_t worker = 0; worker < outboxes_.size(); ++worker) {
      all_[worker]->inbox_.post(&outboxes_[worker]);
    }
  }

  void take(std::vector<WorkerMessage>* messages) { inbox_.take(messages); }

  /// Sends CLIENT TRACKING invalidations to all other workers immediately. They have their own
  /// queue, so that a worker can apply them before each command without handling its other
  /// messages.
  void broadcast_invalidations(const std::shared_ptr<const notifications::Changes>& keys) {
    for (WorkerMail* other : all_) {
      if (other != this) {
        other->invalidations_.post(keys);
      }
    }
  }

  void take_invalidations(std::vector<std::shared_ptr<const notifications::Changes>>* keys) {
    invalidations_.take(keys);
  }

 private:
  const std::vector<WorkerMail*>& all_;
  io::Wakeup wakeup_;
  io::Mailbox<WorkerMessage> inbox_{[this] { wake(); }};
  io::Mailbox<std::shared_ptr<const notifications::Changes>> invalidations_{[this] { wake(); }};
  std::vector<std::vector<WorkerMessage>> outboxes_;  // Indexed by destination worker.
};

}  // namespace kindred::worker
