#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/transfer/connection.h"
#include "server/transfer/progress.h"

namespace kindred::transfer {

/// A command, its name first.
using Command = std::vector<std::string>;

/// Which keys are moved, and where to.
struct Selection {
  std::string pattern = "*";
  std::optional<uint64_t> database;     // nothing: all
  std::optional<uint64_t> to_database;  // nothing: the one that each key is of

  /// What has to be sent before keys of that database.
  Command select_for(uint64_t of) const {
    return {"SELECT", std::to_string(to_database.value_or(of))};
  }
};

/// What a running server holds of a selection's databases.
struct Holdings {
  std::vector<uint64_t> databases;
  uint64_t keys = 0;  // as far as it says
};
[[nodiscard]] Holdings holdings_of(Connection& source, const Selection& selection);

/// The command that makes a key of what DUMP told, in place of what is there. `expire_at_ms`: unix;
/// 0: never.
[[nodiscard]] Command restore_command(std::string key, std::string payload, uint64_t expire_at_ms);

/// Reads the selected keys of a running server, with SCAN and DUMP, and hands the
/// command that restores each to `take` at least once, behind a SELECT for its database; what is
/// written meanwhile may be missed. `some_done` is called now and then, and may say stop with
/// false. False where the connection broke or was stopped.
[[nodiscard]] bool read_keys(Connection& source, const Selection& selection,
                             const Holdings& holdings, Progress& progress,
                             const std::function<void(Command)>& take,
                             const std::function<bool()>& some_done);

/// The bytes that a client sends for a command.
void append_command(const Command& command, std::string* out);

[[nodiscard]] uint64_t unix_ms();

}  // namespace kindred::transfer
