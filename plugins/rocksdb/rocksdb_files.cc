#include "plugins/rocksdb/rocksdb_files.h"

#include <fcntl.h>
#include <rocksdb/file_system.h>
#include <sys/uio.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <format>
#include <mutex>
#include <string_view>
#include <utility>

#include "plugins/api/files.h"

namespace kindred::plugins::rocks {
namespace {

constexpr std::size_t kCachedReadBytesMax = std::size_t{128} << 10;
constexpr std::size_t kVerifiedAtOnceBytes = std::size_t{1} << 20;
constexpr std::string_view kManifestPrefix = "MANIFEST-";
thread_local bool reads_cached_only = false;

rocksdb::IOStatus io_status_of(const Status& status) {
  switch (status.code) {
    case StatusCode::kOk:
      return rocksdb::IOStatus::OK();
    case StatusCode::kCorruption:
      return rocksdb::IOStatus::Corruption(status.message);
    case StatusCode::kNoSpace:
      return rocksdb::IOStatus::NoSpace(status.message);
    default:
      return rocksdb::IOStatus::IOError(status.message);
  }
}

// Logs and manifests take their numbers from one sequence. Returns 0 for any other file.
std::uint64_t journal_number(std::string_view name) {
  return name.starts_with(kManifestPrefix) ? file_number(name.substr(kManifestPrefix.size()), "")
                                           : file_number(name, ".log");
}

// RocksDB's own class hides its descriptor, which RWF_NOWAIT needs.
class ReadFile final : public rocksdb::FSRandomAccessFile {
 public:
  explicit ReadFile(std::string path) : path_(std::move(path)), file_(path_, O_RDONLY) {}

  rocksdb::IOStatus open_status() const {
    return file_.error() == ENOENT ? rocksdb::IOStatus::PathNotFound(path_, std::strerror(ENOENT))
                                   : io_status_of(file_status("open", path_, file_.error()));
  }

  rocksdb::IOStatus Read(std::uint64_t offset, std::size_t bytes, const rocksdb::IOOptions&,
                         rocksdb::Slice* result, char* buffer,
                         rocksdb::IODebugContext*) const override {
    if (reads_cached_only) {
      const iovec all{buffer, bytes};
      const bool is_read = bytes <= kCachedReadBytesMax &&
                           ::preadv2(file_.get(), &all, 1, static_cast<off_t>(offset),
                                     RWF_NOWAIT) == static_cast<ssize_t>(bytes);
      *result = {buffer, is_read ? bytes : 0};
      return is_read ? rocksdb::IOStatus::OK() : rocksdb::IOStatus::Busy();
    }
    std::size_t done = 0;
    const Status status = read_stored_at(file_, path_, {buffer, bytes}, offset, &done);
    *result = {buffer, done};
    return io_status_of(status);
  }

  rocksdb::IOStatus Prefetch(std::uint64_t offset, std::size_t bytes, const rocksdb::IOOptions&,
                             rocksdb::IODebugContext*) override {
    ::readahead(file_.get(), static_cast<off_t>(offset), bytes);  // It is only advice.
    return rocksdb::IOStatus::OK();
  }

  void Hint(AccessPattern pattern) override {
    ::posix_fadvise(file_.get(), 0, 0,
                    pattern == kRandom       ? POSIX_FADV_RANDOM
                    : pattern == kSequential ? POSIX_FADV_SEQUENTIAL
                                             : POSIX_FADV_NORMAL);
  }

 private:
  const std::string path_;
  const File file_;
};

class SequentialFile final : public rocksdb::FSSequentialFile {
 public:
  explicit SequentialFile(std::string path) : file_(std::move(path)) {}

  rocksdb::IOStatus open_status() const { return file_.open_status(); }

  rocksdb::IOStatus Read(std::size_t bytes, const rocksdb::IOOptions& options,
                         rocksdb::Slice* result, char* buffer,
                         rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = file_.Read(offset_, bytes, options, result, buffer, debug);
    offset_ += result->size();
    return status;
  }

  rocksdb::IOStatus Skip(std::uint64_t bytes) override {
    offset_ += bytes;
    return rocksdb::IOStatus::OK();
  }

 private:
  const ReadFile file_;
  std::uint64_t offset_ = 0;
};

// A log or a manifest. A sync returns once its length and checksum are in the list of synced files.
class JournalFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  JournalFile(std::unique_ptr<rocksdb::FSWritableFile> file, std::uint64_t number,
              SyncedFiles& synced)
      : FSWritableFileOwnerWrapper(std::move(file)), number_(number), synced_(synced) {
    XXH3_64bits_reset(&hash_);
  }

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->Append(data, options, debug);
    const std::lock_guard lock(mutex_);
    is_torn_ = is_torn_ || !status.ok();
    if (!is_torn_) {
      XXH3_64bits_update(&hash_, data.data(), data.size());
      bytes_ += data.size();
    }
    return status;
  }

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           const rocksdb::DataVerificationInfo&,
                           rocksdb::IODebugContext* debug) override {
    return Append(data, options, debug);
  }

  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options,
                         rocksdb::IODebugContext* debug) override {
    std::unique_lock lock(mutex_);
    const SyncedFiles::Entry entry{bytes_, XXH3_64bits_digest(&hash_)};
    lock.unlock();
    const rocksdb::IOStatus status = target()->Sync(options, debug);
    return status.ok() ? io_status_of(synced_.set(number_, entry)) : status;
  }

  rocksdb::IOStatus Fsync(const rocksdb::IOOptions& options,
                          rocksdb::IODebugContext* debug) override {
    return Sync(options, debug);
  }

 private:
  XXH3_state_t hash_{};
  const std::uint64_t number_;
  SyncedFiles& synced_;
  std::mutex mutex_;  // One thread may sync a log while another appends to it.
  std::uint64_t bytes_ = 0;
  bool is_torn_ = false;  // A write has failed, so the later contents are unknown.
};

class DatabaseFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  DatabaseFileSystem(std::string dir, SyncedFiles& synced)
      : FileSystemWrapper(rocksdb::FileSystem::Default()), dir_(std::move(dir)), synced_(synced) {}
  const char* Name() const override { return "KindredFileSystem"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions&,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext*) override {
    return reads_cached_only ? rocksdb::IOStatus::Busy() : open_as<ReadFile>(path, file);
  }

  rocksdb::IOStatus NewSequentialFile(const std::string& path, const rocksdb::FileOptions&,
                                      std::unique_ptr<rocksdb::FSSequentialFile>* file,
                                      rocksdb::IODebugContext*) override {
    return open_as<SequentialFile>(path, file);
  }

  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    // After a crash, RocksDB can reuse the number of a manifest that never became current.
    rocksdb::IOStatus status = forget(path);
    if (status.ok()) {
      status = target()->NewWritableFile(path, options, file, debug);
    }
    if (const std::uint64_t number = number_of(path); number != 0 && status.ok()) {
      *file = std::make_unique<JournalFile>(std::move(*file), number, synced_);
      // RocksDB syncs the directory only after the file, which by then is listed.
      status = io_status_of(file_status("sync", dir_, sync_path(dir_)));
    }
    return status;
  }

  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override {
    const rocksdb::IOStatus status = forget(path);
    return status.ok() ? target()->DeleteFile(path, options, debug) : status;
  }

 private:
  template <typename Opened, typename Base>
  static rocksdb::IOStatus open_as(const std::string& path, std::unique_ptr<Base>* file) {
    auto opened = std::make_unique<Opened>(path);
    rocksdb::IOStatus status = opened->open_status();
    if (status.ok()) {
      *file = std::move(opened);
    }
    return status;
  }

  // The files of a checkpoint are in another directory, and are not listed.
  std::uint64_t number_of(const std::filesystem::path& path) const {
    const std::filesystem::path name = path.filename();
    const bool is_own = path.lexically_normal() == (dir_ / name).lexically_normal();
    return is_own ? journal_number(name.native()) : 0;
  }

  rocksdb::IOStatus forget(const std::string& path) {
    const std::uint64_t number = number_of(path);
    return io_status_of(number != 0 ? synced_.remove(number) : Status());
  }

  const std::filesystem::path dir_;
  SyncedFiles& synced_;
};

Status verify_prefix(const std::string& path, const SyncedFiles::Entry& entry) {
  const File file(path, O_RDONLY);
  if (file.error() == ENOENT) {
    return Status(StatusCode::kCorruption, "rocksdb: '" + path + "' is missing");
  }
  Status status = file_status("open", path, file.error());
  XXH3_state_t hash{};
  XXH3_64bits_reset(&hash);
  std::string buffer;
  for (std::uint64_t at = 0; status.ok() && at < entry.bytes; at += buffer.size()) {
    buffer.resize(std::min<std::uint64_t>(entry.bytes - at, kVerifiedAtOnceBytes));
    std::size_t done = 0;
    status = read_stored_at(file, path, buffer, at, &done);
    XXH3_64bits_update(&hash, buffer.data(), done);
  }
  if (status.ok() && XXH3_64bits_digest(&hash) != entry.checksum) {
    return Status(StatusCode::kCorruption,
                  std::format("rocksdb: '{}' is damaged or cut short within its {} synced bytes",
                              path, entry.bytes));
  }
  return status;
}

}  // namespace

DatabaseFiles::DatabaseFiles(const std::string& dir)
    : dir_(dir),
      synced_(dir + kListOfRocksdbFiles),
      environment_(rocksdb::NewCompositeEnv(std::make_shared<DatabaseFileSystem>(dir, synced_))) {}

Status DatabaseFiles::recover() {
  const Status status = synced_.load();
  return status.ok() ? verify() : status;
}

Status DatabaseFiles::verify() {
  Status status;
  std::error_code unknown;
  if (!std::filesystem::exists(dir_ + "/CURRENT", unknown) && !unknown) {
    return Status(StatusCode::kCorruption, "rocksdb: '" + dir_ + "/CURRENT' is missing");
  }
  for (const auto& [number, entry] : synced_.entries()) {
    const std::string manifest = std::format("{}/{}{:06}", dir_, kManifestPrefix, number);
    const std::uintmax_t manifest_bytes = std::filesystem::file_size(manifest, unknown);
    const bool is_manifest = !unknown;
    status =
        verify_prefix(is_manifest ? manifest : std::format("{}/{:06}.log", dir_, number), entry);
    if (status.ok() && is_manifest && manifest_bytes > entry.bytes) {
      const int error =
          ::truncate(manifest.c_str(), static_cast<off_t>(entry.bytes)) == 0 ? 0 : errno;
      status = file_status("truncate", manifest, error == EROFS ? 0 : error);
    }
    if (!status.ok()) {
      break;
    }
  }
  is_verified_ = status.ok();
  return status;
}

CachedReadsOnly::CachedReadsOnly() {
  reads_cached_only = true;
}

CachedReadsOnly::~CachedReadsOnly() {
  reads_cached_only = false;
}

}  // namespace kindred::plugins::rocks
