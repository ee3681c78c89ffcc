#include "server/storage/files.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "plugins/api/files.h"

namespace kindred::storage {

Result<> file_result(std::string_view action, const Path& path, int error) {
  return error == 0 ? Result<>() : make_error(plugins::file_status(action, path, error).message);
}

Result<> file_result(std::string_view action, const Path& path, std::error_code code) {
  return file_result(action, path, code.value());
}

Result<> engine_result(const plugins::Status& status) {
  return status.ok() ? Result<>() : make_error(status.text());
}

bool is_present(const Path& path) {
  std::error_code code;
  return std::filesystem::exists(path, code);
}

bool is_missing(const Path& path) {
  std::error_code code;
  return !std::filesystem::exists(path, code) && !code;
}

Result<std::vector<Path>> list_directory(const Path& directory) {
  std::vector<Path> entries;
  std::error_code code;
  for (std::filesystem::directory_iterator next(directory, code), end; !code && next != end;
       next.increment(code)) {
    entries.push_back(next->path());
  }
  if (code != std::errc::no_such_file_or_directory) {
    KINDRED_TRY(file_result("list", directory, code));
  }
  std::sort(entries.begin(), entries.end());
  return entries;
}

Result<> make_directories(const Path& directory) {
  std::error_code code;
  if (directory.empty() || std::filesystem::is_directory(directory, code)) {
    return {};
  }
  KINDRED_TRY(make_directories(directory.parent_path()));
  std::filesystem::create_directory(directory, code);
  KINDRED_TRY(file_result("create the directory", directory, code));
  return sync_directory(directory.parent_path());
}

Result<> sync_directory(const Path& directory) {
  return file_result("sync", directory, plugins::sync_path(directory.empty() ? "." : directory));
}

Result<> rename_path(const Path& from, const Path& to) {
  std::error_code code;
  std::filesystem::rename(from, to, code);
  return file_result("rename", from, code);
}

Result<> rename_durably(const Path& from, const Path& to) {
  KINDRED_TRY(rename_path(from, to));
  return sync_directory(to.parent_path());
}

Result<> remove_tree(const Path& path) {
  std::error_code code;
  if (std::filesystem::is_directory(std::filesystem::symlink_status(path, code))) {
    const auto entries = list_directory(path);
    KINDRED_TRY(entries);
    for (const Path& entry : *entries) {
      KINDRED_TRY(remove_tree(entry));
    }
  }
  std::filesystem::remove(path, code);
  return file_result("remove", path, code);
}

Result<> read_blocks(const Path& path, const std::function<Result<>(std::string_view)>& consume) {
  constexpr size_t kBlockBytes = size_t{256} << 10;
  // Reading a pipe or a device might never end.
  if (std::error_code code; std::filesystem::is_other(path, code)) {
    return make_error("'" + path.string() + "' is not a regular file");
  }
  const plugins::File file(path, O_RDONLY);
  KINDRED_TRY(file_result("read", path, file.error()));
  std::string block(kBlockBytes, '\0');
  uint64_t at = 0;
  for (size_t count = block.size(); count == block.size(); at += count) {
    if (const auto read = plugins::read_stored_at(file, path, block, at, &count); !read.ok()) {
      return make_error(read.code == plugins::StatusCode::kCorruption ? read.text() : read.message);
    }
    KINDRED_TRY(consume({block.data(), count}));
  }
  return {};
}

Result<std::string> read_file(const Path& path) {
  std::string content;
  const auto append = [&content](std::string_view block) {
    content += block;
    return Result<>();
  };
  KINDRED_TRY(read_blocks(path, append));
  return content;
}

Result<> replace_file(const Path& path, std::string_view content, std::string_view suffix) {
  return file_result("write", path, plugins::replace_synced(path, content, 0600, suffix));
}

}  // namespace kindred::storage
