#pragma once

#include <span>
#include <string>
#include <string_view>

#include "replication/base/result.h"
#include "server/access/users.h"
#include "server/session/session.h"

namespace kindred::session {

// Decides whether a client may run a command, and handles logins and changes of ACL users.

/// Fails with the error reply if the request may not run. Logs ACL denials and charges rate limits.
/// The request must be the current one of the session's reader. `spec` is null for an unknown
/// command.
Result<> check_request(Session& session, const commands::CommandSpec* spec,
                       std::span<const std::string_view> args);
/// Fails with the error reply if the user may not run the request.
Result<> check_permissions(Session& session, const commands::CommandSpec& spec,
                           std::span<const std::string_view> args);
/// Explains a denial without naming the key or channel. The text has no error prefix.
[[nodiscard]] std::string denial_text(access::Denial denial, const commands::CommandSpec& spec,
                                      std::string_view user);
/// Returns the error reply for a command whose permission was revoked between MULTI and EXEC.
[[nodiscard]] std::string revoked_permission_error(access::Denial denial);

/// Adds a denied command to ACL LOG.
void log_denial(Session& session, const access::Refusal& refusal, const commands::CommandSpec& spec,
                std::span<const std::string_view> args, bool is_from_script = false);
/// Adds a failed AUTH or HELLO to ACL LOG.
void log_failed_login(Session& session, std::string_view command, std::string_view user);

/// Slows down password guessing by pausing the client, for longer after each wrong password.
void note_wrong_password(Session& session);
/// Applies a change of the ACL users. The client is disconnected if its user was deleted, or if it
/// has subscribed to something that it may no longer receive.
void update_user(Session& session, const access::Users& users, access::Replacement why);

}  // namespace kindred::session
