#include "server/commands/common/key_wait.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "protocol/record/key.h"
#include "server/session/permissions.h"

namespace kindred::commands {

namespace {

/// A blocked client periodically tells the nodes that serve its keys that it is still waiting.
/// These are the interval and its random jitter. The time is rounded up to a multiple of the tick,
/// so that one thread wake-up handles many clients.
constexpr uint64_t kWaitRenewalMs = 1000;
constexpr uint64_t kWaitRenewalJitterMs = 400;
constexpr uint64_t kWaitRenewalTickMs = 100;

constexpr std::string_view kUnblockedByClient = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
constexpr std::string_view kUnblockedByStop =
    "UNBLOCKED force unblock from blocking operation, the node is stopping";

}  // namespace

uint64_t wait_deadline_ms(Call& call, uint64_t timeout_ms) {
  // Round up, so that the wait never ends early.
  return timeout_ms == 0 ? 0 : (call.service().mono_us() + 999) / 1000 + timeout_ms;
}

void reply_wait_end(Call& call, session::Waiter& waiter, session::WaitEnd end) {
  waiter.answer_unblocker(session::Unblocking::kUnblocked);
  call.slot().started_us = call.service().mono_us();
  if (end == session::WaitEnd::kGone) {
    call.session().mark_wait_abandoned();
  }
  if (end == session::WaitEnd::kUnblocked) {
    call.error(kUnblockedByClient);
  } else if (end == session::WaitEnd::kStopping) {
    call.error(kUnblockedByStop);
  } else {
    call.reply().null_array();
  }
}

std::string too_many_awaited_keys_error() {
  return "ERR a command can wait for at most " + std::to_string(session::kPartsMax) +
         " keys; divide them among several connections";
}

bool is_passing_failure(OutcomeCode code) {
  switch (code) {
    case OutcomeCode::kNoReplicas:
    case OutcomeCode::kNoQuorumRead:
    case OutcomeCode::kKeyMigrating:
    case OutcomeCode::kKeyInDoubt:
    case OutcomeCode::kLocksLost:
    case OutcomeCode::kOverloaded:
    case OutcomeCode::kInterrupted:
    case OutcomeCode::kBusyScript:
    case OutcomeCode::kBusyFunction:
      return true;
    default:
      return false;
  }
}

void KeyWait::begin(Call& call, std::span<const std::string_view> args) {
  args_ = args;
  seen_.resize(options_.keys);
  if (!call.session().transaction().running() && !call.session().is_internal()) {
    hub_ = &call.hub();
    database_ = call.session().database();
    database_id_ = hub_->gateway().layout().id_of(database_);
    token_ = call.token(0);
    deadline_ms_ = wait_deadline_ms(call, options_.timeout_ms);
    call.session().set_waiter(this);
    // Check now whether the client has already closed its sending side, because end_wait() will not
    // be called for a close that happened earlier.
    end_ =
        call.session().lifecycle().is_ending() ? session::WaitEnd::kGone : session::WaitEnd::kNone;
  }
}

void KeyWait::found_nothing(Call& call) {
  if (hub_ == nullptr) {
    return call.reply().null_array();
  }
  if (end_ != session::WaitEnd::kNone || has_timed_out(call)) {
    return reply_wait_end(call, *this, end_);
  }
  // A client renews its wait for each key every second, which must not keep the node busy.
  if (options_.keys > session::kPartsMax) {
    return call.error(too_many_awaited_keys_error());
  }
  if (!woken_.empty()) {
    return try_again(call, std::exchange(woken_, {}));
  }
  is_trying_ = false;
  if (!std::exchange(has_waited_, true)) {
    send_wait_for_all_keys(AwaitStatus::kBegin);
  } else {
    for (const uint32_t key : tried_) {
      send_wait(AwaitStatus::kBegin, key);
    }
  }
  tried_.clear();
  schedule_timer(call);
}

bool KeyWait::should_keep_waiting(const Outcome& outcome) {
  retries_ = has_waited_ && is_passing_failure(outcome.code);
  // A client that is already blocked keeps waiting if the key is replaced by another type.
  return retries_ || (has_waited_ && outcome.code == OutcomeCode::kWrongType);
}

void KeyWait::woken(Call& call, uint32_t part) {
  if (call.hub().gate().is_paused()) {
    // Ignore wake-ups during CLIENT PAUSE. The client registers for its keys again when the pause
    // ends.
    return;
  }
  if (part < options_.keys && std::find(woken_.begin(), woken_.end(), part) == woken_.end()) {
    woken_.push_back(part);
  }
  if (!is_trying_) {
    try_again(call, std::exchange(woken_, {}));
  }
}

void KeyWait::try_again(Call& call, std::vector<uint32_t> keys) {
  // Time spent blocked does not count as command latency.
  call.slot().started_us = call.service().mono_us();
  // The user's rules may have changed while the client was blocked.
  if (const auto allowed = session::check_permissions(call.session(), call.spec(), args_);
      !allowed) {
    return call.error(allowed.error());
  }
  is_trying_ = true;
  tried_.insert(tried_.end(), keys.begin(), keys.end());
  retry_(call, keys);
}

void KeyWait::on_timer(Call& call) {
  if (is_trying_) {
    return schedule_timer(call);  // Let the attempt in flight finish first.
  }
  if (has_timed_out(call)) {
    return reply_wait_end(call, *this, end_);
  }
  if (std::exchange(retries_, false) && !call.hub().gate().is_paused()) {
    std::vector<uint32_t> all(options_.keys);
    std::iota(all.begin(), all.end(), 0);
    return try_again(call, std::move(all));
  }
  send_wait_for_all_keys(AwaitStatus::kRenew);
  schedule_timer(call);
}

void KeyWait::owners_changed(Call& call) {
  const DatabaseId id = hub_->gateway().layout().id_of(database_);
  if (!call.hub().gate().is_paused() && std::exchange(database_id_, id) != id) {
    // After SWAPDB, even entries that are older than those seen may be new to the client.
    woken_.resize(options_.keys);
    std::iota(woken_.begin(), woken_.end(), 0);
    if (!is_trying_) {
      return try_again(call, std::exchange(woken_, {}));
    }
  }
  if (is_trying_) {
    tried_.resize(options_.keys);  // found_nothing() registers these.
    std::iota(tried_.begin(), tried_.end(), 0);
  } else {
    send_wait_for_all_keys(AwaitStatus::kBegin);
  }
}

void KeyWait::end_wait(Call& call, session::WaitEnd why) {
  end_ = why;
  if (why == session::WaitEnd::kGone && has_waited_) {
    call.session().mark_wait_abandoned();
  }
  if (!is_trying_) {
    reply_wait_end(call, *this, end_);
  }
}

void KeyWait::send_wait(AwaitStatus part, uint32_t key) {
  Await wait;
  wait.part = part;
  wait.seen = seen_[key];
  const colocation::KeyLayout& layout = hub_->gateway().layout();
  const std::string full =
      layout.full_key(layout.id_of(database_), args_[options_.first_key + key]);
  wait.key = record::make_key(full, layout.partitions());
  hub_->service().await(token_ + key, wait);
}

void KeyWait::send_wait_for_all_keys(AwaitStatus part) {
  for (uint32_t key = 0; key < options_.keys; ++key) {
    send_wait(part, key);
  }
}

void KeyWait::schedule_timer(Call& call) {
  const uint64_t now_ms = call.service().mono_ms();
  const uint64_t due_ms = now_ms + kWaitRenewalMs + call.hub().random() % kWaitRenewalJitterMs;
  const uint64_t next_ms = (due_ms / kWaitRenewalTickMs + 1) * kWaitRenewalTickMs;
  const uint64_t end_ms = deadline_ms_ > now_ms ? deadline_ms_ : next_ms;
  call.hub().sessions().set_timer(call.session(), std::min(next_ms, end_ms));
}

bool KeyWait::has_timed_out(Call& call) const {
  return deadline_ms_ != 0 && call.service().mono_ms() >= deadline_ms_;
}

void KeyWait::replied() {
  if (has_waited_) {
    send_wait_for_all_keys(AwaitStatus::kEnd);
  }
}

}  // namespace kindred::commands
