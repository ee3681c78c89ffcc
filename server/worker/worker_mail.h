#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "protocol/peer/framing/large_frame.h"
#include "replication/base/assert.h"
#include "replication/notifications/changes.h"
#include "replication/ports/leader_messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/ports/scan.h"
#include "server/io/loop.h"
#include "server/io/mailbox.h"
#include "server/tls/tls_context.h"

namespace kindred::worker {

// The top byte of a client token identifies the requesting worker. Sessions leave that byte unused.
inline constexpr unsigned kOriginShift = 56;
constexpr ClientToken with_origin(ClientToken token, uint8_t worker) {
  return token | ClientToken{worker} << kOriginShift;
}
constexpr uint8_t origin_of(ClientToken token) {
  return static_cast<uint8_t>(token >> kOriginShift);
}
constexpr ClientToken without_origin(ClientToken token) {
  return token & ((ClientToken{1} << kOriginShift) - 1);
}

// The messages that workers send to each other. Each message owns its data.

struct ForwardedOperation {
  ClientToken token = 0;
  /// The operation, with its own copy of the value. Call restore_key() before using it, which
  /// points its key at `key_bytes`.
  Operation operation;
  std::string key_bytes;

  ForwardedOperation(ClientToken client, const Operation& original)
      : token(client), operation(original), key_bytes(original.key.key) {
    operation.value.own();
  }
  const Operation& restore_key() {
    operation.key.key = key_bytes;
    return operation;
  }
};
struct ForwardedScan {
  ClientToken token = 0;
  ScanRequest request;
};
struct ForwardedOutcome {
  ClientToken token = 0;
  Outcome outcome;
};
struct ForwardedPage {
  ClientToken token = 0;
  ScanPage page;
};
/// Registers a client that is blocked on a key. The top byte of `wait.id` is the client's worker.
struct ForwardedWait {
  /// The wait request. Call restore_key() before using it, which points its key at `key_bytes`.
  Await wait;
  std::string key_bytes;

  explicit ForwardedWait(const Await& original) : wait(original), key_bytes(original.key.key) {}
  const Await& restore_key() {
    wait.key.key = key_bytes;
    return wait;
  }
};
struct ForwardedUse {
  uint16_t partition = 0;
  KeyUse use;
};
/// Tells a blocked client's worker to retry the client's command.
struct WokenClient {
  ClientToken token = 0;
};
/// A peer's messages for one worker, as a data frame.
struct InboundFrame {
  NodeId from = 0;
  std::string bytes;
};
struct InboundLargeFrame {
  NodeId from = 0;
  boost::intrusive_ptr<ByteBlock> assembled;
};
/// A data frame for a peer. It is sent to worker 0, which owns the peer links.
struct OutboundFrame {
  NodeId to = 0;
  std::string bytes;
  uint8_t worker = 0;  // The sender, and its number of busy clients.
  uint32_t busy_clients = 0;
};
struct OutboundLargeFrame {
  NodeId to = 0;
  peer::LargeFrame frame;
};
/// A connected socket for the worker to serve.
struct NewClient {
  int socket = -1;
  std::shared_ptr<const tls::TlsContext> tls;  // Null for a connection without TLS.
  bool is_sentinel = false;
};
/// An arbitrary task to run on the worker's thread, used for infrequent operations.
struct Job {
  std::function<void()> run;
};

using WorkerMessage =
    std::variant<ForwardedOperation, ForwardedScan, ForwardedOutcome, ForwardedPage, ForwardedWait,
                 ForwardedUse, WokenClient, InboundFrame, InboundLargeFrame, OutboundFrame,
                 OutboundLargeFrame, StepMail, Job>;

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
