#include "plugins/api/files.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <filesystem>

namespace kindred::plugins {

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
  return ::mkdir(dir.c_str(), mode) == 0 ? sync_parent(dir) : errno == EEXIST ? 0 : errno;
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
