#include "server/commands/families.h"

#include <array>

#include "protocol/command/command_table.h"

namespace kindred {

std::span<const std::span<const CommandSpec>> command_families() {
  static const std::array families = {acl_commands(),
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
                                      watch_commands()};
  return families;
}

}  // namespace kindred
