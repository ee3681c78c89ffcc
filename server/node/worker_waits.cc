// Supports blocking commands such as BLPOP. It registers a blocked client with the worker that owns
// the key, and sends the wakeup back to the client's worker.
#include <utility>

#include "server/node/worker.h"

namespace kindred {

void Worker::await(ClientToken token, const Await& wait) {
  Await said = wait;
  said.id = with_origin(token, setup_.index);
  const uint8_t owner = worker_of(wait.key.partition);
  if (owner != setup_.index) {
    send_to(owner, ForwardedWait(said));
  } else if (driver_) {
    driver_->shard().await(said, now_);
  }
}

void Worker::handle(ForwardedWait& said) {
  if (driver_) {
    driver_->shard().await(said.settle(), now_);
  }
}

/// Wakes a blocked client. The wakeup is queued even if the client belongs to this worker, because
/// the client retries its command immediately, which would re-enter the shard that is calling this
/// function.
void Worker::deliver_wake(MessageId wait) {
  const uint8_t worker = origin_of(wait);
  if (worker < workers_.size()) {
    send_to(worker, WokenClient{without_origin(wait)});
  }
}

void Worker::handle(WokenClient& woken) {
  hub_.wake(woken.token);
}

}  // namespace kindred
