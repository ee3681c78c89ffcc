#pragma once

#include <span>

#include "protocol/command/command_spec.h"

namespace kindred {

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

}  // namespace kindred
