#include "server/session/clients/scheduler.h"

#include "replication/base/assert.h"

namespace kindred::session {

void SessionScheduler::note_changed(Session& session) {
  if (!std::exchange(session.schedule().is_changed, true)) {
    changed_.push_back(session.id());
  }
}

void SessionScheduler::take_changed(std::vector<SessionId>* ids) {
  ids->clear();
  for (const SessionId id : changed_) {
    if (Session* session = sessions_.find(id)) {
      session->schedule().is_changed = false;
      ids->push_back(id);
    }
  }
  changed_.clear();
}

void SessionScheduler::note_stall_ended(Session& session) {
  if (!std::exchange(session.schedule().is_resumable, true)) {
    to_resume_.push_back(session.id());
  }
}

void SessionScheduler::resume() {
  // Sessions that stall again during this loop wait for the next event loop iteration.
  std::swap(to_resume_, resuming_);
  for (const SessionId id : resuming_) {
    if (Session* session = sessions_.find_running(id)) {
      session->schedule().is_resumable = false;
      session->process();
      sessions_.release_if_finished(*session);
    }
  }
  resuming_.clear();
  admit_waiting(kSiteLane);
  admit_waiting(kWanLane);
}

void SessionScheduler::yield(Session& session) {
  if (!std::exchange(session.schedule().has_yielded, true)) {
    yielding_.push_back(session.id());
  }
}

void SessionScheduler::end_yields() {
  for (const SessionId id : std::exchange(yielding_, {})) {
    if (Session* session = sessions_.find_running(id)) {
      session->schedule().has_yielded = false;
      note_stall_ended(*session);
    }
  }
}

void SessionScheduler::count_response(Session& session) {
  KINDRED_ASSERT(session.schedule().requests > 0,
                 "The service must answer each request only once.");
  --session.schedule().requests;
  --outstanding_[session.schedule().lane];
  ++answers_;
}

void SessionScheduler::wait_for_capacity(Session& session, Lane lane) {
  if (!std::exchange(session.schedule().waits_for_capacity[lane], true)) {
    waiting_[lane].push_back(session.id());
  }
}

/// Resumes queued sessions in arrival order until the limit on operations in flight is reached.
void SessionScheduler::admit_waiting(Lane lane) {
  while (!waiting_[lane].empty() && outstanding_[lane] < settings_.operations_max) {
    Session* session = sessions_.find_running(waiting_[lane].front());
    waiting_[lane].pop_front();
    if (session != nullptr) {
      session->schedule().waits_for_capacity[lane] = false;
      admitted_[lane] = session;
      session->process();
      admitted_[lane] = nullptr;
      sessions_.release_if_finished(*session);
    }
  }
}

void SessionScheduler::schedule_login_delay(Session& session, uint64_t delay_ms) {
  login_delays_.emplace(mono_ms_() + delay_ms, session.id());
}

uint64_t SessionScheduler::next_login_delay_ms() {
  if (login_delays_.empty()) {
    return 0;
  }
  const uint64_t now_ms = mono_ms_();
  return login_delays_.begin()->first > now_ms ? login_delays_.begin()->first - now_ms : 1;
}

void SessionScheduler::end_login_delays() {
  const uint64_t now_ms = mono_ms_();
  while (!login_delays_.empty() && login_delays_.begin()->first <= now_ms) {
    if (Session* session = sessions_.find(login_delays_.begin()->second)) {
      session->auth().end_login_delay();
      note_stall_ended(*session);
      note_changed(*session);
    }
    login_delays_.erase(login_delays_.begin());
  }
}

void SessionScheduler::schedule_maintenance(Session& session) {
  if (!std::exchange(session.schedule().is_maintained, true)) {
    maintained_.push_back(session.id());
  }
}

void SessionScheduler::maintain_sessions() {
  std::erase_if(maintained_, [&](SessionId id) {
    Session* const session = sessions_.find(id);
    if (session == nullptr) {
      return true;
    }
    session->schedule().is_maintained = session->run_maintenance();
    return !session->schedule().is_maintained;
  });
}

}  // namespace kindred::session
