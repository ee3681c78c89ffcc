#pragma once

#include <string>

namespace kindred::restore {

/// Returns false if a checkpoint of a built-in engine was not copied completely, in a way that
/// opening it would not reveal. An engine takes missing files for a new database, and a truncated
/// list of its files for an interrupted write. This call blocks.
bool has_complete_engine_files(const std::string& engine, const std::string& directory);

}  // namespace kindred::restore
