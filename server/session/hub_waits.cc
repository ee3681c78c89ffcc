// Wake-ups and timers for clients that are blocked on keys.
#include <algorithm>
#include <vector>

#include "replication/ring/invariant.h"
#include "server/session/hub.h"

namespace kindred {

namespace {
// These low bits distinguish tickets that are issued within the same millisecond.
constexpr unsigned kTurnBits = 10;
constexpr uint64_t kNextTimeMs = 1000;  // The timer interval if a waiter does not set one.
}  // namespace

void SessionHub::wake(ClientToken token) {
  const TokenParts parts = TokenParts::unpack(token);
  if (Session* session = find(parts.session); session != nullptr && !session->killed()) {
    session->woken(parts);
  }
}

uint64_t SessionHub::take_turn() {
  last_turn_ = std::max(last_turn_ + 1, service_->cluster_now_ms() << kTurnBits);
  return last_turn_;
}

void SessionHub::await_time(Session& session, uint64_t at_ms) {
  if (session.awaits_ms_ != 0) {
    wait_times_.remove(session.awaits_ms_, session.id());
  }
  session.awaits_ms_ = at_ms;
  if (at_ms != 0) {
    wait_times_.add(at_ms, session.id());
  }
}

std::optional<uint64_t> SessionHub::next_wait_ms() const {
  return wait_times_.empty() ? std::nullopt : std::optional(wait_times_.first_ms());
}

void SessionHub::look_at_waits() {
  const uint64_t now_ms = service_->mono_ms();
  while (!wait_times_.empty() && wait_times_.first_ms() <= now_ms) {
    Session* const session = find(wait_times_.first());
    require(session != nullptr, "a closed session must not be blocked on keys");
    await_time(*session, now_ms + kNextTimeMs);
    session->tell_waiter([](Waiter& waiter, Call& call) { waiter.time_came(call); });
  }
}

void SessionHub::renew_waits() {
  tell_waiters([](Waiter& waiter, Call& call) { waiter.owners_changed(call); });
}

void SessionHub::tell_waiters(const std::function<void(Waiter&, Call&)>& tell) {
  std::vector<SessionId> all;
  all.reserve(wait_times_.size());
  wait_times_.for_each([&all](SessionId id) { all.push_back(id); });
  for (const SessionId id : all) {
    if (Session* session = find(id)) {
      session->tell_waiter(tell);
    }
  }
}

bool SessionHub::end_wait_of(uint64_t client_id, WaitEnd end) {
  Session* wanted = nullptr;
  for_each([&](Session& session) {
    if (session.info().id == client_id && session.is_waiting()) {
      wanted = &session;
    }
  });
  if (wanted != nullptr) {
    wanted->tell_waiter([end](Waiter& waiter, Call& call) { waiter.end_wait(call, end); });
  }
  return wanted != nullptr;
}

void SessionHub::start_stop() {
  is_stopping_ = true;
  tell_waiters([](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kStopping); });
}

}  // namespace kindred
