#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "plugins/api/registry.h"

namespace kindred::storage {

/// The version of the key and record layout that this server stores in engines. Layout 1 had one
/// record for each element of a large collection, where layout 2 has pages.
inline constexpr uint32_t kHostLayout = 2;

/// Receives a line for the log.
using ReportProgress = std::function<void(const std::string&)>;

/// Opens an engine, and converts any data of an earlier layout. Earlier versions of Kindred refuse
/// the directory from then on. An interrupted conversion continues in the next call. This call
/// blocks, and holds one collection at a time in memory.
plugins::OpenedEngine open_current_layout(const plugins::Registry& registry,
                                          const std::string& engine, plugins::OpenOptions options,
                                          const ReportProgress& report);

}  // namespace kindred::storage
