// Implements KEYSPACE, which configures keys by name pattern.
#include <span>
#include <string>

#include <map>
#include "replication/base/fields.h"
#include "replication/keyspace/keyspace_parser.h"
#include "replication/membership/changes/site_plan.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/handlers.h"
#include "server/report/map_writer.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/procedures/together_advisor.h"
#include "server/session/service/admin_requests.h"
#include "server/session/task.h"

namespace kindred::commands {

namespace {

void change_keyspaces(Call& call, const session::KeyspaceRequest& change) {
  const auto request = [change](session::NodeService& service, ClientToken token) {
    service.change_keyspaces(token, change);
  };
  request_number(call, request, change.kind == session::KeyspaceRequest::kDelete);
}

/// Writes a keyspace's settings. For n, r and w, 0 means the default. For ttl, 0 means no expiry.
void write_keyspace(resp::ReplyWriter& reply, const Keyspace& keyspace) {
  const bool has_leader_site = !keyspace.leader_datacenter.empty();
  reply.map(7 + (keyspace.together ? 1 : 0) + (keyspace.scope ? 1 : 0) + (has_leader_site ? 1 : 0) +
            (keyspace.evict.has_value() ? 1 : 0) + (keyspace.sloppy.has_value() ? 1 : 0) +
            (keyspace.merges_counters ? 1 : 0));
  session::write_text_field(reply, "pattern", key_name(keyspace.pattern));
  session::write_number_field(reply, "n", keyspace.replicas);
  session::write_number_field(reply, "r", keyspace.read);
  session::write_number_field(reply, "w", keyspace.write);
  session::write_text_field(reply, "registers", keyspace.has_registers ? "on" : "off");
  session::write_text_field(reply, "resolver", keyspace.resolver);
  session::write_number_field(reply, "ttl", keyspace.ttl_ms);
  if (keyspace.together) {
    session::write_number_field(reply, "together", *keyspace.together);
  }
  if (keyspace.scope) {
    session::write_text_field(reply, "quorum-scope", scope_name(*keyspace.scope));
  }
  if (has_leader_site) {
    session::write_text_field(reply, "leader-datacenter", keyspace.leader_datacenter);
  }
  if (keyspace.evict.has_value()) {
    session::write_text_field(reply, "evict", *keyspace.evict ? "on" : "off");
  }
  if (keyspace.sloppy.has_value()) {
    session::write_text_field(reply, "sloppy", *keyspace.sloppy ? "on" : "off");
  }
  if (keyspace.merges_counters) {
    session::write_text_field(reply, "counters", "merge");
  }
}

/// Returns the replication factor that a pattern inherits if it does not set its own.
uint32_t inherited_replicas(const membership::ClusterConfig& cluster, std::string_view pattern) {
  Keyspaces others = cluster.keyspaces;
  remove_keyspace(others, pattern);
  return replication_factor_for(others, pattern, cluster.replicas);
}

void run_keyspace_set(Call& call) {
  session::KeyspaceRequest request;
  Result<Keyspace> keyspace = parse_keyspace(
      call.args().subspan(2),
      inherited_replicas(*call.service().cluster(), full_pattern(call.database_id(), call.arg(2))),
      call.database_id());
  if (!keyspace) {
    return call.error("ERR " + keyspace.error());
  }
  request.keyspace = std::move(*keyspace);
  if (const std::string& site = request.keyspace.leader_datacenter; !site.empty()) {
    if (const Result<> known = check_datacenter(*call.service().cluster(), site); !known) {
      return call.error(known.error());
    }
  }
  change_keyspaces(call, request);
}

void run_keyspace_del(Call& call) {
  session::KeyspaceRequest request;
  request.kind = session::KeyspaceRequest::kDelete;
  for (const std::string_view pattern : call.args().subspan(2)) {
    request.patterns.push_back(full_pattern(call.database_id(), pattern));
  }
  change_keyspaces(call, request);
}

void run_keyspace_get(Call& call) {
  const auto cluster = call.service().cluster();
  const Keyspace* keyspace =
      find_pattern(cluster->keyspaces, full_pattern(call.database_id(), call.arg(2)));
  if (keyspace == nullptr) {
    call.reply().null();
  } else {
    write_keyspace(call.reply(), *keyspace);
  }
}

void run_keyspace_list(Call& call) {
  Keyspaces keyspaces = call.service().cluster()->keyspaces;
  std::erase_if(keyspaces, [&call](const Keyspace& one) {
    return database_of(one.pattern) != call.database_id();
  });
  resp::ReplyWriter& reply = call.reply();
  reply.array(keyspaces.size());
  for (const Keyspace& keyspace : keyspaces) {
    write_keyspace(reply, keyspace);
  }
}

struct AdvisedPattern {
  uint8_t database = 0;
  session::TogetherAdvice advice;
  std::vector<std::string> nodes;
};

/// Merges the nodes' answers by pattern, keeping the advice that still applies and that the user
/// may see.
std::map<std::string, AdvisedPattern> merge_advice(Call& call,
                                                   const session::SurveyResult& result) {
  using Patterns = std::vector<std::string>;
  const auto cluster = call.service().cluster();
  std::map<std::string, AdvisedPattern> merged;
  if (cluster == nullptr) {
    return merged;
  }
  for (const session::SurveyAnswer& answer : result.answers) {
    for (const std::string& pattern : codec::decode<Patterns>(answer.bytes).value_or(Patterns())) {
      if (!validate_pattern(pattern) || is_colocated(cluster->colocations, pattern) ||
          !call.session().user().may_read_key(key_name(pattern))) {
        continue;
      }
      if (auto advice = session::together_advice(pattern, cluster->keyspaces)) {
        AdvisedPattern& entry = merged[pattern];
        entry.database = cluster->database(database_of(pattern)).number;
        entry.advice = std::move(*advice);
        entry.nodes.push_back(answer.name);
      }
    }
  }
  return merged;
}

void write_advice(Call& call, const session::SurveyResult& result) {
  const auto merged = merge_advice(call, result);
  call.reply().array(merged.size());
  for (const auto& [pattern, entry] : merged) {
    report::MapWriter map(call.reply());
    map.number("db", entry.database);
    map.text("pattern", key_name(pattern));
    map.texts("nodes", entry.nodes);
    map.text("advice", entry.advice.reason);
    map.text("command", entry.advice.command);
  }
}

void run_keyspace_advice(Call& call) {
  survey_nodes(call, survey::Topic::kColocation, "", write_advice);
}

constexpr CommandFlags kKeyspaceQueryFlags = {CommandFlag::kAdmin, CommandFlag::kStale};
constexpr CommandFlags kKeyspaceChangeFlags = {CommandFlag::kAdmin, CommandFlag::kNoscript,
                                               CommandFlag::kStale, CommandFlag::kNoMulti};

constexpr CommandSpec kKeyspaceSubcommands[] = {
    {.name = "keyspace|advice",
     .run = run_keyspace_advice,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kStale},
     .since = "0.9.0",
     .complexity = "O(N) in the number of nodes",
     .summary = "Lists the key patterns whose transactions would run faster in one partition.",
     .tips = "nondeterministic_output"},
    {.name = "keyspace|del",
     .run = run_keyspace_del,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -3,
     .flags = kKeyspaceChangeFlags,
     .since = "0.9.0",
     .complexity = "O(N) in the number of keyspaces",
     .summary = "Removes keyspace settings and returns the number removed. No keys are deleted.",
     .syntax = "pattern [pattern ...]",
     .audited = true},
    {.name = "keyspace|get",
     .run = run_keyspace_get,
     .needs_cluster = true,
     .arity = 3,
     .flags = kKeyspaceQueryFlags,
     .since = "0.9.0",
     .complexity = "O(log N) in the number of keyspaces",
     .summary = "Returns the settings for a key pattern.",
     .syntax = "pattern"},
    help_subcommand("keyspace|help", "0.9.0"),
    {.name = "keyspace|list",
     .run = run_keyspace_list,
     .needs_cluster = true,
     .arity = 2,
     .flags = kKeyspaceQueryFlags,
     .since = "0.9.0",
     .complexity = "O(N) in the number of keyspaces",
     .summary = "Lists the keyspaces of the selected database."},
    {.name = "keyspace|set",
     .run = run_keyspace_set,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -3,
     .flags = kKeyspaceChangeFlags,
     .since = "0.9.0",
     .complexity = "O(N) in the number of partitions",
     .summary = "Configures the keys that match a pattern, which is a key name or a prefix "
                "followed by *. Omitted options take their defaults.",
     .syntax = "pattern [N copies] [R copies] [W copies] [REGISTERS <ON | OFF>] [RESOLVER name] "
               "[TTL milliseconds] [TOGETHER parts] [QUORUM-SCOPE <GLOBAL | LOCAL>] "
               "[LEADER-DATACENTER name] [EVICT <ON | OFF>] [SLOPPY <ON | OFF>] "
               "[COUNTERS <EXACT | MERGE>]",
     .audited = true},
};

constexpr CommandSpec kKeyspacesCommands[] = {
    {.name = "keyspace",
     .arity = -2,
     .since = "0.9.0",
     .summary =
         "Configures replication, quorums, conflict resolution, TTL and colocation by key pattern.",
     .subcommands = kKeyspaceSubcommands},
};

}  // namespace

std::span<const CommandSpec> keyspaces_commands() {
  return kKeyspacesCommands;
}

}  // namespace kindred::commands
