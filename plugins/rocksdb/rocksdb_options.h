// RocksDB options, tuned for small point reads and writes with bounded resource use.
#pragma once

#include <rocksdb/options.h>

#include <string>
#include <utility>
#include <vector>

#include "plugins/api/status.h"

namespace kindred::plugins::rocks {

// Builds the options from the engine settings. Returns kInvalidArgument for an unknown or malformed
// setting.
Status make_options(const std::vector<std::pair<std::string, std::string>>& settings,
                    rocksdb::Options* options);

}  // namespace kindred::plugins::rocks
