#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/api/engine.h"
#include "server/node/disk/node_directory.h"

namespace kindred::node {

/// The names of the files in a node's data directory. Backups use the same names.
inline constexpr char kNodeRecordFile[] = "node";
inline constexpr char kBootFile[] = "boot";            // boot_record.h defines the format.
inline constexpr char kLibrariesFile[] = "functions";  // catalog_bytes.h defines the format.
inline constexpr char kScriptsFile[] = "scripts";      // catalog_bytes.h defines the format.
inline constexpr char kBackupsDirectory[] = "backups";
/// The directory for SAVE and BGSAVE. It holds the latest checkpoint and any checkpoint in
/// progress.
inline constexpr char kSavesDirectory[] = "saves";

/// Returns the data directory of a storage engine. `index` is 0 unless each worker has its own
/// engine.
std::string engine_directory(const std::string& dir, const std::string& engine, unsigned index);

/// Atomically creates the directory `target` with a backup of the engines' data and the node's
/// files. Blocks until the backup is on disk. Returns an error message, or an empty string on
/// success. See Engine::checkpoint_and_notify() for `captured`.
std::string write_backup(
    const std::string& target, const std::string& engine,
    const std::vector<std::unique_ptr<plugins::Engine>>& engines, std::string_view node_record,
    std::string_view libraries, std::string_view scripts,
    const std::function<void()>& captured = [] {});

/// Removes everything in the parent directory of `kept` except `kept` itself. This call blocks.
/// Returns an error message, or an empty string on success.
std::string remove_other_backups(const std::string& kept);

}  // namespace kindred::node
