#include "server/session/clients/client_pause.h"

#include <algorithm>
#include <utility>

namespace kindred::session {

namespace {

/// Returns whether CLIENT PAUSE WRITE delays the command, because it may write or publish.
bool may_write(const commands::CommandSpec* spec, const Transaction& transaction) {
  if (spec == nullptr) {
    return false;
  }
  bool writes = spec->has(commands::CommandFlag::kWrite) || runs_script(*spec) || publishes(*spec);
  if (spec->id == commands::CommandId::kExec) {
    transaction.for_each([&](const commands::CommandSpec& queued, const auto&) {
      writes |= queued.has(commands::CommandFlag::kWrite) || runs_script(queued);
    });
  }
  return writes;
}

}  // namespace

uint64_t ClientPause::extend(uint64_t until_ms, bool only_writes) {
  only_writes_ = only_writes;
  ends_ms_ = std::max(ends_ms_, until_ms);
  return ends_ms_;
}

bool ClientPause::hold(Session& session, const commands::CommandSpec* spec) {
  if (!is_active() || (only_writes_ && !may_write(spec, session.transaction()))) {
    return false;
  }
  if (!std::exchange(session.schedule().waits_for_pause_end, true)) {
    held_.push_back(session.id());
  }
  return true;
}

void ClientPause::end(SessionTable& sessions, SessionScheduler& scheduler) {
  ends_ms_ = 0;
  for (const SessionId id : std::exchange(held_, {})) {
    if (Session* session = sessions.find(id)) {
      session->schedule().waits_for_pause_end = false;
      scheduler.note_stall_ended(*session);
    }
  }
}

}  // namespace kindred::session
