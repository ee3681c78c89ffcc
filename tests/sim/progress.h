#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace kindred::sim {

/// The progress of a long run, saved so that the run can be resumed.
struct Progress {
  std::string commit;
  uint64_t first_seed = 0;
  uint64_t seeds = 0;
  uint32_t seconds = 0;
  uint64_t done = 0;
  std::vector<uint64_t> failed_seeds;
  std::map<std::string, uint64_t> probes;
};

/// Loads saved progress from `file`. A missing file means that the run has not begun. Returns an
/// error message if the file is malformed or belongs to another run or commit, and otherwise an
/// empty string.
[[nodiscard]] std::string load_progress(const std::string& file, Progress* progress);

/// Saves the progress by replacing `file` atomically.
[[nodiscard]] bool save_progress(const std::string& file, const Progress& progress);

}  // namespace kindred::sim
