#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "server/session/call.h"

namespace kindred {

/// The number of a database at that argument. Nothing where the error is written: `not_a_number`,
/// if given, where it is none.
[[nodiscard]] std::optional<uint8_t> database_argument(Call& call, size_t index,
                                                       std::string_view not_a_number = {});

/// For commands on all keys of the session's database. True, with the error written, while some of
/// them lie at two places.
[[nodiscard]] bool refuse_while_carried(Call& call);

}  // namespace kindred
