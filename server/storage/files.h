// The server's file operations. They block, and their errors have the form
// "can't ACTION 'PATH': REASON".
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "plugins/api/status.h"
#include "replication/base/result.h"

namespace kindred::storage {

using Path = std::filesystem::path;

/// These convert the outcome of a system call, a std::filesystem function or an engine call.
Result<> file_result(std::string_view action, const Path& path, int error);
Result<> file_result(std::string_view action, const Path& path, std::error_code code);
Result<> engine_result(const plugins::Status& status);

/// Both of these return false if an error prevents the check.
bool is_present(const Path& path);
bool is_missing(const Path& path);

/// Lists a directory in sorted order. A missing directory counts as empty.
Result<std::vector<Path>> list_directory(const Path& directory);
/// Creates a directory and its missing parents, and makes them durable.
Result<> make_directories(const Path& directory);
Result<> sync_directory(const Path& directory);
Result<> rename_path(const Path& from, const Path& to);
/// Renames an entry within its directory, and waits until the new name is durable.
Result<> rename_durably(const Path& from, const Path& to);
/// Removes a file or directory tree, which may be missing or being removed by another node.
Result<> remove_tree(const Path& path);

/// Passes the blocks of a regular file to `consume`, until that fails.
Result<> read_blocks(const Path& path, const std::function<Result<>(std::string_view)>& consume);
Result<std::string> read_file(const Path& path);
/// Replaces a file atomically and durably, making it readable only by its owner. The name of the
/// temporary file ends in `suffix`.
Result<> replace_file(const Path& path, std::string_view content, std::string_view suffix = ".new");

}  // namespace kindred::storage
