#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/observers.h"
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

/// Checks a name that CLIENT LIST, SLOWLOG and the log will repeat. The error is about `what`.
void check_client_name(ArgumentReader& args, std::string_view name,
                       std::string_view what = "Client names") {
  constexpr size_t kClientNameBytesMax = 1024;
  if (!std::ranges::all_of(name, [](char byte) { return byte >= '!' && byte <= '~'; })) {
    args.fail("ERR " + std::string(what) +
              " cannot contain spaces, newlines or special characters.");
  } else if (name.size() > kClientNameBytesMax) {
    args.fail("ERR " + std::string(what) + " cannot be longer than 1024 characters.");
  }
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
  ArgumentReader args(call, 1);
  const int64_t version = args.has_more() ? args.integer(error_text::kProtoNotAnInteger)
                                          : static_cast<int64_t>(session.resp_version());
  args.require(version == 2 || version == 3, error_text::kNoProto);
  std::span<const std::string_view> login;  // The user name and the password.
  std::optional<std::string_view> name;
  while (args.has_more()) {
    if (args.take("auth", 2)) {
      login = args.next(2);
    } else if (args.take("setname", 1)) {
      name = args.next();
    } else {
      args.fail("ERR Syntax error in HELLO option '" + std::string(args.next()) + "'");
    }
  }
  check_client_name(args, name.value_or(""));
  if (args.failed() || (!login.empty() && !authenticate(call, login[0], login[1]))) {
    return;
  }
  if (session.login_needed() && !session.info().is_sentinel) {
    return call.error(error_text::kHelloNoAuth);
  }
  if (name) {
    session.info().name = *name;
  }
  session.replies().writer().set_version(static_cast<resp::RespVersion>(version));
  render_hello(call);
}

constexpr CommandFlags kBeforeLoginFlags = {CommandFlag::kNoscript, CommandFlag::kLoading,
                                            CommandFlag::kStale,    CommandFlag::kFast,
                                            CommandFlag::kNoAuth,   CommandFlag::kAllowBusy};

void run_client_id(Call& call) {
  call.reply().integer(static_cast<int64_t>(call.session().info().id));
}

void run_client_getname(Call& call) {
  const std::string& name = call.session().info().name;
  name.empty() ? call.reply().null() : call.reply().bulk(name);
}

void run_client_setname(Call& call) {
  ArgumentReader args(call, 2);
  check_client_name(args, call.arg(2));
  if (!args.failed()) {
    call.session().info().name = call.arg(2);
    call.reply().ok();
  }
}

void run_client_setinfo(Call& call) {
  ArgumentReader args(call, 2);
  const bool is_name = args.either("lib-name", "lib-ver",
                                   "ERR Unrecognized option '" + std::string(call.arg(2)) + "'");
  check_client_name(args, call.arg(3), call.arg(2));
  if (!args.failed()) {
    session::ClientInfo& info = call.session().info();
    (is_name ? info.lib_name : info.lib_version) = call.arg(3);
    call.reply().ok();
  }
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

// --- CLIENT NO-EVICT, NO-TOUCH, IGNORE-EXPIRY, PIPELINE-ORDER, UNBLOCK, PAUSE and UNPAUSE ---

void run_client_noevict(Call& call) {
  ArgumentReader args(call, 2);
  if (const bool is_on = args.either("on", "off"); !args.failed()) {
    call.session().info().evictable = !is_on;
    call.reply().ok();
  }
}

void run_client_ignore_expiry(Call& call) {
  ArgumentReader args(call, 2);
  const bool is_on = args.either("on", "off");
  if (args.failed()) {
    return;
  }
  if (const auto* cluster = call.hub().gateway().cluster();
      is_on && cluster != nullptr && !cluster->keeps_expired_data()) {
    return call.error(
        "ERR expired data is not kept, because unfinished-import is not set; "
        "run kindred-ctl import --follow, which sets it");
  }
  call.session().info().ignores_expiry = is_on;
  call.reply().ok();
}

void run_client_pipeline_order(Call& call) {
  ArgumentReader args(call, 2);
  if (const bool is_strict = args.either("strict", "partition"); !args.failed()) {
    call.session().info().has_strict_order = is_strict;
    call.reply().ok();
  }
}

void run_client_notouch(Call& call) {
  ArgumentReader args(call, 2);
  if (const bool is_on = args.either("on", "off"); !args.failed()) {
    call.session().info().no_touch = is_on;
    call.reply().ok();
  }
}

void run_client_unblock(Call& call) {
  ArgumentReader args(call, 3);
  args.require(args.left() <= 1, arity_error(call.spec()));
  const bool sends_error =
      args.has_more() &&
      args.either("error", "timeout", "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const auto client = static_cast<uint64_t>(args.at(2).integer());
  if (args.failed()) {
    return;
  }
  const auto end = sends_error ? session::WaitEnd::kUnblocked : session::WaitEnd::kTimeout;
  using session::Unblocking;
  const auto text_of = [](Unblocking result) { return std::to_string(static_cast<int>(result)); };
  const auto unblock = [=](session::SessionHub& hub, const auto& answer) {
    hub.unblock_client(client, end, [=](Unblocking result) { answer(text_of(result)); });
  };
  // The blocked client may belong to any worker thread.
  request_strings(
      call,
      [unblock](session::NodeService& service, ClientToken token) {
        service.ask_hubs(token, unblock);
      },
      [text_of](Call& later, std::vector<std::string>& workers) {
        if (std::ranges::contains(workers, text_of(Unblocking::kUndecided))) {
          return later.error(
              "NOQUORUM the client stops waiting as soon as its keys have a leader, unless it has "
              "already been served");
        }
        later.reply().integer(std::ranges::count(workers, text_of(Unblocking::kUnblocked)));
      });
}

void run_client_pause(Call& call) {
  ArgumentReader args(call, 3);
  args.require(args.left() <= 1, subcommand_error(call));
  const bool only_writes =
      args.has_more() && args.either("write", "all", "ERR CLIENT PAUSE mode must be WRITE or ALL");
  const uint64_t for_ms = read_timeout_ms(args.at(2), call.service().mono_us() / 1000);
  if (!args.failed()) {
    update_workers(
        call, [for_ms, only_writes](session::SessionHub& hub) { hub.pause(for_ms, only_writes); });
  }
}

void run_client_unpause(Call& call) {
  update_workers(call, [](session::SessionHub& hub) { hub.end_pause(); });
}

// --- client-side caching ---

using Prefixes = decltype(session::TrackingOptions::prefixes);

constexpr std::string_view kNoTarget = "ERR The client ID you want redirect to does not exist";
constexpr std::string_view kNoOverlap = "'. Prefixes for a single client must not overlap.";
constexpr std::string_view kNoSwitch =
    " before disabling tracking for this client, and then re-enabling it with a different mode.";

/// Implements CLIENT TRACKING ON. It looks for the REDIRECT client on all worker threads and
/// enables tracking. Before it replies, it waits until the other nodes know that they must report
/// changed keys to this node. It keeps its arguments, so that the connection's later commands read
/// no key before tracking is active.
Async<> start_tracking(Call& call, session::TrackingOptions options) {
  if (options.redirect != 0) {
    const auto find = [id = options.redirect](session::NodeService& service, ClientToken token) {
      service.visit_hubs(token, [id](session::SessionHub& hub) {
        return std::string(hub.tracking().add_target(id) ? "1" : "");
      });
    };
    const NodeResponse workers = co_await ask_node(call, find);
    if (std::ranges::count(std::get<std::vector<std::string>>(workers), "1") == 0 ||
        call.session().lifecycle().is_closed()) {
      co_return call.error(kNoTarget);
    }
  }
  call.hub().tracking().start(call.session(), std::move(options));
  notifications::PollQuery barrier;
  co_await poll_nodes(call, std::move(barrier));
  call.reply().ok();
}

/// Reads the options, and stores the PREFIX arguments in `prefixes` unchecked.
session::TrackingOptions read_tracking_options(ArgumentReader& args,
                                               std::vector<std::string>* prefixes) {
  session::TrackingOptions options;
  const Keyword<bool*> modes[] = {{"bcast", &options.broadcasts},
                                  {"optin", &options.opts_in},
                                  {"optout", &options.opts_out},
                                  {"noloop", &options.no_loop}};
  while (args.has_more()) {
    if (args.take("redirect", 1)) {
      args.require(options.redirect == 0,
                   "ERR A client can only redirect to a single other client");
      const int64_t id = args.integer();
      args.require(id > 0, kNoTarget);
      options.redirect = static_cast<uint64_t>(id);
    } else if (args.take("prefix", 1)) {
      prefixes->emplace_back(args.next());
    } else if (const auto mode = args.take(modes)) {
      **mode = true;
    } else {
      args.fail();
    }
  }
  return options;
}

/// Checks the combination of options. `tracker` is null if tracking is off so far.
void check_modes(ArgumentReader& args, const session::TrackingOptions& options,
                 const session::Tracker* tracker) {
  const session::TrackingOptions& before = tracker != nullptr ? tracker->options : options;
  args.require(before.broadcasts == options.broadcasts,
               "ERR You can't switch BCAST mode on/off" + std::string(kNoSwitch));
  args.require(!options.broadcasts || !(options.opts_in || options.opts_out),
               "ERR OPTIN and OPTOUT are not compatible with BCAST");
  args.require(!options.opts_in || !options.opts_out, "ERR You can't use both OPTIN and OPTOUT");
  args.require(!(options.opts_in && before.opts_out) && !(options.opts_out && before.opts_in),
               "ERR You can't switch OPTIN/OPTOUT mode" + std::string(kNoSwitch));
}

/// Returns an entry that starts with `prefix` or is itself a prefix of it, or null if there is
/// none.
const std::string* overlapping(const Prefixes& among, const std::string& prefix) {
  const auto above = among.lower_bound(prefix);
  if (above != among.begin() && prefix.starts_with(*std::prev(above))) {
    return &*std::prev(above);
  }
  return above != among.end() && above->starts_with(prefix) ? &*above : nullptr;
}

std::string overlap_error(const std::string& one, const char* which, const std::string& other) {
  return "ERR Prefix '" + one + "' overlaps with " + which + " prefix '" + other +
         std::string(kNoOverlap);
}

void add_prefixes(ArgumentReader& args, const std::vector<std::string>& given, Prefixes* known) {
  Prefixes added;
  for (const std::string& prefix : given) {
    if (const std::string* other = overlapping(*known, prefix)) {
      return args.fail(overlap_error(prefix, "an existing", *other));
    }
    if (const std::string* other = overlapping(added, prefix)) {
      return args.fail(overlap_error(*other, "another provided", prefix));
    }
    added.insert(prefix);
  }
  known->merge(given.empty() ? Prefixes{""} : std::move(added));
}

int64_t redirect_of(const session::Tracker* tracker) {
  return tracker != nullptr ? static_cast<int64_t>(tracker->options.redirect) : -1;
}

std::vector<std::string_view> tracking_flags(const session::Tracker& tracker) {
  const session::TrackingOptions& options = tracker.options;
  const std::pair<bool, std::string_view> all[] = {
      {true, "on"},
      {options.broadcasts, "bcast"},
      {options.opts_in, "optin"},
      {options.opts_in && tracker.caching, "caching-yes"},
      {options.opts_out, "optout"},
      {options.opts_out && tracker.caching, "caching-no"},
      {options.no_loop, "noloop"},
      {tracker.is_redirect_broken, "broken_redirect"}};
  std::vector<std::string_view> flags;
  for (const auto& [is_set, flag] : all) {
    if (is_set) {
      flags.push_back(flag);
    }
  }
  return flags;
}

void run_client_tracking(Call& call) {
  ArgumentReader args(call, 3);
  std::vector<std::string> prefixes;
  session::TrackingOptions options = read_tracking_options(args, &prefixes);
  if (!args.at(2).either("on", "off") && args.is_ok()) {
    call.hub().tracking().stop(call.session());
    return call.reply().ok();
  }
  const session::Tracker* tracker = call.session().tracker();
  args.require(prefixes.empty() || options.broadcasts,
               "ERR PREFIX option requires BCAST mode to be enabled");
  check_modes(args, options, tracker);
  if (options.broadcasts) {
    options.prefixes = tracker != nullptr ? tracker->options.prefixes : Prefixes();
    add_prefixes(args, prefixes, &options.prefixes);
  }
  if (!args.failed()) {
    start_async(call, [options](Call& lasting) { return start_tracking(lasting, options); });
  }
}

void run_client_trackinginfo(Call& call) {
  const session::Tracker* tracker = call.session().tracker();
  const auto flags =
      tracker != nullptr ? tracking_flags(*tracker) : std::vector<std::string_view>{"off"};
  resp::ReplyWriter& reply = call.reply();
  reply.map(3);
  reply.bulk("flags");
  reply.set(flags.size());
  for (const std::string_view flag : flags) {
    reply.bulk(flag);
  }
  reply.bulk("redirect");
  reply.integer(redirect_of(tracker));
  reply.bulk("prefixes");
  const Prefixes prefixes = tracker != nullptr ? tracker->options.prefixes : Prefixes();
  write_bulks(reply, prefixes);
}

void run_client_getredir(Call& call) {
  call.reply().integer(redirect_of(call.session().tracker()));
}

void run_client_caching(Call& call) {
  session::Tracker* tracker = call.session().tracker();
  const bool is_yes = is_word(call.arg(2), "yes");
  if (tracker == nullptr) {
    call.error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  } else if (!is_yes && !is_word(call.arg(2), "no")) {
    call.error(error_text::kSyntax);
  } else if (is_yes && !tracker->options.opts_in) {
    call.error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  } else if (!is_yes && !tracker->options.opts_out) {
    call.error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  } else {
    tracker->caching = true;
    call.reply().ok();
  }
}

// --- CLIENT LIST and CLIENT KILL ---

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

/// Reads one of Redis's client types. Only "normal" and "pubsub" occur in Kindred.
void read_client_type(ArgumentReader& args, ClientFilter* filter) {
  if (const auto is_subscriber = args.take<bool>({{"pubsub", true}, {"normal", false}})) {
    filter->matches_nothing |= filter->is_subscriber == !*is_subscriber;
    filter->is_subscriber = is_subscriber;
  } else if (args.take("master") || args.take("slave") || args.take("replica")) {
    filter->matches_nothing = true;
  } else {
    args.fail("ERR Unknown client type '" + std::string(args.next()) + "'");
  }
}

std::optional<ClientFilter> kill_filter(Call& call) {
  ClientFilter filter;
  ArgumentReader args(call, 2);
  if (args.left() == 1) {
    filter.peer_address = args.next();
    filter.skip_me = false;
  }
  args.require(args.left() % 2 == 0);
  while (args.has_more()) {
    if (args.take("id")) {
      filter.ids.assign(1, args.integer_at_least(1, "ERR client-id should be greater than 0"));
    } else if (args.take("maxage")) {
      const int64_t age_s = args.integer("ERR maxage is not an integer or out of range");
      args.require(age_s >= 1, "ERR maxage should be greater than 0");
      const uint64_t now_ms = call.now_ms();
      filter.created_by_ms = now_ms - std::min(now_ms / 1000, static_cast<uint64_t>(age_s)) * 1000;
    } else if (args.take("type")) {
      read_client_type(args, &filter);
    } else if (args.take("addr")) {
      filter.peer_address = args.next();
    } else if (args.take("laddr")) {
      filter.local_address = args.next();
    } else if (args.take("user")) {
      filter.user = args.next();
      args.require(call.hub().users().find(filter.user) != nullptr,
                   "ERR No such user '" + filter.user + "'");
    } else if (args.take("skipme")) {
      filter.skip_me = args.either("yes", "no");
    } else {
      args.fail();
    }
  }
  return args.checked(std::move(filter));
}

std::optional<ClientFilter> list_filter(Call& call) {
  ClientFilter filter;
  ArgumentReader args(call, 2);
  if (args.left() == 2 && args.take("type")) {
    read_client_type(args, &filter);
  } else if (args.take("id", 1)) {
    while (args.has_more()) {
      filter.ids.push_back(static_cast<uint64_t>(args.integer("ERR Invalid client ID")));
    }
    std::ranges::sort(filter.ids);
  }
  args.require(args.left() == 0);
  return args.checked(std::move(filter));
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
    {.name = "client|ignore-expiry",
     .run = run_client_ignore_expiry,
     .arity = 3,
     .flags = kAdminFlags,
     .since = "0.11.0",
     .complexity = "O(1)",
     .summary = "Lets the scans and transactions of a live import see expired data. Their expiry "
                "times must be absolute.",
     .syntax = "<ON | OFF>"},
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
    {.name = "client|pipeline-order",
     .run = run_client_pipeline_order,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary =
         "Sets whether the connection's commands take effect in order over all keys, or only "
         "within each log group.",
     .syntax = "<STRICT | PARTITION>"},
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
    {.name = "client",
     .arity = -2,
     .since = "2.4.0",
     .summary = "Inspects and manages client connections.",
     .subcommands = kClientSubcommands},
};

}  // namespace

std::span<const CommandSpec> connection_commands() {
  return kConnectionCommands;
}

}  // namespace kindred::commands
