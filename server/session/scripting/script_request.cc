#include "server/session/scripting/script_request.h"

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/session/scripting/worker_scripts.h"

namespace kindred::session {

namespace {

constexpr std::string_view kNoScript = "NOSCRIPT No matching script. Please use EVAL.";

// Parses the numkeys argument. Like the two parsers below, it returns the error reply, or an empty
// string on success.

std::string parse_key_count(std::span<const std::string_view> args, std::string_view not_a_number,
                            ScriptRequest* request) {
  const auto count = resp::parse_int64(args[2]);
  if (!count) {
    return std::string(not_a_number);
  }
  if (*count > static_cast<int64_t>(args.size() - kFirstScriptKey)) {
    return "ERR Number of keys can't be greater than number of args";
  }
  request->key_count = static_cast<size_t>(*count);
  return *count < 0 ? "ERR Number of keys can't be negative" : "";
}

std::string parse_eval(WorkerScripts& scripts, bool by_sha, std::span<const std::string_view> args,
                       ScriptRequest* request, catalog::ScriptFlags* flags) {
  constexpr size_t kShaLength = 40;
  if (by_sha && args[1].size() != kShaLength) {
    return std::string(kNoScript);
  }
  std::string error = parse_key_count(args, commands::error_text::kNotAnInteger, request);
  if (!error.empty()) {
    return error;
  }
  request->script =
      by_sha ? scripts.catalog().find_script(args[1]) : cache_script(scripts, args[1], &error);
  if (request->script == nullptr) {
    return by_sha ? std::string(kNoScript) : error;
  }
  request->sha = request->script->sha;
  request->body = request->script->body;
  *flags = request->script->flags;
  return {};
}

std::string parse_fcall(WorkerScripts& scripts, std::span<const std::string_view> args,
                        ScriptRequest* request, catalog::ScriptFlags* flags) {
  const auto table = scripts.catalog().table();
  const catalog::LibraryTable::Function* const found = table->find(args[1]);
  if (found == nullptr) {
    return "ERR Function not found";
  }
  request->library = found->library;
  request->sha = found->library->sha;
  request->body = found->library->body;
  request->function = found->function->name;
  *flags = found->function->flags;
  return parse_key_count(args, "ERR Bad number of keys provided", request);
}

}  // namespace

std::shared_ptr<const catalog::Script> cache_script(WorkerScripts& scripts, std::string_view body,
                                                    std::string* error) {
  std::shared_ptr<const catalog::Script> known =
      scripts.catalog().find_script(scripts.sha_of(body));
  if (known != nullptr) {
    return known;
  }
  const auto made = scripts::make_script(body);
  const Result<> checked = made ? scripts.engine().check_syntax(**made) : make_error(made.error());
  if (!checked) {
    *error = "ERR " + checked.error();
    return nullptr;
  }
  known = *made;
  scripts.catalog().cache_script(known);
  return known;
}

std::optional<ScriptRequest> parse_script_request(WorkerScripts& scripts,
                                                  const commands::CommandSpec& spec,
                                                  std::span<const std::string_view> args,
                                                  std::string* error) {
  ScriptRequest request;
  catalog::ScriptFlags flags;
  const bool by_sha =
      spec.id == commands::CommandId::kEvalsha || spec.id == commands::CommandId::kEvalshaRo;
  *error = spec.id == commands::CommandId::kFcall || spec.id == commands::CommandId::kFcallRo
               ? parse_fcall(scripts, args, &request, &flags)
               : parse_eval(scripts, by_sha, args, &request, &flags);
  const bool is_ro_command = spec.has(commands::CommandFlag::kReadonly);
  if (error->empty() && is_ro_command && flags.are_given && !flags.no_writes) {
    *error = "ERR Can not execute a script with write flag using *_ro command.";
  }
  if (!error->empty()) {
    return std::nullopt;
  }
  request.reads_only = is_ro_command || flags.no_writes;
  request.needs_memory = request.declares_flags() && !request.reads_only && !flags.allow_oom;
  return request;
}

bool find_script_code(WorkerScripts& scripts, ScriptRequest* request) {
  if (!request->function.empty()) {
    const auto table = scripts.catalog().table();
    const catalog::LibraryTable::Function* const found = table->find(request->function);
    const bool is_same = found != nullptr && found->library->sha == request->sha;
    request->library =
        is_same ? found->library : scripts::make_library(request->body).value_or(nullptr);
    return request->library != nullptr;
  }
  request->script = scripts.catalog().find_script(request->sha);
  if (request->script == nullptr) {
    request->script = scripts::make_script(request->body).value_or(nullptr);
    if (request->script == nullptr || request->script->sha != request->sha) {
      return false;
    }
    scripts.catalog().cache_script(request->script);
  }
  return true;
}

}  // namespace kindred::session
