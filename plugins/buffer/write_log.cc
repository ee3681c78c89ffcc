#include "plugins/buffer/write_log.h"

#include <fcntl.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <optional>
#include <random>
#include <utility>

namespace kindred::plugins::buffer {
namespace {

// The log format, with sizes in bytes:
// - File header: a SyncMark whose value is a random checksum seed (8) and the synced file length
// (8). The seed prevents clients from forging records, and invalidates earlier contents of the
// file. Up to version 1.0, the header was a magic (4) and the seed.
// - Record: magic (4), body size (8), synced file length (8), checksum (8), body. The checksum
// covers the two lengths and the body.
// - Each operation in a body: kind (1), key size (4), value size (4), key, value.
constexpr std::string_view kOldFileMagic = "KWL1";
constexpr std::string_view kRecordMagic = "KWLr";
constexpr std::size_t kOldFileHeaderBytes = 12;
constexpr std::size_t kHeaderBytes = 28;
constexpr std::size_t kOperationBytes = 9;
constexpr std::string_view kSuffix = ".log";
constexpr int kNameDigits = 12;
constexpr std::uint64_t kReservedMin = 64 << 10;
// The largest step in which the file is preallocated. It is capped because the next fsync has to
// write all the new zeros.
constexpr std::uint64_t kReservedMax = 512 << 10;
// For records of this size, writing the zeros would cost more than it saves in syncs. The space is
// then only allocated, and reads as zeros all the same.
constexpr std::size_t kUnwrittenRecordBytesMin = 16 << 10;
constexpr std::size_t kRetainedBytes = std::size_t{1} << 20;

Status log_status(std::string_view action, const std::string& path, int error) {
  return file_status(action, path, error, "write log: ");
}

bool read_body(std::string_view body, WriteBatch* batch) {
  batch->clear();
  while (!body.empty()) {
    if (body.size() < kOperationBytes) {
      return false;
    }
    const auto kind = static_cast<std::uint8_t>(body[0]);
    const std::size_t key_bytes = read_native<std::uint32_t>(&body[1]);
    const std::size_t value_bytes = read_native<std::uint32_t>(&body[5]);
    body.remove_prefix(kOperationBytes);
    if (kind > 1 || key_bytes == 0 || body.size() < key_bytes + value_bytes) {
      return false;
    }
    const std::string_view key = body.substr(0, key_bytes);
    if (kind == 0) {
      batch->put(key, body.substr(key_bytes, value_bytes));
    } else {
      batch->remove(key);
    }
    body.remove_prefix(key_bytes + value_bytes);
  }
  return true;
}

std::uint64_t checksum_of(std::uint64_t seed, const char* record, std::size_t body_bytes) {
  const std::uint64_t of_head = XXH3_64bits_withSeed(record + 4, 16, seed);
  return XXH3_64bits_withSeed(record + kHeaderBytes, body_bytes, of_head);
}

struct Record {
  std::size_t bytes = 0;  // The size including the header, or 0 if there is no valid record.
  // How many bytes of the file had been synced to disk when this record was written.
  std::uint64_t synced = 0;
};

Record read_record(std::string_view from, std::uint64_t seed, WriteBatch* batch) {
  if (from.size() < kHeaderBytes || !from.starts_with(kRecordMagic)) {
    return {};
  }
  const auto bytes = read_native<std::uint64_t>(&from[4]);
  if (bytes > from.size() - kHeaderBytes ||
      checksum_of(seed, from.data(), bytes) != read_native<std::uint64_t>(&from[20]) ||
      !read_body(from.substr(kHeaderBytes, bytes), batch)) {
    return {};
  }
  return {kHeaderBytes + bytes, read_native<std::uint64_t>(&from[12])};
}

std::string encode_mark(std::uint64_t seed, std::uint64_t synced) {
  std::string value;
  append_native(&value, seed);
  append_native(&value, synced);
  return value;
}

struct FileHeader {
  std::size_t bytes = 0;
  std::uint64_t seed = 0;
  std::uint64_t synced = 0;
};

std::optional<FileHeader> read_file_header(std::string_view file) {
  if (const auto mark = SyncMark::read(file); mark && mark->size() == 2 * sizeof(std::uint64_t)) {
    return FileHeader{SyncMark::kBytes, read_native<std::uint64_t>(mark->data()),
                      read_native<std::uint64_t>(&(*mark)[8])};
  }
  if (file.size() >= kOldFileHeaderBytes && file.starts_with(kOldFileMagic)) {
    return FileHeader{kOldFileHeaderBytes, read_native<std::uint64_t>(&file[kOldFileMagic.size()])};
  }
  return std::nullopt;
}

Status corruption_error(const std::string& path, const std::string& how) {
  return Status(StatusCode::kCorruption, "write log: '" + path + "' is " + how);
}

// Syncs the directory that contains `path`.
Status sync_directory(const std::string& path) {
  return log_status("sync the directory of", path, sync_parent(path));
}

}  // namespace

Status remove_log(const std::string& path) {
  return ::unlink(path.c_str()) == 0 || errno == ENOENT ? sync_directory(path)
                                                        : log_status("remove", path, errno);
}

Status sync_logs(const std::vector<std::string>& paths) {
  for (const std::string& path : paths) {
    const File file(path, O_WRONLY);
    if (file.is_open() ? ::fdatasync(file.get()) != 0 : errno != ENOENT) {
      return log_status("sync", path, errno);
    }
  }
  return Status();
}

Status WriteLog::create(const std::string& path, std::unique_ptr<WriteLog>* log) {
  const std::string dir = path.substr(0, path.rfind('/'));
  if (const int error = make_synced_directory(dir, 0750); error != 0) {
    return log_status("create", dir, error);
  }
  std::random_device random;
  std::unique_ptr<WriteLog> created(new WriteLog(path, std::uint64_t{random()} << 32 | random()));
  if (!created->file_.is_open()) {
    return log_status("create", path, created->file_.error());
  }
  const File& file = created->file_;
  const int error =
      write_all(file, SyncMark::initial_bytes(encode_mark(created->seed_, SyncMark::kBytes)));
  Status status =
      log_status("write", path, error == 0 && ::fdatasync(file.get()) != 0 ? errno : error);
  if (status.ok()) {
    status = sync_directory(path);
  }
  if (status.ok()) {
    *log = std::move(created);
  } else {
    ::unlink(path.c_str());
  }
  return status;
}

WriteLog::WriteLog(const std::string& path, std::uint64_t seed)
    : path_(path),
      file_(path, O_WRONLY | O_CREAT | O_EXCL, 0640),
      seed_(seed),
      bytes_(SyncMark::kBytes),
      reserved_bytes_(SyncMark::kBytes) {}

bool WriteLog::is_broken() const {
  const std::lock_guard lock(mutex_);
  return is_broken_;
}

Status WriteLog::append(const WriteBatch& batch) {
  record_.clear();
  record_.append(kRecordMagic);
  record_.append(kHeaderBytes - kRecordMagic.size(), '\0');
  for (const WriteBatch::Operation operation : batch) {
    record_.push_back(operation.kind == WriteBatch::Kind::kPut ? '\0' : '\1');
    append_native(&record_, static_cast<std::uint32_t>(operation.key.size()));
    append_native(&record_, static_cast<std::uint32_t>(operation.value.size()));
    record_.append(operation.key).append(operation.value);
  }
  const std::uint64_t body_bytes = record_.size() - kHeaderBytes;
  std::uint64_t synced = 0;
  {
    const std::lock_guard lock(mutex_);
    synced = synced_bytes_;
  }
  std::memcpy(&record_[4], &body_bytes, sizeof body_bytes);
  std::memcpy(&record_[12], &synced, sizeof synced);
  const std::uint64_t checksum = checksum_of(seed_, record_.data(), body_bytes);
  std::memcpy(&record_[20], &checksum, sizeof checksum);

  const std::uint64_t at = bytes();
  int error = reserve(at + record_.size());
  if (error == 0) {
    error = write_all_at(file_, record_, at);
  }
  if (error != 0) {
    return log_status("write", path_, error);
  }
  bytes_ += record_.size();
  if (record_.capacity() > kRetainedBytes) {
    std::string().swap(record_);
  }
  return Status();
}

// Preallocates the file in doubling steps, so that a short log stays small and a long one rarely
// grows. Returns 0 or an errno value.
int WriteLog::reserve(std::uint64_t bytes) {
  static const std::string zeros(kReservedMin, '\0');
  const std::uint64_t more = std::clamp(reserved_bytes_, kReservedMin, kReservedMax);
  const std::uint64_t wanted = bytes > reserved_bytes_ ? bytes + more : 0;
  // If this fails, writing the zeros either succeeds or reports the reason.
  if (reserved_bytes_ < wanted && record_.size() >= kUnwrittenRecordBytesMin &&
      ::fallocate(file_.get(), 0, static_cast<off_t>(reserved_bytes_),
                  static_cast<off_t>(wanted - reserved_bytes_)) == 0) {
    reserved_bytes_ = wanted;
  }
  while (reserved_bytes_ < wanted) {
    const std::uint64_t piece = std::min(wanted - reserved_bytes_, kReservedMin);
    if (const int error = write_all_at(file_, {zeros.data(), piece}, reserved_bytes_); error != 0) {
      // On a nearly full disk, succeed if the record itself fits.
      return reserved_bytes_ >= bytes ? 0 : error;
    }
    reserved_bytes_ += piece;
  }
  return 0;
}

Status WriteLog::sync(std::uint64_t bytes) {
  std::unique_lock lock(mutex_);
  while (synced_bytes_ < bytes && !is_broken_) {
    if (is_syncing_) {
      synced_.wait(lock);
      continue;
    }
    if (Status status = sync_once(lock); !status.ok()) {
      return status;
    }
  }
  return synced_bytes_ >= bytes ? Status()
                                : Status(StatusCode::kIoError, "write log: a sync failed");
}

void WriteLog::sync_mark_if_idle() {
  std::unique_lock lock(mutex_);
  const std::uint64_t written_bytes = bytes();
  if (std::exchange(idle_bytes_, written_bytes) == written_bytes && !is_syncing_ && !is_broken_ &&
      mark_.is_dirty()) {
    static_cast<void>(sync_once(lock));  // The next write replaces a broken log.
  }
}

// The mark is written after the sync, so that it never claims too much, and before the writes are
// acknowledged, so that it is exact after a crash of the process.
Status WriteLog::sync_once(std::unique_lock<std::mutex>& lock) {
  // The sync also covers everything that other threads have appended so far.
  const std::uint64_t written_bytes = bytes();
  const bool has_grown = written_bytes > synced_bytes_;
  is_syncing_ = true;
  lock.unlock();
  int error = ::fdatasync(file_.get()) == 0 ? 0 : errno;
  mark_.synced();
  if (error == 0 && has_grown) {
    error = mark_.write(file_, encode_mark(seed_, written_bytes));
  }
  lock.lock();
  is_syncing_ = false;
  if (error == 0) {
    synced_bytes_ = written_bytes;
  } else {
    is_broken_ = true;  // After a failed sync, the kernel may have dropped the dirty pages.
  }
  synced_.notify_all();
  return log_status("sync", path_, error);
}

Status read_log(const std::string& path, const ReadLogOptions& options,
                const std::function<void(const WriteBatch& batch)>& replay) {
  std::string content;
  Status status = read_stored_file(path, &content);
  if (status.not_found()) {
    status = corruption_error(path, "missing");
  }
  if (!status.ok() && !(options.salvages && status.code == StatusCode::kCorruption)) {
    return status;
  }
  const std::string_view bytes = content;
  const std::optional<FileHeader> header = read_file_header(bytes);
  if (!header) {
    // A crash before the first sync leaves a short file, or zeros in place of the header.
    const bool is_unwritten =
        !options.must_exist &&
        (bytes.size() < SyncMark::kBytes || bytes.find_first_not_of('\0') >= kOldFileHeaderBytes);
    return options.salvages || is_unwritten ? Status()
                                            : corruption_error(path, "damaged in its header");
  }
  WriteBatch batch;
  std::size_t intact_bytes = header->bytes;
  std::uint64_t synced = header->synced;
  for (std::size_t at = header->bytes; at < bytes.size();) {
    const Record record = read_record(bytes.substr(at), header->seed, &batch);
    if (record.bytes == 0) {
      at = std::min(bytes.find(kRecordMagic, at + 1), bytes.size());
      continue;
    }
    // A power loss can leave intact records after a torn one if none of them had been synced to
    // disk. Skip those records, unless the caller wants everything that is still readable.
    if (at == intact_bytes || options.salvages) {
      replay(batch);
      intact_bytes = at + record.bytes;
    }
    synced = std::max(synced, record.synced);
    at += record.bytes;
  }
  return options.salvages || intact_bytes >= synced
             ? Status()
             : corruption_error(path, "damaged or cut short at byte " +
                                          std::to_string(intact_bytes) + " of " +
                                          std::to_string(synced) + " synced bytes");
}

std::string log_path(const std::string& dir, std::uint64_t number) {
  char name[32];
  std::snprintf(name, sizeof name, "/%0*llu", kNameDigits, static_cast<unsigned long long>(number));
  return dir + name + std::string(kSuffix);
}

std::uint64_t log_number(std::string_view path) {
  return file_number(path, kSuffix);
}

Status list_logs(const std::string& dir, std::vector<std::string>* paths) {
  std::vector<std::uint64_t> numbers;
  const int error = list_numbered_files(dir, kSuffix, &numbers);
  paths->clear();
  for (const std::uint64_t number : numbers) {
    paths->push_back(log_path(dir, number));
  }
  return log_status("read", dir, error);
}

}  // namespace kindred::plugins::buffer
