#include "server/session/clients/session_table.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::session {

Session* SessionTable::add(SessionHub& hub, ClientInfo info) {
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
  cell.session = std::make_unique<Session>(hub, SessionId{index, cell.generation}, std::move(info));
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

}  // namespace kindred::session
