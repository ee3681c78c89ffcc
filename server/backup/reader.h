#pragma once

#include <string>
#include <vector>

#include "server/backup/manifest.h"

// These functions read a backup without a server and never modify it. `path` is the directory of
// one backup, BACKUP-DIR/NAME. They block, may be called from any thread, and return an error
// message, or an empty string on success.

namespace kindred::backup {

/// Returns whether `path` holds a manifest. The checkpoints that SAVE writes have none.
bool has_manifests(const std::string& path);

/// Reads the parts that are present, ordered by node name. Fails if there are none, if a manifest
/// is damaged, or if the parts belong to different backups.
[[nodiscard]] std::string read_parts(const std::string& path, std::vector<Manifest>* parts);

/// Checks that `parts`, a result of read_parts(), includes every node that took part.
[[nodiscard]] std::string check_complete(const std::string& path,
                                         const std::vector<Manifest>& parts);

/// Returns whether the node that wrote `part` learned that all other nodes had stored theirs. This
/// is the only evidence of success in a directory that holds the part of a single node.
bool is_confirmed(const std::string& path, const Manifest& part);

/// Checks the size and checksum of every file of `part`.
[[nodiscard]] std::string verify_part(const std::string& path, const Manifest& part);

/// Reads all parts into `*parts`, and checks that the backup is complete and undamaged.
[[nodiscard]] std::string verify_backup(const std::string& path, std::vector<Manifest>* parts);

/// Copies the files of `part` into the directory `target`, creating it if necessary, checks them
/// and syncs them. The result has the layout of a checkpoint written by SAVE. After a failure, the
/// caller must remove what was copied.
[[nodiscard]] std::string extract_part(const std::string& path, const Manifest& part,
                                       const std::string& target);

}  // namespace kindred::backup
