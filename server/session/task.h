#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/base/result.h"
#include "replication/ports/operation.h"
#include "replication/ports/scan.h"

namespace kindred::session {

class Call;
struct RingMetrics;
struct SurveyResult;

/// The state of a command that needs several operations or another kind of service request. A task
/// lives in its reply slot until the reply is written. Responses may arrive synchronously, so a
/// task that sends requests in a loop must guard against re-entry, as commands::AsyncTask does.
class Task {
 public:
  Task() = default;
  Task(const Task&) = delete;
  Task& operator=(const Task&) = delete;
  virtual ~Task() = default;

  /// Sends the first requests. The arguments in `call` stay valid while holds_arguments() is true.
  virtual void start(Call& call) = 0;
  /// Returns true while the task still needs the command's arguments. The session executes no other
  /// command during that time.
  virtual bool holds_arguments() const { return false; }

  virtual void operation_done(Call&, uint32_t /*part*/, Outcome&) { fail_unexpected_response(); }
  virtual void scan_done(Call&, ScanPage&) { fail_unexpected_response(); }
  virtual void number_done(Call&, uint64_t /*number*/) { fail_unexpected_response(); }
  virtual void keys_done(Call&, std::vector<std::string>& /*keys*/) { fail_unexpected_response(); }
  virtual void text_done(Call&, std::string& /*text*/) { fail_unexpected_response(); }
  virtual void status_done(Call&, Result<>&) { fail_unexpected_response(); }
  virtual void ring_metrics_done(Call&, RingMetrics&) { fail_unexpected_response(); }
  virtual void survey_done(Call&, SurveyResult&) { fail_unexpected_response(); }

 private:
  static void fail_unexpected_response() {
    KINDRED_ASSERT(false, "A task must handle every kind of response that it requests.");
  }
};

/// The reason why a blocked client is released.
enum class WaitEnd : uint8_t {
  kNone = 0,
  kGone,       // The client disconnected or closed its sending side.
  kTimeout,    // CLIENT UNBLOCK released the client as if it had timed out.
  kUnblocked,  // CLIENT UNBLOCK ERROR released the client.
  kStopping,   // The node is shutting down.
};

/// What CLIENT UNBLOCK has achieved.
enum class Unblocking : uint8_t {
  kNotBlocked,  // The client was not blocked, or was served first.
  kUnblocked,
  kUndecided,  // No leader has told in time whether the client was served first.
};
using Unblocker = std::function<void(Unblocking)>;

/// Receives events for a command that is blocked on keys (see docs/design/blocking.md).
/// The client has no other command in flight.
class Waiter {
 public:
  using Event = std::function<void(Waiter&, Call&)>;

  virtual ~Waiter() = default;
  /// Called when one of the awaited keys may have data. `part` is that key's index among the
  /// command's keys, modulo kPartsMax. For a command that consumes, it means that the leader has
  /// parked its request. Wake-ups can be spurious or repeated.
  virtual void woken(Call& call, uint32_t part) = 0;
  /// Called when the timer set by SessionTable::set_timer() expires.
  virtual void on_timer(Call& call) = 0;
  /// Called when the keys may have moved to other nodes, the user's rules may have changed, or
  /// CLIENT PAUSE begins or ends.
  virtual void owners_changed(Call& call) = 0;
  virtual void end_wait(Call& call, WaitEnd why) = 0;
  /// Returns true after end_wait().
  virtual bool is_ending() const = 0;
  /// Called after the command has written its reply, including an error reply.
  virtual void replied() = 0;

  void set_unblocker(Unblocker unblocker) { unblocker_ = std::move(unblocker); }
  /// Answers the CLIENT UNBLOCK that is waiting for this command to end, if there is one.
  void answer_unblocker(Unblocking result) {
    if (const Unblocker unblocker = std::exchange(unblocker_, nullptr)) {
      unblocker(result);
    }
  }

 private:
  Unblocker unblocker_;
};

}  // namespace kindred::session
