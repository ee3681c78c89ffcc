#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/rdb/payload.h"
#include "protocol/resp/glob.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/commands/scripting/library_load.h"
#include "server/scripting/shared_catalog.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/transactions/procedure_call.h"

namespace kindred::commands {

namespace {

using Policy = catalog::Catalog::Policy;

/// The maximum size of a function library's source. Sending a larger one to the other nodes would
/// delay other cluster messages.
constexpr size_t kLibraryBytesMax = size_t{1} << 20;

/// Parses a library's source. On failure, writes an error reply and returns null.
std::shared_ptr<catalog::Library> read_library(Call& call, std::string_view body) {
  std::string error;
  std::shared_ptr<catalog::Library> library = scripts::make_library(body, &error);
  if (library == nullptr) {
    call.error("ERR " + error);
  } else if (body.size() > kLibraryBytesMax) {
    call.error("ERR the library '" + library->name + "' is larger than 1 MB");
    return nullptr;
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
  std::shared_ptr<catalog::Library> library = read_library(call, call.arg(last));
  if (library == nullptr) {
    return;
  }
  scripting::SharedCatalog& libraries = call.hub().scripts().catalog();
  if (policy == Policy::kAppend && libraries.table()->libraries.contains(library->name) &&
      !libraries.with_lock([&](const catalog::Catalog& catalog) {
        return catalog.was_loaded_elsewhere(*library, call.service().self());
      })) {
    return call.error("ERR Library '" + library->name + "' already exists");
  }
  call.start(std::make_unique<LoadLibraries>(call, std::vector{std::move(library)}, policy,
                                             LoadLibraries::From::kText));
}

void run_function_delete(Call& call) {
  if (reject_without_majority(call)) {
    return;
  }
  auto update = call.hub().scripts().catalog().with_lock([&](catalog::Catalog& catalog) {
    return catalog.delete_library(call.arg(2), stamp_of(call));
  });
  if (update) {
    replicate_libraries(call, std::move(*update));
  } else {
    call.error("ERR Library not found");
  }
}

void run_function_flush(Call& call) {
  if (call.arg_count() > 3) {
    call.error(subcommand_arity_error(*find_command("function"), call.arg(1)));
  } else if (call.arg_count() == 3 && !is_word(call.arg(2), "sync") &&
             !is_word(call.arg(2), "async")) {
    call.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  } else if (!reject_without_majority(call)) {
    replicate_libraries(call,
                        call.hub().scripts().catalog().with_lock([&](catalog::Catalog& catalog) {
                          return catalog.flush_libraries(stamp_of(call));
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
  if (call.arg_count() > 4) {
    return call.error(subcommand_arity_error(*find_command("function"), call.arg(1)));
  }
  Policy policy = Policy::kAppend;
  if (call.arg_count() == 4 && is_word(call.arg(3), "flush")) {
    policy = Policy::kFlush;
  } else if (call.arg_count() == 4 && is_word(call.arg(3), "replace")) {
    policy = Policy::kReplace;
  } else if (call.arg_count() == 4 && !is_word(call.arg(3), "append")) {
    return call.error(
        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  }
  const auto bodies = rdb::decode_functions(call.arg(2), catalog::Catalog::kBytesMax);
  if (!bodies) {
    return call.error("ERR " + bodies.error());
  }
  std::vector<std::shared_ptr<catalog::Library>> libraries;
  libraries.reserve(bodies->size());
  for (const std::string& body : *bodies) {
    libraries.push_back(read_library(call, body));
    if (libraries.back() == nullptr) {
      return;
    }
  }
  call.start(std::make_unique<LoadLibraries>(call, std::move(libraries), policy,
                                             LoadLibraries::From::kDump));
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
  for (size_t i = 2; i < call.arg_count(); ++i) {
    if (!with_code && is_word(call.arg(i), "withcode")) {
      with_code = true;
    } else if (!pattern && is_word(call.arg(i), "libraryname")) {
      if (++i == call.arg_count()) {
        return call.error("ERR library name argument was not given");
      }
      pattern = call.arg(i);
    } else {
      return call.error("ERR Unknown argument " + std::string(call.arg(i)));
    }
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
     .run = run_function_kill,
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
     .run = run_function_stats,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kAllowBusy},
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Reports the longest-running busy function, and counts libraries and functions.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
};

constexpr CommandSpec kFunctionsCommands[] = {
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

std::span<const CommandSpec> functions_commands() {
  return kFunctionsCommands;
}

}  // namespace kindred::commands
