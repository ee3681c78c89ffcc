#pragma once

#include "server/session/hub.h"
#include "server/worker/worker_mail.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Informs a worker's clients of key changes that they did not cause: expired keys, replicated
/// writes, and writes by the clients of other workers. These feed keyspace events and CLIENT
/// TRACKING.
class KeyChangeRelay {
 public:
  KeyChangeRelay(WorkerState& state, WorkerMail& mail, session::SessionHub& hub)
      : state_(state), mail_(mail), hub_(hub) {}

  /// Tells the shard whether to report expired and changed keys. Call this when
  /// SharedCounters::wanted_changes has changed.
  void refresh();
  /// Sends cache invalidations to the other workers. Call this before replying to the writes that
  /// caused them.
  void post_changed_keys(const notifications::Changes& changes);
  /// Applies the cache invalidations that other workers have sent.
  void take_changed_keys();
  /// Delivers pending cache invalidations before commands run. As in Redis, once this node has
  /// acknowledged a write, a tracking client receives the invalidation before the reply to any
  /// later command.
  void before_commands();
  /// Passes the keys that the shard has reported as expired or changed to the sessions.
  void collect_from_shard();

 private:
  void tick();

  WorkerState& state_;
  WorkerMail& mail_;
  session::SessionHub& hub_;
  bool is_subscribed_ = false;  // True if the shard was asked to report expired and changed keys.
  io::Timer timer_{state_.loop, [this] { tick(); }};
};

}  // namespace kindred::worker
