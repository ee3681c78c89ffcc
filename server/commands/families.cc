#include <array>

#include "protocol/command/command_table.h"

namespace kindred::commands {

// Each function returns the command table of one source file, with the metadata and handlers.
std::span<const CommandSpec> acl_commands();
std::span<const CommandSpec> bitmaps_commands();
std::span<const CommandSpec> clients_commands();
std::span<const CommandSpec> cluster_commands();
std::span<const CommandSpec> config_commands();
std::span<const CommandSpec> connection_commands();
std::span<const CommandSpec> databases_commands();
std::span<const CommandSpec> dump_commands();
std::span<const CommandSpec> exec_commands();
std::span<const CommandSpec> functions_commands();
std::span<const CommandSpec> geo_commands();
std::span<const CommandSpec> geo_search_commands();
std::span<const CommandSpec> hashes_commands();
std::span<const CommandSpec> hyperloglogs_commands();
std::span<const CommandSpec> introspection_commands();
std::span<const CommandSpec> keys_commands();
std::span<const CommandSpec> keyspaces_commands();
std::span<const CommandSpec> latency_commands();
std::span<const CommandSpec> lcs_commands();
std::span<const CommandSpec> list_pops_commands();
std::span<const CommandSpec> lists_commands();
std::span<const CommandSpec> memory_commands();
std::span<const CommandSpec> monitor_commands();
std::span<const CommandSpec> moves_commands();
std::span<const CommandSpec> pubsub_commands();
std::span<const CommandSpec> ring_commands();
std::span<const CommandSpec> save_commands();
std::span<const CommandSpec> scan_commands();
std::span<const CommandSpec> scripts_commands();
std::span<const CommandSpec> server_commands();
std::span<const CommandSpec> set_algebra_commands();
std::span<const CommandSpec> sets_commands();
std::span<const CommandSpec> slowlog_commands();
std::span<const CommandSpec> sort_commands();
std::span<const CommandSpec> sorted_algebra_commands();
std::span<const CommandSpec> sorted_pops_commands();
std::span<const CommandSpec> sorted_sets_commands();
std::span<const CommandSpec> stream_groups_commands();
std::span<const CommandSpec> stream_info_commands();
std::span<const CommandSpec> stream_reads_commands();
std::span<const CommandSpec> streams_commands();
std::span<const CommandSpec> strings_commands();
std::span<const CommandSpec> transactions_commands();
std::span<const CommandSpec> versions_commands();
std::span<const CommandSpec> watch_commands();

std::span<const std::span<const CommandSpec>> command_families() {
  static const std::array families = {
      acl_commands(),
      bitmaps_commands(),
      clients_commands(),
      cluster_commands(),
      config_commands(),
      connection_commands(),
      databases_commands(),
      dump_commands(),
      exec_commands(),
      functions_commands(),
      geo_commands(),
      geo_search_commands(),
      hashes_commands(),
      hyperloglogs_commands(),
      introspection_commands(),
      keys_commands(),
      keyspaces_commands(),
      latency_commands(),
      lcs_commands(),
      list_pops_commands(),
      lists_commands(),
      memory_commands(),
      monitor_commands(),
      moves_commands(),
      pubsub_commands(),
      ring_commands(),
      save_commands(),
      scan_commands(),
      scripts_commands(),
      server_commands(),
      set_algebra_commands(),
      sets_commands(),
      slowlog_commands(),
      sort_commands(),
      sorted_algebra_commands(),
      sorted_pops_commands(),
      sorted_sets_commands(),
      stream_groups_commands(),
      stream_info_commands(),
      stream_reads_commands(),
      streams_commands(),
      strings_commands(),
      transactions_commands(),
      versions_commands(),
      watch_commands(),
  };
  return families;
}

}  // namespace kindred::commands
