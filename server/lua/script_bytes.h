#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "server/lua/script_store.h"

namespace kindred {

/// The file of a node's scripts: of each a line with its digest and size, and its text. Then the
/// stamps, at which earlier versions stop reading. Empty where nothing was ever loaded or flushed.
[[nodiscard]] std::string encode_scripts_file(const ScriptStore::Kept& kept);
/// Returns how many of its first bytes are sound. Scripts whose stamps are missing get the lowest.
[[nodiscard]] size_t decode_scripts_file(std::string_view file, ScriptStore::Kept* kept);

}  // namespace kindred
