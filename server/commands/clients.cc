#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/families.h"
#include "server/commands/handlers.h"
#include "server/commands/options.h"
#include "server/session/client_list.h"

namespace kindred {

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
  std::vector<uint64_t> ids;
  std::string peer_address;
  std::string local_address;
  std::string user;
  bool nobody = false;
  std::optional<bool> listens;  // True for TYPE pubsub, and false for TYPE normal.
  bool skip_me = true;

  bool passes(const Session& session) const {
    const ClientInfo& info = session.info();
    const bool id_passes = ids.empty() || std::find(ids.begin(), ids.end(), info.id) != ids.end();
    return !nobody && id_passes && (!listens || *listens == !session.subscriptions().empty()) &&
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
  const bool is_ours = is_word(type, "normal") || is_word(type, "pubsub");
  filter->nobody |= !is_ours || (filter->listens && *filter->listens != is_word(type, "pubsub"));
  filter->listens = is_word(type, "pubsub");
  return true;
}

/// Parses one filter of CLIENT KILL. On failure, writes an error reply and returns false.
bool take_kill_pair(Call& call, std::string_view name, std::string_view value,
                    ClientFilter* filter) {
  if (is_word(name, "id")) {
    const auto id = parse_int64(value);
    if (!id || *id < 1) {
      call.error("ERR client-id should be greater than 0");
      return false;
    }
    filter->ids.assign(1, static_cast<uint64_t>(*id));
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
    call.error(error_text::kSyntax);
    return std::nullopt;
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
      const auto id = parse_int64(call.arg(i));
      if (!id) {
        call.error("ERR Invalid client ID");
        return std::nullopt;
      }
      filter.ids.push_back(static_cast<uint64_t>(*id));
    }
    return filter;
  }
  call.error(error_text::kSyntax);
  return std::nullopt;
}

/// Implements CLIENT LIST, which lists the clients of all workers, oldest first.
class ListClients final : public Task {
 public:
  explicit ListClients(ClientFilter filter) : filter_(std::move(filter)) {}

  void start(Call& call) override {
    call.call_service([this](NodeService& service, ClientToken token) {
      service.visit_hubs(token, [filter = std::move(filter_)](SessionHub& hub) {
        std::string lines;
        hub.for_each([&](const Session& session) {
          if (filter.passes(session)) {
            lines += client_line(session, hub.service().cluster_now_ms()) + "\n";
          }
        });
        return lines;
      });
    });
  }

  void keys_done(Call& call, std::vector<std::string>& workers) override {
    std::vector<std::pair<uint64_t, std::string_view>> lines;
    for (const std::string_view text : workers) {
      for (size_t begin = 0; begin < text.size();) {
        const size_t end = text.find('\n', begin) + 1;
        const std::string_view line = text.substr(begin, end - begin);
        const std::string_view id = line.substr(line.find('=') + 1);
        lines.emplace_back(parse_int64(id.substr(0, id.find(' '))).value_or(0), line);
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

 private:
  ClientFilter filter_;
};

/// Implements CLIENT KILL. A client that kills itself still receives the reply.
class KillClients final : public Task {
 public:
  KillClients(ClientFilter filter, bool returns_count)
      : filter_(std::move(filter)), returns_count_(returns_count) {}

  void start(Call& call) override {
    call.call_service([&](NodeService& service, ClientToken token) {
      service.visit_hubs(
          token, [filter = std::move(filter_), self = call.session().info().id](SessionHub& hub) {
            return std::to_string(end_clients(hub, filter, self));
          });
    });
  }

  void keys_done(Call& call, std::vector<std::string>& workers) override {
    int64_t killed = 0;
    for (const std::string& count : workers) {
      killed += parse_int64(count).value_or(0);
    }
    if (returns_count_) {
      call.reply().integer(killed);
    } else if (killed == 0) {
      call.error("ERR No such client");
    } else {
      call.reply().ok();
    }
  }

 private:
  static size_t end_clients(SessionHub& hub, const ClientFilter& filter, uint64_t self) {
    size_t ended = 0;
    hub.for_each([&](Session& session) {
      const bool is_self = session.info().id == self;
      if (!filter.passes(session) || (filter.skip_me && is_self)) {
        return;
      }
      ++ended;
      if (is_self) {
        session.start_close("killed by CLIENT KILL");
      } else {
        session.kill("killed by CLIENT KILL");
      }
    });
    return ended;
  }

  ClientFilter filter_;
  bool returns_count_;
};

void run_client_info(Call& call) {
  call.session().info().last_command = &call.spec();
  call.reply().verbatim("txt", client_line(call.session(), call.now_ms()) + "\n");
}

void run_client_list(Call& call) {
  auto filter = list_filter(call);
  if (filter) {
    call.session().info().last_command = &call.spec();
    call.start(std::make_unique<ListClients>(std::move(*filter)));
  }
}

void run_client_kill(Call& call) {
  auto filter = kill_filter(call);
  if (filter) {
    call.start(std::make_unique<KillClients>(std::move(*filter), call.arg_count() > 3));
  }
}

constexpr CommandSpec kClientSubcommands[] = {
    {.name = "client|caching",
     .id = CommandId::kClientCaching,
     .run = run_client_caching,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Controls whether the keys of the next command are tracked.",
     .syntax = "<YES | NO>"},
    {.name = "client|getname",
     .id = CommandId::kClientGetname,
     .run = run_client_getname,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "2.6.9",
     .complexity = "O(1)",
     .summary = "Returns the name of the connection."},
    {.name = "client|getredir",
     .id = CommandId::kClientGetredir,
     .run = run_client_getredir,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Returns the id of the client that receives invalidations, 0 if they are not "
                "redirected, or -1 if tracking is off."},
    {.name = "client|help",
     .id = CommandId::kClientHelp,
     .run = run_help,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Lists the subcommands."},
    {.name = "client|id",
     .id = CommandId::kClientId,
     .run = run_client_id,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Returns the id of the connection."},
    {.name = "client|info",
     .id = CommandId::kClientInfo,
     .run = run_client_info,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Returns the CLIENT LIST entry of this connection.",
     .tips = "nondeterministic_output"},
    {.name = "client|kill",
     .id = CommandId::kClientKill,
     .run = run_client_kill,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "2.4.0",
     .complexity = "O(N) in the number of connections",
     .summary = "Closes one connection by address, or all connections that match the filters.",
     .syntax = "<ip:port | [ID client-id] [TYPE <NORMAL | MASTER | SLAVE | REPLICA | PUBSUB>] "
               "[USER username] [ADDR ip:port] [LADDR ip:port] [SKIPME yes/no]>"},
    {.name = "client|list",
     .id = CommandId::kClientList,
     .run = run_client_list,
     .arity = -2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "2.4.0",
     .complexity = "O(N) in the number of connections",
     .summary = "Lists the open connections of this node, one per line.",
     .syntax = "[TYPE <NORMAL | MASTER | REPLICA | PUBSUB>] [ID client-id [client-id ...]]",
     .tips = "nondeterministic_output"},
    {.name = "client|no-evict",
     .id = CommandId::kClientNoEvict,
     .run = run_client_noevict,
     .arity = 3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Controls whether the connection is exempt from maxmemory-clients eviction.",
     .syntax = "<ON | OFF>"},
    {.name = "client|no-touch",
     .id = CommandId::kClientNoTouch,
     .run = run_client_notouch,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Has no effect, because Kindred does not record when keys are read.",
     .syntax = "<ON | OFF>"},
    {.name = "client|pause",
     .id = CommandId::kClientPause,
     .run = run_client_pause,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "2.9.50",
     .complexity = "O(1)",
     .summary = "Suspends commands on this node for a number of milliseconds.",
     .syntax = "timeout [WRITE | ALL]"},
    {.name = "client|reply",
     .id = CommandId::kClientReply,
     .run = run_client_reply,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Turns replies to this connection on or off, or skips the next.",
     .syntax = "<ON | OFF | SKIP>"},
    {.name = "client|setinfo",
     .id = CommandId::kClientSetinfo,
     .run = run_client_setinfo,
     .arity = 4,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Records the name or version of the client library.",
     .syntax = "<LIB-NAME libname | LIB-VER libver>"},
    {.name = "client|setname",
     .id = CommandId::kClientSetname,
     .run = run_client_setname,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "2.6.9",
     .complexity = "O(1)",
     .summary = "Names the connection.",
     .syntax = "connection-name"},
    {.name = "client|tracking",
     .id = CommandId::kClientTracking,
     .run = run_client_tracking,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "6.0.0",
     .complexity = "O(1)",
     .summary = "Controls invalidation messages for client-side caching. They cover changes made "
                "through any node.",
     .syntax =
         "<ON | OFF> [REDIRECT client-id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]"},
    {.name = "client|trackinginfo",
     .id = CommandId::kClientTrackinginfo,
     .run = run_client_trackinginfo,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Returns the connection's client-side caching settings."},
    {.name = "client|unblock",
     .id = CommandId::kClientUnblock,
     .run = run_client_unblock,
     .arity = -3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Unblocks a client of this node that is waiting in a blocking command.",
     .syntax = "client-id [TIMEOUT | ERROR]"},
    {.name = "client|unpause",
     .id = CommandId::kClientUnpause,
     .run = run_client_unpause,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .group = "connection",
     .since = "6.2.0",
     .complexity = "O(N) in the number of waiting clients",
     .summary = "Ends CLIENT PAUSE."},
};

constexpr CommandSpec kClientsCommands[] = {
    {.name = "client",
     .id = CommandId::kClient,
     .arity = -2,
     .group = "connection",
     .since = "2.4.0",
     .complexity = "Depends on the subcommand",
     .summary = "Inspects and manages client connections.",
     .subcommands = kClientSubcommands},
};

}  // namespace

std::span<const CommandSpec> clients_commands() {
  return kClientsCommands;
}

}  // namespace kindred
