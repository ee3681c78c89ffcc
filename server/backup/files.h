#pragma once

#include <atomic>
#include <filesystem>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "server/backup/manifest.h"

// The layout of a backup directory (docs/design/formats.md), and the file operations that its
// reader and writer share. The operations block, and return an error message or an empty string.

namespace kindred::backup {

using Path = std::filesystem::path;

inline constexpr char kFilesDirectory[] = "files";
inline constexpr char kManifestSuffix[] = ".manifest";
inline constexpr char kConfirmedSuffix[] = ".confirmed";

/// Returns the path of a node's manifest or confirmation in the directory of one backup.
Path node_file(const Path& backup, uint64_t node, std::string_view suffix);
/// Returns the directory under `parent` that holds the file contents of one node.
Path pool_of(const Path& parent, const std::string& cluster, uint64_t node);

/// Returns "can't ACTION 'PATH': REASON", or an empty string if `code` is not an error.
std::string file_error(std::string_view action, const Path& path, std::error_code code);
/// Lists a directory in sorted order. A missing directory counts as empty.
[[nodiscard]] std::string list_directory(const Path& directory, std::vector<Path>* entries);
/// Creates a directory and its missing parents, and makes them durable.
[[nodiscard]] std::string make_directories(const Path& directory);
[[nodiscard]] std::string sync_directory(const Path& directory);
/// Removes a file or directory tree, which may be missing or being removed by another node.
[[nodiscard]] std::string remove_tree(const Path& path);
/// Replaces a file atomically and durably.
[[nodiscard]] std::string publish_file(const Path& path, std::string_view content);
[[nodiscard]] std::string read_manifest(const Path& path, Manifest* manifest);

/// Sets the size and checksum of `*file` from `source`. Unless `copy` is empty, it also writes and
/// syncs a copy there. It fails as soon as `*cancelled` is set.
[[nodiscard]] std::string digest_file(const Path& source, const Path& copy, StoredFile* file,
                                      const std::atomic<bool>* cancelled = nullptr);
/// Like digest_file(), but fails unless the size and checksum are those of `expected`.
[[nodiscard]] std::string check_file(const Path& source, const Path& copy,
                                     const StoredFile& expected,
                                     const std::atomic<bool>* cancelled = nullptr);

}  // namespace kindred::backup
