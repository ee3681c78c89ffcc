#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/command/command_table.h"
#include "replication/base/request_tag.h"
#include "server/access/user.h"

namespace kindred::session {

/// The connection details that CLIENT LIST and CLIENT INFO report.
struct ClientInfo {
  uint64_t id = 0;
  std::string peer_address;  // For example, "127.0.0.1:50000".
  std::string local_address;
  std::string name;
  std::string lib_name;
  std::string lib_version;
  std::string user = "default";
  uint64_t created_ms = 0;  // This and `last_active_ms` use the cluster clock.
  uint64_t last_active_ms = 0;
  const commands::CommandSpec* last_command = nullptr;
  int file_descriptor = -1;
  bool uses_unix_socket = false;  // Both addresses are then "PATH:0".
  bool uses_tls = false;
  bool evictable = true;                 // False after CLIENT NO-EVICT ON.
  bool no_touch = false;                 // True after CLIENT NO-TOUCH ON.
  bool ignores_expiry = false;           // True after CLIENT IGNORE-EXPIRY ON.
  std::optional<bool> has_strict_order;  // Set by CLIENT PIPELINE-ORDER.
  /// True for the web console, which must not reveal the names of keys that the user may not read.
  bool is_console = false;
  bool is_sentinel = false;  // True if the client connected to sentinel-port.
  /// What REPLCONF has requested for SYNC.
  bool accepts_eof_marker = false;
  bool wants_only_rdb = false;
  bool wants_only_functions = false;

  /// Identifies the client in log messages.
  std::string describe() const {
    return peer_address + " (id " + std::to_string(id) + (name.empty() ? "" : ", name " + name) +
           ", user " + user + ")";
  }
};

/// The login state of one connection: its ACL user and its failed login attempts.
class Authentication {
 public:
  /// After this many consecutive wrong passwords, the delay stops growing and an unauthenticated
  /// client is disconnected.
  static constexpr uint32_t kWrongPasswordsMax = 10;

  /// Must be called before user() is used.
  void set_user(std::shared_ptr<const access::User> user, bool authenticated) {
    user_ = std::move(user);
    tag_ = user_tag(user_->name());
    authenticated_ = authenticated;
    may_do_everything_ = user_->may_do_everything();
    is_limited_ = !user_->limits().none();
  }
  /// Sets the user for the commands inside a script or transaction, and keeps the login state.
  void act_as(std::shared_ptr<const access::User> user) { user_ = std::move(user); }
  const std::shared_ptr<const access::User>& user() const { return user_; }
  RequestTag tag() const { return tag_; }
  bool is_authenticated() const { return authenticated_; }
  bool may_do_everything() const { return may_do_everything_; }
  bool is_limited() const { return is_limited_; }
  /// Turns rate limiting on or off until the next set_user().
  void set_limited(bool limited) { is_limited_ = limited; }

  /// Starts a login delay. Returns the number of consecutive failures, up to kWrongPasswordsMax.
  uint32_t note_wrong_password() {
    wrong_passwords_ = std::min(wrong_passwords_ + 1, kWrongPasswordsMax);
    is_login_delayed_ = true;
    return wrong_passwords_;
  }
  void reset_wrong_passwords() { wrong_passwords_ = 0; }
  bool is_login_delayed() const { return is_login_delayed_; }
  void end_login_delay() { is_login_delayed_ = false; }

 private:
  std::shared_ptr<const access::User> user_;
  RequestTag tag_ = 0;  // The user_tag() of the user who has logged in.
  bool authenticated_ = true;
  bool may_do_everything_ = true;  // Lets unrestricted users skip the ACL check.
  bool is_limited_ = false;        // Whether the user has rate limits.
  bool is_login_delayed_ = false;  // Whether the session is delayed after a wrong password.
  uint32_t wrong_passwords_ = 0;   // The number of consecutive failed logins.
};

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
