// Enforces the limits on a client's unread output.
#include <algorithm>
#include <string>

#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred {

namespace {

/// How long a closing connection may leave its final replies unread.
constexpr uint64_t kFinalOutputTimeoutMs = 60'000;
/// Idle buffers are freed only if the session exceeds this size. Smaller ones are kept for reuse.
constexpr size_t kLargeBytes = 64 * 1024;
/// If the hard client-output-buffer-limit is at least this large, as it is by default, a client
/// that reads slowly has its commands paused, which saves memory. With a smaller limit, its
/// commands keep running and it is disconnected at the limit, as in Redis.
constexpr size_t kLastResortBytes = size_t{1} << 30;

std::string limit_text(const OutputLimit& limit) {
  return std::to_string(limit.hard_bytes) + " " + std::to_string(limit.soft_bytes) + " " +
         std::to_string(limit.soft_s);
}

}  // namespace

/// Identifies the client in log messages.
std::string Session::described() const {
  return info_.peer_address + " (id " + std::to_string(info_.id) +
         (info_.name.empty() ? "" : ", name " + info_.name) + ", user " + info_.user + ")";
}

/// Returns whether execution must pause until the client has read some replies. It does not pause
/// while more input than output is buffered: the client may be sending a whole pipeline before it
/// reads, and pausing would only make the input pile up.
bool Session::output_is_full() const {
  const SessionSettings& settings = hub_.settings();
  const size_t unread = pending_output_bytes() + early_bytes_;
  if (unread <= settings.output_backlog_bytes || unread <= waiting_input_.size()) {
    return false;
  }
  const OutputLimit& limit = settings.output_limit;
  const bool is_tight =
      limit.soft_bytes != 0 || (limit.hard_bytes != 0 && limit.hard_bytes < kLastResortBytes);
  return !is_tight || listens();
}

void Session::check_output_limit() {
  const OutputLimit& limit = hub_.settings().output_limit;
  // `held` is a cheap upper bound on the unread output. A hard limit of 0 means no limit, and
  // `hard_bytes - 1` handles that case by wrapping around to SIZE_MAX.
  const size_t held = writer_.size() + large_replies_.held_bytes() + early_bytes_;
  const bool is_within =
      held <= limit.hard_bytes - 1 && (limit.soft_bytes | over_soft_since_ms_) == 0;
  if (is_within && authenticated_ && !monitors_ && subscriptions_ == nullptr) {
    return;  // This is the fast path, which nearly every reply takes.
  }
  enforce_output_limit();
}

void Session::enforce_output_limit() {
  const SessionSettings& settings = hub_.settings();
  const size_t unread =
      pending_output_bytes() + early_bytes_ + pushed_.size() + pushed_large_.held_bytes();
  if (!authenticated_ && login_needed()) {
    const size_t all = unread + undelivered_bytes_;
    if (all > settings.unauthenticated_output_bytes_max && !killed_) {
      kill(described() + ": " + std::to_string(all) +
           " bytes of replies unread; a client that has not logged in may leave " +
           std::to_string(settings.unauthenticated_output_bytes_max));
    }
    return;
  }
  const OutputLimit& limit = listens() ? settings.pubsub_output_limit : settings.output_limit;
  if (limit.soft_bytes == 0 || unread <= limit.soft_bytes) {
    over_soft_since_ms_ = 0;
  } else if (over_soft_since_ms_ == 0) {
    over_soft_since_ms_ = hub_.service().mono_ms();
    watch();
  }
  const bool too_much = limit.hard_bytes != 0 && unread > limit.hard_bytes;
  const bool too_long = over_soft_since_ms_ != 0 && hub_.service().mono_ms() - over_soft_since_ms_ >
                                                        uint64_t{limit.soft_s} * 1000;
  if ((too_much || too_long) && !killed_) {
    kill(described() + ": " + std::to_string(unread) +
         " bytes of replies unread; client-output-buffer-limit is " +
         (listens() ? "pubsub " : "normal ") + limit_text(limit));
  }
}

void Session::note_undelivered(size_t bytes) {
  undelivered_bytes_ = bytes;
  if (!authenticated_) {
    check_output_limit();
  }
}

void Session::watch() {
  if (!watched_) {
    watched_ = true;
    hub_.schedule_maintenance(*this);
  }
}

bool Session::run_maintenance() {
  check_output_limit();
  if (memory_bytes() > kLargeBytes) {
    shrink_idle();
    hub_.count_memory(*this);
  }
  const uint64_t now_ms = hub_.service().cluster_now_ms();
  const bool takes_nothing = pending_output_bytes() + undelivered_bytes_ > 0 &&
                             info_.last_active_ms + kFinalOutputTimeoutMs < now_ms;
  if (is_ending() && takes_nothing && !killed_) {
    kill(described() + ": did not read its final replies for " +
         std::to_string(kFinalOutputTimeoutMs / 1000) + " s");
  }
  watched_ = !killed_ && (over_soft_since_ms_ != 0 || is_ending() || memory_bytes() > kLargeBytes);
  return watched_;
}

}  // namespace kindred
