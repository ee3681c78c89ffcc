#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "server/lua/script_store.h"

namespace kindred {

/// Encodes the node's scripts file. Each script is stored as a line with its digest and size,
/// followed by its source. The timestamps come last, so that older versions can ignore them. The
/// result is empty if nothing was ever loaded or flushed.
[[nodiscard]] std::string encode_scripts_file(const ScriptStore::Kept& kept);
/// Decodes the scripts file and returns the length of its valid prefix. Scripts whose timestamps
/// are missing get the lowest timestamp.
[[nodiscard]] size_t decode_scripts_file(std::string_view file, ScriptStore::Kept* kept);

}  // namespace kindred
