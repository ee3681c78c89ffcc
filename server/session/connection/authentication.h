#pragma once

#include <cstdint>
#include <memory>
#include <utility>

#include "replication/base/request_tag.h"
#include "server/access/user.h"

namespace kindred::session {

/// The login state of one connection: its ACL user and its failed login attempts.
class Authentication {
 public:
  /// After this many consecutive wrong passwords, the delay stops growing and an unauthenticated
  /// client is disconnected.
  static constexpr uint32_t kWrongPasswordsMax = 10;

  /// Must be called before user() is used.
  void set_user(std::shared_ptr<const access::User> user, bool authenticated);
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
  uint32_t note_wrong_password();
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
  uint8_t wrong_passwords_ = 0;    // The number of consecutive failed logins.
};

}  // namespace kindred::session
