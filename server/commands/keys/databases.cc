#include "server/commands/keys/databases.h"

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/options.h"

namespace kindred::commands {

namespace {

/// Makes one NodeService request and replies with its result: OK or an error.
class DatabaseTask final : public session::Task {
 public:
  explicit DatabaseTask(std::function<void(session::NodeService&, ClientToken)> request)
      : request_(std::move(request)) {}

  void start(Call& call) override { call.call_service(request_); }
  // Returning true makes the connection's later commands wait until this one has finished.
  bool holds_arguments() const override { return true; }
  void status_done(Call& call, std::string& error) override {
    error.empty() ? call.reply().ok() : call.error(error);
  }

 private:
  std::function<void(session::NodeService&, ClientToken)> request_;
};

void run_select(Call& call) {
  if (const auto database = database_argument(call, 1)) {
    call.session().select(*database);
    call.reply().ok();
  }
}

void run_flush(Call& call) {
  const bool valid =
      call.arg_count() == 1 ||
      (call.arg_count() == 2 && (is_word(call.arg(1), "async") || is_word(call.arg(1), "sync")));
  if (!valid) {
    return call.error(error_text::kSyntax);
  }
  const bool flushes_all = call.spec().id == CommandId::kFlushall;
  if (call.session().internal().is_in_procedure) {
    return list_flushed_keys(call, flushes_all);
  }
  if (flushes_all) {
    call.session().write_history().clear();
  }
  const DatabaseSet databases = flushes_all ? kAllDatabases : only_database(call.database_id());
  call.start(
      std::make_unique<DatabaseTask>([databases](session::NodeService& service, ClientToken token) {
        service.flush(token, databases);
      }));
}

void run_swapdb(Call& call) {
  constexpr std::string_view kSecond = "ERR invalid second DB index";
  if (resp::parse_int64(call.arg(1)) && !resp::parse_int64(call.arg(2))) {
    return call.error(kSecond);
  }
  const auto one = database_argument(call, 1, "ERR invalid first DB index");
  const auto other = one ? database_argument(call, 2, kSecond) : std::nullopt;
  if (!other) {
    return;
  }
  if (one == other) {
    return call.reply().ok();
  }
  call.start(std::make_unique<DatabaseTask>(
      [one, other](session::NodeService& service, ClientToken token) {
        service.swap_databases(token, *one, *other);
      }));
}

constexpr CommandSpec kDatabasesCommands[] = {
    {.name = "dbsize",
     .id = CommandId::kDbsize,
     .run = run_dbsize,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 1,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace},
     .since = "1.0.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Counts the keys of the selected database across the whole cluster.",
     .tips = "request_policy:all_shards response_policy:agg_sum"},
    {.name = "flushall",
     .id = CommandId::kFlushall,
     .run = run_flush,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -1,
     .flags = {CommandFlag::kWrite},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .since = "1.0.0",
     .complexity = "O(1) to take effect, O(N) in the number of keys to free space",
     .summary = "Deletes every key of every database.",
     .syntax = "[ASYNC | SYNC]",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    {.name = "flushdb",
     .id = CommandId::kFlushdb,
     .run = run_flush,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -1,
     .flags = {CommandFlag::kWrite},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .since = "1.0.0",
     .complexity = "O(1) to take effect, O(N) in the number of keys to free space",
     .summary = "Deletes every key of the selected database.",
     .syntax = "[ASYNC | SYNC]",
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .audited = true},
    {.name = "select",
     .id = CommandId::kSelect,
     .run = run_select,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale, CommandFlag::kFast},
     .group = "connection",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Selects a database by its number.",
     .syntax = "index"},
    {.name = "swapdb",
     .id = CommandId::kSwapdb,
     .run = run_swapdb,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Swaps two databases across the whole cluster.",
     .syntax = "index1 index2",
     .audited = true},
};

}  // namespace

std::optional<uint8_t> database_argument(Call& call, size_t index, std::string_view not_a_number) {
  const auto number = resp::parse_int64(call.arg(index));
  if (!number || *number > INT32_MAX || *number < INT32_MIN) {
    call.error(!not_a_number.empty() ? not_a_number
               : !number
                   ? error_text::kNotAnInteger
                   : "ERR value is out of range, value must between -2147483648 and 2147483647");
  } else if (*number >= 0 && *number < call.session().database_count()) {
    return static_cast<uint8_t>(*number);
  } else {
    call.error(error_text::kDbIndexOutOfRange);
  }
  return std::nullopt;
}

std::span<const CommandSpec> databases_commands() {
  return kDatabasesCommands;
}

}  // namespace kindred::commands
