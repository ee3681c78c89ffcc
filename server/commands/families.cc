#include "protocol/command/command_table.h"

namespace kindred::commands {

// Each function returns the command table of one source file, with the metadata and handlers.
std::span<const CommandSpec> acl_commands();
std::span<const CommandSpec> bitmaps_commands();
std::span<const CommandSpec> clients_commands();
std::span<const CommandSpec> cluster_commands();
std::span<const CommandSpec> conditional_writes_commands();
std::span<const CommandSpec> config_commands();
std::span<const CommandSpec> connection_commands();
std::span<const CommandSpec> databases_commands();
std::span<const CommandSpec> dump_commands();
std::span<const CommandSpec> exec_commands();
std::span<const CommandSpec> functions_commands();
std::span<const CommandSpec> geo_commands();
std::span<const CommandSpec> hashes_commands();
std::span<const CommandSpec> hyperloglogs_commands();
std::span<const CommandSpec> introspection_commands();
std::span<const CommandSpec> keys_commands();
std::span<const CommandSpec> keyspaces_commands();
std::span<const CommandSpec> latency_commands();
std::span<const CommandSpec> lcs_commands();
std::span<const CommandSpec> lists_commands();
std::span<const CommandSpec> memory_commands();
std::span<const CommandSpec> monitor_commands();
std::span<const CommandSpec> moves_commands();
std::span<const CommandSpec> pubsub_commands();
std::span<const CommandSpec> ring_commands();
std::span<const CommandSpec> save_commands();
std::span<const CommandSpec> scan_commands();
std::span<const CommandSpec> scripts_commands();
std::span<const CommandSpec> sentinel_commands();
std::span<const CommandSpec> server_commands();
std::span<const CommandSpec> sets_commands();
std::span<const CommandSpec> slowlog_commands();
std::span<const CommandSpec> sort_commands();
std::span<const CommandSpec> sorted_sets_commands();
std::span<const CommandSpec> stream_groups_commands();
std::span<const CommandSpec> stream_info_commands();
std::span<const CommandSpec> stream_reads_commands();
std::span<const CommandSpec> streams_commands();
std::span<const CommandSpec> strings_commands();
std::span<const CommandSpec> transactions_commands();
std::span<const CommandSpec> versions_commands();
std::span<const CommandSpec> watch_commands();

std::span<const CommandFamily> command_families() {
  static const CommandFamily families[] = {
      {"server", acl_commands()},
      {"bitmap", bitmaps_commands()},
      {"connection", clients_commands()},
      {"cluster", cluster_commands()},
      {"string", conditional_writes_commands()},
      {"server", config_commands()},
      {"connection", connection_commands()},
      {"server", databases_commands()},
      {"generic", dump_commands()},
      {"transactions", exec_commands()},
      {"scripting", functions_commands()},
      {"geo", geo_commands()},
      {"hash", hashes_commands()},
      {"hyperloglog", hyperloglogs_commands()},
      {"server", introspection_commands()},
      {"generic", keys_commands()},
      {"keyspace", keyspaces_commands()},
      {"server", latency_commands()},
      {"string", lcs_commands()},
      {"list", lists_commands()},
      {"server", memory_commands()},
      {"server", monitor_commands()},
      {"generic", moves_commands()},
      {"pubsub", pubsub_commands()},
      {"ring", ring_commands()},
      {"server", save_commands()},
      {"generic", scan_commands()},
      {"scripting", scripts_commands()},
      {"sentinel", sentinel_commands()},
      {"server", server_commands()},
      {"set", sets_commands()},
      {"server", slowlog_commands()},
      {"generic", sort_commands()},
      {"sorted-set", sorted_sets_commands()},
      {"stream", stream_groups_commands()},
      {"stream", stream_info_commands()},
      {"stream", stream_reads_commands()},
      {"stream", streams_commands()},
      {"string", strings_commands()},
      {"transactions", transactions_commands()},
      {"kindred", versions_commands()},
      {"transactions", watch_commands()},
  };
  return families;
}

}  // namespace kindred::commands
