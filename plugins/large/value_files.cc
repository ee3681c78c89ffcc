#include "plugins/large/value_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "plugins/api/files.h"

namespace kindred::plugins::large {
namespace {

namespace fs = std::filesystem;

// A file contains a magic number (4 bytes), the key length (4), the key checksum (8), the key and
// the value.
constexpr std::string_view kFileMagic = "KLV1";
constexpr std::size_t kHeadBytes = 16;
constexpr std::string_view kSuffix = ".value";
constexpr char kUnfinished[] = "/unfinished";
// The chunk size for disk writes, which bounds how long a sync of another file is delayed.
constexpr std::size_t kChunkBytes = std::size_t{256} << 10;
// The maximum size of one write() call, during which the kernel may not yield the CPU.
constexpr std::size_t kCopiedBytes = std::size_t{32} << 10;
// Values below this size are handled quickly enough that progress is not reported.
constexpr std::size_t kProgressBytesMin = std::size_t{4} << 20;

using OnChunkWritten = std::function<void(std::size_t piece_bytes)>;

// A reference consists of this magic number, the file number (8 bytes) and the value length (8).
constexpr std::string_view kReferenceMagic("\x9d\x4b\x4c\x56\xe1\x07\xb3\x5c", 8);
constexpr std::size_t kReferenceBytes = 24;

Status value_status(std::string_view action, const std::string& path, int error) {
  return file_status(action, path, error, "large values: ");
}

Status damaged(const std::string& path) {
  return Status(StatusCode::kCorruption, "large values: '" + path + "' is damaged");
}

// The following functions return 0 on success or an errno value.

int write_in_pieces(const File& file, std::string_view bytes) {
  int error = 0;
  for (std::size_t at = 0; at < bytes.size() && error == 0; at += kCopiedBytes) {
    error = write_all(file, bytes.substr(at, kCopiedBytes));
  }
  return error;
}

// Flushes each chunk to disk before writing the next. Otherwise dirty pages would accumulate and
// delay the next sync of any file on the same file system.
int write_in_chunks(const File& file, std::string_view bytes, off_t at,
                    const OnChunkWritten& wrote) {
  while (!bytes.empty()) {
    const std::string_view piece = bytes.substr(0, kChunkBytes);
    if (const int error = write_in_pieces(file, piece); error != 0) {
      return error;
    }
    // Ignore errors: some file systems do not support this call, and the final sync reports real
    // failures.
    static_cast<void>(::sync_file_range(
        file.get(), at, static_cast<off_t>(piece.size()),
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER));
    at += static_cast<off_t>(piece.size());
    bytes.remove_prefix(piece.size());
    wrote(piece.size());
  }
  return 0;
}

int write_file(const std::string& path, std::string_view head, std::string_view value,
               const OnChunkWritten& wrote) {
  const File file(path, O_WRONLY | O_CREAT | O_TRUNC);
  if (!file.is_open()) {
    return errno;
  }
  int error = write_all(file, head);
  if (error == 0) {
    error = write_in_chunks(file, value, static_cast<off_t>(head.size()), wrote);
  }
  return error == 0 && ::fdatasync(file.get()) != 0 ? errno : error;
}

// Fills `to` from file offset `at`, skipping the first `done` bytes, which have already been read.
Status read_all(const File& file, const std::string& path, std::string* to, off_t at,
                std::size_t done = 0) {
  while (done < to->size()) {
    const ssize_t got =
        ::pread(file.get(), to->data() + done, to->size() - done, at + static_cast<off_t>(done));
    if (got == 0) {
      return damaged(path);
    }
    if (got < 0 && errno != EINTR) {
      return value_status("read", path, errno);
    }
    done += got > 0 ? static_cast<std::size_t>(got) : 0;
  }
  return Status();
}

Status open_status(const std::string& path) {
  return errno == ENOENT ? Status(StatusCode::kNotFound) : value_status("read", path, errno);
}

std::uint64_t size_of(const File& file) {
  struct stat found {};
  return ::fstat(file.get(), &found) == 0 ? static_cast<std::uint64_t>(found.st_size) : 0;
}

// Hard-links the file, or copies it if the destination is on another device.
int link_file(const std::string& from, const std::string& to) {
  std::error_code failure;
  fs::create_hard_link(from, to, failure);
  if (failure != std::errc::cross_device_link) {
    return failure.value();
  }
  if (!fs::copy_file(from, to, failure)) {
    return failure.value();
  }
  return sync_path(to);
}

}  // namespace

bool Reference::is_reference(std::string_view value) {
  return value.size() == kReferenceBytes && value.starts_with(kReferenceMagic);
}

Reference Reference::decode(std::string_view value) {
  const char* const numbers = value.data() + kReferenceMagic.size();
  return {read_native<std::uint64_t>(numbers),
          read_native<std::uint64_t>(numbers + sizeof(std::uint64_t))};
}

std::string Reference::encode() const {
  std::string value(kReferenceMagic);
  append_native(&value, file);
  append_native(&value, bytes);
  return value;
}

std::string ValueFiles::path_of(std::uint64_t file) const {
  return dir_ + "/" + std::to_string(file) + std::string(kSuffix);
}

void ValueFiles::remove_unfinished() const {
  ::unlink((dir_ + kUnfinished).c_str());
}

Status ValueFiles::list(std::vector<std::uint64_t>* files) const {
  return value_status("read", dir_, list_numbered_files(dir_, kSuffix, files));
}

Status ValueFiles::write(std::uint64_t file, std::string_view key, std::string_view value) const {
  if (const int error = make_synced_directory(dir_, 0700); error != 0) {
    return value_status("create", dir_, error);
  }
  std::string head(kFileMagic);
  append_native(&head, static_cast<std::uint32_t>(key.size()));
  append_native(&head, std::uint64_t{XXH3_64bits(key.data(), key.size())});
  head += key;

  const std::string path = path_of(file);
  const std::string unfinished = dir_ + kUnfinished;
  int error = write_file(unfinished, head, value, [&](std::size_t piece_bytes) {
    report_progress({key, value.size(), piece_bytes});
  });
  if (error == 0) {
    error = ::rename(unfinished.c_str(), path.c_str()) == 0 ? sync_path(dir_) : errno;
  }
  if (error != 0) {
    ::unlink(unfinished.c_str());
    ::unlink(path.c_str());
    return value_status("write", path, error);
  }
  return Status();
}

Status ValueFiles::read(const Reference& reference, std::string_view key,
                        std::string* value) const {
  const std::string path = path_of(reference.file);
  const File file(path, O_RDONLY);
  if (!file.is_open()) {
    return open_status(path);
  }
  // The value occupies the end of the file.
  const std::uint64_t size = size_of(file);
  if (size < kHeadBytes + reference.bytes) {
    return damaged(path);
  }
  value->clear();
  value->reserve(reference.bytes);
  Status status;
  while (status.ok() && value->size() < reference.bytes) {
    const std::size_t done = value->size();
    value->resize(std::min<std::uint64_t>(reference.bytes, done + kChunkBytes));
    status = read_all(file, path, value, static_cast<off_t>(size - reference.bytes), done);
    report_progress({key, reference.bytes, 0});
  }
  return status;
}

void ValueFiles::report_progress(const Progress& progress) const {
  if (on_progress_ && progress.value_bytes >= kProgressBytesMin) {
    on_progress_(progress);
  }
}

Status ValueFiles::read_key(std::uint64_t file, std::string* key,
                            std::uint64_t* value_bytes) const {
  const std::string path = path_of(file);
  const File source(path, O_RDONLY);
  if (!source.is_open()) {
    return open_status(path);
  }
  std::string head(kHeadBytes, '\0');
  if (Status status = read_all(source, path, &head, 0); !status.ok()) {
    return status;
  }
  const std::uint64_t before_value =
      kHeadBytes + std::uint64_t{read_native<std::uint32_t>(&head[kFileMagic.size()])};
  const std::uint64_t size = size_of(source);
  if (!head.starts_with(kFileMagic) || before_value > size) {
    return damaged(path);
  }
  *value_bytes = size - before_value;
  key->resize(before_value - kHeadBytes);
  Status status = read_all(source, path, key, kHeadBytes);
  const bool is_intact =
      read_native<std::uint64_t>(&head[8]) == XXH3_64bits(key->data(), key->size());
  return status.ok() && !is_intact ? damaged(path) : status;
}

Status ValueFiles::remove(std::uint64_t file) const {
  const std::string path = path_of(file);
  return ::unlink(path.c_str()) == 0 || errno == ENOENT ? Status()
                                                        : value_status("remove", path, errno);
}

Status ValueFiles::link_to(const std::string& dir) const {
  std::vector<std::uint64_t> files;
  Status status = list(&files);
  if (files.empty() || !status.ok()) {
    return status;
  }
  if (const int error = make_synced_directory(dir, 0700); error != 0) {
    return value_status("create", dir, error);
  }
  const ValueFiles destination(dir);
  for (const std::uint64_t file : files) {
    const std::string copy = destination.path_of(file);
    if (const int error = link_file(path_of(file), copy); error != 0) {
      return value_status("write", copy, error);
    }
  }
  return value_status("sync", dir, sync_path(dir));
}

}  // namespace kindred::plugins::large
