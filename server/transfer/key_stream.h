#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "server/client/connection.h"
#include "server/transfer/progress.h"

namespace kindred::transfer {

/// A command name followed by its arguments.
using Command = std::vector<std::string>;

/// The keys to transfer and their destination database.
struct Selection {
  std::string pattern = "*";
  std::optional<uint64_t> database;  // The source database, or nullopt for all.
  /// The target database, or nullopt to keep each key's database number.
  std::optional<uint64_t> to_database;

  bool is_partial() const { return database || to_database || pattern != "*"; }

  /// Returns the SELECT command to send before the keys of database `source`.
  Command select_for(uint64_t source) const {
    return {"SELECT", std::to_string(to_database.value_or(source))};
  }
};

/// The selected databases that exist on the source server.
struct SourceDatabases {
  std::vector<uint64_t> databases;
  uint64_t keys = 0;  // The total DBSIZE, used to estimate progress.
};
[[nodiscard]] SourceDatabases list_source_databases(client::Connection& source,
                                                    const Selection& selection);

/// Builds a RESTORE ... REPLACE command from a DUMP payload. `expire_at_ms` is in Unix
/// milliseconds, or 0 for no expiry.
[[nodiscard]] Command restore_command(std::string key, std::string payload, uint64_t expire_at_ms);

/// Reads the selected keys with SCAN and DUMP, and passes SELECT and RESTORE commands to `take`. A
/// key may appear more than once, and concurrent writes may be missed. `on_batch_done` is called
/// after each batch and returns false to stop. Returns false if the read failed or was stopped.
[[nodiscard]] bool read_keys(client::Connection& source, const Selection& selection,
                             const SourceDatabases& contents, Progress& progress,
                             const std::function<void(Command)>& take,
                             const std::function<bool()>& on_batch_done);

/// Converts a reply of TIME to Unix milliseconds. Returns 0 for null or any other reply.
[[nodiscard]] uint64_t time_ms(const client::Reply& time);

/// A server's clock, which is read once and then advanced by this machine's monotonic clock. It
/// decides about expiry, because this machine's own time may be wrong.
class ServerClock {
 public:
  /// Returns nullopt, and reports the failure to `progress`, if the server does not answer TIME.
  [[nodiscard]] static std::optional<ServerClock> read(client::Connection& server,
                                                       Progress& progress);
  /// Returns the server's Unix time.
  uint64_t now_ms() const;

 private:
  uint64_t read_ms_ = 0;
  std::chrono::steady_clock::time_point read_at_ = std::chrono::steady_clock::now();
};

}  // namespace kindred::transfer
