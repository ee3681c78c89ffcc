#include "server/session/clients/session_table.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "server/session/hub.h"

namespace kindred::session {

namespace {
constexpr uint64_t kMaintenanceMs = 1000;
}  // namespace

Session* SessionTable::add(ClientInfo info) {
  if (free_indexes_.empty()) {
    if (sessions_.size() == kSessionsMax) {
      return nullptr;
    }
    free_indexes_.push_back(static_cast<uint32_t>(sessions_.size()));
    sessions_.emplace_back();
  }
  const uint32_t index = free_indexes_.front();
  free_indexes_.pop_front();
  SessionCell& cell = sessions_[index];
  cell.session =
      std::make_unique<Session>(hub_, SessionId{index, cell.generation}, std::move(info));
  return cell.session.get();
}

Session* SessionTable::find(SessionId id) {
  Session* const session = id.index < sessions_.size() ? find_running(id) : nullptr;
  return session != nullptr && !session->lifecycle().is_closed() ? session : nullptr;
}

Session* SessionTable::find_running(SessionId id) {
  SessionCell& cell = sessions_[id.index];
  const bool runs = cell.session != nullptr && cell.generation == id.generation &&
                    (!cell.session->lifecycle().is_closed() || cell.session->must_finish());
  return runs ? cell.session.get() : nullptr;
}

bool SessionTable::any_unfinished() {
  return std::ranges::any_of(sessions_, [](const SessionCell& cell) {
    return cell.session != nullptr && cell.session->must_finish();
  });
}

Session& SessionTable::requester(SessionId id) {
  KINDRED_ASSERT(id.index < sessions_.size(), "A response must carry a token that was issued.");
  const SessionCell& cell = sessions_[id.index];
  KINDRED_ASSERT(cell.session != nullptr && cell.generation == id.generation,
                 "A session must outlive its outstanding requests.");
  return *cell.session;
}

void SessionTable::release_if_finished(Session& session) {
  if (session.is_finished()) {
    const uint32_t index = session.id().index;
    sessions_[index].session.reset();
    ++sessions_[index].generation;
    free_indexes_.push_back(index);
  }
}

void SessionTable::destroy_clients() {
  for (SessionCell& cell : sessions_) {
    if (cell.session != nullptr && !cell.session->is_internal()) {
      cell.session.reset();
    }
  }
}

void SessionTable::note_changed(Session& session) {
  if (!std::exchange(session.listing().is_changed, true)) {
    changed_.push_back(session.id());
  }
}

void SessionTable::take_changed(std::vector<SessionId>* ids) {
  ids->clear();
  for (const SessionId id : changed_) {
    if (Session* session = find(id)) {
      session->listing().is_changed = false;
      ids->push_back(id);
    }
  }
  changed_.clear();
}

void SessionTable::note_stall_ended(Session& session) {
  if (!std::exchange(session.listing().is_resumable, true)) {
    to_resume_.push_back(session.id());
  }
}

void SessionTable::resume() {
  // Sessions that stall again during this loop wait for the next event loop iteration.
  std::swap(to_resume_, resuming_);
  for (const SessionId id : resuming_) {
    if (Session* session = find_running(id)) {
      session->listing().is_resumable = false;
      session->process();
      release_if_finished(*session);
    }
  }
  resuming_.clear();
}

void SessionTable::set_timer(Session& session, uint64_t at_ms) {
  timers_.erase({std::exchange(session.listing().timer_ms, at_ms), session.id()});
  if (at_ms != 0) {
    timers_.emplace(at_ms, session.id());
  }
}

void SessionTable::notify_waiters(const Waiter::Event& event) {
  // Iterate over a copy, because the event may change timers.
  for (const auto& [at_ms, id] : std::vector(timers_.begin(), timers_.end())) {
    if (Session* session = find(id)) {
      session->notify_waiter(event);
    }
  }
}

void SessionTable::schedule_maintenance(Session& session) {
  if (maintained_.empty()) {
    maintenance_ms_ = hub_.service().mono_ms() + kMaintenanceMs;
  }
  if (!std::exchange(session.listing().is_maintained, true)) {
    maintained_.push_back(session.id());
  }
}

uint64_t SessionTable::next_timer_ms() const {
  return std::min(timers_.empty() ? kNever : timers_.begin()->first,
                  maintained_.empty() ? kNever : maintenance_ms_);
}

void SessionTable::fire_timers(uint64_t now_ms) {
  while (!timers_.empty() && timers_.begin()->first <= now_ms) {
    const SessionId id = timers_.extract(timers_.begin()).value().second;
    if (Session* session = find(id)) {
      session->listing().timer_ms = 0;
      session->on_timer();
    }
  }
  if (now_ms < maintenance_ms_) {
    return;
  }
  maintenance_ms_ = now_ms + kMaintenanceMs;
  std::erase_if(maintained_, [&](SessionId id) {
    Session* const session = find(id);
    if (session == nullptr) {
      return true;
    }
    session->listing().is_maintained = session->run_maintenance();
    return !session->listing().is_maintained;
  });
}

}  // namespace kindred::session
