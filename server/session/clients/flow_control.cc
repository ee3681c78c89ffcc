#include "server/session/clients/flow_control.h"

#include <algorithm>
#include <utility>
#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred::session {

bool FlowControl::admit(Session& session, size_t argument_bytes) {
  // Such values are sent slowly on purpose (large-value-rate), so others must not wait for them.
  constexpr size_t kThrottledBytesMin = size_t{16} << 20;
  FlowShare& share = session.flow_share();
  if (share.wanted_bytes != 0) {
    return false;
  }
  const size_t bytes = argument_bytes + share.last_reply_bytes;
  if (bytes < RequestWindow::kReservedBytesMin || bytes >= kThrottledBytesMin ||
      share.granted_bytes != 0) {
    return true;
  }
  // One session must leave room for others, because its commands may take long.
  const size_t own_bytes_max = hub_.settings().running_bytes_max / 2;
  if (share.running_bytes >= own_bytes_max) {
    return false;  // Its next reply continues the session.
  }
  share.wanted_bytes = std::min(bytes, own_bytes_max - share.running_bytes);
  if (!waiting_.empty() || !has_room()) {
    waiting_.push_back(session.id());
    return false;
  }
  grant(share);
  return true;
}

bool FlowControl::has_room() const {
  return bytes_ < hub_.settings().running_bytes_max;
}

void FlowControl::grant(FlowShare& share) {
  share.granted_bytes = std::exchange(share.wanted_bytes, 0);
  bytes_ += share.granted_bytes;
}

uint32_t FlowControl::start(FlowShare& share) {
  share.running_bytes += share.granted_bytes;
  return static_cast<uint32_t>(std::exchange(share.granted_bytes, 0));
}

void FlowControl::finish(FlowShare& share, size_t bytes) {
  const size_t held = std::min(bytes, share.running_bytes);  // A closed session holds nothing.
  share.running_bytes -= held;
  bytes_ -= held;
}

void FlowControl::revoke(FlowShare& share) {
  bytes_ -= std::exchange(share.granted_bytes, 0);
}

void FlowControl::close(FlowShare& share) {
  bytes_ -= share.granted_bytes + share.running_bytes;
  share = {};
}

FlowControl::Write FlowControl::check_storage() {
  const SharedCounters& counters = hub_.counters();
  if (counters.storage_queue_bytes.load(std::memory_order_relaxed) <=
      hub_.settings().storage_queue_bytes_max) [[likely]] {
    full_since_ms_ = 0;
    return Write::kRuns;
  }
  const uint64_t now_ms = hub_.service().mono_ms();
  if (full_since_ms_ == 0) {
    full_since_ms_ = now_ms;
  }
  const uint64_t progress_ms =
      std::max(full_since_ms_, counters.storage_progress_ms.load(std::memory_order_relaxed));
  return now_ms < progress_ms + hub_.settings().request_timeout_ms ? Write::kWaits : Write::kFails;
}

FlowControl::Write FlowControl::admit_write(Session& session) {
  const Write verdict = check_storage();
  if (verdict == Write::kWaits) {
    hold_write(session);
  }
  return verdict;
}

void FlowControl::hold_write(Session& session) {
  if (!std::exchange(session.flow_share().is_write_held, true)) {
    writers_.push_back(session.id());
  }
}

/// While memory is short, held sessions are continued only now and then, to check their deadlines.
bool FlowControl::is_memory_check_due() {
  constexpr uint64_t kIntervalMs = 10;
  const uint64_t now_ms = hub_.service().mono_ms();
  if (hub_.counters().cluster_pressure(hub_.settings().cache) != health::MemoryPressure::kNone &&
      now_ms < memory_checked_ms_ + kIntervalMs) {
    return false;
  }
  memory_checked_ms_ = now_ms;
  return true;
}

void FlowControl::resume() {
  if (check_storage() != Write::kWaits && !writers_.empty() && is_memory_check_due()) {
    for (const SessionId id : std::exchange(writers_, {})) {
      if (Session* session = hub_.sessions().find(id)) {
        session->flow_share().is_write_held = false;
        hub_.scheduler().note_stall_ended(*session);
      }
    }
  }
  for (; !waiting_.empty() && has_room(); waiting_.pop_front()) {
    if (Session* session = hub_.sessions().find(waiting_.front())) {
      grant(session->flow_share());
      hub_.scheduler().note_stall_ended(*session);
    }
  }
}

}  // namespace kindred::session
