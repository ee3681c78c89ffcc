#include <algorithm>
#include <string>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/permissions.h"
#include "server/session/settings.h"

namespace kindred::commands {

namespace {

/// Logs the client in. On failure, writes an error reply and returns false.
bool authenticate(Call& call, std::string_view name, std::string_view password) {
  // Check an unknown user against a dummy, so that timing does not reveal which users exist.
  static const access::User kNobody{std::string()};
  const std::shared_ptr<const access::User> user = call.hub().users().find(name);
  if (!(user != nullptr ? *user : kNobody).accepts_password(password)) {
    session::log_failed_login(call.session(), call.arg(0), name);
    session::note_wrong_password(call.session());
    call.error(error_text::kWrongPass);
    return false;
  }
  call.session().auth().reset_wrong_passwords();
  call.session().set_user(user, /*authenticated=*/true);
  return true;
}

/// Checks a name that CLIENT LIST, SLOWLOG and the log will repeat. If it is not valid, writes an
/// error reply about `what` and returns false.
bool check_client_name(Call& call, std::string_view name, std::string_view what = "Client names") {
  constexpr size_t kClientNameBytesMax = 1024;
  const bool is_printable =
      std::ranges::all_of(name, [](char byte) { return byte >= '!' && byte <= '~'; });
  if (is_printable && name.size() <= kClientNameBytesMax) {
    return true;
  }
  call.error("ERR " + std::string(what) +
             (is_printable ? " cannot be longer than 1024 characters."
                           : " cannot contain spaces, newlines or special characters."));
  return false;
}

void render_hello(Call& call) {
  resp::ReplyWriter& reply = call.reply();
  const bool is_sentinel = call.session().info().is_sentinel;
  reply.map(is_sentinel ? 6 : 7);
  session::write_text_field(reply, "server", "redis");
  session::write_text_field(reply, "version", session::kRedisVersion);
  reply.bulk("proto");
  reply.integer(static_cast<int64_t>(reply.version()));
  session::write_number_field(reply, "id", call.session().info().id);
  if (is_sentinel) {
    session::write_text_field(reply, "mode", "sentinel");
  } else {
    session::write_text_field(reply, "mode",
                              call.hub().settings().cluster_enabled ? "cluster" : "standalone");
    session::write_text_field(reply, "role", "master");
  }
  reply.bulk("modules");
  reply.array(0);
}

/// The argument indexes of HELLO's options, or 0 for an option that is absent.
struct HelloOptions {
  size_t auth = 0;  // The index of the user name, which the password follows.
  size_t name = 0;
};

std::optional<HelloOptions> hello_options(Call& call) {
  HelloOptions options;
  for (size_t i = 2; i < call.arg_count();) {
    const size_t more = call.arg_count() - 1 - i;
    if (is_word(call.arg(i), "auth") && more >= 2) {
      options.auth = i + 1;
      i += 3;
    } else if (is_word(call.arg(i), "setname") && more >= 1) {
      options.name = i + 1;
      i += 2;
    } else {
      return reject_arguments(
          call, "ERR Syntax error in HELLO option '" + std::string(call.arg(i)) + "'");
    }
  }
  return options;
}

void run_ping(Call& call) {
  if (call.arg_count() > 2) {
    call.error(arity_error(call.spec()));
  } else if (call.session().subscriber().has_subscriptions() &&
             call.session().resp_version() == resp::RespVersion::kResp2) {
    // A subscribed RESP2 client expects every reply to be an array.
    call.reply().array(2);
    call.reply().bulk("pong");
    call.reply().bulk(call.arg_count() == 2 ? call.arg(1) : std::string_view());
  } else if (call.arg_count() == 2) {
    call.reply().bulk(call.arg(1));
  } else {
    call.reply().simple_string("PONG");
  }
}

void run_echo(Call& call) {
  call.reply().bulk(call.arg(1));
}

void run_quit(Call& call) {
  call.reply().ok();
  call.session().start_close("");
  call.hub().tracking().note_closing(call.session());
}

void run_reset(Call& call) {
  call.session().reset();
  call.slot().suppressed = false;
  call.reply().simple_string("RESET");
}

void run_auth(Call& call) {
  if (call.arg_count() > 3) {
    return call.error(error_text::kSyntax);
  }
  if (call.arg_count() == 2 && call.hub().users().default_user().needs_no_password()) {
    return call.error(error_text::kAuthWithoutPassword);
  }
  const std::string_view user = call.arg_count() == 3 ? call.arg(1) : "default";
  if (authenticate(call, user, call.arg(call.arg_count() - 1))) {
    call.reply().ok();
  }
}

void run_hello(Call& call) {
  session::Session& session = call.session();
  resp::RespVersion version = session.resp_version();
  if (call.arg_count() > 1) {
    const auto wanted = resp::parse_int64(call.arg(1));
    if (!wanted) {
      return call.error(error_text::kProtoNotAnInteger);
    }
    if (*wanted != 2 && *wanted != 3) {
      return call.error(error_text::kNoProto);
    }
    version = *wanted == 3 ? resp::RespVersion::kResp3 : resp::RespVersion::kResp2;
  }
  const auto options = hello_options(call);
  if (!options || (options->name != 0 && !check_client_name(call, call.arg(options->name)))) {
    return;
  }
  if (options->auth != 0 &&
      !authenticate(call, call.arg(options->auth), call.arg(options->auth + 1))) {
    return;
  }
  if (session.login_needed() && !session.info().is_sentinel) {
    return call.error(error_text::kHelloNoAuth);
  }
  if (options->name != 0) {
    session.info().name = call.arg(options->name);
  }
  session.replies().writer().set_version(version);
  render_hello(call);
}

constexpr CommandFlags kBeforeLoginFlags = {CommandFlag::kNoscript, CommandFlag::kLoading,
                                            CommandFlag::kStale,    CommandFlag::kFast,
                                            CommandFlag::kNoAuth,   CommandFlag::kAllowBusy};

constexpr CommandSpec kConnectionCommands[] = {
    {.name = "auth",
     .id = CommandId::kAuth,
     .run = run_auth,
     .waits_for_all = true,
     .arity = -2,
     .flags = kBeforeLoginFlags,
     .since = "1.0.0",
     .complexity = "O(N) in the number of the user's passwords",
     .summary = "Authenticates the connection.",
     .syntax = "[username] password"},
    {.name = "echo",
     .run = run_echo,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale, CommandFlag::kFast},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns its argument.",
     .syntax = "message"},
    {.name = "hello",
     .id = CommandId::kHello,
     .run = run_hello,
     .waits_for_all = true,
     .arity = -1,
     .flags = kBeforeLoginFlags,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Selects the protocol version and describes the server. It can also authenticate "
                "and name the connection.",
     .syntax = "[protover [AUTH username password] [SETNAME clientname]]"},
    {.name = "ping",
     .id = CommandId::kPing,
     .run = run_ping,
     .arity = -1,
     .flags = {CommandFlag::kFast},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns PONG, or its argument.",
     .syntax = "[message]",
     .tips = "request_policy:all_shards response_policy:all_succeeded"},
    {.name = "quit",
     .id = CommandId::kQuit,
     .run = run_quit,
     .waits_for_all = true,
     .arity = -1,
     .flags = kBeforeLoginFlags,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Replies OK and closes the connection."},
    {.name = "reset",
     .id = CommandId::kReset,
     .run = run_reset,
     .waits_for_all = true,
     .arity = 1,
     .flags = kBeforeLoginFlags,
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Resets the connection to its initial state."},
};

}  // namespace

void run_client_id(Call& call) {
  call.reply().integer(static_cast<int64_t>(call.session().info().id));
}

void run_client_getname(Call& call) {
  const std::string& name = call.session().info().name;
  if (name.empty()) {
    call.reply().null();
  } else {
    call.reply().bulk(name);
  }
}

void run_client_setname(Call& call) {
  if (check_client_name(call, call.arg(2))) {
    call.session().info().name = call.arg(2);
    call.reply().ok();
  }
}

void run_client_setinfo(Call& call) {
  const bool is_name = is_word(call.arg(2), "lib-name");
  if (!is_name && !is_word(call.arg(2), "lib-ver")) {
    return call.error("ERR Unrecognized option '" + std::string(call.arg(2)) + "'");
  }
  if (!check_client_name(call, call.arg(3), call.arg(2))) {
    return;
  }
  session::ClientInfo& info = call.session().info();
  (is_name ? info.lib_name : info.lib_version) = call.arg(3);
  call.reply().ok();
}

void run_client_reply(Call& call) {
  session::Session& session = call.session();
  if (is_word(call.arg(2), "on")) {
    session.replies().set_enabled(true);
    call.slot().suppressed = false;
    call.reply().ok();
  } else if (is_word(call.arg(2), "off")) {
    session.replies().set_enabled(false);
    call.no_reply();
  } else if (is_word(call.arg(2), "skip")) {
    session.replies().skip_next_reply();
    call.no_reply();
  } else {
    call.error(error_text::kSyntax);
  }
}

std::span<const CommandSpec> connection_commands() {
  return kConnectionCommands;
}

}  // namespace kindred::commands
