#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/commands/common/options.h"
#include "server/commands/handlers.h"
#include "server/session/transactions/procedure_call.h"

namespace kindred::commands {

namespace {

/// Delays the reply to SCRIPT LOAD or SCRIPT FLUSH until all reachable nodes have received the
/// change, because the client may connect to any of them next.
class AwaitOtherNodes final : public session::Task {
 public:
  /// `loaded` is the script that SCRIPT LOAD added, or null for SCRIPT FLUSH.
  explicit AwaitOtherNodes(std::shared_ptr<const catalog::Script> loaded)
      : loaded_(std::move(loaded)) {}

  void start(Call& call) override {
    until_ms_ = call.service().mono_ms() + call.hub().request_timeout_ms() / 2;
    ask(call);
  }

  void keys_done(Call& call, std::vector<std::string>& tally) override {
    if (loaded_ == nullptr) {
      call.reply().ok();
    } else if (notifications::unpack_tally(tally)[""] != 0 && may_be_in_transit(call)) {
      ask(call);
    } else {
      call.reply().bulk(loaded_->sha);
    }
  }

 private:
  void ask(Call& call) const {
    call.call_service([this](session::NodeService& service, ClientToken token) {
      service.poll(token, {.words = {loaded_ != nullptr ? loaded_->sha : std::string()}});
    });
  }

  /// Returns whether a node that reported the script missing may still be receiving it, and should
  /// be asked again. A large script is sent in chunks, so the query can arrive before the last
  /// chunk.
  bool may_be_in_transit(Call& call) const {
    return loaded_->body.size() > kLargeValueBytes / 2 && call.service().mono_ms() < until_ms_ &&
           call.hub().scripts().catalog().is_loaded(loaded_->sha);
  }

  const std::shared_ptr<const catalog::Script> loaded_;
  uint64_t until_ms_ = 0;
};

bool may_await_other_nodes(Call& call) {
  return call.may_wait() && !call.session().transaction().running();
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
    if (may_await_other_nodes(call)) {
      return call.start(std::make_unique<AwaitOtherNodes>(*script));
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

bool is_flush_mode(Call& call) {
  return call.arg_count() == 2 ||
         (call.arg_count() == 3 && (is_word(call.arg(2), "async") || is_word(call.arg(2), "sync")));
}

void run_script_flush(Call& call) {
  if (!is_flush_mode(call)) {
    return call.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  }
  call.service().replicate_scripts(
      call.hub().scripts().catalog().flush_scripts(call.service().cluster_now_ms()));
  call.service().run_at_hubs(
      [](session::SessionHub& hub) { hub.scripts().engine().close_idle_runners(); });
  if (may_await_other_nodes(call)) {
    return call.start(std::make_unique<AwaitOtherNodes>(nullptr));
  }
  call.reply().ok();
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
     .run = run_script_kill,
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
};

}  // namespace

std::span<const CommandSpec> scripts_commands() {
  return kScriptsCommands;
}

}  // namespace kindred::commands
