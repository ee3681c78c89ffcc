#pragma once

#include "replication/base/result.h"
#include "server/config/config.h"
#include "server/log/log.h"

namespace kindred::node {

/// Renames Redis's snapshot and append-only files in `dir`. The node never updates them, so a
/// backup job that was written for Redis would keep copying old data. Fails, and renames nothing,
/// if a running Redis uses the directory.
Result<> set_redis_files_aside(const config::Config& config, logging::Log& log);

}  // namespace kindred::node
