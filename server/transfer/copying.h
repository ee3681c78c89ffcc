#pragma once

#include <cstdio>

#include "server/client/connection.h"
#include "server/transfer/key_stream.h"

namespace kindred::transfer {

/// Writes the selected keys to `out` as commands for `redis-cli --pipe` or import_keys(). Returns
/// true if all keys were exported. Failures are printed to stderr.
bool export_keys(client::Connection& source, const Selection& selection, std::FILE* out,
                 Progress& progress);

/// Sends the RESP commands from `in` to the target. Returns true if all succeeded.
bool import_keys(std::FILE* in, client::Connection& target, Progress& progress);

/// Copies the selected keys between two running servers. Returns true if all were copied.
bool copy_keys(client::Connection& source, const Selection& selection, client::Connection& target,
               Progress& progress);

}  // namespace kindred::transfer
