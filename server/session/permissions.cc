#include "server/session/permissions.h"

#include <algorithm>
#include <utility>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/command/missing_commands.h"
#include "replication/base/assert.h"
#include "server/session/command_traits.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/hub.h"

namespace kindred::session {

namespace {

/// Returns whether a subscribed RESP2 connection may run the command. Other replies could not be
/// distinguished from pub/sub messages.
bool is_allowed_while_subscribed(commands::CommandId id) {
  using enum commands::CommandId;
  return id == kSubscribe || id == kPsubscribe || id == kSsubscribe || id == kUnsubscribe ||
         id == kPunsubscribe || id == kSunsubscribe || id == kPing || id == kQuit || id == kReset;
}

/// The Sentinel port needs no login, so none of these commands may reveal or change any data.
bool is_allowed_on_sentinel_port(const commands::CommandSpec& spec) {
  constexpr std::string_view kNames[] = {
      "auth",           "client", "client|getname", "client|id", "client|setinfo",
      "client|setname", "hello",  "info",           "ping",      "psubscribe",
      "punsubscribe",   "quit",   "role",           "subscribe", "unsubscribe"};
  return spec.group == "sentinel" || std::ranges::count(kNames, spec.name) != 0;
}

/// A joining node does not know the cluster's users yet, so it also refuses the local commands
/// whose effects would outlast the join.
bool is_allowed_before_join(const commands::CommandSpec& spec) {
  return !spec.needs_cluster && spec.group != "scripting" && spec.name != "client|pause";
}

/// Without this limit, anonymous clients could fill maxmemory-clients and get others disconnected.
bool exceeds_sentinel_subscriptions(Session& session, const commands::CommandSpec& spec,
                                    std::span<const std::string_view> args) {
  constexpr size_t kSubscriptionBytesMax = size_t{16} << 10;
  if (spec.id != commands::CommandId::kSubscribe && spec.id != commands::CommandId::kPsubscribe) {
    return false;
  }
  return session.subscriber().memory_bytes() + argument_bytes(args) > kSubscriptionBytesMax;
}

std::string_view denied_at_exec(access::Denial denial) {
  switch (denial) {
    case access::Denial::kCommand:
      return "no permission to execute the command or subcommand";
    case access::Denial::kKey:
      return "no permission to touch the specified keys";
    default:
      return "no permission to access one of the channels used as arguments to the command";
  }
}

bool is_acl_change(const commands::CommandSpec* spec) {
  return spec != nullptr && (spec->id == commands::CommandId::kAclDeluser ||
                             spec->id == commands::CommandId::kAclLoad ||
                             spec->id == commands::CommandId::kAclSetuser);
}

/// Returns whether the reply may name keys regardless of the user's key permissions. The console's
/// scans are filtered, but not those in scripts and transactions, which may run on another node.
bool may_reveal_key_names(const Session& session, const commands::CommandSpec& spec) {
  constexpr std::string_view kNames[] = {"acl|log", "cluster|getkeysinslot", "keyspace|list",
                                         "slowlog|get"};
  return std::ranges::count(kNames, spec.name) != 0 || is_script_call(spec) ||
         (session.transaction().queueing() && reads_whole_store(spec));
}

/// Charges the request to the user's rate limits. Fails with an error reply if one is exceeded.
/// Commands that end a session or transaction are always accepted. A request that has to wait is
/// checked again on each attempt, but is charged only once.
Result<> charge_rate_limits(Session& session, const commands::CommandSpec& spec,
                            std::span<const std::string_view> args) {
  if (spec.has(commands::CommandFlag::kNoAuth) || spec.id == commands::CommandId::kExec ||
      spec.id == commands::CommandId::kDiscard || session.reader().current().is_charged) {
    return {};
  }
  const access::RateLimits& limits = session.user().limits();
  const access::RateMeter::Over over =
      session.user().meter().take(limits, argument_bytes(args), session.hub().service().mono_us());
  if (over == access::RateMeter::Over::kNothing) {
    session.reader().mark_current_charged();
    return {};
  }
  const bool of_requests = over == access::RateMeter::Over::kRequests;
  return make_error("TRYAGAIN user '" + session.user().name() + "' is over its limit of " +
                    std::to_string(of_requests ? limits.requests : limits.bytes) +
                    (of_requests ? " requests" : " bytes") +
                    " a second at this node; nothing was done");
}

/// Disconnects the client because its ACL user was changed or deleted. If the client made that
/// change itself, it receives the reply first.
void end_for_user(Session& session, std::string_view why) {
  const std::string reason = session.info().describe() + ": " + std::string(why);
  const bool is_own_change =
      session.replies().slots().size() == 1 && is_acl_change(session.replies().first().spec);
  return is_own_change ? session.start_close(reason) : session.kill(reason);
}

/// Returns whether the client could still start its subscriptions, MONITOR and CLIENT TRACKING.
bool may_keep_listening(const Session& session) {
  const Subscriber& subscriber = session.subscriber();
  if (session.login_needed()) {
    return !subscriber.is_active() && session.tracker() == nullptr && !session.is_waiting();
  }
  const auto may_run = [&](std::initializer_list<std::string_view> words) {
    const std::span<const std::string_view> args(words);
    return session.user().check(*commands::find_requested(args), args).denial ==
           access::Denial::kNone;
  };
  const auto may_subscribe = [&](std::string_view command, SubscriptionKind kind) {
    return std::ranges::all_of(subscriber.names(kind), [&](std::string_view name) {
      return may_run({command, name});
    });
  };
  return may_subscribe("subscribe", SubscriptionKind::kChannel) &&
         may_subscribe("psubscribe", SubscriptionKind::kPattern) &&
         may_subscribe("ssubscribe", SubscriptionKind::kShardChannel) &&
         (!subscriber.monitors() || may_run({"monitor"})) &&
         (session.tracker() == nullptr || may_run({"client", "tracking", "on"}));
}

void add_to_acl_log(Session& session, std::string_view reason, std::string_view object,
                    std::string_view user, bool is_from_script) {
  const bool is_in_multi = session.transaction().queueing() || session.transaction().running();
  const uint64_t now_ms = session.hub().gateway().now_ms();
  SessionStats& stats = session.hub().stats();
  ++(reason == "auth"      ? stats.denied_logins
     : reason == "command" ? stats.denied_commands
     : reason == "key"     ? stats.denied_keys
                           : stats.denied_channels);
  access::AccessLog::Entry entry;
  entry.reason = reason;
  entry.context = is_from_script ? "lua" : is_in_multi ? "multi" : "toplevel";
  entry.object = object;
  entry.user = user;
  entry.client = client_line(session, now_ms);
  session.hub().access_log().add(std::move(entry), now_ms);
}

}  // namespace

std::string denial_text(access::Denial denial, const commands::CommandSpec& spec,
                        std::string_view user) {
  if (denial == access::Denial::kCommand) {
    return "User " + std::string(user) + " has no permissions to run the '" +
           std::string(spec.name) + "' command";
  }
  return denial == access::Denial::kKey ? "No permissions to access a key"
                                        : "No permissions to access a channel";
}

Result<> check_permissions(Session& session, const commands::CommandSpec& spec,
                           std::span<const std::string_view> args) {
  if (const access::Refusal refusal = session.user().check(spec, args);
      refusal.denial != access::Denial::kNone) {
    log_denial(session, refusal, spec, args);
    return make_error("NOPERM " + denial_text(refusal.denial, spec, session.user().name()));
  }
  if (session.info().is_console && !session.user().may_use_all_keys() &&
      may_reveal_key_names(session, spec)) {
    return make_error("NOPERM the console runs '" + std::string(spec.name) +
                      "' only for users who may access all keys; use a Redis client");
  }
  return {};
}

Result<> check_request(Session& session, const commands::CommandSpec* spec,
                       std::span<const std::string_view> args) {
  const bool is_sentinel = session.info().is_sentinel;
  if (spec == nullptr || (is_sentinel && !is_allowed_on_sentinel_port(*spec))) {
    return make_error(commands::unknown_command_error(args));
  }
  if (spec->is_container() && args.size() > 1) {
    if (spec->name == "cluster" && !session.hub().settings().cluster_enabled &&
        commands::is_missing_cluster_subcommand(args[1])) {
      return make_error(std::string(commands::error_text::kClusterDisabled));
    }
    return make_error(commands::unknown_subcommand_error(*spec, args[1]));
  }
  if (!spec->accepts_arg_count(args.size())) {
    return make_error(commands::arity_error(*spec));
  }
  if (is_sentinel && exceeds_sentinel_subscriptions(session, *spec, args)) {
    return make_error(
        "ERR too many subscriptions on the Sentinel port; only +switch-master is published");
  }
  if (session.login_needed() && !is_sentinel && !spec->has(commands::CommandFlag::kNoAuth)) {
    return make_error(std::string(commands::error_text::kNoAuth));
  }
  if (session.transaction().queueing() && spec->has(commands::CommandFlag::kNoMulti)) {
    return make_error(std::string(commands::error_text::kNotInMulti));
  }
  if (!session.auth().may_do_everything() && !is_sentinel) {
    KINDRED_TRY(check_permissions(session, *spec, args));
  }
  if (session.auth().is_limited()) {
    KINDRED_TRY(charge_rate_limits(session, *spec, args));
  }
  if (session.subscriber().has_subscriptions() &&
      session.resp_version() == resp::RespVersion::kResp2 &&
      !is_allowed_while_subscribed(spec->id)) {
    return make_error("ERR Can't execute '" + std::string(spec->name) +
                      "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
                      "in this context");
  }
  if (!session.hub().gateway().ready() && !is_allowed_before_join(*spec)) {
    return make_error("LOADING Kindred is forming or joining a cluster");
  }
  if (session.hub().is_stopping() &&
      (spec->needs_cluster || spec->id == commands::CommandId::kExec)) {
    return make_error(std::string(commands::error_text::kStopping));
  }
  return {};
}

std::string revoked_permission_error(access::Denial denial) {
  return "NOPERM ACLs rules changed between the moment the transaction was accumulated and "
         "the EXEC call. This command is no longer allowed for the following reason: " +
         std::string(denied_at_exec(denial));
}

void log_denial(Session& session, const access::Refusal& refusal, const commands::CommandSpec& spec,
                std::span<const std::string_view> args, bool is_from_script) {
  // The entry's description of the client names the command that the client sent.
  if (session.transaction().running()) {
    session.info().last_command = commands::find_command("exec");
  } else if (!is_from_script) {
    session.info().last_command = &spec;
  } else if (!session.replies().slots().empty()) {
    session.info().last_command = session.replies().first().spec;
  }
  const bool is_command = refusal.denial == access::Denial::kCommand;
  const std::string_view reason = is_command                               ? "command"
                                  : refusal.denial == access::Denial::kKey ? "key"
                                                                           : "channel";
  add_to_acl_log(session, reason, is_command ? spec.name : args[refusal.argument],
                 session.user().name(), is_from_script);
}

void log_failed_login(Session& session, std::string_view command, std::string_view user) {
  add_to_acl_log(session, "auth", command, user, /*is_from_script=*/false);
}

void note_wrong_password(Session& session) {
  if (session.hub().settings().login_delay_ms == 0) {
    return;
  }
  KINDRED_ASSERT(!session.is_waiting(), "A login delay must not take a blocked command's timer.");
  const uint32_t failures = session.auth().note_wrong_password();
  SessionHub& hub = session.hub();
  hub.sessions().set_timer(
      session, hub.service().mono_ms() + uint64_t{hub.settings().login_delay_ms} * failures);
  // Close the connection after too many wrong passwords. The socket is neither read nor written
  // during a login delay, so a client that pipelined many attempts and then disconnected would
  // otherwise keep its session for a long time.
  if (failures == Authentication::kWrongPasswordsMax && session.login_needed()) {
    session.start_close(session.info().describe() + ": " +
                        std::to_string(Authentication::kWrongPasswordsMax) +
                        " wrong passwords in a row");
  }
}

void update_user(Session& session, const access::Users& users, access::Replacement why) {
  const std::shared_ptr<const access::User> before = session.auth().user();
  const std::shared_ptr<const access::User> now = users.find(before->name());
  const bool is_default = before->name() == access::kDefaultUser;
  const bool is_logged_out =
      why == access::Replacement::kJoin && now != nullptr && !now->accepts_logins_of(*before);
  if (now == nullptr || (!is_default && is_logged_out) ||
      (!is_default && why == access::Replacement::kLoad && *now != *before)) {
    // A transaction that has started outlives its connection, but not the user's rights.
    session.set_user(now != nullptr ? now : std::make_shared<access::User>(before->name()),
                     /*authenticated=*/true);
    return end_for_user(session, "its ACL user was deleted or replaced");
  }
  session.set_user(now, session.auth().is_authenticated() && !is_logged_out);
  if (!session.info().is_sentinel && !may_keep_listening(session)) {
    end_for_user(session, "its ACL user may no longer receive what it has subscribed to");
  } else if (!session.auth().is_authenticated()) {
    session.hub().sessions().note_changed(session);  // Its time to log in starts or ends.
  }
}

}  // namespace kindred::session
