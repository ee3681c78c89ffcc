// Transfers of keys between servers and files. Each function returns true if all keys were
// transferred, and prints the failures to stderr. The clients must report to the status of
// `progress`.
#pragma once

#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <string_view>

#include "server/tools/transfer/retrying_client.h"

namespace kindred::transfer {

/// The keys to transfer and their destination database.
struct Selection {
  std::string pattern = "*";
  std::optional<uint64_t> database;  // The source database, or nullopt for all.
  /// The target database, or nullopt to keep each key's database number.
  std::optional<uint64_t> to_database;

  bool is_partial() const { return database || to_database || pattern != "*"; }
  bool contains(uint64_t source, std::string_view name) const;

  /// Returns the SELECT command to send before the keys of database `source`.
  Command select_for(uint64_t source) const {
    return {"SELECT", std::to_string(to_database.value_or(source))};
  }
};

struct ImportOptions {
  Selection keys;
  std::string prefix;         // Prepended to every key name.
  bool resume = false;        // Resume an interrupted import.
  bool is_unchecked = false;  // Import the readable part of a corrupt file.
};

/// Writes the selected keys to `out` as commands for `redis-cli --pipe` or import_keys().
bool export_keys(RetryingClient& source, const Selection& selection, std::FILE* out,
                 Progress& progress);

/// Sends the RESP commands from `in` to the target.
bool import_keys(std::FILE* in, RetryingClient& target, Progress& progress);

/// Copies the selected keys between two running servers.
bool copy_keys(RetryingClient& source, const Selection& selection, RetryingClient& target,
               Progress& progress);

/// Imports an RDB file into the target. `path` is empty for standard input, which cannot be
/// validated in advance or resumed.
bool import_rdb(std::FILE* file, const std::string& path, const ImportOptions& options,
                RetryingClient& target, Progress& progress);

}  // namespace kindred::transfer
