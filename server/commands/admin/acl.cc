#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/command/key_access.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/ring_view.h"

namespace kindred::commands {

namespace {

constexpr int64_t kPasswordBitsMax = 4096;
constexpr int64_t kPasswordBits = 256;

void change_users(Call& call, const access::UserChange& change) {
  const auto request = [change](session::NodeService& service, ClientToken token) {
    service.change_users(token, change);
  };
  request_number(call, request, change.kind == access::UserChange::Kind::kDelete);
}

std::vector<std::string> words_from(Call& call, size_t first) {
  return {call.args().begin() + static_cast<std::ptrdiff_t>(first), call.args().end()};
}

/// Writes one selector's fields for ACL GETUSER.
void write_selector(resp::ReplyWriter& reply, const access::Selector& selector) {
  session::write_text_field(reply, "commands", selector.commands_text());
  session::write_text_field(reply, "keys", selector.keys_text());
  session::write_text_field(reply, "channels", selector.channels_text());
}

std::string dry_run_text(const access::Refusal& refusal, const CommandSpec& spec,
                         const std::string& user, std::string_view object) {
  switch (refusal.denial) {
    case access::Denial::kNone:
      break;
    case access::Denial::kCommand:
      return "User " + user + " has no permissions to run the '" + std::string(spec.name) +
             "' command";
    case access::Denial::kKey:
      return "User " + user + " has no permissions to access the '" + std::string(object) + "' key";
    case access::Denial::kChannel:
      return "User " + user + " has no permissions to access the '" + std::string(object) +
             "' channel";
  }
  return "OK";
}

void write_log_entry(resp::ReplyWriter& reply, const access::AccessLog::Entry& entry,
                     uint64_t now_ms) {
  reply.map(10);
  session::write_number_field(reply, "count", entry.count);
  session::write_text_field(reply, "reason", entry.reason);
  session::write_text_field(reply, "context", entry.context);
  session::write_text_field(reply, "object", entry.object);
  session::write_text_field(reply, "username", entry.user);
  reply.bulk("age-seconds");
  reply.number(static_cast<double>(std::max(now_ms, entry.logged_at_ms) - entry.logged_at_ms) /
               1000);
  session::write_text_field(reply, "client-info", entry.client);
  session::write_number_field(reply, "entry-id", entry.id);
  session::write_number_field(reply, "timestamp-created", entry.created_at_ms);
  session::write_number_field(reply, "timestamp-last-updated", entry.logged_at_ms);
}

void run_acl_whoami(Call& call) {
  call.reply().bulk(call.session().user().name());
}

void run_acl_users(Call& call) {
  write_bulks(call.reply(), call.hub().users().names());
}

void run_acl_list(Call& call) {
  write_bulks(call.reply(), call.hub().users().lines());
}

void run_acl_getuser(Call& call) {
  const std::shared_ptr<const access::User> user = call.hub().users().find(call.arg(2));
  resp::ReplyWriter& reply = call.reply();
  if (user == nullptr) {
    return reply.null();
  }
  const access::RateLimits& limits = user->limits();
  reply.map(limits.none() ? 6 : 7);
  reply.bulk("flags");
  const auto flags = user->flags();
  reply.set(flags.size());
  for (const std::string_view flag : flags) {
    reply.bulk(flag);
  }
  reply.bulk("passwords");
  reply.array(user->passwords().size());
  for (const access::PasswordDigest& digest : user->passwords()) {
    reply.bulk(access::to_hex(digest));
  }
  const std::span<const access::Selector> selectors = user->selectors();
  write_selector(reply, selectors.front());
  reply.bulk("selectors");
  reply.array(selectors.size() - 1);
  for (const access::Selector& selector : selectors.subspan(1)) {
    reply.map(3);
    write_selector(reply, selector);
  }
  if (!limits.none()) {
    session::write_text_field(reply, "limits",
                              "ratelimit:" + std::to_string(limits.requests) +
                                  " bytelimit:" + std::to_string(limits.bytes));
  }
}

void run_acl_setuser(Call& call) {
  change_users(call,
               {access::UserChange::Kind::kSet, std::string(call.arg(2)), words_from(call, 3)});
}

void run_acl_deluser(Call& call) {
  change_users(call, {access::UserChange::Kind::kDelete, {}, words_from(call, 2)});
}

void run_acl_load(Call& call) {
  change_users(call, {access::UserChange::Kind::kLoad, {}, {}});
}

void run_acl_save(Call& call) {
  change_users(call, {access::UserChange::Kind::kSave, {}, {}});
}

void run_acl_cat(Call& call) {
  if (call.arg_count() > 3) {
    return call.error(subcommand_error(call));
  }
  std::vector<std::string> names;
  if (call.arg_count() == 2) {
    for (size_t i = 0; i < static_cast<size_t>(AclCategory::kCount); ++i) {
      names.emplace_back(name_of(static_cast<AclCategory>(i)));
    }
    write_bulks(call.reply(), names);
    return;
  }
  const auto category = find_category(call.arg(2));
  if (!category) {
    return call.error("ERR Unknown category '" + std::string(call.arg(2)) + "'");
  }
  for (const CommandSpec* command : all_commands()) {
    if (acl_categories(*command).has(*category)) {
      names.emplace_back(command->name);
    }
    for (const CommandSpec& subcommand : command->subcommands) {
      if (acl_categories(subcommand).has(*category)) {
        names.emplace_back(subcommand.name);
      }
    }
  }
  write_bulks(call.reply(), names);
}

void run_acl_dryrun(Call& call) {
  const std::shared_ptr<const access::User> user = call.hub().users().find(call.arg(2));
  if (user == nullptr) {
    return call.error("ERR User '" + std::string(call.arg(2)) + "' not found");
  }
  const std::span<const std::string_view> request = call.args().subspan(3);
  const CommandSpec* spec = call.hub().settings().renames.find_requested(request);
  if (spec == nullptr) {
    return call.error("ERR Command '" + std::string(request[0]) + "' not found");
  }
  if (!spec->accepts_arg_count(request.size())) {
    return call.error(arity_error(*spec));
  }
  const access::Refusal refusal = user->check(*spec, request);
  if (refusal.denial == access::Denial::kNone) {
    call.reply().ok();
  } else {
    call.reply().bulk(dry_run_text(refusal, *spec, user->name(), request[refusal.argument]));
  }
}

void run_acl_genpass(Call& call) {
  ArgumentReader args(call, 2);
  args.require(args.left() <= 1, subcommand_error(call));
  const int64_t bits = args.has_more() ? args.integer() : kPasswordBits;
  args.require(bits > 0 && bits <= kPasswordBitsMax,
               "ERR ACL GENPASS argument must be the number of bits for the output password, a "
               "positive number up to 4096");
  if (!args.failed()) {
    call.reply().bulk(access::random_password(static_cast<unsigned>(bits)));
  }
}

void run_acl_log(Call& call) {
  access::AccessLog& log = call.hub().access_log();
  ArgumentReader args(call, 2);
  args.require(args.left() <= 1, subcommand_error(call));
  if (args.is_ok() && args.take("reset")) {
    log.clear();
    return call.reply().ok();
  }
  const size_t limit = args.has_more() ? std::max<int64_t>(args.integer(), 0) : 10;
  if (args.failed()) {
    return;
  }
  const std::vector<access::AccessLog::Entry> entries = log.entries(limit);
  resp::ReplyWriter& reply = call.reply();
  reply.array(entries.size());
  const uint64_t now_ms = call.now_ms();
  for (const access::AccessLog::Entry& entry : entries) {
    write_log_entry(reply, entry, now_ms);
  }
}

constexpr CommandFlags kAclQueryFlags = {CommandFlag::kNoscript, CommandFlag::kLoading,
                                         CommandFlag::kStale};

constexpr CommandSpec kAclSubcommands[] = {
    {.name = "acl|cat",
     .run = run_acl_cat,
     .arity = -2,
     .flags = kAclQueryFlags,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Lists the ACL categories, or the commands in one category.",
     .syntax = "[categoryname]"},
    {.name = "acl|deluser",
     .id = CommandId::kAclDeluser,
     .run = run_acl_deluser,
     .waits_for_all = true,
     .arity = -3,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(1) for each user",
     .summary = "Deletes users and closes their connections.",
     .syntax = "username [username ...]",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .audited = true},
    {.name = "acl|dryrun",
     .run = run_acl_dryrun,
     .arity = -4,
     .flags = kAdminFlags,
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Checks whether a user may run a command, without running it.",
     .syntax = "username command [arg [arg ...]]"},
    {.name = "acl|genpass",
     .run = run_acl_genpass,
     .arity = -2,
     .flags = kAclQueryFlags,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Generates a random password, by default of 256 bits.",
     .syntax = "[bits]"},
    {.name = "acl|getuser",
     .run = run_acl_getuser,
     .arity = 3,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(N) in the number of the user's rules",
     .summary = "Returns the rules of a user.",
     .syntax = "username"},
    help_subcommand("acl|help", "6.0.0"),
    {.name = "acl|list",
     .run = run_acl_list,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(N) in the number of users",
     .summary = "Lists the users and their rules in ACL file format."},
    {.name = "acl|load",
     .id = CommandId::kAclLoad,
     .run = run_acl_load,
     .waits_for_all = true,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(N) in the number of users",
     .summary = "Reloads the users from the ACL file. Nothing changes if the file has errors.",
     .audited = true},
    {.name = "acl|log",
     .run = run_acl_log,
     .arity = -2,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(N) in the number of entries",
     .summary = "Lists recent ACL denials, newest first, or clears the log.",
     .syntax = "[count | RESET]"},
    {.name = "acl|save",
     .run = run_acl_save,
     .waits_for_all = true,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(N) in the number of users",
     .summary = "Writes the users to the ACL file.",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .audited = true},
    {.name = "acl|setuser",
     .id = CommandId::kAclSetuser,
     .run = run_acl_setuser,
     .waits_for_all = true,
     .arity = -3,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(N) in the number of rules",
     .summary = "Creates a user or changes a user's rules.",
     .syntax = "username [rule [rule ...]]",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .audited = true},
    {.name = "acl|users",
     .run = run_acl_users,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "6.0.0",
     .complexity = "O(N) in the number of users",
     .summary = "Lists the names of the users."},
    {.name = "acl|whoami",
     .run = run_acl_whoami,
     .arity = 2,
     .flags = kAclQueryFlags,
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Returns the name of the connection's user."},
};

constexpr CommandSpec kAclCommands[] = {
    {.name = "acl",
     .arity = -2,
     .since = "6.0.0",
     .summary = "Manages users and their permissions.",
     .subcommands = kAclSubcommands},
};

}  // namespace

std::span<const CommandSpec> acl_commands() {
  return kAclCommands;
}

}  // namespace kindred::commands
