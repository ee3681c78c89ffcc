#pragma once

#include <cstdint>
#include <string>

#include "plugins/api/registry.h"

namespace kindred::storage {

/// The version of the key and record layout that this server stores in engines.
inline constexpr uint32_t kHostLayout = 2;

/// Opens an engine whose directory is empty or has this layout. This call blocks.
plugins::OpenedEngine open_current_layout(const plugins::Registry& registry,
                                          const std::string& engine, plugins::OpenOptions options);

}  // namespace kindred::storage
