#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "server/session/call.h"

namespace kindred::commands {

/// Parses a database number. On failure, writes an error reply and returns nullopt. `not_a_number`
/// overrides the error text for a non-integer.
[[nodiscard]] std::optional<uint8_t> database_argument(Call& call, size_t index,
                                                       std::string_view not_a_number = {});

void run_dbsize(Call& call);

/// Implements a flush inside a transaction. It lists the keys of the selected database, or of all
/// databases, in the transaction's KeyAccess.
void list_flushed_keys(Call& call, bool of_all_databases);

}  // namespace kindred::commands
