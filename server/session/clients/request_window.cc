#include "server/session/clients/request_window.h"

#include <algorithm>
#include <utility>
#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred::session {

namespace {

/// Returns whether the client has sent one complete command and has taken all earlier replies. Such
/// a client is unlikely to hold a reservation for long.
bool awaits_single_reply(Session& session) {
  return !session.reader().is_batch_done() && session.reader().batch().size() == 1 &&
         session.replies().slots().empty() && session.replies().held_bytes() == 0;
}

}  // namespace

bool RequestWindow::reserve(Session& session, size_t bytes) {
  WindowShare& share = session.window_share();
  if (share.waits_for_room) {
    return false;
  }
  // One very large request must leave room for others.
  const size_t limit = hub_.settings().request_bytes_max;
  const size_t before = share.next_bytes;
  share.next_bytes = std::max(
      before, std::min({bytes, std::max(limit / 3 + 1, size_t{1} << 20), size_t{UINT32_MAX}}));
  if (before != 0 || (waiting_.empty() && held_bytes_ < limit)) {
    grant(share, share.next_bytes - before);
    return true;
  }
  if (waiting_.empty()) {
    last_turn_ms_ = hub_.service().mono_ms();
  }
  share.waits_for_room = true;
  waiting_.push_back(session.id());
  return false;
}

void RequestWindow::grant(WindowShare& share, size_t bytes) {
  if (std::exchange(share.round, round_) != round_) {
    share.held_bytes = 0;
  }
  share.waits_for_room = false;
  share.held_bytes += bytes;
  held_bytes_ += bytes;
}

void RequestWindow::settle(Session& session, size_t output_bytes) {
  WindowShare& share = session.window_share();
  const size_t running = session.lifecycle().is_gone() ? 0 : share.running_bytes;
  running_bytes_ += running - std::exchange(share.counted_running_bytes, running);
  if (share.held_bytes == 0 || share.round != round_) {
    return;
  }
  const size_t used = session.lifecycle().is_gone()
                          ? 0
                          : (share.waits_for_room ? 0 : share.next_bytes) + running + output_bytes;
  const size_t released = share.held_bytes - std::min(share.held_bytes, used);
  share.held_bytes -= released;
  held_bytes_ -= released;
}

/// The window waits longer if the delay is the cluster's own, or if admitting more requests would
/// soon get clients disconnected.
bool RequestWindow::is_patience_over(uint64_t now_ms) const {
  constexpr uint64_t kNearEvictionMs = 5000;
  const SessionSettings& settings = hub_.settings();
  const bool is_own_delay = running_bytes_ > settings.request_bytes_max / 2;
  const bool is_near_eviction =
      settings.client_bytes_max != 0 &&
      hub_.counters().client_memory.bytes() > settings.client_bytes_max / 2;
  return now_ms >=
         last_turn_ms_ + std::max<uint64_t>(is_near_eviction ? kNearEvictionMs : kPatienceMs,
                                            is_own_delay ? settings.request_timeout_ms : 0);
}

void RequestWindow::resume() {
  if (!needs_polling()) {
    return;
  }
  const uint64_t now_ms = hub_.service().mono_ms();
  if (hub_.flow().is_holding_back()) {
    last_turn_ms_ = now_ms;  // More requests would only wait for the cluster too.
  } else if (is_patience_over(now_ms)) {
    ++round_;
    held_bytes_ = 0;
  }
  const size_t limit = hub_.settings().request_bytes_max;
  // If the window is full because of slow clients, single commands may exceed it and pass the
  // queue.
  const size_t single_limit =
      held_bytes_ >= limit && running_bytes_ <= limit / 2 ? 2 * limit : limit;
  for (auto next = waiting_.begin(); next != waiting_.end() && held_bytes_ < single_limit;) {
    Session* const session = hub_.sessions().find(*next);
    if (session != nullptr && session->window_share().waits_for_room) {
      if (held_bytes_ >= limit && !awaits_single_reply(*session)) {
        ++next;
        continue;
      }
      if (next == waiting_.begin()) {
        last_turn_ms_ = now_ms;
      }
      grant(session->window_share(), session->window_share().next_bytes);
      hub_.scheduler().note_stall_ended(*session);
    }
    next = waiting_.erase(next);
  }
}

}  // namespace kindred::session
