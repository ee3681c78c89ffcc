#include "server/restore/backup_set.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <utility>

#include "server/backup/reader.h"

namespace kindred::restore {
namespace {

namespace fs = std::filesystem;

template <typename Number>
Number number_at(std::ifstream& file, uint64_t offset) {
  Number number = 0;
  file.seekg(static_cast<std::streamoff>(offset))
      .read(reinterpret_cast<char*>(&number), sizeof number);
  return number;
}

/// RocksDB's manifest must end with a whole record. See "Write Ahead Log File Format" in its wiki.
bool is_complete_rocksdb(const std::string& directory) {
  constexpr uint64_t kBlockBytes = 32768;
  constexpr uint64_t kHeaderBytes = 7;  // A checksum (4), a length (2) and a type (1).
  constexpr uint8_t kWholeRecord = 1;
  constexpr uint8_t kLastFragment = 4;
  std::string name;
  if (!(std::ifstream(directory + "/CURRENT") >> name)) {
    return false;
  }
  std::ifstream manifest(directory + "/" + name, std::ios::binary | std::ios::ate);
  const auto size = static_cast<uint64_t>(manifest.tellg());
  uint64_t offset = 0;
  uint8_t type = 0;
  while (manifest && offset < size) {
    const uint64_t left_in_block = kBlockBytes - offset % kBlockBytes;
    offset += left_in_block < kHeaderBytes ? left_in_block : 0;
    type = number_at<uint8_t>(manifest, offset + 6);
    offset += kHeaderBytes + number_at<uint16_t>(manifest, offset + 4);
  }
  return manifest && offset == size && (type == kWholeRecord || type == kLastFragment);
}

/// LMDB maps its file into memory, and crashes on a page beyond the end. The first two pages hold
/// an MDB_meta structure with the number of the last page.
bool is_complete_lmdb(const std::string& directory) {
  constexpr uint64_t kPageSizeAt = 40;
  constexpr uint64_t kLastPageAt = 136;
  std::ifstream data(directory + "/data.mdb", std::ios::binary | std::ios::ate);
  const auto size = static_cast<uint64_t>(data.tellg());
  const auto page_size = number_at<uint32_t>(data, kPageSizeAt);
  const uint64_t last_page = std::max(number_at<uint64_t>(data, kLastPageAt),
                                      number_at<uint64_t>(data, page_size + kLastPageAt));
  return data && page_size != 0 && last_page < size / page_size;
}

/// Returns false if a checkpoint of a built-in engine was not copied completely, in a way that
/// opening it would not reveal. An engine takes missing files for a new database, and a truncated
/// list of its files for an interrupted write.
bool has_complete_engine_files(const std::string& engine, const std::string& directory) {
  return engine == "rocksdb" ? is_complete_rocksdb(directory)
                             : engine != "lmdb" || is_complete_lmdb(directory);
}

/// Unlike fs::copy(), this makes the copy writable even if the original is not.
std::error_code copy_tree(const fs::path& from, const fs::path& to) {
  std::error_code failure;
  if (!fs::is_directory(from, failure)) {
    if (fs::copy_file(from, to, failure)) {
      fs::permissions(to, fs::perms::owner_read | fs::perms::owner_write, failure);
    }
  } else if (fs::create_directories(to, failure)) {
    for (fs::directory_iterator entry(from, failure), end; entry != end; entry.increment(failure)) {
      if (const std::error_code inner = copy_tree(entry->path(), to / entry->path().filename())) {
        return inner;
      }
    }
  }
  return failure;
}

Result<> list_parts(const std::string& path, std::vector<Part>* parts) {
  if (backup::has_manifests(path)) {
    const auto manifests = backup::read_parts(path);
    KINDRED_TRY(manifests);
    for (const backup::Manifest& manifest : *manifests) {
      parts->push_back({path, manifest.cluster, manifest.node.name, manifest.engine, manifest});
    }
    return {};
  }
  std::vector<std::string> directories;
  for (const fs::path& entry : storage::list_directory(path).value_or(std::vector<fs::path>())) {
    if (backup::has_manifests(entry)) {
      return make_error("'" + path +
                        "' is a directory of backups: name one of them, which kindred-server "
                        "--verify-backup lists");
    }
    if (std::error_code failure; fs::is_regular_file(entry / backup::kMarkerFile, failure)) {
      directories.push_back(entry);
    }
  }
  for (const std::string& directory : directories.empty() ? std::vector{path} : directories) {
    const auto metadata = backup::read_checkpoint(directory);
    KINDRED_TRY(metadata);
    parts->push_back({directory, membership::id_text(metadata->record.cluster_config->cluster_id),
                      metadata->record.name, metadata->engine, std::nullopt,
                      metadata->is_truncated});
  }
  return {};
}

}  // namespace

Result<std::vector<Part>> find_parts(const std::vector<std::string>& paths) {
  std::vector<Part> parts;
  for (const std::string& path : paths) {
    KINDRED_TRY(list_parts(path, &parts));
  }
  const auto odd = std::ranges::adjacent_find(parts, [](const Part& a, const Part& b) {
    return a.cluster != b.cluster || a.backup_id() != b.backup_id();
  });
  if (odd != parts.end()) {
    return make_error("'" + odd[0].path + "' and '" + odd[1].path +
                      "' belong to different backups: name the directories of one backup");
  }
  return parts;
}

Result<backup::CheckpointMetadata> unpack_part(const Part& part, const std::string& target) {
  if (part.manifest) {
    KINDRED_TRY(backup::read_files(part.path, *part.manifest, target));
  } else if (part.is_truncated ||
             !has_complete_engine_files(part.engine,
                                        backup::engine_directory(part.path, part.engine))) {
    return make_error("a data file in '" + part.path +
                      "' is missing or truncated: restore another backup");
  } else {
    KINDRED_TRY(
        storage::file_result("copy '" + part.path + "' to", target, copy_tree(part.path, target)));
  }
  return backup::read_checkpoint(target);
}

Result<std::unique_ptr<BackupSet>> BackupSet::open(const std::vector<Part>& parts,
                                                   const plugins::Registry& engines,
                                                   const Options& options) {
  std::unique_ptr<BackupSet> set(new BackupSet());
  if (const Result<> made = set->make_scratch_directory(options.work_directory); !made) {
    return make_error(made.error() + ": choose another one with --work-dir");
  }
  const auto tolerate = [&options](const Result<>& checked) {
    if (checked || !options.skips_bad_parts) {
      return checked;
    }
    options.report("ignored: " + checked.error());
    return Result<>();
  };
  for (size_t i = 0; i < parts.size(); ++i) {
    options.report("checking and unpacking the backup of " + parts[i].node_name);
    KINDRED_TRY(tolerate(set->add(parts[i], set->scratch_ + "/" + std::to_string(i), engines)));
  }
  if (set->checkpoints_.empty()) {
    return make_error("no part of the backup is readable: restore another backup");
  }
  KINDRED_TRY(tolerate(set->check_complete(parts.front())));
  KINDRED_TRY(tolerate(parts.front().manifest ? Result<>() : set->check_one_moment()));
  return set;
}

BackupSet::~BackupSet() {
  checkpoints_.clear();
  if (!scratch_.empty()) {
    std::error_code failure;  // The next restore tries again.
    fs::remove_all(scratch_, failure);
  }
}

/// Also removes the directories that killed processes left in `parent`.
Result<> BackupSet::make_scratch_directory(const std::string& parent) {
  constexpr int kFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW;
  const std::string prefix = "kindred-unpacked.tmp.";
  for (const fs::path& entry : storage::list_directory(parent).value_or(std::vector<fs::path>())) {
    // An empty directory may be so new that its owner has not locked it yet.
    std::error_code failure;
    if (entry.filename().string().starts_with(prefix) && !fs::is_empty(entry, failure)) {
      if (const plugins::File abandoned(entry, kFlags); abandoned.lock() == 0) {
        fs::remove_all(entry, failure);
      }
    }
  }
  std::string path = parent + "/" + prefix + "XXXXXX";
  const int error =
      ::mkdtemp(path.data()) == nullptr ? errno : scratch_lock_.emplace(path, kFlags).lock();
  KINDRED_TRY(storage::file_result("create a directory in", parent, error));
  scratch_ = path;
  return {};
}

Result<> BackupSet::add(const Part& part, const std::string& directory,
                        const plugins::Registry& engines) {
  const auto metadata = unpack_part(part, directory);
  KINDRED_TRY(metadata);
  if (std::ranges::count(checkpoints_, metadata->record.node_id, &Checkpoint::node) != 0) {
    // Parts with a manifest are known to belong to the same backup, so a second one is a mere copy.
    return part.manifest ? Result<>()
                         : make_error("'" + part.path + "' is a second backup of " +
                                      part.node_name + ": name one directory for each node");
  }
  auto checkpoint = Checkpoint::open(directory, *metadata, engines);
  KINDRED_TRY(checkpoint);
  KINDRED_TRY((*checkpoint)->verify());
  checkpoints_.push_back(std::move(*checkpoint));
  return {};
}

Result<> BackupSet::check_complete(const Part& any_part) const {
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
    return make_error("the backup is incomplete, because it lacks the part of " + missing +
                      ": name the backup directories of all nodes, or restore another backup");
  }
  if (!any_part.manifest && !has_one_side_of_migrations()) {
    return make_error(
        "keys were moved to other nodes between these checkpoints, so some may be in none of them: "
        "restore another backup");
  }
  return {};
}

/// Each node runs SAVE by itself, so the checkpoints fit together only if nothing was written
/// between them. A checkpoint's own newest write makes up for a clock that is slightly behind.
Result<> BackupSet::check_one_moment() const {
  const Checkpoint& latest =
      **std::ranges::max_element(checkpoints_, {}, &Checkpoint::newest_write_ms);
  for (const auto& checkpoint : checkpoints_) {
    const uint64_t saved_ms = checkpoint->metadata().time_ms;
    if (saved_ms != 0 &&
        latest.newest_write_ms() > std::max(saved_ms, checkpoint->newest_write_ms())) {
      return make_error(
          "the checkpoints are from different times, and may hold parts of transactions, because " +
          latest.metadata().record.name + " has a write from " +
          std::to_string(latest.newest_write_ms() - saved_ms) + " ms after " +
          checkpoint->metadata().record.name +
          " was saved: restore a RING BACKUP, or accept that with --unchecked");
    }
  }
  return {};
}

/// A node that saved before a key migration ended may lack the keys that moved to it, and one that
/// saved afterwards lacks those that moved away. Returns whether the nodes on one side of it
/// include at least half the replicas of every partition, and thus have every write of a majority.
bool BackupSet::has_one_side_of_migrations() const {
  std::map<uint32_t, std::vector<NodeId>> sides;
  for (const auto& checkpoint : checkpoints_) {
    sides[checkpoint->config().key_migrations].push_back(checkpoint->node());
  }
  const membership::ClusterConfig& cluster = config();
  const auto has_all_partitions = [&cluster](const auto& side) {
    for (PartitionIndex partition = 0; partition < cluster.ring.partition_count(); ++partition) {
      const auto replicas = cluster.serving_replicas(partition);
      const auto is_on_side = [&side](NodeId node) {
        return std::ranges::contains(side.second, node);
      };
      if (2 * std::ranges::count_if(replicas, is_on_side) < std::ssize(replicas)) {
        return false;
      }
    }
    return true;
  };
  return sides.size() == 1 || std::ranges::any_of(sides, has_all_partitions);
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
