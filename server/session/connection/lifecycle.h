#pragma once

#include <string>
#include <string_view>

namespace kindred::session {

/// Records how far the closing of a connection has progressed. No step can be undone.
class Lifecycle {
 public:
  /// Records that the client has closed its sending side.
  void end_input() { input_ended_ = true; }
  /// Stops the execution of commands. Returns false, and keeps the first reason, if it had stopped.
  bool start_close(std::string_view reason) {
    if (closing_) {
      return false;
    }
    closing_ = true;
    close_reason_ = reason;
    return true;
  }
  /// Records that the server drops the connection without sending the pending output.
  void mark_killed() { closing_ = killed_ = true; }
  void mark_closed() { closing_ = closed_ = true; }

  bool has_input_ended() const { return input_ended_; }
  bool is_closing() const { return closing_; }
  bool killed() const { return killed_; }
  /// Returns whether the session accepts no more input and is only finishing its replies.
  bool is_ending() const { return closing_ || input_ended_; }
  /// Returns whether the client has disconnected.
  bool is_closed() const { return closed_; }
  /// Returns why the connection is being closed, for the log, or an empty string if the client
  /// closed it.
  std::string_view close_reason() const { return close_reason_; }
  /// Returns whether output can no longer reach the client.
  bool is_gone() const { return killed_ || closed_; }

 private:
  std::string close_reason_;
  bool input_ended_ = false;
  bool closing_ = false;
  bool killed_ = false;
  bool closed_ = false;
};

}  // namespace kindred::session
