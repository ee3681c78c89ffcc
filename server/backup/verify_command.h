#pragma once

#include <ostream>
#include <string>

namespace kindred::backup {

/// Verifies the backup `path`, or every backup in the directory `path`, and writes one line about
/// each to `out`. Returns true if there is at least one backup and all are complete and undamaged.
[[nodiscard]] bool verify_and_report(const std::string& path, std::ostream& out);

}  // namespace kindred::backup
