// The subcommands of kindred-ctl.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/tools/client/endpoint.h"
#include "server/tools/ctl/node_client.h"
#include "server/tools/ctl/output.h"
#include "server/tools/transfer/backup_restore.h"
#include "server/tools/transfer/copying.h"
#include "server/tools/transfer/follow/live_import.h"

namespace kindred::ctl {

/// The exit code of a subcommand that has printed its result, or a failure that has yet to be
/// printed.
using Ending = Result<ExitCode, Failure>;

/// Prints the cluster's diagnosis and nodes. The exit code reflects the worst problem.
Ending run_status(NodeClient& node, Output& out);

/// Prints each node's share and resources, and optionally each partition's replicas.
Ending run_ring(NodeClient& node, Output& out, bool with_partitions);

/// Prints whether a member may stop. An empty name means the connected node.
Ending run_can_stop(NodeClient& node, Output& out, const std::string& name);

/// Prints the versions of a key or of one field, the server's explanation of them, and the state of
/// the key's replicas.
Ending run_explain(NodeClient& node, Output& out, uint64_t database, const std::string& key,
                   const std::optional<std::string>& field);

struct TopOptions {
  std::string subject = "keys";    // "keys", "partitions" or "large".
  std::string order = "requests";  // "requests" or "bytes".
  unsigned count = 10;
  bool is_once = false;
};

/// Prints the hot keys, hot partitions or large keys. On a terminal, it refreshes the list until
/// the process is interrupted.
Ending run_top(NodeClient& node, Output& out, const TopOptions& options);

struct ChangeOptions {
  std::vector<std::string> nodes;  // Names or addresses.
  std::string datacenter;          // If set, the change applies to all nodes of this data centre.
  unsigned replicas = 0;           // The new N, or 0 to let the cluster decide.
  std::string replacement;         // The waiting node that takes the place of `nodes`.
  bool is_forced = false;
  bool is_confirmed = false;
  bool is_dry_run = false;
  bool skips_waiting = false;
  unsigned stall_timeout_s = 60;
};

/// These functions show a plan, ask for confirmation on stdin, commit the change and wait for its
/// end. If the change is already under way, they only wait. Without names, run_join() adds all
/// waiting nodes.
Ending run_join(NodeClient& node, Output& out, const ChangeOptions& options);
Ending run_leave(NodeClient& node, Output& out, const ChangeOptions& options);
/// These do the same for members that are lost. A forced removal needs no majority.
Ending run_remove(NodeClient& node, Output& out, const ChangeOptions& options);
Ending run_replace(NodeClient& node, Output& out, const ChangeOptions& options);

/// Connects to a member and drains it, or with `undoes` returns it to service.
Ending run_drain(NodeClient& node, Output& out, const std::string& name, bool is_forced,
                 bool undoes);

/// Performs `action`, which is "list", "set" or "delete", and prints the resulting keyspaces.
Ending run_keyspace(NodeClient& node, Output& out, const std::string& action,
                    const std::vector<std::string>& arguments);

/// Returns the space of deleted data to the file system, on one node after another.
Ending run_compact(NodeClient& node, Output& out);
/// Compares and repairs all replicas of the given partitions, or of every partition if none is
/// given. It connects to other members for the partitions that `node` does not hold.
Ending run_repair(NodeClient& node, Output& out, std::vector<uint64_t> partitions);

/// Backs up the cluster. With an empty name, the cluster chooses one and applies its retention.
Ending run_backup(NodeClient& node, Output& out, const std::string& name, bool may_be_partial);

/// Writes the report and each node's log, settings and INFO to a new tar file. With an empty path,
/// the file is named after the time.
Ending run_support_bundle(NodeClient& node, Output& out, std::string path);

/// Checks the backup `path`, or every backup in the directory `path`, without a server.
Ending run_verify(Output& out, const std::string& path);

/// Imports an RDB file. An empty path means stdin.
Ending run_import(const client::Endpoint& target, Output& out, const std::string& path,
                  const transfer::ImportOptions& options);

struct ExportOptions {
  transfer::Selection keys;
  bool is_for_valkey = false;
  std::string work_directory;  // Where the file is assembled if the output is not a regular file.
};

/// Exports keys as an RDB file. An empty path means stdout. A regular file is replaced only by a
/// complete export.
Ending run_export(const client::Endpoint& source, Output& out, const std::string& path,
                  const ExportOptions& options);

Ending run_copy(const client::Endpoint& source, const client::Endpoint& target, Output& out,
                const transfer::Selection& keys);

/// Loads a backup into a cluster. `plugin` is the path of the backup's storage engine, or empty if
/// it is built in.
Ending run_restore(const client::Endpoint& target, Output& out,
                   const transfer::RestoreOptions& options, const std::string& plugin);

/// Runs `import --follow`. It takes requests from the terminal and from signals, and exits the
/// process on SIGINT or SIGTERM.
Ending run_follow(const transfer::FollowOptions& options, Output& out);
/// Runs `export --follow`, which takes the same requests.
Ending run_export_follow(const transfer::FollowOptions& options, Output& out);

}  // namespace kindred::ctl
