#pragma once

#include <vector>

#include "server/session/hub.h"
#include "server/worker/worker_mail.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Passes the requests of a worker's clients to the shards that own their keys, and the results of
/// this worker's shard back to the workers of the clients. A shard is one worker's share of the
/// data.
class ShardRequests {
 public:
  ShardRequests(const WorkerState& state, WorkerMail& mail, session::SessionHub& hub)
      : state_(state), mail_(mail), hub_(hub) {}

  // Requests from this worker's clients. See NodeService.
  void submit(ClientToken token, const Operation& operation);
  void submit_scan(ClientToken token, const ScanRequest& request);
  void await(ClientToken token, const Await& wait);
  void note_use(uint16_t partition, const KeyUse& use);

  // Results from this worker's shard. These methods never call back into the shard.
  void deliver_outcome(ClientToken token, Outcome&& outcome);
  void deliver_page(ClientToken token, ScanPage&& page);
  void deliver_wake(MessageId wait);
  void deliver_step(StepMail mail);

  // Messages from other workers.
  void handle(ForwardedOperation& request) { submit_here(request.token, request.restore_key()); }
  void handle(ForwardedScan& request);
  void handle(ForwardedWait& request);
  void handle(ForwardedUse& forwarded) { note_use(forwarded.partition, forwarded.use); }
  void handle(ForwardedOutcome& answer) {
    hub_.operation_done(answer.token, std::move(answer.outcome));
  }
  void handle(ForwardedPage& answer) { hub_.scan_done(answer.token, std::move(answer.page)); }
  void handle(WokenClient& woken) { hub_.wake(woken.token); }
  void handle(StepMail& mail);

  /// Delivers the transaction messages that arrived before the startup scan was done.
  void deliver_early_steps();

 private:
  void submit_here(ClientToken token, const Operation& operation);

  const WorkerState& state_;
  WorkerMail& mail_;
  session::SessionHub& hub_;
  /// Transaction messages from other workers that arrived during startup. They are delivered once
  /// this worker has read its partition logs from disk.
  std::vector<StepMail> early_steps_;
};

}  // namespace kindred::worker
