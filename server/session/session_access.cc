// The part of Session that handles authentication, ACL checks and rate limits.
#include <algorithm>

#include "server/session/client_list.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred {

namespace {

/// After this many consecutive wrong passwords, the delay stops growing and an unauthenticated
/// client is disconnected.
constexpr uint32_t kWrongPasswordsMax = 10;

std::string denied_text(Denial denial, const CommandSpec& spec) {
  switch (denial) {
    case Denial::kNone:
      return "";
    case Denial::kCommand:
      return "NOPERM this user has no permissions to run the '" + std::string(spec.name) +
             "' command";
    case Denial::kKey:
      return "NOPERM this user has no permissions to access one of the keys used as arguments";
    case Denial::kChannel:
      return "NOPERM this user has no permissions to access one of the channels used as arguments";
  }
  return "";
}

bool is_acl_change(const CommandSpec* spec) {
  return spec != nullptr && (spec->id == CommandId::kAclDeluser ||
                             spec->id == CommandId::kAclLoad || spec->id == CommandId::kAclSetuser);
}

std::string_view denied_at_exec(Denial denial) {
  switch (denial) {
    case Denial::kNone:
      return "";
    case Denial::kCommand:
      return "no permission to execute the command or subcommand";
    case Denial::kKey:
      return "no permission to touch the specified keys";
    case Denial::kChannel:
      return "no permission to access one of the channels used as arguments to the command";
  }
  return "";
}

}  // namespace

void Session::set_user(std::shared_ptr<const User> user, bool authenticated) {
  user_ = std::move(user);
  info_.user = user_->name();
  authenticated_ = authenticated;
  may_do_everything_ = user_->may_do_everything();
  is_limited_ = !user_->limits().none();
  parser_.set_authenticated(!login_needed());
}

bool Session::login_needed() const {
  return !authenticated_ && hub_.users().login_needed();
}

void Session::log_in(std::shared_ptr<const User> user) {
  wrong_passwords_ = 0;
  set_user(std::move(user), true);
}

void Session::update_user(const Users& users, bool end_changed) {
  std::shared_ptr<const User> now = users.find(user_->name());
  const bool is_default = user_->name() == kDefaultUser;
  if (now == nullptr || (end_changed && !is_default && *now != *user_)) {
    end_for_user("its ACL user was deleted or reloaded with different rules");
    return;
  }
  for (const SubscriptionKind kind :
       {SubscriptionKind::kChannel, SubscriptionKind::kPattern, SubscriptionKind::kShardChannel}) {
    for (const std::string& name : subscriptions().of(kind)) {
      if (!now->may_subscribe(name, kind == SubscriptionKind::kPattern)) {
        end_for_user("its ACL user lost access to a subscribed channel");
        return;
      }
    }
  }
  set_user(std::move(now), authenticated_);
}

/// Disconnects the client because its ACL user was changed or deleted. If the client made that
/// change itself, it receives the reply first.
void Session::end_for_user(std::string_view reason) {
  const bool asked = slots_.size() == 1 && is_acl_change(slots_.at(slots_.head()).spec);
  return asked ? start_close(reason) : kill(reason);
}

namespace {

std::string_view refused_as(Denial denial) {
  return denial == Denial::kCommand ? "command" : denial == Denial::kKey ? "key" : "channel";
}

std::string_view refused_object(const Refusal& refusal, const CommandSpec& spec,
                                std::span<const std::string_view> args) {
  return refusal.denial == Denial::kCommand ? spec.name : args[refusal.argument];
}

}  // namespace

void Session::log_refusal(const Refusal& refusal, const CommandSpec& spec,
                          std::span<const std::string_view> args) {
  log_refusal(refused_as(refusal.denial), refused_object(refusal, spec, args), user_->name());
}

void Session::log_script_refusal(const Refusal& refusal, const CommandSpec& spec,
                                 std::span<const std::string_view> args) {
  log_refusal(refused_as(refusal.denial), refused_object(refusal, spec, args), user_->name(),
              "lua");
}

/// If the ACL rules deny the request, writes an error reply and returns true.
bool Session::refuse_access(const CommandSpec& spec, std::span<const std::string_view> args) {
  const Refusal refusal = user_->check(spec, args);
  if (refusal.denial == Denial::kNone) {
    return false;
  }
  log_refusal(refusal, spec, args);
  reject(&spec, denied_text(refusal.denial, spec));
  return true;
}

/// If the user exceeds a rate limit, writes an error reply and returns true. Commands that end a
/// session or transaction are always accepted.
bool Session::refuse_over_limit(const CommandSpec& spec, std::span<const std::string_view> args) {
  if (spec.has(CommandFlag::kNoAuth) || spec.id == CommandId::kExec ||
      spec.id == CommandId::kDiscard) {
    return false;
  }
  size_t bytes = 0;
  for (const std::string_view arg : args) {
    bytes += arg.size();
  }
  const RateLimits& limits = user_->limits();
  const RateMeter::Over over = user_->meter().take(limits, bytes, hub_.service().mono_us());
  if (over == RateMeter::Over::kNothing) {
    return false;
  }
  const bool of_requests = over == RateMeter::Over::kRequests;
  reject(&spec, "TRYAGAIN user '" + user_->name() + "' is over its limit of " +
                    std::to_string(of_requests ? limits.requests : limits.bytes) +
                    (of_requests ? " requests" : " bytes") +
                    " a second at this node; nothing was done");
  return true;
}

/// If the user lost permission for a command after it was queued, writes an error reply and returns
/// true.
bool Session::refuse_in_transaction(const CommandSpec& spec,
                                    std::span<const std::string_view> args) {
  const Refusal refusal = transaction_.next_refusal();
  if (refusal.denial == Denial::kNone) {
    return false;
  }
  log_refusal(refusal, spec, args);
  reject(&spec,
         "NOPERM ACLs rules changed between the moment the transaction was accumulated and "
         "the EXEC call. This command is no longer allowed for the following reason: " +
             std::string(denied_at_exec(refusal.denial)));
  return true;
}

void Session::log_refusal(std::string_view reason, std::string_view object, std::string_view user,
                          std::string_view context) {
  AccessLog::Entry entry;
  entry.reason = reason;
  entry.context = context;
  entry.object = object;
  entry.user = user;
  entry.client = client_line(*this, hub_.now_ms());
  hub_.access_log().add(std::move(entry), hub_.now_ms());
}

void Session::note_wrong_password() {
  if (hub_.settings().login_delay_ms == 0) {
    return;
  }
  wrong_passwords_ =
      static_cast<uint8_t>(std::min<uint32_t>(wrong_passwords_ + 1U, kWrongPasswordsMax));
  is_login_delayed_ = true;
  hub_.schedule_login_delay(*this, uint64_t{hub_.settings().login_delay_ms} * wrong_passwords_);
  // Close the connection after too many wrong passwords. The socket is neither read nor written
  // during a login delay, so a client that pipelined many attempts and then disconnected would
  // otherwise keep its session for a long time.
  if (wrong_passwords_ == kWrongPasswordsMax && login_needed()) {
    start_close(described() + ": " + std::to_string(kWrongPasswordsMax) +
                " wrong passwords in a row");
  }
}

void Session::end_login_delay() {
  is_login_delayed_ = false;
  hub_.note_stall_ended(*this);
  changed();
}

}  // namespace kindred
