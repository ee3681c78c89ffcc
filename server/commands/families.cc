#include "protocol/command/command_table.h"

namespace kindred::commands {

// Each function returns the command table of one source file, with the metadata and handlers.
std::span<const CommandSpec> acl_commands();
std::span<const CommandSpec> bitmaps_commands();
std::span<const CommandSpec> cluster_commands();
std::span<const CommandSpec> connection_commands();
std::span<const CommandSpec> databases_commands();
std::span<const CommandSpec> diagnostics_commands();
std::span<const CommandSpec> dump_commands();
std::span<const CommandSpec> geo_commands();
std::span<const CommandSpec> hashes_commands();
std::span<const CommandSpec> hyperloglogs_commands();
std::span<const CommandSpec> keys_commands();
std::span<const CommandSpec> keyspaces_commands();
std::span<const CommandSpec> lists_commands();
std::span<const CommandSpec> pubsub_commands();
std::span<const CommandSpec> ring_commands();
std::span<const CommandSpec> scripts_commands();
std::span<const CommandSpec> sentinel_commands();
std::span<const CommandSpec> server_commands();
std::span<const CommandSpec> sets_commands();
std::span<const CommandSpec> sort_commands();
std::span<const CommandSpec> sorted_sets_commands();
std::span<const CommandSpec> streams_commands();
std::span<const CommandSpec> strings_commands();
std::span<const CommandSpec> transactions_commands();
std::span<const CommandSpec> versions_commands();

std::span<const CommandFamily> command_families() {
  static const CommandFamily families[] = {
      {"server", acl_commands()},
      {"bitmap", bitmaps_commands()},
      {"cluster", cluster_commands()},
      {"connection", connection_commands()},
      {"generic", databases_commands()},
      {"server", diagnostics_commands()},
      {"generic", dump_commands()},
      {"geo", geo_commands()},
      {"hash", hashes_commands()},
      {"hyperloglog", hyperloglogs_commands()},
      {"generic", keys_commands()},
      {"keyspace", keyspaces_commands()},
      {"list", lists_commands()},
      {"pubsub", pubsub_commands()},
      {"ring", ring_commands()},
      {"scripting", scripts_commands()},
      {"sentinel", sentinel_commands()},
      {"server", server_commands()},
      {"set", sets_commands()},
      {"generic", sort_commands()},
      {"sorted-set", sorted_sets_commands()},
      {"stream", streams_commands()},
      {"string", strings_commands()},
      {"transactions", transactions_commands()},
      {"kindred", versions_commands()},
  };
  return families;
}

}  // namespace kindred::commands
