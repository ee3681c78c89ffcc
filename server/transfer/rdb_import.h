#pragma once

#include <cstdint>
#include <cstdio>
#include <string>

#include "server/client/connection.h"
#include "server/transfer/key_stream.h"

namespace kindred::transfer {

struct ImportOptions {
  Selection keys;
  std::string prefix;         // Prepended to every key name.
  bool resume = false;        // Resume an interrupted import.
  bool is_unchecked = false;  // Import the readable part of a corrupt file.
};

/// Imports an RDB file into the target. `path` is empty for standard input, which cannot be
/// validated in advance or resumed. Returns true if all keys were imported. Failures are printed to
/// stderr.
bool import_rdb(std::FILE* file, const std::string& path, const ImportOptions& options,
                client::Connection& target, Progress& progress);

}  // namespace kindred::transfer
