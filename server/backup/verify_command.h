#pragma once

#include <ostream>
#include <string>
#include <vector>

namespace kindred::backup {

struct Verdict {
  bool is_good = false;
  std::string description;  // The backup's size and origin, or its defect.
};

/// Returns the backups in the directory `path`, or `path` itself if there are none.
std::vector<std::string> backups_to_verify(const std::string& path);

/// Checks that one backup is complete and undamaged. The call blocks.
[[nodiscard]] Verdict verify_and_describe(const std::string& path);

/// Verifies the backup `path`, or every backup in the directory `path`, and writes one line about
/// each to `out`. Returns true if there is at least one backup and all are complete and undamaged.
[[nodiscard]] bool verify_and_report(const std::string& path, std::ostream& out);

}  // namespace kindred::backup
