#pragma once

#include <cstdint>

#include "server/session/service/token.h"

namespace kindred::session {

class Call;

/// The reason why a blocked client is released.
enum class WaitEnd : uint8_t {
  kNone = 0,
  kGone,       // The client disconnected or closed its sending side.
  kTimeout,    // CLIENT UNBLOCK released the client as if it had timed out.
  kUnblocked,  // CLIENT UNBLOCK ERROR released the client.
  kStopping,   // The node is shutting down.
};

/// Receives events for a command that is blocked on keys (see server/commands/common/key_wait.h).
/// The client has no other command in flight.
class Waiter {
 public:
  virtual ~Waiter() = default;
  /// Called when one of the awaited keys may have data. `part` is that key's index among the
  /// command's keys, modulo kPartsMax. Wake-ups can be spurious or repeated.
  virtual void woken(Call& call, uint32_t part) = 0;
  /// Called when the timer set by BlockedClients::set_timer() expires.
  virtual void on_timer(Call& call) = 0;
  /// Called when the keys may have moved to other nodes. The waiter must register again.
  virtual void owners_changed(Call& call) = 0;
  virtual void end_wait(Call& call, WaitEnd why) = 0;
  /// Called after the command has written its reply, including an error reply.
  virtual void replied() = 0;
};

}  // namespace kindred::session
