#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/rdb/payload.h"
#include "protocol/resp/glob.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/scripting/runtime/runner.h"
#include "server/scripting/shared_catalog.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/hub.h"
#include "server/session/procedures/procedure_call.h"
#include "server/session/procedures/worker_scripts.h"

namespace kindred::commands {
namespace {

// --- the busy scripts of all nodes ---

/// Implements SCRIPT KILL and FUNCTION KILL.
Async<> kill_busy_scripts(Call& call, bool of_functions) {
  AsyncTask::of(call).release_arguments();
  using Kind = notifications::PollQuery::Kind;
  notifications::PollQuery query{.kind = of_functions ? Kind::kKillFunctions : Kind::kKillScripts};
  const notifications::Tally tally = co_await poll_nodes(call, std::move(query));
  if (tally.contains(notifications::kill_result::kKilled)) {
    call.reply().ok();
  } else if (tally.contains(notifications::kill_result::kOtherKind)) {
    call.error(session::busy_error(!of_functions));
  } else {
    call.error("NOTBUSY No scripts in execution right now.");
  }
}

template <bool kOfFunctions>
void run_script_kill(Call& call) {
  start_async(call, [](Call& lasting) { return kill_busy_scripts(lasting, kOfFunctions); });
}

/// Reports the longest-running function in the cluster.
Async<> function_stats(Call& call) {
  AsyncTask::of(call).release_arguments();
  const auto table = call.hub().scripts().catalog().table();
  notifications::PollQuery query{.kind = notifications::PollQuery::Kind::kBusyFunctions};
  const notifications::Tally tally = co_await poll_nodes(call, std::move(query));
  uint64_t longest_ms = 0;
  std::string_view described;
  for (const auto& [description, ms] : tally) {
    if (ms >= longest_ms) {
      longest_ms = ms;
      described = description;
    }
  }
  resp::ReplyWriter& reply = call.reply();
  reply.map(2);
  reply.bulk("running_script");
  if (described.empty()) {
    reply.null();
  } else {
    reply.map(3);
    reply.raw(described);
    session::write_number_field(reply, "duration_ms", longest_ms);
  }
  reply.bulk("engines");
  reply.map(1);
  reply.bulk("LUA");
  reply.map(2);
  session::write_number_field(reply, "libraries_count", table->libraries.size());
  session::write_number_field(reply, "functions_count", table->functions.size());
}

// --- SCRIPT ---

/// Delays the reply to SCRIPT LOAD until all reachable nodes have received the script, because the
/// client may connect to any of them next.
Async<> await_other_nodes(Call& call, std::shared_ptr<const catalog::Script> loaded) {
  AsyncTask::of(call).release_arguments();
  const uint64_t until_ms = call.service().mono_ms() + call.hub().request_timeout_ms() / 2;
  for (bool asks = true; asks;) {
    notifications::PollQuery query{.kind = notifications::PollQuery::Kind::kLacksScript};
    query.names.push_back(loaded->sha);
    notifications::Tally missing = co_await poll_nodes(call, std::move(query));
    // A node that lacks the script may still be receiving it. A large script is sent in chunks, so
    // the query can arrive before the last chunk.
    asks = missing[""] != 0 && loaded->body.size() > kLargeValueBytes / 2 &&
           call.service().mono_ms() < until_ms &&
           call.hub().scripts().catalog().is_loaded(loaded->sha);
  }
  call.reply().bulk(loaded->sha);
}

void run_script_load(Call& call) {
  const bool was_loaded = call.hub().scripts().catalog().is_loaded(scripts::sha1_hex(call.arg(2)));
  const auto script = session::cache_script(call.hub().scripts(), call.arg(2));
  if (!script) {
    return call.error(script.error());
  }
  const std::optional<catalog::CatalogUpdate> update =
      call.hub().scripts().catalog().load_script(*script, call.service().cluster_now_ms());
  if (!update) {
    return call.error("ERR the script is larger than 64 MB; pass its data as arguments");
  }
  if (!was_loaded) {
    call.service().replicate_scripts(*update);
    if (call.may_wait() && !call.session().transaction().running()) {
      return start_async(call,
                         [script](Call& lasting) { return await_other_nodes(lasting, *script); });
    }
  }
  call.reply().bulk((*script)->sha);
}

void run_script_exists(Call& call) {
  scripting::SharedCatalog& store = call.hub().scripts().catalog();
  resp::ReplyWriter& reply = call.reply();
  reply.array(call.arg_count() - 2);
  for (const std::string_view sha : call.args().subspan(2)) {
    reply.integer(store.has_script(sha) ? 1 : 0);
  }
}

void run_script_flush(Call& call) {
  ArgumentReader args(call, 2);
  read_flush_mode(args, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  if (args.failed()) {
    return;
  }
  call.service().replicate_scripts(
      call.hub().scripts().catalog().flush_scripts(call.service().cluster_now_ms()));
  call.service().run_at_hubs(
      [](session::SessionHub& hub) { hub.scripts().engine().close_idle_runners(); });
  request_status(call, [](session::NodeService& service, ClientToken token) {
    service.confirm_script_flush(token);
  });
}

void run_script_debug(Call& call) {
  if (is_word(call.arg(2), "no")) {
    call.reply().ok();
  } else if (is_word(call.arg(2), "yes") || is_word(call.arg(2), "sync")) {
    call.error("ERR script debugging is not supported");
  } else {
    call.error("ERR Use SCRIPT DEBUG YES/SYNC/NO");
  }
}

constexpr CommandSpec kScriptSubcommands[] = {
    {.name = "script|debug",
     .run = run_script_debug,
     .arity = 3,
     .flags = {CommandFlag::kNoscript},
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Accepts only NO, because Kindred has no script debugger.",
     .syntax = "<YES | SYNC | NO>"},
    {.name = "script|exists",
     .run = run_script_exists,
     .arity = -3,
     .flags = {CommandFlag::kNoscript},
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Checks whether scripts are in this node's script cache.",
     .syntax = "sha1 [sha1 ...]",
     .tips = "request_policy:all_shards response_policy:agg_logical_and"},
    {.name = "script|flush",
     .id = CommandId::kScriptFlush,
     .run = run_script_flush,
     .arity = -2,
     .flags = {CommandFlag::kNoscript},
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Removes all scripts from the script cache of every node.",
     .syntax = "[ASYNC | SYNC]",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .audited = true},
    help_subcommand("script|help", "5.0.0"),
    {.name = "script|kill",
     .run = run_script_kill<false>,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kAllowBusy},
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary =
         "Stops busy scripts on any node, unless other clients can already see their writes.",
     .tips = "request_policy:all_shards response_policy:one_succeeded",
     .audited = true},
    {.name = "script|load",
     .id = CommandId::kScriptLoad,
     .run = run_script_load,
     .arity = 3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kStale},
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Loads a script on every node and returns its SHA-1 digest.",
     .syntax = "script",
     .tips = "request_policy:all_nodes response_policy:all_succeeded"},
};

// --- FUNCTION ---

using Policy = catalog::Catalog::Policy;
using Libraries = std::vector<std::shared_ptr<catalog::Library>>;

/// FUNCTION LOAD fails if a library's code runs for this many time slices of one millisecond. That
/// is ample, because the code only has to register its functions.
constexpr int kLoadTimeSlicesMax = 500;

ServiceRequest request_for(session::NodeService::LibraryChange change) {
  return [change = std::move(change)](session::NodeService& service, ClientToken token) {
    service.change_libraries(token, change);
  };
}

/// Returns the timestamp for a library change that this node makes now.
catalog::CatalogStamp stamp_of(Call& call) {
  return {call.service().cluster_now_ms(), call.service().self()};
}

/// Runs each library's code to discover its functions. On failure, writes an error reply and
/// returns false.
Async<bool> find_functions(Call& call, const Libraries& libraries) {
  const auto recycle = [&engine = call.hub().scripts().engine()](scripting::ScriptRunner* used) {
    engine.recycle(used);
  };
  const std::unique_ptr<scripting::ScriptRunner, decltype(recycle)> runner(
      call.hub().scripts().engine().take_runner(), recycle);
  if (runner == nullptr) {
    call.error("TRYAGAIN too many scripts are running on this node, nothing was applied");
    co_return false;
  }
  for (const std::shared_ptr<catalog::Library>& library : libraries) {
    if (library != libraries.front()) {
      co_await let_others_run(call);
    }
    runner->start_load(library);
    for (int slices = 1; runner->resume() != scripting::ScriptRunner::Pause::kEnd; ++slices) {
      if (slices == kLoadTimeSlicesMax) {
        runner->abort("FUNCTION LOAD timeout");
      }
      co_await let_others_run(call);
    }
    const Result<> loaded = runner->status();
    library->functions = runner->take_functions();
    if (!loaded || library->functions.empty()) {
      call.error(loaded ? "ERR No functions registered" : "ERR " + loaded.error());
      co_return false;
    }
  }
  co_return true;
}

/// Implements FUNCTION LOAD and FUNCTION RESTORE, which add either all the libraries or none.
Async<> add_libraries(Call& call, const Libraries& libraries, Policy policy, bool is_restore) {
  AsyncTask::of(call).release_arguments();
  const bool have_loaded = co_await find_functions(call, libraries);
  if (!have_loaded) {
    co_return;
  }
  const auto add = [libraries, policy, is_restore, stamp = stamp_of(call)](
                       catalog::Catalog& catalog) -> Result<catalog::CatalogUpdate> {
    catalog::Catalog::Change change =
        catalog.add_libraries({libraries.begin(), libraries.end()}, policy, stamp);
    if (!change.library.empty()) {
      // Redis quotes the name in errors from FUNCTION LOAD, but not in those from FUNCTION RESTORE.
      const std::string name = is_restore ? change.library : "'" + change.library + "'";
      return make_error("ERR Library " + name + " already exists");
    }
    if (!change.function.empty()) {
      return make_error("ERR Function " + change.function + " already exists");
    }
    if (!change.fits) {
      return make_error(
          "OOM the limit on the number or total size of libraries is reached; see FUNCTION FLUSH");
    }
    return std::move(change.update);
  };
  const ServiceRequest request = request_for(add);
  const NodeResponse response = co_await ask_node(call, request);
  if (!node_failed(call, response)) {
    is_restore ? call.reply().ok() : call.reply().bulk(libraries.front()->name);
  }
}

void start_adding(Call& call, const Libraries& libraries, Policy policy, bool is_restore) {
  start_async(call,
              [=](Call& lasting) { return add_libraries(lasting, libraries, policy, is_restore); });
}

/// The maximum size of a function library's source. Sending a larger one to the other nodes would
/// delay other cluster messages.
constexpr size_t kLibraryBytesMax = size_t{1} << 20;

Result<std::shared_ptr<catalog::Library>> read_library(std::string_view body) {
  auto library = scripts::make_library(body);
  if (library && body.size() > kLibraryBytesMax) {
    return make_error("the library '" + (*library)->name + "' is larger than 1 MB");
  }
  return library;
}

void run_function_load(Call& call) {
  const size_t last = call.arg_count() - 1;
  Policy policy = Policy::kAppend;
  for (size_t i = 2; i < last; ++i) {
    if (!is_word(call.arg(i), "replace")) {
      return call.error("ERR Unknown option given: " + std::string(call.arg(i)));
    }
    policy = Policy::kReplace;
  }
  const auto read = read_library(call.arg(last));
  if (!read) {
    return call.error("ERR " + read.error());
  }
  const std::shared_ptr<catalog::Library>& library = *read;
  scripting::SharedCatalog& libraries = call.hub().scripts().catalog();
  // Redis reports this before any error in the code.
  if (policy == Policy::kAppend && libraries.lease().covers(call.service().precise_us()) &&
      libraries.table()->libraries.contains(library->name) &&
      !libraries.with_lock([&](const catalog::Catalog& catalog) {
        return catalog.was_loaded_elsewhere(*library, call.service().self());
      })) {
    return call.error("ERR Library '" + library->name + "' already exists");
  }
  start_adding(call, {library}, policy, /*is_restore=*/false);
}

void run_function_delete(Call& call) {
  const auto remove = [name = std::string(call.arg(2)), stamp = stamp_of(call)](
                          catalog::Catalog& catalog) -> Result<catalog::CatalogUpdate> {
    if (auto update = catalog.delete_library(name, stamp)) {
      return std::move(*update);
    }
    return make_error("ERR Library not found");
  };
  request_status(call, request_for(remove));
}

void run_function_flush(Call& call) {
  ArgumentReader args(call, 2);
  args.require(args.left() <= 1, subcommand_error(call));
  read_flush_mode(args, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  if (!args.failed()) {
    request_status(call, request_for([stamp = stamp_of(call)](catalog::Catalog& catalog) {
                     return catalog.flush_libraries(stamp);
                   }));
  }
}

void run_function_dump(Call& call) {
  const auto table = call.hub().scripts().catalog().table();
  std::vector<std::string_view> bodies;
  bodies.reserve(table->libraries.size());
  for (const auto& [name, library] : table->libraries) {
    bodies.push_back(library->body);
  }
  call.reply().bulk(rdb::encode_functions(bodies));
}

void run_function_restore(Call& call) {
  ArgumentReader args(call, 3);
  args.require(args.left() <= 1, subcommand_error(call));
  Policy policy = Policy::kAppend;
  if (args.has_more()) {
    policy = args.one_of<Policy>(
        {{"flush", Policy::kFlush}, {"append", Policy::kAppend}, {"replace", Policy::kReplace}},
        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  }
  if (args.failed()) {
    return;
  }
  const auto bodies = rdb::decode_functions(call.arg(2), catalog::Catalog::kBytesMax);
  if (!bodies) {
    return call.error("ERR " + bodies.error());
  }
  Libraries libraries;
  libraries.reserve(bodies->size());
  for (const std::string& body : *bodies) {
    const auto library = read_library(body);
    if (!library) {
      return call.error("ERR " + library.error());
    }
    libraries.push_back(*library);
  }
  start_adding(call, libraries, policy, /*is_restore=*/true);
}

void write_function(resp::ReplyWriter& reply, const catalog::LibraryFunction& function) {
  reply.map(3);
  session::write_text_field(reply, "name", function.name);
  reply.bulk("description");
  write_bulk_or_null(reply, function.description);
  reply.bulk("flags");
  const std::vector<std::string_view> flags = scripts::names_of(function.flags);
  reply.set(flags.size());
  for (const std::string_view flag : flags) {
    reply.simple_string(flag);
  }
}

void write_library(resp::ReplyWriter& reply, const catalog::Library& library, bool with_code) {
  reply.map(with_code ? 4 : 3);
  session::write_text_field(reply, "library_name", library.name);
  session::write_text_field(reply, "engine", "LUA");
  reply.bulk("functions");
  reply.array(library.functions.size());
  for (const catalog::LibraryFunction& function : library.functions) {
    write_function(reply, function);
  }
  if (with_code) {
    session::write_text_field(reply, "library_code", library.body);
  }
}

void run_function_list(Call& call) {
  std::optional<std::string_view> pattern;
  bool with_code = false;
  ArgumentReader args(call, 2);
  while (args.has_more()) {
    if (!with_code && args.take("withcode")) {
      with_code = true;
    } else if (!pattern && args.take("libraryname")) {
      args.require(args.left() > 0, "ERR library name argument was not given");
      pattern = args.next();
    } else {
      args.fail("ERR Unknown argument " + std::string(args.next()));
    }
  }
  if (args.failed()) {
    return;
  }
  const auto table = call.hub().scripts().catalog().table();
  std::vector<const catalog::Library*> wanted;
  wanted.reserve(table->libraries.size());
  resp::GlobMatcher glob(resp::GlobCase::kInsensitive);
  for (const auto& [name, library] : table->libraries) {
    const resp::GlobMatch match = glob.match(pattern.value_or("*"), name);
    if (match == resp::GlobMatch::kTooCostly) {
      return call.error(resp::kGlobTooCostlyError);
    }
    if (match == resp::GlobMatch::kYes) {
      wanted.push_back(library.get());
    }
  }
  call.reply().array(wanted.size());
  for (const catalog::Library* library : wanted) {
    write_library(call.reply(), *library, with_code);
  }
}

constexpr CommandSpec kFunctionSubcommands[] = {
    {.name = "function|delete",
     .run = run_function_delete,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kNoscript},
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Deletes a library and its functions on every node.",
     .syntax = "library-name",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    {.name = "function|dump",
     .run = run_function_dump,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kNoscript},
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of functions",
     .summary = "Serializes all libraries for FUNCTION RESTORE on Kindred or Redis."},
    {.name = "function|flush",
     .run = run_function_flush,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kNoscript},
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of functions",
     .summary = "Deletes all libraries on every node.",
     .syntax = "[ASYNC | SYNC]",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    help_subcommand("function|help", "7.0.0"),
    {.name = "function|kill",
     .run = run_script_kill<true>,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kAllowBusy},
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Stops busy functions on any node, unless their writes are already visible.",
     .tips = "request_policy:all_shards response_policy:one_succeeded",
     .audited = true},
    {.name = "function|list",
     .run = run_function_list,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kNoscript},
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of functions",
     .summary = "Lists the libraries and their functions.",
     .syntax = "[LIBRARYNAME library-name-pattern] [WITHCODE]",
     .tips = "nondeterministic_output_order"},
    {.name = "function|load",
     .run = run_function_load,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kNoscript},
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Loads a library of functions on every node.",
     .syntax = "[REPLACE] function-code",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    {.name = "function|restore",
     .run = run_function_restore,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kNoscript},
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of functions in the payload",
     .summary = "Restores libraries from a FUNCTION DUMP payload produced by Kindred or Redis.",
     .syntax = "serialized-value [FLUSH | APPEND | REPLACE]",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    {.name = "function|stats",
     .run = run_async<function_stats>,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kAllowBusy},
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Reports the longest-running busy function, and counts libraries and functions.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
};

constexpr CommandSpec kScriptsCommands[] = {
    {.name = "eval",
     .id = CommandId::kEval,
     .run = session::run_as_procedure,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kStale, CommandFlag::kSkipMonitor,
               CommandFlag::kNoMandatoryKeys},
     .keys = counted_keys({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}, 2),
     .since = "2.6.0",
     .complexity = "Depends on the script",
     .summary = "Runs a Lua script.",
     .syntax = "script numkeys [key ...] [arg ...]"},
    {.name = "eval_ro",
     .id = CommandId::kEvalRo,
     .run = session::run_as_procedure,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kNoscript, CommandFlag::kStale,
               CommandFlag::kSkipMonitor, CommandFlag::kNoMandatoryKeys},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "7.0.0",
     .complexity = "Depends on the script",
     .summary = "Runs a read-only Lua script.",
     .syntax = "script numkeys [key ...] [arg ...]"},
    {.name = "evalsha",
     .id = CommandId::kEvalsha,
     .run = session::run_as_procedure,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kStale, CommandFlag::kSkipMonitor,
               CommandFlag::kNoMandatoryKeys},
     .keys = counted_keys({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}, 2),
     .since = "2.6.0",
     .complexity = "Depends on the script",
     .summary = "Runs a cached Lua script by its SHA-1 digest.",
     .syntax = "sha1 numkeys [key ...] [arg ...]"},
    {.name = "evalsha_ro",
     .id = CommandId::kEvalshaRo,
     .run = session::run_as_procedure,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kNoscript, CommandFlag::kStale,
               CommandFlag::kSkipMonitor, CommandFlag::kNoMandatoryKeys},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "7.0.0",
     .complexity = "Depends on the script",
     .summary = "Runs a cached read-only Lua script by its SHA-1 digest.",
     .syntax = "sha1 numkeys [key ...] [arg ...]"},
    {.name = "script",
     .arity = -2,
     .since = "2.6.0",
     .summary = "Manages Lua scripts.",
     .subcommands = kScriptSubcommands},
    {.name = "fcall",
     .id = CommandId::kFcall,
     .run = session::run_as_procedure,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kNoscript, CommandFlag::kStale, CommandFlag::kSkipMonitor,
               CommandFlag::kNoMandatoryKeys},
     .keys = counted_keys({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}, 2),
     .since = "7.0.0",
     .complexity = "Depends on the function",
     .summary = "Runs a function.",
     .syntax = "function numkeys [key ...] [arg ...]"},
    {.name = "fcall_ro",
     .id = CommandId::kFcallRo,
     .run = session::run_as_procedure,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kNoscript, CommandFlag::kStale,
               CommandFlag::kSkipMonitor, CommandFlag::kNoMandatoryKeys},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "7.0.0",
     .complexity = "Depends on the function",
     .summary = "Runs a read-only function.",
     .syntax = "function numkeys [key ...] [arg ...]"},
    {.name = "function",
     .arity = -2,
     .since = "7.0.0",
     .summary = "Manages function libraries.",
     .subcommands = kFunctionSubcommands},
};

}  // namespace

std::span<const CommandSpec> scripts_commands() {
  return kScriptsCommands;
}

}  // namespace kindred::commands
