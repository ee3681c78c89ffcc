// Transfers of keys between servers and files. Each function returns true if all keys were
// transferred, and prints the failures to stderr. The clients must report to the status of
// `progress`.
#pragma once

#include <cstdint>
#include <cstdio>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/tools/transfer/input_file.h"
#include "server/tools/transfer/retrying_client.h"

namespace kindred::transfer {

/// The number of pipelined DUMP commands. It is small because the source buffers their replies.
inline constexpr size_t kKeysAtOnce = 32;

/// Returns whether reads at a Kindred node see every acknowledged write. If not, the caller should
/// wait for hints to be delivered. If the cause is that nodes are down, the transfer stops.
bool has_all_writes(RetryingClient& kindred);
inline constexpr char kAwaitingWritesNotice[] =
    "Waiting until the replicas have received the writes that they missed. --partial skips this.";

/// Returns the databases that have keys.
/// `continues` is called after each page.
std::set<uint64_t> scan_for_databases(RetryingClient& kindred,
                                      const std::function<bool()>& continues);

/// The keys to transfer and their destination database.
struct Selection {
  std::string pattern = "*";
  std::optional<uint64_t> database;  // The source database, or nullopt for all.
  /// The target database, or nullopt to keep each key's database number.
  std::optional<uint64_t> to_database;
  std::string trailers = {};     // "long" or "short" if the reader of an exported file is known.
  bool drops_siblings = false;   // Whether the value that reads return is enough of each key.
  bool may_lack_writes = false;  // Whether to skip the check of has_all_writes().

  bool is_partial() const { return database || to_database || pattern != "*"; }
  bool merges_databases() const { return to_database && !database; }
  bool has_libraries() const { return !database && pattern == "*"; }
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

/// Writes the selected keys to `out`, which must be empty and seekable, as an RDB file. If the
/// transfer is stopped, the file lacks its end, so that no server loads it.
bool export_keys(RetryingClient& source, const Selection& selection, bool is_for_valkey,
                 std::FILE* out, Progress& progress);

/// Adds or replaces function libraries if the selection includes them.
void load_libraries(const std::vector<std::string>& libraries, const Selection& selection,
                    RetryingClient& target, Progress& progress);

/// Copies the selected keys between two running servers.
bool copy_keys(RetryingClient& source, const Selection& selection, RetryingClient& target,
               Progress& progress);

/// Imports the result of open_inputs(). A pipe cannot be validated in advance or resumed.
bool import_files(std::span<InputFile> files, const ImportOptions& options, RetryingClient& target,
                  Progress& progress);
inline constexpr char kNothingImportedNotice[] =
    "nothing was imported; use --unchecked to import the readable keys";

}  // namespace kindred::transfer
