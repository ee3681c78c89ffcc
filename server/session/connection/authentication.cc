#include "server/session/connection/authentication.h"

#include <algorithm>

namespace kindred::session {

void Authentication::set_user(std::shared_ptr<const access::User> user, bool authenticated) {
  user_ = std::move(user);
  tag_ = user_tag(user_->name());
  authenticated_ = authenticated;
  may_do_everything_ = user_->may_do_everything();
  is_limited_ = !user_->limits().none();
}

uint32_t Authentication::note_wrong_password() {
  wrong_passwords_ =
      static_cast<uint8_t>(std::min<uint32_t>(wrong_passwords_ + 1U, kWrongPasswordsMax));
  is_login_delayed_ = true;
  return wrong_passwords_;
}

}  // namespace kindred::session
