#include "server/commands/common/blocking_call.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/commands/common/key_wait.h"
#include "server/session/permissions.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::commands {

namespace {

using session::WaitEnd;

/// The pauses before the next request if the leader cannot keep the client's place, and after a
/// failure.
constexpr uint64_t kPollPauseMs = 100;
constexpr uint64_t kFailurePauseMs = 500;
/// A client counts as blocked while it has a timer, so it has one even without a timeout.
constexpr uint64_t kIdleTimerMs = 3'600'000;

/// Sends one request after another to the leader, which keeps each for about a second. The client
/// is answered only when no request is in flight, so an element is never popped after a null.
class BlockingCall final : public session::ProcedureCall, private session::Waiter {
 public:
  BlockingCall(Call& call, std::shared_ptr<Input> command, const session::Footprint& footprint,
               const Demand& demand, uint64_t timeout_ms)
      : session::ProcedureCall(call.session(), std::move(command), footprint,
                               /*is_exclusive=*/true),
        client_(call.session()),
        spec_(call.spec()),
        args_(input().queue.args_of(0)),
        blocking_{call.hub().counters().next_wait_ticket(call.service().cluster_now_ms()), demand},
        deadline_ms_(wait_deadline_ms(call, timeout_ms)),
        has_too_many_keys_(footprint.keys > session::kPartsMax) {}

  void start(Call& call) override {
    client_.set_waiter(this);
    call.hub().gate().set_blocked(client_.account(), true);
    // end_wait() is not called for a client that has already closed its sending side.
    end_ = client_.lifecycle().is_ending() ? WaitEnd::kGone : WaitEnd::kNone;
    session::ProcedureCall::start(call);
  }

  void operation_done(Call& call, uint32_t part, Outcome& outcome) override {
    has_place_ = outcome.is_waiting;
    if (blocking_.has_waited || has_place_) {
      call.slot().started_us = call.service().mono_us();  // Waiting does not count as latency.
    }
    if (part == 0 && outcome.code == OutcomeCode::kOk && outcome.value.size() == 0) {
      blocking_.has_waited = true;
      go_on(call);
    } else if (!is_passing_failure(outcome.code) || !outlasts_failure(call)) {
      session::ProcedureCall::operation_done(call, part, outcome);
    }
  }

 private:
  void prepare(Operation* operation) const override {
    sent_ = {operation->key.partition, client_.hub().gateway().layout().digest()};
    operation->blocking = blocking_;
    operation->blocking.stop = wanted_stop();
  }

  void finish(Call& call, std::vector<session::CommandResult> results) override {
    if (!session::is_null(results.front().reply.bytes())) {
      return session::ProcedureCall::finish(call, std::move(results));
    }
    blocking_.has_waited = true;
    if (has_place_) {
      go_on(call);
    } else if (end_ != WaitEnd::kNone || has_timed_out()) {
      reply_wait_end(call, *this, end_);
    } else if (has_too_many_keys_) {
      call.error(too_many_awaited_keys_error());
    } else {
      rest(kPollPauseMs);
    }
  }

  void fail(Call& call, std::string_view error) override {
    if (!error.starts_with("TRYAGAIN") || !outlasts_failure(call)) {
      call.error(error);
    }
  }

  /// A blocked client keeps waiting after a failure that has applied nothing. It gets the error at
  /// its timeout, because a null would claim that its keys are empty.
  bool outlasts_failure(Call& call) {
    if (!blocking_.has_waited || (end_ == WaitEnd::kNone && has_timed_out())) {
      return false;
    }
    end_ != WaitEnd::kNone ? reply_wait_end(call, *this, end_) : rest(kFailurePauseMs);
    return true;
  }

  /// Sends the next request or replies. If the leader has kept the client's place, only a request
  /// can give it up.
  void go_on(Call& call) {
    is_resting_ = false;
    if (!std::exchange(has_place_, false)) {
      const bool is_paused = call.hub().gate().is_paused();
      if (end_ != WaitEnd::kNone || (is_paused && has_timed_out())) {
        return reply_wait_end(call, *this, end_);
      }
      if (const auto allowed = session::check_permissions(client_, spec_, args_); !allowed) {
        return call.error(allowed.error());
      }
      if (is_paused) {
        return rest(kIdleTimerMs);  // owners_changed() is called when the pause ends.
      }
    }
    set_timer(kIdleTimerMs);
    repeat(call);
  }

  void rest(uint64_t ms) {
    is_resting_ = true;
    set_timer(ms);
  }

  void set_timer(uint64_t in_ms) {
    const uint64_t now_ms = client_.hub().service().mono_ms();
    const bool awaits_deadline = deadline_ms_ > now_ms || (deadline_ms_ != 0 && is_resting_);
    in_ms = undecided_at_ms_ > now_ms ? std::min(in_ms, undecided_at_ms_ - now_ms) : in_ms;
    if (!client_.lifecycle().is_closed()) {
      client_.hub().sessions().set_timer(
          client_, std::min(now_ms + in_ms, awaits_deadline ? deadline_ms_ : UINT64_MAX));
    }
  }

  bool has_timed_out() const {
    return deadline_ms_ != 0 && client_.hub().service().mono_ms() >= deadline_ms_;
  }

  WaitStop wanted_stop() const {
    session::SessionHub& hub = client_.hub();
    if (end_ != WaitEnd::kNone || hub.gate().is_paused() ||
        sent_.layout_digest != hub.gateway().layout().digest() ||
        (!client_.auth().may_do_everything() &&
         client_.user().check(spec_, args_).denial != access::Denial::kNone)) {
      return WaitStop::kAtOnce;
    }
    return has_timed_out() || has_too_many_keys_ ? WaitStop::kAfterAttempt : WaitStop::kNone;
  }

  /// Reacts to a change of the reasons to stop waiting.
  void review(Call& call) {
    if (is_resting_) {
      return go_on(call);
    }
    if (const WaitStop stop = wanted_stop(); stop != WaitStop::kNone) {
      Await wait;
      wait.key.partition = sent_.partition;
      wait.ticket = blocking_.ticket;
      wait.stop = stop;
      call.service().await(call.token(0), wait);
    }
  }

  /// The leader has parked the request.
  void woken(Call& call, uint32_t) override {
    if (is_resting_) {
      return;
    }
    blocking_.has_waited = true;
    if (end_ == WaitEnd::kNone && call.hub().is_stopping()) {
      end_ = WaitEnd::kStopping;
    }
    set_timer(kIdleTimerMs);
    review(call);
  }

  void on_timer(Call& call) override {
    if (undecided_at_ms_ != 0 && call.service().mono_ms() >= undecided_at_ms_) {
      answer_unblocker(session::Unblocking::kUndecided);
    }
    set_timer(kIdleTimerMs);
    review(call);
  }

  void owners_changed(Call& call) override { review(call); }

  void end_wait(Call& call, WaitEnd why) override {
    end_ = why;
    if (why == WaitEnd::kGone && blocking_.has_waited) {
      client_.mark_wait_abandoned();
    }
    if (why == WaitEnd::kTimeout || why == WaitEnd::kUnblocked) {
      undecided_at_ms_ = call.service().mono_ms() + call.hub().request_timeout_ms();
      set_timer(kIdleTimerMs);
    } else {
      answer_unblocker(session::Unblocking::kNotBlocked);
    }
    review(call);
  }

  bool is_ending() const override { return end_ != WaitEnd::kNone; }
  void replied() override { client_.hub().gate().set_blocked(client_.account(), false); }

  struct Route {
    uint16_t partition = 0;
    uint64_t layout_digest = 0;
  };

  session::Session& client_;
  const CommandSpec& spec_;
  const std::span<const std::string_view> args_;
  Blocking blocking_;
  const uint64_t deadline_ms_;    // The monotonic deadline, or 0 for none.
  const bool has_too_many_keys_;  // Each request locks all keys, so the command may not wait.
  mutable Route sent_;            // Where the latest request went.
  uint64_t undecided_at_ms_ = 0;  // When CLIENT UNBLOCK stops waiting for the outcome.
  WaitEnd end_ = WaitEnd::kNone;
  bool has_place_ = false;   // True if the leader awaits the next request.
  bool is_resting_ = false;  // True while no request is in flight.
};

}  // namespace

void run_blocking(Call& call, const Demand& demand, uint64_t timeout_ms) {
  session::Session& client = call.session();
  if (client.transaction().running() || client.is_internal()) {
    return session::run_as_procedure(call);
  }
  if (client.lifecycle().is_closed() || client.has_abandoned_wait()) {
    return call.reply().null_array();
  }
  const session::Footprint footprint = session::footprint_of(client, call.spec(), call.args());
  call.start(std::make_unique<BlockingCall>(call, session::lone_input(call), footprint, demand,
                                            timeout_ms));
}

bool has_waited(Call& call) {
  const session::InternalMode& mode = call.session().internal();
  return mode.is_in_procedure && mode.owner->keys()->has_waited();
}

}  // namespace kindred::commands
