#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/restore/checkpoint.h"
#include "server/restore/scratch_directory.h"

namespace kindred::restore {

/// The checkpoints of all nodes of one backup, unpacked and verified.
class BackupSet {
 public:
  struct Options {
    std::string work_directory = {};  // It needs as much free space as the parts have in total.
    bool skips_bad_parts = false;     // Whether to go on without missing or damaged parts.
    std::function<void(const std::string&)> report = {};  // Receives lines of progress.
  };

  /// Unpacks a result of find_parts(). This call blocks. It returns null and sets `error` if the
  /// backup is damaged or incomplete.
  static std::unique_ptr<BackupSet> open(const std::vector<Part>& parts,
                                         const plugins::Registry& engines, const Options& options,
                                         std::string* error);

  const Checkpoints& checkpoints() const { return checkpoints_; }
  /// Returns the newest cluster configuration of any node.
  const membership::ClusterConfig& config() const;
  /// Returns the scripts and function libraries of all nodes.
  catalog::Catalog merged_catalog() const;

 private:
  BackupSet() = default;
  std::string add(const Part& part, const std::string& directory, const plugins::Registry& engines);
  std::string check_complete(const Part& any_part) const;

  std::unique_ptr<ScratchDirectory> scratch_;  // It must outlive the checkpoints.
  Checkpoints checkpoints_;
};

}  // namespace kindred::restore
