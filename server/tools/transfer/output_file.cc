#include "server/tools/transfer/output_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <optional>
#include <vector>

#include "plugins/api/files.h"

namespace kindred::transfer {

namespace {

auto output_error(std::string_view action, const std::string& path, int error = errno) {
  return make_error(
      plugins::file_status(action, path.empty() ? "the output" : path, error).message);
}

/// Follows symbolic links to the regular file, existing or not, that writing to `path` would
/// change. Returns nullopt for anything else, such as /dev/stdout, whose link names an open file.
std::optional<std::string> replaceable_file(std::filesystem::path path) {
  constexpr int kLinksMax = 40;
  std::error_code missing;  // Opening the file reports any other problem.
  for (int links = 0; links < kLinksMax && !path.empty(); ++links) {
    const std::filesystem::file_status status = std::filesystem::symlink_status(path, missing);
    if (!std::filesystem::exists(status) || std::filesystem::is_regular_file(status)) {
      return path;
    }
    if (!std::filesystem::is_symlink(status) ||
        std::filesystem::canonical(path.parent_path(), missing).string().starts_with("/proc/")) {
      break;
    }
    path = path.parent_path() / std::filesystem::read_symlink(path, missing);
  }
  return std::nullopt;
}

/// Lets those who could read the previous file read the new one, as far as this process may. Only
/// root may give a file away, and the rights of its group must not pass to another group.
bool copy_permissions(const struct stat& previous, int file) {
  const bool has_group = ::fchown(file, previous.st_uid, previous.st_gid) == 0 ||
                         ::fchown(file, static_cast<uid_t>(-1), previous.st_gid) == 0;
  const mode_t mode = previous.st_mode & (has_group ? ACCESSPERMS : S_IRWXU | S_IRWXO);
  return (has_group || errno == EPERM) && (::fchmod(file, mode) == 0 || errno == EPERM);
}

bool copy_contents(std::FILE* from, std::FILE* to) {
  if (std::fseek(from, 0, SEEK_SET) != 0) {
    return false;
  }
  std::vector<char> buffer(1 << 16);
  while (const size_t size = std::fread(buffer.data(), 1, buffer.size(), from)) {
    if (std::fwrite(buffer.data(), 1, size, to) != size) {
      return false;
    }
  }
  return std::ferror(from) == 0 && std::fflush(to) == 0;
}

}  // namespace

void OutputFile::Close::operator()(std::FILE* file) const {
  if (file != stdout) {
    std::fclose(file);
  }
}

Result<OutputFile> OutputFile::open(const std::string& path, const std::string& work_directory) {
  const std::optional<std::string> file = replaceable_file(path);
  OutputFile output(file.value_or(path));
  KINDRED_TRY(file ? output.open_part() : output.open_pipe(work_directory));
  return output;
}

Result<> OutputFile::open_part() {
  const std::string part = part_path();
  struct stat previous {};
  const bool replaces = ::stat(path_.c_str(), &previous) == 0;
  const int file = ::open(part.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW, replaces ? 0600 : 0666);
  written_.reset(file >= 0 ? ::fdopen(file, "wb") : nullptr);
  if (written_ == nullptr) {
    return output_error("write", part);
  }
  // Another export may be writing the file, or may just have renamed it.
  struct stat opened {};
  struct stat named {};
  if ((::flock(file, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) ||
      ::fstat(file, &opened) != 0 || ::stat(part.c_str(), &named) != 0 ||
      opened.st_ino != named.st_ino) {
    return make_error("another export is writing " + part);
  }
  if (::ftruncate(file, 0) != 0 || (replaces && !copy_permissions(previous, file))) {
    return output_error("write", part);
  }
  return {};
}

Result<> OutputFile::open_pipe(const std::string& work_directory) {
  pipe_.reset(path_.empty() ? stdout : std::fopen(path_.c_str(), "wb"));
  if (pipe_ == nullptr) {
    return output_error("write", path_);
  }
  std::string scratch = work_directory + "/kindred-export-XXXXXX";
  const int file = ::mkstemp(scratch.data());
  written_.reset(file >= 0 && ::unlink(scratch.c_str()) == 0 ? ::fdopen(file, "w+b") : nullptr);
  return written_ != nullptr ? Result<>() : output_error("create a file in", work_directory);
}

Result<> OutputFile::finish(bool is_complete) {
  if (pipe_ != nullptr) {
    return copy_contents(stream(), pipe_.get()) ? Result<>() : output_error("write", path_);
  }
  if (!is_complete) {
    return {};
  }
  if (::fsync(::fileno(stream())) != 0 || std::rename(part_path().c_str(), path_.c_str()) != 0) {
    return output_error("write", path_);
  }
  const int error = plugins::sync_parent(path_);
  return error == 0 ? Result<>() : output_error("sync the directory of", path_, error);
}

}  // namespace kindred::transfer
