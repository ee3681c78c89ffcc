#include "plugins/rocksdb/rocksdb_device.h"

#include <unistd.h>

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

}  // namespace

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
