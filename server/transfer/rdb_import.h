#pragma once

#include <cstdint>
#include <cstdio>
#include <string>

#include "server/transfer/connection.h"
#include "server/transfer/key_stream.h"

namespace kindred::transfer {

struct ImportOptions {
  Selection keys;
  std::string prefix;         // before all names
  bool goes_on = false;       // where it was interrupted
  bool is_unchecked = false;  // moves what it can of a damaged file
};

/// Sends the keys of an RDB file to the target. `path` is empty where it comes through a pipe: then
/// it can't be gone through first, and an interrupted import begins anew. True where all were
/// moved; what was not is told on the error output.
bool import_rdb(std::FILE* file, const std::string& path, const ImportOptions& options,
                Connection& target);

}  // namespace kindred::transfer
