#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/observers.h"

namespace kindred::commands {

namespace {

/// Returns whether `text` is one of Redis's client types. Only "normal" and "pubsub" occur in
/// Kindred.
bool is_client_type(std::string_view text) {
  for (const std::string_view type : {"normal", "master", "slave", "replica", "pubsub"}) {
    if (is_word(text, type)) {
      return true;
    }
  }
  return false;
}

/// The filters of CLIENT KILL and CLIENT LIST. An empty filter matches every client.
struct ClientFilter {
  std::vector<uint64_t> ids;  // Sorted.
  std::string peer_address;
  std::string local_address;
  std::string user;
  bool matches_nothing = false;
  std::optional<bool> is_subscriber;  // True for TYPE pubsub, and false for TYPE normal.
  bool skip_me = true;
  uint64_t created_by_ms = UINT64_MAX;  // MAXAGE, as a time on the cluster clock.

  bool matches(const session::Session& session) const {
    const session::ClientInfo& info = session.info();
    const bool id_matches = ids.empty() || std::ranges::binary_search(ids, info.id);
    return !matches_nothing && id_matches && info.created_ms <= created_by_ms &&
           (!is_subscriber || *is_subscriber == session.subscriber().has_subscriptions()) &&
           (peer_address.empty() || peer_address == info.peer_address) &&
           (local_address.empty() || local_address == info.local_address) &&
           (user.empty() || user == info.user);
  }
};

bool take_type(Call& call, std::string_view type, ClientFilter* filter) {
  if (!is_client_type(type)) {
    call.error("ERR Unknown client type '" + std::string(type) + "'");
    return false;
  }
  const bool is_supported = is_word(type, "normal") || is_word(type, "pubsub");
  filter->matches_nothing |=
      !is_supported || (filter->is_subscriber && *filter->is_subscriber != is_word(type, "pubsub"));
  filter->is_subscriber = is_word(type, "pubsub");
  return true;
}

/// Parses one filter of CLIENT KILL. On failure, writes an error reply and returns false.
bool take_kill_pair(Call& call, std::string_view name, std::string_view value,
                    ClientFilter* filter) {
  if (is_word(name, "id")) {
    const auto id = resp::parse_int64(value);
    if (!id || *id < 1) {
      call.error("ERR client-id should be greater than 0");
      return false;
    }
    filter->ids.assign(1, static_cast<uint64_t>(*id));
  } else if (is_word(name, "maxage")) {
    const auto age_s = resp::parse_int64(value);
    if (!age_s || *age_s < 1) {
      call.error(age_s ? "ERR maxage should be greater than 0"
                       : "ERR maxage is not an integer or out of range");
      return false;
    }
    const uint64_t now_ms = call.now_ms();
    filter->created_by_ms = now_ms - std::min(now_ms / 1000, static_cast<uint64_t>(*age_s)) * 1000;
  } else if (is_word(name, "type")) {
    return take_type(call, value, filter);
  } else if (is_word(name, "addr")) {
    filter->peer_address = value;
  } else if (is_word(name, "laddr")) {
    filter->local_address = value;
  } else if (is_word(name, "user")) {
    if (call.hub().users().find(value) == nullptr) {
      call.error("ERR No such user '" + std::string(value) + "'");
      return false;
    }
    filter->user = value;
  } else if (is_word(name, "skipme") && (is_word(value, "yes") || is_word(value, "no"))) {
    filter->skip_me = is_word(value, "yes");
  } else {
    call.error(error_text::kSyntax);
    return false;
  }
  return true;
}

std::optional<ClientFilter> kill_filter(Call& call) {
  ClientFilter filter;
  if (call.arg_count() == 3) {
    filter.peer_address = call.arg(2);
    filter.skip_me = false;
    return filter;
  }
  if (call.arg_count() % 2 != 0) {
    return reject_arguments(call, error_text::kSyntax);
  }
  for (size_t i = 2; i < call.arg_count(); i += 2) {
    if (!take_kill_pair(call, call.arg(i), call.arg(i + 1), &filter)) {
      return std::nullopt;
    }
  }
  return filter;
}

std::optional<ClientFilter> list_filter(Call& call) {
  ClientFilter filter;
  if (call.arg_count() == 2) {
    return filter;
  }
  if (call.arg_count() == 4 && is_word(call.arg(2), "type")) {
    if (!take_type(call, call.arg(3), &filter)) {
      return std::nullopt;
    }
    return filter;
  }
  if (call.arg_count() > 3 && is_word(call.arg(2), "id")) {
    for (size_t i = 3; i < call.arg_count(); ++i) {
      const auto id = resp::parse_int64(call.arg(i));
      if (!id) {
        return reject_arguments(call, "ERR Invalid client ID");
      }
      filter.ids.push_back(static_cast<uint64_t>(*id));
    }
    std::ranges::sort(filter.ids);
    return filter;
  }
  return reject_arguments(call, error_text::kSyntax);
}

/// Returns the CLIENT LIST lines of one worker thread.
std::string list_clients(session::SessionHub& hub, const ClientFilter& filter) {
  std::string lines;
  hub.sessions().for_each([&](const session::Session& session) {
    if (filter.matches(session)) {
      lines += session::client_line(session, hub.service().cluster_now_ms()) + "\n";
    }
  });
  return lines;
}

/// Merges the lines of all worker threads, with the oldest client first.
void render_client_list(Call& call, std::vector<std::string>& workers) {
  std::vector<std::pair<uint64_t, std::string_view>> lines;
  for (const std::string_view text : workers) {
    for (size_t begin = 0; begin < text.size();) {
      const size_t end = text.find('\n', begin) + 1;
      const std::string_view line = text.substr(begin, end - begin);
      const std::string_view id = line.substr(line.find('=') + 1);
      lines.emplace_back(resp::parse_int64(id.substr(0, id.find(' '))).value_or(0), line);
      begin = end;
    }
  }
  std::sort(lines.begin(), lines.end());
  std::string text;
  for (const auto& [id, line] : lines) {
    text += line;
  }
  call.reply().verbatim("txt", text);
}

/// Closes the matching connections of one worker thread, and returns their number. A client that
/// kills itself still receives the reply.
size_t kill_clients(session::SessionHub& hub, const ClientFilter& filter, uint64_t self) {
  size_t killed = 0;
  hub.sessions().for_each([&](session::Session& session) {
    const bool is_self = session.info().id == self;
    if (!filter.matches(session) || (filter.skip_me && is_self)) {
      return;
    }
    ++killed;
    if (is_self) {
      session.start_close("killed by CLIENT KILL");
    } else {
      session.kill("killed by CLIENT KILL");
    }
  });
  return killed;
}

void run_client_info(Call& call) {
  call.session().info().last_command = &call.spec();
  call.reply().verbatim("txt", session::client_line(call.session(), call.now_ms()) + "\n");
}

void run_client_list(Call& call) {
  auto filter = list_filter(call);
  if (filter) {
    call.session().info().last_command = &call.spec();
    query_workers(
        call, [filter](session::SessionHub& hub) { return list_clients(hub, *filter); },
        render_client_list);
  }
}

void run_client_kill(Call& call) {
  const auto filter = kill_filter(call);
  if (!filter) {
    return;
  }
  const auto visit = [filter, self = call.session().info().id](session::SessionHub& hub) {
    return std::to_string(kill_clients(hub, *filter, self));
  };
  const bool returns_count = call.arg_count() > 3;
  query_workers(call, visit, [returns_count](Call& later, std::vector<std::string>& workers) {
    int64_t killed = 0;
    for (const std::string& count : workers) {
      killed += resp::parse_int64(count).value_or(0);
    }
    if (returns_count) {
      later.reply().integer(killed);
    } else if (killed == 0) {
      later.error("ERR No such client");
    } else {
      later.reply().ok();
    }
  });
}

constexpr CommandSpec kClientSubcommands[] = {
    {.name = "client|caching",
     .run = run_client_caching,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Controls whether the keys of the next command are tracked.",
     .syntax = "<YES | NO>"},
    {.name = "client|getname",
     .run = run_client_getname,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.6.9",
     .complexity = "O(1)",
     .summary = "Returns the name of the connection."},
    {.name = "client|getredir",
     .run = run_client_getredir,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Returns the id of the client that receives invalidations, 0 if they are not "
                "redirected, or -1 if tracking is off."},
    help_subcommand("client|help", "5.0.0"),
    {.name = "client|id",
     .run = run_client_id,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Returns the id of the connection."},
    {.name = "client|info",
     .run = run_client_info,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Returns the CLIENT LIST entry of this connection.",
     .tips = "nondeterministic_output"},
    {.name = "client|kill",
     .run = run_client_kill,
     .waits_for_all = true,
     .arity = -3,
     .flags = kAdminFlags,
     .since = "2.4.0",
     .complexity = "O(N) in the number of connections",
     .summary = "Closes one connection by address, or all connections that match the filters.",
     .syntax = "<ip:port | [ID client-id] [TYPE <NORMAL | MASTER | SLAVE | REPLICA | PUBSUB>] "
               "[USER username] [ADDR ip:port] [LADDR ip:port] [SKIPME yes/no] [MAXAGE seconds]>",
     .audited = true},
    {.name = "client|list",
     .run = run_client_list,
     .arity = -2,
     .flags = kAdminFlags,
     .since = "2.4.0",
     .complexity = "O(N) in the number of connections",
     .summary = "Lists the open connections of this node, one per line.",
     .syntax = "[TYPE <NORMAL | MASTER | REPLICA | PUBSUB>] [ID client-id [client-id ...]]",
     .tips = "nondeterministic_output"},
    {.name = "client|no-evict",
     .run = run_client_noevict,
     .arity = 3,
     .flags = kAdminFlags,
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Controls whether the connection is exempt from maxmemory-clients eviction.",
     .syntax = "<ON | OFF>"},
    {.name = "client|no-touch",
     .run = run_client_notouch,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Controls whether the connection's commands count as uses of keys for eviction.",
     .syntax = "<ON | OFF>"},
    {.name = "client|pause",
     .run = run_client_pause,
     .waits_for_all = true,
     .arity = -3,
     .flags = kAdminFlags,
     .since = "2.9.50",
     .complexity = "O(1)",
     .summary = "Suspends commands on this node for a number of milliseconds.",
     .syntax = "timeout [WRITE | ALL]",
     .audited = true},
    {.name = "client|reply",
     .run = run_client_reply,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Turns replies to this connection on or off, or skips the next.",
     .syntax = "<ON | OFF | SKIP>"},
    {.name = "client|setinfo",
     .run = run_client_setinfo,
     .arity = 4,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Records the name or version of the client library.",
     .syntax = "<LIB-NAME libname | LIB-VER libver>",
     .tips = "request_policy:all_nodes response_policy:all_succeeded"},
    {.name = "client|setname",
     .run = run_client_setname,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.6.9",
     .complexity = "O(1)",
     .summary = "Names the connection.",
     .syntax = "connection-name",
     .tips = "request_policy:all_nodes response_policy:all_succeeded"},
    {.name = "client|tracking",
     .id = CommandId::kClientTracking,
     .run = run_client_tracking,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Controls invalidation messages for client-side caching. They cover changes made "
                "through any node.",
     .syntax =
         "<ON | OFF> [REDIRECT client-id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]"},
    {.name = "client|trackinginfo",
     .run = run_client_trackinginfo,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Returns the connection's client-side caching settings."},
    {.name = "client|unblock",
     .run = run_client_unblock,
     .arity = -3,
     .flags = kAdminFlags,
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Unblocks a client of this node that is waiting in a blocking command.",
     .syntax = "client-id [TIMEOUT | ERROR]"},
    {.name = "client|unpause",
     .run = run_client_unpause,
     .waits_for_all = true,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "6.2.0",
     .complexity = "O(N) in the number of waiting clients",
     .summary = "Ends CLIENT PAUSE."},
};

constexpr CommandSpec kClientsCommands[] = {
    {.name = "client",
     .arity = -2,
     .since = "2.4.0",
     .summary = "Inspects and manages client connections.",
     .subcommands = kClientSubcommands},
};

}  // namespace

std::span<const CommandSpec> clients_commands() {
  return kClientsCommands;
}

}  // namespace kindred::commands
