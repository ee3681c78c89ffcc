#include "plugins/api/files.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <filesystem>

#include "plugins/api/identity.h"

namespace kindred::plugins {
namespace {

constexpr std::size_t kPageBytes = 4096;

// Returns 0 or an errno value.
int read_rest(const File& file, std::span<char> to, std::uint64_t at, std::size_t* done) {
  while (*done < to.size()) {
    const ssize_t count =
        ::pread(file.get(), &to[*done], to.size() - *done, static_cast<off_t>(at + *done));
    if (count == 0 || (count < 0 && errno != EINTR)) {
      return count == 0 ? 0 : errno;
    }
    *done += count > 0 ? static_cast<std::size_t>(count) : 0;
  }
  return 0;
}

// File systems report a bad block as EIO or ENODATA, and damage to their own structures as EBADMSG
// or EUCLEAN.
bool may_be_damage(int error) {
  return error == EIO || error == ENODATA || error == EBADMSG || error == EUCLEAN;
}

// Tells a bad place from a disk that is unreachable, by reading the engine's identity file past the
// page cache. That file is beside `path`, or one level up.
bool can_read_elsewhere(const std::filesystem::path& path) {
  for (const std::filesystem::path& dir : {path.parent_path(), path.parent_path().parent_path()}) {
    if (const File identity(dir / kIdentityFile, O_RDONLY); identity.error() != ENOENT) {
      char first = 0;
      ::posix_fadvise(identity.get(), 0, 0, POSIX_FADV_DONTNEED);
      return ::pread(identity.get(), &first, 1, 0) >= 0;
    }
  }
  return true;
}

}  // namespace

Status file_status(std::string_view action, const std::string& path, int error,
                   std::string_view prefix) {
  if (error == 0) {
    return Status();
  }
  return Status(status_code_of_errno(error), std::string(prefix) + "can't " + std::string(action) +
                                                 " '" + path + "': " + std::strerror(error));
}

File::File(const std::string& path, int flags, unsigned mode)
    : descriptor_(::open(path.c_str(), flags | O_CLOEXEC, mode)), error_(is_open() ? 0 : errno) {}

File::~File() {
  if (is_open()) {
    ::close(descriptor_);
  }
}

int File::lock() const {
  return error_ != 0 ? error_ : ::flock(descriptor_, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
}

int write_all(const File& file, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(file.get(), bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) {
      return errno;
    }
    bytes.remove_prefix(written > 0 ? static_cast<std::size_t>(written) : 0);
  }
  return 0;
}

int write_all_at(const File& file, std::string_view bytes, std::uint64_t at) {
  while (!bytes.empty()) {
    const ssize_t wrote = ::pwrite(file.get(), bytes.data(), bytes.size(), static_cast<off_t>(at));
    if (wrote < 0 && errno == EINTR) {
      continue;
    }
    if (wrote <= 0) {
      return wrote < 0 ? errno : EIO;
    }
    bytes.remove_prefix(static_cast<std::size_t>(wrote));
    at += static_cast<std::uint64_t>(wrote);
  }
  return 0;
}

int write_synced(const std::string& path, std::string_view content, unsigned mode) {
  const File file(path, O_WRONLY | O_CREAT | O_TRUNC, mode);
  const int error = file.is_open() ? write_all(file, content) : errno;
  return error == 0 && ::fsync(file.get()) != 0 ? errno : error;
}

int sync_path(const std::string& path) {
  const File file(path, O_RDONLY);
  return file.is_open() && ::fsync(file.get()) == 0 ? 0 : errno;
}

int sync_parent(const std::string& path) {
  const std::filesystem::path directory = std::filesystem::path(path).parent_path();
  return sync_path(directory.empty() ? "." : directory);
}

int make_synced_directory(const std::string& dir, unsigned mode) {
  if (::mkdir(dir.c_str(), mode) != 0) {
    return errno == EEXIST ? 0 : errno;
  }
  const int error = sync_parent(dir);
  if (error != 0) {
    ::rmdir(dir.c_str());  // Otherwise the next call would take it for durable.
  }
  return error;
}

int replace_synced(const std::string& path, std::string_view content, unsigned mode,
                   std::string_view suffix) {
  const std::string temporary = path + std::string(suffix);
  int error = write_synced(temporary, content, mode);
  if (error == 0 && ::rename(temporary.c_str(), path.c_str()) != 0) {
    error = errno;
  }
  if (error != 0) {
    ::unlink(temporary.c_str());
    return error;
  }
  return sync_parent(path);
}

Status read_stored_at(const File& file, const std::string& path, std::span<char> to,
                      std::uint64_t at, std::size_t* done) {
  *done = 0;
  int error = read_rest(file, to, at, done);
  if (!may_be_damage(error) || !can_read_elsewhere(path)) {
    return file_status("read", path, error);
  }
  error = read_rest(file, to, at, done);
  if (!may_be_damage(error)) {
    return file_status("read", path, error);
  }
  return Status(StatusCode::kCorruption, "'" + path + "' is unreadable near byte " +
                                             std::to_string(at + *done) + ": " +
                                             std::strerror(error));
}

Status read_stored_file(const std::string& path, std::string* content) {
  const File file(path, O_RDONLY);
  struct stat found {};
  if (!file.is_open() || ::fstat(file.get(), &found) != 0) {
    return errno == ENOENT ? Status(StatusCode::kNotFound) : file_status("read", path, errno);
  }
  content->assign(static_cast<std::size_t>(found.st_size), '\0');
  std::size_t done = 0;
  Status status = read_stored_at(file, path, *content, 0, &done);
  if (status.code == StatusCode::kCorruption) {
    for (std::size_t at = done; at < content->size(); at += kPageBytes) {
      const std::size_t bytes = std::min(kPageBytes, content->size() - at);
      done = 0;
      read_rest(file, std::span(*content).subspan(at, bytes), at, &done);  // Keep what it reads.
    }
  }
  return status;
}

std::uint64_t file_number(std::string_view path, std::string_view suffix) {
  const std::string_view name = path.substr(path.rfind('/') + 1);
  const char* const end = name.data() + name.size();
  std::uint64_t number = 0;
  const auto [rest, error] = std::from_chars(name.data(), end, number);
  return error == std::errc() && std::string_view(rest, end) == suffix ? number : 0;
}

int list_numbered_files(const std::string& dir, std::string_view suffix,
                        std::vector<std::uint64_t>* numbers) {
  numbers->clear();
  std::error_code error;
  for (std::filesystem::directory_iterator it(dir, error), end; !error && it != end;
       it.increment(error)) {
    if (const std::uint64_t number = file_number(it->path().native(), suffix); number != 0) {
      numbers->push_back(number);
    }
  }
  std::ranges::sort(*numbers);
  return error == std::errc::no_such_file_or_directory ? 0 : error.value();
}

}  // namespace kindred::plugins
