#pragma once

#include <span>
#include <string>
#include <string_view>

#include <algorithm>
#include "server/session/connection/reply_queue.h"
#include "server/session/connection/request_reader.h"
#include "server/session/pubsub/subscriber.h"
#include "server/session/settings.h"

namespace kindred::session {

/// Returns whether the reply may contain stored data, whose size is not known in advance.
bool may_have_large_reply(const commands::CommandSpec& spec,
                          std::span<const std::string_view> args);

/// Bounds the unread output of one connection. It first holds back commands, and finally reports
/// that the client has exceeded client-output-buffer-limit.
class OutputLimiter {
 public:
  /// All arguments must outlive the limiter.
  OutputLimiter(const SessionSettings& settings, const RequestReader& reader,
                const ReplyQueue& replies, const Subscriber& subscriber)
      : settings_(settings),
        reader_(reader),
        replies_(replies),
        subscriber_(subscriber),
        long_replies_(settings.long_replies_first) {}

  /// Returns whether execution must pause until the client has read some replies. It does not pause
  /// while more input than output is buffered: the client may be sending a whole pipeline before it
  /// reads, and pausing would only make the input pile up.
  bool output_is_full() const;
  /// Returns whether the limits on commands in flight and unread output allow another command.
  bool has_capacity() const;
  /// Returns whether the command may start without risking too much buffered output. A reply's size
  /// is not known in advance, so a command that may return a lot of data waits if `long_replies_`
  /// commands are in flight. That limit adapts to the sizes of recent replies.
  bool has_reply_capacity(const commands::CommandSpec& spec,
                          std::span<const std::string_view> args) const;
  void note_reply(size_t bytes);
  /// The bytes that were written to the socket but have not reached the client yet.
  size_t undelivered_bytes() const { return undelivered_bytes_; }
  void set_undelivered_bytes(size_t bytes) { undelivered_bytes_ = bytes; }
  /// Returns the part of undelivered_bytes() that the connection may have copied. The kernel holds
  /// the rest.
  size_t copied_bytes() const { return std::min(undelivered_bytes_, size_t{256} << 10); }

  /// A fast test that an authenticated client is within its limit. If it fails, call check().
  bool is_clearly_within_limit() const;
  /// Returns why the client must be disconnected, or an empty string if it is within its limit.
  [[nodiscard]] std::string check(bool login_needed, uint64_t mono_ms);
  bool is_over_soft_limit() const { return over_soft_since_ms_ != 0; }

 private:
  const SessionSettings& settings_;
  const RequestReader& reader_;
  const ReplyQueue& replies_;
  const Subscriber& subscriber_;
  /// The current limit on commands in flight that may have large replies. See
  /// SessionSettings::long_replies_first.
  uint32_t long_replies_ = 0;
  /// The monotonic time since which the output has exceeded the soft limit, or 0.
  uint64_t over_soft_since_ms_ = 0;
  size_t undelivered_bytes_ = 0;
};

}  // namespace kindred::session
