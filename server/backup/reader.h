// These functions read a backup without a server and never modify it. `path` is the directory of
// one backup, BACKUP-DIR/NAME. They block, and may be called from any thread.
#pragma once

#include <ostream>
#include <string>
#include <vector>

#include "server/backup/manifest.h"

namespace kindred::backup {

/// Returns whether `path` holds a manifest. The checkpoints that SAVE writes have none.
bool has_manifests(const std::string& path);

/// Reads the parts that are present, ordered by node name. Fails if there are none, if a manifest
/// is damaged, or if the parts belong to different backups.
Result<std::vector<Manifest>> read_parts(const std::string& path);

/// Checks the size and checksum of every file of `part`. Unless `target` is empty, it also copies
/// the files into that directory, which then has the layout of a checkpoint written by SAVE. After
/// a failure, the caller must remove what was copied.
Result<> read_files(const std::string& path, const Manifest& part, const Path& target);

/// Returns the backups in the directory `path`, or `path` itself if there are none.
std::vector<std::string> backups_to_verify(const std::string& path);

/// Checks that one backup is complete and undamaged, and describes its size and origin.
Result<std::string> verify_backup(const std::string& path);

/// Verifies the backup `path`, or every backup in the directory `path`, and writes one line about
/// each to `out`. Returns true if there is at least one backup and all are complete and undamaged.
[[nodiscard]] bool verify_and_report(const std::string& path, std::ostream& out);

}  // namespace kindred::backup
