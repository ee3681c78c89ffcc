#include "server/worker/shard/shard_requests.h"

#include <utility>

#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {

void ShardRequests::submit(ClientToken token, const Operation& operation) {
  const uint8_t owner = state_.worker_of(operation.key.partition);
  if (owner != state_.index) {
    mail_.send_to(owner, ForwardedOperation(with_origin(token, state_.index), operation));
  } else {
    submit_here(with_origin(token, state_.index), operation);
  }
}

/// The token must have been tagged by with_origin().
void ShardRequests::submit_here(ClientToken token, const Operation& operation) {
  if (state_.driver == nullptr) {
    return deliver_outcome(token, failure(OutcomeCode::kNoReplicas));
  }
  // The upper bits of a token identify the client connection: its worker and its session.
  state_.driver->shard().submit(
      token, operation, state_.now,
      token >> (session::TokenParts::kSlotBits + session::TokenParts::kPartBits));
}

void ShardRequests::submit_scan(ClientToken token, const ScanRequest& request) {
  const auto slot = static_cast<SlotIndex>(request.cursor >> ScanRequest::kHashBits);
  const uint8_t owner = slot < kSlotCount && state_.view->cluster_config != nullptr
                            ? state_.worker_of(static_cast<uint16_t>(
                                  state_.view->cluster_config->ring.partition_of(slot)))
                            : state_.index;
  ForwardedScan scan{with_origin(token, state_.index), request};
  if (owner != state_.index) {
    mail_.send_to(owner, std::move(scan));
  } else {
    handle(scan);
  }
}

void ShardRequests::await(ClientToken token, const Await& wait) {
  Await tagged = wait;
  tagged.id = with_origin(token, state_.index);
  const uint8_t owner = state_.worker_of(wait.key.partition);
  if (owner != state_.index) {
    mail_.send_to(owner, ForwardedWait(tagged));
  } else if (state_.driver) {
    state_.driver->shard().await(tagged, state_.now);
  }
}

void ShardRequests::note_use(uint16_t partition, const KeyUse& use) {
  const uint8_t owner = state_.worker_of(partition);
  if (owner != state_.index) {
    mail_.send_to(owner, ForwardedUse{partition, use});
  } else if (state_.driver) {
    state_.driver->shard().evictor().note_use(partition, use, state_.now);
  }
}

void ShardRequests::deliver_outcome(ClientToken token, Outcome&& outcome) {
  const uint8_t origin = origin_of(token);
  if (origin == state_.index) {
    hub_.operation_done(without_origin(token), std::move(outcome));
    return;
  }
  outcome.value.own();
  outcome.state.own();
  mail_.send_to(origin, ForwardedOutcome{without_origin(token), std::move(outcome)});
}

void ShardRequests::deliver_page(ClientToken token, ScanPage&& page) {
  const uint8_t origin = origin_of(token);
  if (origin == state_.index) {
    hub_.scan_done(without_origin(token), std::move(page));
  } else {
    mail_.send_to(origin, ForwardedPage{without_origin(token), std::move(page)});
  }
}

/// Wakes a blocked client. The wakeup is queued even if the client belongs to this worker, because
/// the client retries its command immediately, which would re-enter the shard that is calling this
/// function.
void ShardRequests::deliver_wake(MessageId wait) {
  const uint8_t worker = origin_of(wait);
  if (worker < state_.worker_count) {
    mail_.send_to(worker, WokenClient{without_origin(wait)});
  }
}

// Passes a transaction message to the worker that owns its partition. The message can cross threads
// without a deep copy, because its contents are immutable and have atomic reference counts.
void ShardRequests::deliver_step(StepMail mail) {
  const uint8_t owner = state_.worker_of(mail.to);
  mail_.send_to(owner, std::move(mail));
}

void ShardRequests::handle(ForwardedScan& request) {
  if (state_.driver) {
    state_.driver->shard().submit_scan(request.token, request.request, state_.now);
    return;
  }
  ScanPage page;
  page.no_replicas = true;
  deliver_page(request.token, std::move(page));
}

void ShardRequests::handle(ForwardedWait& request) {
  if (state_.driver) {
    state_.driver->shard().await(request.restore_key(), state_.now);
  }
}

void ShardRequests::handle(StepMail& mail) {
  if (state_.is_startup_scan_done) {
    state_.driver->shard().deliver(std::move(mail));
  } else {
    early_steps_.push_back(std::move(mail));
  }
}

void ShardRequests::deliver_early_steps() {
  for (StepMail& mail : std::exchange(early_steps_, {})) {
    handle(mail);
  }
}

}  // namespace kindred::worker
