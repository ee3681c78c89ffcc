// Wake-ups and timers for clients that are blocked on keys.
#include <algorithm>
#include <vector>

#include "replication/ring/invariant.h"
#include "server/session/hub.h"

namespace kindred {

namespace {
// A wait ticket orders blocked clients by arrival. It is the time in milliseconds followed by this
// many counter bits, which order the clients that block within one millisecond.
constexpr unsigned kWaitTicketBits = 10;
// The delay until a blocked client's timer fires again, unless Waiter::on_timer() sets another.
constexpr uint64_t kNextTimeMs = 1000;
}  // namespace

void SessionHub::wake(ClientToken token) {
  const TokenParts parts = TokenParts::unpack(token);
  if (Session* session = find(parts.session); session != nullptr && !session->killed()) {
    session->woken(parts);
  }
}

uint64_t SessionHub::next_wait_ticket() {
  last_wait_ticket_ =
      std::max(last_wait_ticket_ + 1, service_->cluster_now_ms() << kWaitTicketBits);
  return last_wait_ticket_;
}

void SessionHub::set_wait_timer(Session& session, uint64_t at_ms) {
  if (session.wait_timer_ms_ != 0) {
    wait_times_.remove(session.wait_timer_ms_, session.id());
  }
  session.wait_timer_ms_ = at_ms;
  if (at_ms != 0) {
    wait_times_.add(at_ms, session.id());
  }
}

std::optional<uint64_t> SessionHub::next_wait_ms() const {
  return wait_times_.empty() ? std::nullopt : std::optional(wait_times_.first_ms());
}

void SessionHub::fire_wait_timers() {
  const uint64_t now_ms = service_->mono_ms();
  while (!wait_times_.empty() && wait_times_.first_ms() <= now_ms) {
    Session* const session = find(wait_times_.first());
    require(session != nullptr, "a closed session must not be blocked on keys");
    set_wait_timer(*session, now_ms + kNextTimeMs);
    session->notify_waiter([](Waiter& waiter, Call& call) { waiter.on_timer(call); });
  }
}

void SessionHub::renew_waits() {
  notify_waiters([](Waiter& waiter, Call& call) { waiter.owners_changed(call); });
}

void SessionHub::notify_waiters(const std::function<void(Waiter&, Call&)>& tell) {
  std::vector<SessionId> all;
  all.reserve(wait_times_.size());
  wait_times_.for_each([&all](SessionId id) { all.push_back(id); });
  for (const SessionId id : all) {
    if (Session* session = find(id)) {
      session->notify_waiter(tell);
    }
  }
}

bool SessionHub::unblock_client(uint64_t client_id, WaitEnd end) {
  Session* wanted = nullptr;
  for_each([&](Session& session) {
    if (session.info().id == client_id && session.is_waiting()) {
      wanted = &session;
    }
  });
  if (wanted != nullptr) {
    wanted->notify_waiter([end](Waiter& waiter, Call& call) { waiter.end_wait(call, end); });
  }
  return wanted != nullptr;
}

void SessionHub::start_stop() {
  is_stopping_ = true;
  notify_waiters([](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kStopping); });
}

}  // namespace kindred
