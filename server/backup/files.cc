#include "server/backup/files.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <optional>

#include "plugins/api/files.h"
#include "replication/membership/cluster.h"
#include "server/backup/sha256.h"

namespace kindred::backup {
namespace {

constexpr size_t kBlockBytes = size_t{256} << 10;

std::string errno_error(std::string_view action, const Path& path, int number) {
  return file_error(action, path, {number, std::generic_category()});
}

/// Passes the blocks of a file to `consume`, until that returns an error.
std::string read_blocks(const Path& path,
                        const std::function<std::string(std::string_view)>& consume) {
  // Reading a pipe or a device might never end.
  if (std::error_code code; std::filesystem::is_other(path, code)) {
    return "'" + path.string() + "' is not a regular file";
  }
  const plugins::File file(path, O_RDONLY);
  std::string error = errno_error("read", path, file.is_open() ? 0 : errno);
  std::string block(kBlockBytes, '\0');
  while (error.empty()) {
    const ssize_t count = ::read(file.get(), block.data(), block.size());
    if (count == 0) {
      break;
    }
    error = count > 0 ? consume({block.data(), static_cast<size_t>(count)})
                      : errno_error("read", path, errno == EINTR ? 0 : errno);
  }
  return error;
}

}  // namespace

Path node_file(const Path& backup, uint64_t node, std::string_view suffix) {
  return backup / membership::id_text(node).append(suffix);
}

Path pool_of(const Path& parent, const std::string& cluster, uint64_t node) {
  return parent / kFilesDirectory / cluster / membership::id_text(node);
}

std::string file_error(std::string_view action, const Path& path, std::error_code code) {
  return code ? "can't " + std::string(action) + " '" + path.string() + "': " + code.message() : "";
}

std::string list_directory(const Path& directory, std::vector<Path>* entries) {
  entries->clear();
  std::error_code code;
  for (std::filesystem::directory_iterator next(directory, code), end; !code && next != end;
       next.increment(code)) {
    entries->push_back(next->path());
  }
  std::sort(entries->begin(), entries->end());
  return code == std::errc::no_such_file_or_directory ? "" : file_error("list", directory, code);
}

std::string sync_directory(const Path& directory) {
  return errno_error("sync", directory, plugins::sync_path(directory.empty() ? "." : directory));
}

std::string make_directories(const Path& directory) {
  std::error_code code;
  if (directory.empty() || std::filesystem::is_directory(directory, code)) {
    return "";
  }
  if (std::string error = make_directories(directory.parent_path()); !error.empty()) {
    return error;
  }
  std::filesystem::create_directory(directory, code);
  return code ? file_error("create the directory", directory, code)
              : sync_directory(directory.parent_path());
}

std::string remove_tree(const Path& path) {
  std::error_code code;
  std::vector<Path> entries;
  const bool is_directory =
      std::filesystem::is_directory(std::filesystem::symlink_status(path, code));
  std::string error = is_directory ? list_directory(path, &entries) : "";
  for (size_t i = 0; i < entries.size() && error.empty(); ++i) {
    error = remove_tree(entries[i]);
  }
  std::filesystem::remove(path, code);
  return error.empty() ? file_error("remove", path, code) : error;
}

std::string publish_file(const Path& path, std::string_view content) {
  return errno_error("write", path, plugins::replace_synced(path, content, 0600, ".part"));
}

std::string read_manifest(const Path& path, Manifest* manifest) {
  std::string text;
  std::string error = read_blocks(path, [&text](std::string_view block) {
    text += block;
    return std::string();
  });
  if (error.empty() && (!decode_manifest(text, manifest) ||
                        path.filename() != node_file("", manifest->node.id, kManifestSuffix))) {
    return "'" + path.string() + "' is damaged, or was written by a later version of Kindred";
  }
  return error;
}

std::string digest_file(const Path& source, const Path& copy, StoredFile* file,
                        const std::atomic<bool>* cancelled) {
  std::optional<plugins::File> output;
  if (!copy.empty() && !output.emplace(copy, O_WRONLY | O_CREAT | O_TRUNC).is_open()) {
    return errno_error("write", copy, errno);
  }
  Sha256 checksum;
  file->bytes = 0;
  std::string error = read_blocks(source, [&](std::string_view block) {
    if (cancelled != nullptr && *cancelled) {
      return errno_error("read", source, ECANCELED);
    }
    checksum.add(block);
    file->bytes += block.size();
    return errno_error("write", copy, output ? plugins::write_all(*output, block) : 0);
  });
  file->sha256 = checksum.finish();
  if (error.empty() && output && ::fsync(output->get()) != 0) {
    return errno_error("sync", copy, errno);
  }
  return error;
}

std::string check_file(const Path& source, const Path& copy, const StoredFile& expected,
                       const std::atomic<bool>* cancelled) {
  StoredFile found{expected.path};
  std::string error = digest_file(source, copy, &found, cancelled);
  if (error.empty() && found != expected) {
    return "'" + source.string() + "' is damaged: its " +
           (found.bytes != expected.bytes ? "size" : "checksum") + " is wrong";
  }
  return error;
}

}  // namespace kindred::backup
