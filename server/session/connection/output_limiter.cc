#include "server/session/connection/output_limiter.h"

#include <algorithm>

#include "protocol/resp/ascii.h"
#include "server/session/command_traits.h"

namespace kindred::session {

namespace {

/// If the hard client-output-buffer-limit is at least this large, as it is by default, a client
/// that reads slowly has its commands paused, which saves memory. With a smaller limit, its
/// commands keep running and it is disconnected at the limit, as in Redis.
constexpr size_t kLastResortBytes = size_t{1} << 30;

}  // namespace

bool may_have_large_reply(const commands::CommandSpec& spec,
                          std::span<const std::string_view> args) {
  switch (spec.id) {
    case commands::CommandId::kExec:
    case commands::CommandId::kGetdel:
    case commands::CommandId::kGetex:
    case commands::CommandId::kGetset:
      return true;
    case commands::CommandId::kSet:
      return std::any_of(
          args.begin() + std::min<std::ptrdiff_t>(3, std::ssize(args)), args.end(),
          [](std::string_view word) { return resp::equals_ignoring_case(word, "get"); });
    default:
      return spec.has(commands::CommandFlag::kReadonly) || runs_script(spec);
  }
}

bool OutputLimiter::output_is_full() const {
  const size_t unread = replies_.unread_bytes();
  if (unread <= settings_.output_backlog_bytes || unread <= reader_.waiting_bytes()) {
    return false;
  }
  const OutputLimit& limit = settings_.output_limit;
  const bool is_tight =
      limit.soft_bytes != 0 || (limit.hard_bytes != 0 && limit.hard_bytes < kLastResortBytes);
  return !is_tight || subscriber_.is_active();
}

bool OutputLimiter::has_capacity() const {
  return replies_.slots().size() < settings_.in_flight_max && !output_is_full();
}

bool OutputLimiter::has_reply_capacity(const commands::CommandSpec& spec,
                                       std::span<const std::string_view> args) const {
  return replies_.slots().size() < long_replies_ || !may_have_large_reply(spec, args);
}

void OutputLimiter::note_reply(size_t bytes) {
  const auto fitting = static_cast<uint32_t>(std::min<size_t>(
      settings_.output_backlog_bytes / std::max<size_t>(bytes, 1), settings_.long_replies_max));
  long_replies_ = std::clamp(long_replies_ + 1, 1U, std::max(fitting, 1U));
}

bool OutputLimiter::is_clearly_within_limit() const {
  const OutputLimit& limit = settings_.output_limit;
  return (limit.hard_bytes == 0 || replies_.held_bytes() < limit.hard_bytes) &&
         limit.soft_bytes == 0 && !is_over_soft_limit() && !subscriber_.was_active();
}

std::string OutputLimiter::check(bool login_needed, uint64_t mono_ms) {
  const size_t unread = replies_.unread_bytes() + replies_.deferred_bytes();
  if (login_needed) {
    const size_t all = unread + undelivered_bytes_;
    if (all <= settings_.unauthenticated_output_bytes_max) {
      return {};
    }
    return std::to_string(all) +
           " bytes of replies unread; a client that has not logged in may leave " +
           std::to_string(settings_.unauthenticated_output_bytes_max);
  }
  const bool is_pubsub = subscriber_.is_active();
  const OutputLimit& limit = is_pubsub ? settings_.pubsub_output_limit : settings_.output_limit;
  if (limit.soft_bytes == 0 || unread <= limit.soft_bytes) {
    over_soft_since_ms_ = 0;
  } else if (over_soft_since_ms_ == 0) {
    over_soft_since_ms_ = mono_ms;
  }
  const bool too_much = limit.hard_bytes != 0 && unread > limit.hard_bytes;
  const bool too_long =
      is_over_soft_limit() && mono_ms - over_soft_since_ms_ > uint64_t{limit.soft_s} * 1000;
  if (!too_much && !too_long) {
    return {};
  }
  return std::to_string(unread) + " bytes of replies unread; client-output-buffer-limit is " +
         (is_pubsub ? "pubsub " : "normal ") + std::to_string(limit.hard_bytes) + " " +
         std::to_string(limit.soft_bytes) + " " + std::to_string(limit.soft_s);
}

}  // namespace kindred::session
