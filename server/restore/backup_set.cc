#include "server/restore/backup_set.h"

#include <algorithm>

namespace kindred::restore {
namespace {

/// Each record is read once, and many engines are open together, so their caches are kept small.
Checkpoint::EngineSettings settings_for_one_pass(const std::string& engine) {
  if (engine != "rocksdb") {
    return {};
  }
  return {{"block-cache-bytes", "8388608"}, {"read-cache-bytes", "0"}, {"open-files-max", "64"}};
}

}  // namespace

std::unique_ptr<BackupSet> BackupSet::open(const std::vector<Part>& parts,
                                           const plugins::Registry& engines, const Options& options,
                                           std::string* error) {
  std::unique_ptr<BackupSet> set(new BackupSet());
  set->scratch_ = ScratchDirectory::create(options.work_directory, error);
  if (set->scratch_ == nullptr) {
    *error += ": choose another one with --work-dir";
    return nullptr;
  }
  const auto is_tolerated = [&](const std::string& defect) {
    if (!options.skips_bad_parts) {
      *error = defect;
    } else if (!defect.empty()) {
      options.report("ignored: " + defect);
    }
    return defect.empty() || options.skips_bad_parts;
  };
  for (size_t i = 0; i < parts.size(); ++i) {
    options.report("checking and unpacking the backup of " + parts[i].node_name);
    if (!is_tolerated(
            set->add(parts[i], set->scratch_->path() + "/" + std::to_string(i), engines))) {
      return nullptr;
    }
  }
  if (set->checkpoints_.empty()) {
    *error = "no part of the backup is readable: restore another backup";
    return nullptr;
  }
  return is_tolerated(set->check_complete(parts.front())) ? std::move(set) : nullptr;
}

std::string BackupSet::add(const Part& part, const std::string& directory,
                           const plugins::Registry& engines) {
  CheckpointMetadata metadata;
  std::string error = unpack_part(part, directory, &metadata);
  if (!error.empty()) {
    return error;
  }
  if (std::ranges::count(checkpoints_, metadata.record.node_id, &Checkpoint::node) != 0) {
    // Parts with a manifest are known to belong to the same backup, so a second one is a mere copy.
    return part.manifest ? ""
                         : "'" + part.path + "' is a second backup of " + part.node_name +
                               ": name one directory for each node";
  }
  auto checkpoint = Checkpoint::open(directory, metadata, engines,
                                     settings_for_one_pass(metadata.engine), &error);
  if (checkpoint != nullptr) {
    error = checkpoint->verify();
  }
  if (error.empty()) {
    checkpoints_.push_back(std::move(checkpoint));
  }
  return error;
}

std::string BackupSet::check_complete(const Part& any_part) const {
  std::string missing;
  const auto look_for = [&](const auto& nodes) {
    for (const auto& node : nodes) {
      if (std::ranges::count(checkpoints_, node.id, &Checkpoint::node) == 0) {
        missing += (missing.empty() ? "" : ", ") + node.name;
      }
    }
  };
  any_part.manifest ? look_for(any_part.manifest->participants) : look_for(config().members);
  if (!missing.empty()) {
    return "the backup is incomplete, because it lacks the part of " + missing +
           ": name the backup directories of all nodes, or restore another backup";
  }
  return config().key_migration.is_under_way()
             ? "the checkpoints were taken while KEYSPACE TOGETHER was moving keys: restore "
               "another backup, or restore this one with Kindred 0.10 and then upgrade"
             : "";
}

const membership::ClusterConfig& BackupSet::config() const {
  const auto version = [](const auto& checkpoint) { return number_of(checkpoint->config()); };
  return (*std::ranges::max_element(checkpoints_, {}, version))->config();
}

catalog::Catalog BackupSet::merged_catalog() const {
  catalog::Catalog merged;
  for (const auto& checkpoint : checkpoints_) {
    for (const catalog::CatalogUpdate& section : checkpoint->metadata().catalog) {
      merged.merge(section);
    }
  }
  return merged;
}

}  // namespace kindred::restore
