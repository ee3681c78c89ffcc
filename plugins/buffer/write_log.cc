#include "plugins/buffer/write_log.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <random>

namespace kindred::plugins::buffer {
namespace {

// The log format, with sizes in bytes:
// - File header: magic (4), random checksum seed (8). The seed prevents clients from forging
// records.
// - Record: magic (4), body size (8), synced file length (8), checksum (8), body. The checksum
// covers the two lengths and the body.
// - Each operation in a body: kind (1), key size (4), value size (4), key, value.
constexpr std::string_view kFileMagic = "KWL1";
constexpr std::string_view kRecordMagic = "KWLr";
constexpr std::size_t kFileHeaderBytes = 12;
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
// The minimum number of preallocated zero bytes after the last record. Recovery relies on this
// margin to distinguish a truncated file from a write that a crash interrupted.
constexpr std::uint64_t kMarginBytes = 32 << 10;
constexpr std::size_t kSectorBytes = 512;  // The unit that a disk writes atomically.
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

bool is_zeros(std::string_view bytes) {
  return bytes.find_first_not_of('\0') == std::string_view::npos;
}

// Splits [begin, end) at disk sector boundaries and returns true if any piece is all zeros, which
// suggests that a crash prevented that sector from being written.
bool lacks_a_sector(std::string_view file, std::size_t begin, std::size_t end) {
  while (begin < end) {
    const std::size_t next = std::min(end, (begin / kSectorBytes + 1) * kSectorBytes);
    if (is_zeros(file.substr(begin, next - begin))) {
      return true;
    }
    begin = next;
  }
  return false;
}

// Returns true if an invalid record is intact except for its magic number or length field. To find
// out, it recomputes the length from the record's operations and verifies the checksum.
bool has_only_corrupt_header(std::string_view from, std::uint64_t seed) {
  std::size_t end = kHeaderBytes;
  while (from.size() - end >= kOperationBytes && static_cast<std::uint8_t>(from[end]) <= 1 &&
         read_native<std::uint32_t>(&from[end + 1]) != 0) {
    end += kOperationBytes + std::size_t{read_native<std::uint32_t>(&from[end + 1])} +
           read_native<std::uint32_t>(&from[end + 5]);
    if (end > from.size()) {
      return false;
    }
  }
  std::string record(from.substr(0, end));
  const std::uint64_t body_bytes = end - kHeaderBytes;
  std::memcpy(&record[4], &body_bytes, sizeof body_bytes);
  return checksum_of(seed, record.data(), body_bytes) == read_native<std::uint64_t>(&record[20]);
}

// Examines the log at offset `at`, where the intact records end. Returns a description of the
// corruption, or an empty string if an interrupted write explains the contents. A crash leaves
// zeros in unwritten sectors, but never removes bytes that were synced to disk. `synced` is the
// synced file length stored in the last intact record.
std::string_view tail_corruption(std::string_view file, std::size_t at, std::uint64_t seed,
                                 std::uint64_t synced) {
  const std::string_view rest = file.substr(at);
  const bool has_head = rest.size() >= kHeaderBytes;
  if (has_head && !lacks_a_sector(file, at, at + kHeaderBytes) &&
      has_only_corrupt_header(rest, seed)) {
    return "damaged";
  }
  if (!kRecordMagic.starts_with(rest.substr(0, kRecordMagic.size()))) {
    return {};
  }
  if (has_head && read_native<std::uint64_t>(&rest[4]) <= rest.size() - kHeaderBytes) {
    return lacks_a_sector(file, at, at + kHeaderBytes + read_native<std::uint64_t>(&rest[4]))
               ? ""
               : "damaged";
  }
  return synced != 0 && file.size() < synced + kMarginBytes ? "cut short" : "";
}

Status corruption_error(const std::string& path, std::string_view how, std::size_t at) {
  return Status(StatusCode::kCorruption, "write log: '" + path + "' is " + std::string(how) +
                                             " at byte " + std::to_string(at));
}

// Returns 0 or an errno value.
int write_at(const File& file, std::string_view bytes, std::uint64_t at) {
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

// A read-only memory mapping of a file.
class MappedFile {
 public:
  MappedFile() = default;
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;
  ~MappedFile() {
    if (size_ != 0) {
      ::munmap(memory_, size_);
    }
  }

  Status open(const std::string& path) {
    const File file(path, O_RDONLY);
    struct stat found {};
    if (!file.is_open() || ::fstat(file.get(), &found) != 0) {
      return log_status("read", path, errno);
    }
    if (const auto size = static_cast<std::size_t>(found.st_size); size != 0) {
      memory_ = ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file.get(), 0);
      if (memory_ == MAP_FAILED) {
        return log_status("read", path, errno);
      }
      size_ = size;
    }
    return Status();
  }
  std::string_view bytes() const { return {static_cast<const char*>(memory_), size_}; }

 private:
  void* memory_ = nullptr;
  std::size_t size_ = 0;
};

// Syncs the directory that contains `path`.
Status sync_directory(const std::string& path) {
  return log_status("sync the directory of", path, sync_parent(path));
}

}  // namespace

Status remove_logs(const std::vector<std::string>& paths) {
  for (const std::string& path : paths) {
    if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
      return log_status("remove", path, errno);
    }
  }
  return paths.empty() ? Status() : sync_directory(paths.front());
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
  std::string head(kFileMagic);
  append_native(&head, created->seed_);
  Status status = log_status("write", path, write_at(created->file_, head, 0));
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
      bytes_(kFileHeaderBytes),
      reserved_bytes_(kFileHeaderBytes) {}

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
  int error = reserve(at + record_.size() + kMarginBytes);
  if (error == 0) {
    error = write_at(file_, record_, at);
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
    if (const int error = write_at(file_, {zeros.data(), piece}, reserved_bytes_); error != 0) {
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
    is_syncing_ = true;
    lock.unlock();
    const std::uint64_t written_bytes =
        this->bytes();  // The sync also covers everything that other threads have appended so far.
    const bool ok = ::fdatasync(file_.get()) == 0;
    Status status = log_status("sync", path_, ok ? 0 : errno);
    lock.lock();
    is_syncing_ = false;
    if (ok) {
      synced_bytes_ = std::max(synced_bytes_, written_bytes);
    } else {
      is_broken_ = true;  // After a failed sync, the kernel may have dropped the dirty pages.
    }
    synced_.notify_all();
    if (!ok) {
      return status;
    }
  }
  return synced_bytes_ >= bytes ? Status()
                                : Status(StatusCode::kIoError, "write log: a sync failed");
}

Status read_log(const std::string& path, bool tolerate_corruption,
                const std::function<void(const WriteBatch& batch)>& replay) {
  MappedFile file;
  if (Status status = file.open(path); !status.ok()) {
    return status;
  }
  const std::string_view bytes = file.bytes();
  if (bytes.size() < kFileHeaderBytes || is_zeros(bytes.substr(0, kFileHeaderBytes))) {
    return Status();  // The node crashed before the file was first synced.
  }
  if (!bytes.starts_with(kFileMagic) && !tolerate_corruption) {
    return corruption_error(path, "damaged", 0);
  }
  const auto seed = read_native<std::uint64_t>(&bytes[kFileMagic.size()]);
  WriteBatch batch;
  std::size_t at = kFileHeaderBytes;
  std::size_t damaged_at = bytes.size();
  std::uint64_t synced = 0;
  while (at < bytes.size()) {
    const Record record = read_record(bytes.substr(at), seed, &batch);
    if (record.bytes == 0) {
      damaged_at = std::min(damaged_at, at);
      at = std::min(bytes.find(kRecordMagic, at + 1), bytes.size());
      continue;
    }
    const bool is_behind_damage = damaged_at < at;
    if (is_behind_damage && !tolerate_corruption && record.synced > damaged_at) {
      return corruption_error(path, "damaged", damaged_at);
    }
    // A power loss can leave intact records after a damaged one if none of them had been synced to
    // disk. Skip those records, unless the caller wants everything that is still readable.
    if (!is_behind_damage || tolerate_corruption) {
      replay(batch);
      synced = record.synced;
    }
    at += record.bytes;
  }
  const std::string_view corruption =
      tolerate_corruption ? "" : tail_corruption(bytes, damaged_at, seed, synced);
  return corruption.empty() ? Status() : corruption_error(path, corruption, damaged_at);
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
