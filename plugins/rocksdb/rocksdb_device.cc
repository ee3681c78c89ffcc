#include "plugins/rocksdb/rocksdb_device.h"

#include <fcntl.h>
#include <rocksdb/file_system.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <mutex>

#include "plugins/api/files.h"

namespace kindred::plugins::rocks {
namespace {

// The size of the test file, which is roughly the space needed to open a database.
constexpr std::size_t kTrialBytes = std::size_t{1} << 20;
constexpr long kEventLogBytesMax = 1L << 20;

class EventLog : public rocksdb::Logger {
 public:
  explicit EventLog(std::FILE* file) : rocksdb::Logger(rocksdb::WARN_LEVEL), file_(file) {}
  ~EventLog() override {
    if (file_ != nullptr) {
      std::fclose(file_);
    }
  }
  EventLog(const EventLog&) = delete;
  EventLog& operator=(const EventLog&) = delete;

  using rocksdb::Logger::Logv;
  [[gnu::format(printf, 2, 0)]] void Logv(const char* format, va_list arguments) override {
    if (file_ == nullptr) {
      return;
    }
    const std::lock_guard lock(mutex_);
    if (std::ftell(file_) > kEventLogBytesMax && ::ftruncate(::fileno(file_), 0) == 0) {
      std::rewind(file_);
    }
    std::fprintf(file_, "%lld ", static_cast<long long>(std::time(nullptr)));
    std::vfprintf(file_, format, arguments);
    std::fputc('\n', file_);
    std::fflush(file_);
    std::clearerr(file_);
  }

 private:
  std::mutex mutex_;
  std::FILE* const file_;  // Null if the file could not be opened.
};

constexpr std::size_t kCachedReadBytesMax = std::size_t{128} << 10;
thread_local bool reads_cached_only = false;

rocksdb::IOStatus file_error(const std::string& path, int error) {
  return error == ENOENT ? rocksdb::IOStatus::PathNotFound(path, std::strerror(error))
                         : rocksdb::IOStatus::IOError(path, std::strerror(error));
}

// RocksDB's own class hides its descriptor, which RWF_NOWAIT needs.
class TableFile final : public rocksdb::FSRandomAccessFile {
 public:
  TableFile(std::string path, int descriptor) : path_(std::move(path)), descriptor_(descriptor) {}
  TableFile(const TableFile&) = delete;
  TableFile& operator=(const TableFile&) = delete;
  ~TableFile() override { ::close(descriptor_); }

  rocksdb::IOStatus Read(std::uint64_t offset, std::size_t bytes, const rocksdb::IOOptions&,
                         rocksdb::Slice* result, char* buffer,
                         rocksdb::IODebugContext*) const override {
    if (reads_cached_only) {
      const iovec all{buffer, bytes};
      const bool is_read = bytes <= kCachedReadBytesMax &&
                           ::preadv2(descriptor_, &all, 1, static_cast<off_t>(offset),
                                     RWF_NOWAIT) == static_cast<ssize_t>(bytes);
      *result = {buffer, is_read ? bytes : 0};
      return is_read ? rocksdb::IOStatus::OK() : rocksdb::IOStatus::Busy();
    }
    for (*result = {buffer, 0}; result->size() < bytes;) {
      const std::size_t done = result->size();
      const ssize_t count =
          ::pread(descriptor_, buffer + done, bytes - done, static_cast<off_t>(offset + done));
      if (count == 0) {
        break;
      }
      if (count < 0 && errno != EINTR) {
        return file_error(path_, errno);
      }
      *result = {buffer, done + static_cast<std::size_t>(std::max<ssize_t>(count, 0))};
    }
    return rocksdb::IOStatus::OK();
  }

  rocksdb::IOStatus Prefetch(std::uint64_t offset, std::size_t bytes, const rocksdb::IOOptions&,
                             rocksdb::IODebugContext*) override {
    ::readahead(descriptor_, static_cast<off_t>(offset), bytes);  // It is only advice.
    return rocksdb::IOStatus::OK();
  }

  void Hint(AccessPattern pattern) override {
    ::posix_fadvise(descriptor_, 0, 0,
                    pattern == kRandom       ? POSIX_FADV_RANDOM
                    : pattern == kSequential ? POSIX_FADV_SEQUENTIAL
                                             : POSIX_FADV_NORMAL);
  }

 private:
  const std::string path_;
  const int descriptor_;
};

class TableFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  TableFileSystem() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "KindredTableFileSystem"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions&,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext*) override {
    if (reads_cached_only) {
      return rocksdb::IOStatus::Busy();
    }
    const int descriptor = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (descriptor < 0) {
      return file_error(path, errno);
    }
    *file = std::make_unique<TableFile>(path, descriptor);
    return rocksdb::IOStatus::OK();
  }
};

}  // namespace

rocksdb::Env* environment() {
  // It is never destroyed, because RocksDB's threads may outlive main().
  static rocksdb::Env* const env =
      rocksdb::NewCompositeEnv(std::make_shared<TableFileSystem>()).release();
  return env;
}

CachedReadsOnly::CachedReadsOnly() {
  reads_cached_only = true;
}

CachedReadsOnly::~CachedReadsOnly() {
  reads_cached_only = false;
}

Status try_writing(const std::string& dir) {
  const std::string path = dir + "/TRIAL";
  const int error = write_synced(path, std::string(kTrialBytes, '\0'));
  ::unlink(path.c_str());
  return error == 0 ? Status()
                    : Status(status_code_of_errno(error),
                             "can't write '" + path + "': " + std::strerror(error));
}

std::shared_ptr<rocksdb::Logger> open_event_log(const std::string& dir) {
  return std::make_shared<EventLog>(std::fopen((dir + "/LOG").c_str(), "ae"));
}

}  // namespace kindred::plugins::rocks
