#pragma once

#include <string>

#include "server/client/endpoint.h"
#include "server/ctl/output.h"
#include "server/transfer/backup_restore.h"
#include "server/transfer/rdb_import.h"

namespace kindred::ctl {

/// Imports an RDB file or an export. An empty path means stdin.
ExitCode run_import(const client::Endpoint& target, Output& out, const std::string& path,
                    const transfer::ImportOptions& options);

/// Exports keys as RESP commands. An empty path means stdout. A regular file is replaced only by a
/// complete export.
ExitCode run_export(const client::Endpoint& source, Output& out, const std::string& path,
                    const transfer::Selection& keys);

ExitCode run_copy(const client::Endpoint& source, const client::Endpoint& target, Output& out,
                  const transfer::Selection& keys);

/// Loads a backup into a cluster. `plugin` is the path of the backup's storage engine, or empty if
/// it is built in.
ExitCode run_restore(const client::Endpoint& target, Output& out,
                     const transfer::RestoreOptions& options, const std::string& plugin);

}  // namespace kindred::ctl
