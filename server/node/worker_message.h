#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <variant>

#include "replication/ports/leader_messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/ports/scan.h"
#include "server/tls/tls_context.h"

namespace kindred {

// The top byte of a client's token, which sessions leave to the node, is the worker that asked.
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

// What workers hand to each other: owned copies.

struct ForwardedOperation {
  ClientToken token = 0;
  Operation operation;  // its value is owned, its key views key_bytes once at its place
  std::string key_bytes;

  ForwardedOperation(ClientToken asked_by, const Operation& asked)
      : token(asked_by), operation(asked), key_bytes(asked.key.key) {
    operation.value.own();
  }
  const Operation& settle() {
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
/// A client of any worker waits for a key; `wait.id` has the client's worker in its top byte.
struct ForwardedWait {
  Await wait;  // its key views key_bytes once at its place
  std::string key_bytes;

  explicit ForwardedWait(const Await& said) : wait(said), key_bytes(said.key.key) {}
  const Await& settle() {
    wait.key.key = key_bytes;
    return wait;
  }
};
/// To the client's worker: it is to try again.
struct WokenClient {
  ClientToken token = 0;
};
/// A peer's messages for one worker, as a data frame.
struct ArrivedFrame {
  NodeId from = 0;
  std::string bytes;
};
struct ArrivedLargeFrame {
  NodeId from = 0;
  boost::intrusive_ptr<ByteBlock> assembled;
};
/// A worker's messages for a peer, as a data frame; to worker 0, which has the links.
struct DepartingFrame {
  NodeId to = 0;
  std::string bytes;
};
struct DepartingLargeFrame {
  NodeId to = 0;
  LargeFrame frame;
};
/// A connected socket for the worker to serve.
struct NewClient {
  int socket = -1;
  std::shared_ptr<const TlsContext> tls;  // null: none
};
/// Anything rare: runs on the worker's thread.
struct Errand {
  std::function<void()> run;
};

using WorkerMessage =
    std::variant<ForwardedOperation, ForwardedScan, ForwardedOutcome, ForwardedPage, ForwardedWait,
                 WokenClient, ArrivedFrame, ArrivedLargeFrame, DepartingFrame, DepartingLargeFrame,
                 StepMail, NewClient, Errand>;

}  // namespace kindred
