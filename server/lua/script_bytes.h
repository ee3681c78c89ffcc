#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "server/lua/script_store.h"

namespace kindred {

/// Encodes the file in which a node stores the scripts from SCRIPT LOAD. Each script is a line with
/// its SHA-1 and size, followed by its source. The times of the last flush and of each load come at
/// the end, where older Kindred versions ignore them. The result is empty if nothing was ever
/// loaded or flushed.
[[nodiscard]] std::string encode_scripts_file(const ScriptStore::Kept& kept);
/// Decodes the scripts file into `kept`, and returns how many leading bytes were valid. If the file
/// has no load times, its scripts are treated as older than any SCRIPT FLUSH.
[[nodiscard]] size_t decode_scripts_file(std::string_view file, ScriptStore::Kept* kept);

}  // namespace kindred
